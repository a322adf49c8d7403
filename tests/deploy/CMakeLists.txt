# What an operator deploys: the files, and the page that says how.
varve_script_test(deploy_files_test LABELS process TIMEOUT 120 COMMAND sh
  ${CMAKE_CURRENT_SOURCE_DIR}/files_test.sh ${CMAKE_BINARY_DIR} ${CMAKE_BINARY_DIR}/tmp/deploy_files)
varve_script_test(deploy_page_test LABELS process TIMEOUT 180 COMMAND python3
  ${CMAKE_CURRENT_SOURCE_DIR}/page_test.py ${CMAKE_BINARY_DIR} ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR}/tmp/deploy_page)
varve_script_test(prometheus_files_test LABELS unit COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/prometheus_files_test.sh)
varve_script_test(alerts_agree_test LABELS unit COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/alerts_agree_test.py)
varve_script_test(getting_started_test LABELS process TIMEOUT 180 COMMAND python3 -B
  ${CMAKE_CURRENT_SOURCE_DIR}/getting_started_test.py ${CMAKE_BINARY_DIR} ${CMAKE_SOURCE_DIR}
  ${CMAKE_BINARY_DIR}/tmp/getting_started README.md docs/getting-started.md)
varve_script_test(security_page_test LABELS process TIMEOUT 180 COMMAND python3 -B
  ${CMAKE_CURRENT_SOURCE_DIR}/getting_started_test.py ${CMAKE_BINARY_DIR} ${CMAKE_SOURCE_DIR}
  ${CMAKE_BINARY_DIR}/tmp/security_page docs/operations/security.md)
varve_pytest(deploy.rollout_script_test rollout_script_test.py)

# Packages, the image and the chart. Most of the slow tests need root, Debian's archive or conda-forge.
function(varve_deploy_test name timeout)
  varve_script_test(deploy.${name} LABELS process ${ARGN} TIMEOUT ${timeout}
    COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/${name}.py ${CMAKE_BINARY_DIR})
endfunction()
varve_deploy_test(environment_test 60)
varve_deploy_test(fetch_content_test 180)
varve_deploy_test(local_cluster_test 120)
varve_deploy_test(package_contents_test 600 slow)
varve_deploy_test(clean_install_test 3600 slow)
varve_deploy_test(image_test 1800 slow)
varve_deploy_test(image_from_source_test 10800 slow)
varve_deploy_test(chart_test 3600 slow)
varve_deploy_test(chart_rollout_test 1800 slow)
varve_deploy_test(current_libraries_test 14400 slow)
