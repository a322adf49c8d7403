# Data and clusters of earlier versions.
varve_script_test(upgrade.samples_test LABELS process TIMEOUT 300
  COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/samples_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve> -)

# It first builds the old version, unless VARVE_OLD_BUILD names a build directory of it.
varve_script_test(upgrade.rolling_upgrade_test LABELS process slow TIMEOUT 3600
  COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/rolling_upgrade_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve>
    $<TARGET_FILE:varve-history-record> $<TARGET_FILE:varve-history-check> ${CMAKE_BINARY_DIR}/tmp/rolling_upgrade
    ${CMAKE_BINARY_DIR}/old_version)
