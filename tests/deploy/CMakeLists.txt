# What an operator deploys: the files, and the page that says how.
varve_script_test(deploy_files_test LABELS process TIMEOUT 120 COMMAND sh
  ${CMAKE_CURRENT_SOURCE_DIR}/files_test.sh ${CMAKE_BINARY_DIR} ${CMAKE_BINARY_DIR}/tmp/deploy_files)
varve_pytest(deploy_page_test page_test.py TIMEOUT 180)
varve_script_test(prometheus_files_test LABELS unit COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/prometheus_files_test.sh)
varve_pytest(alerts_agree_test alerts_agree_test.py LABELS unit)
varve_pytest(getting_started_test getting_started_test.py CASES first_steps TIMEOUT 180)
varve_pytest(security_page_test getting_started_test.py CASES security_page TIMEOUT 180)
varve_pytest(deploy.rollout_script_test rollout_script_test.py)
varve_pytest(deploy.other_systems_test other_systems_test.py LABELS unit)
varve_pytest(deploy.arm64_test arm64_test.py LABELS arm64 TIMEOUT 10800)
varve_pytest(deploy.compiler_launcher_test compiler_launcher_test.py LABELS compile)

# Packages, the image and the chart. Most of the slow tests need root, Debian's archive or conda-forge.
varve_pytest(deploy.environment_test environment_test.py TIMEOUT 60)
varve_pytest(deploy.fetch_content_test fetch_content_test.py TIMEOUT 180)
varve_pytest(deploy.other_builds_test other_builds_test.py PROGRAMS varve_client varve_testing LABELS process slow
  TIMEOUT 3600)
varve_pytest(deploy.local_cluster_test local_cluster_test.py TIMEOUT 120)
varve_pytest(deploy.package_contents_test package_contents_test.py LABELS process slow TIMEOUT 600)
varve_pytest(deploy.clean_install_test clean_install_test.py LABELS process slow TIMEOUT 3600)
varve_pytest(deploy.image_test image_test.py LABELS process slow TIMEOUT 1800)
varve_pytest(deploy.image_from_source_test image_from_source_test.py LABELS process slow TIMEOUT 10800)
varve_pytest(deploy.chart_test chart_test.py LABELS process slow TIMEOUT 3600)
varve_pytest(deploy.chart_rollout_test chart_rollout_test.py LABELS process slow TIMEOUT 1800)
varve_pytest(deploy.current_libraries_test current_libraries_test.py LABELS process slow TIMEOUT 14400)
