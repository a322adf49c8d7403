# What an operator deploys: the files, and the page that says how.
varve_script_test(deploy_files_test LABELS process TIMEOUT 120 COMMAND sh
  ${CMAKE_CURRENT_SOURCE_DIR}/files_test.sh ${CMAKE_BINARY_DIR} ${CMAKE_BINARY_DIR}/tmp/deploy_files)
varve_script_test(deploy_page_test LABELS process TIMEOUT 180 COMMAND python3
  ${CMAKE_CURRENT_SOURCE_DIR}/page_test.py ${CMAKE_BINARY_DIR} ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR}/tmp/deploy_page)
varve_script_test(prometheus_files_test LABELS unit COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/prometheus_files_test.sh)
varve_script_test(getting_started_test LABELS process TIMEOUT 180 COMMAND python3 -B
  ${CMAKE_CURRENT_SOURCE_DIR}/getting_started_test.py ${CMAKE_BINARY_DIR} ${CMAKE_SOURCE_DIR}
  ${CMAKE_BINARY_DIR}/tmp/getting_started)
varve_script_test(security_page_test LABELS process TIMEOUT 180 COMMAND python3 -B
  ${CMAKE_CURRENT_SOURCE_DIR}/getting_started_test.py ${CMAKE_BINARY_DIR} ${CMAKE_SOURCE_DIR}
  ${CMAKE_BINARY_DIR}/tmp/security_page docs/operations/security.md)
