# Data and clusters of earlier versions.
varve_script_test(upgrade.samples_test LABELS process TIMEOUT 300
  COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/samples_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve> -)
varve_pytest(upgrade.level_6_sample_test level_6_sample_test.py LABELS process TIMEOUT 300)
varve_pytest(upgrade.level_7_sample_test level_7_sample_test.py LABELS process TIMEOUT 300)
varve_pytest(upgrade.level_8_sample_test level_8_sample_test.py LABELS process TIMEOUT 300)
varve_pytest(upgrade.level_9_sample_test level_9_sample_test.py LABELS process TIMEOUT 300)
varve_pytest(upgrade.level_9_defaults_test level_9_defaults_test.py LABELS process TIMEOUT 300)
varve_pytest(upgrade.level_9_mirror_test level_9_mirror_test.py LABELS process TIMEOUT 300)
varve_pytest(upgrade.level_9_share_test level_9_share_test.py LABELS process TIMEOUT 300)
varve_pytest(upgrade.level_10_sample_test level_10_sample_test.py LABELS process TIMEOUT 300)
varve_pytest(upgrade.level_10_share_test level_10_share_test.py LABELS process TIMEOUT 300)
varve_pytest(upgrade.level_10_restore_test level_10_restore_test.py LABELS process TIMEOUT 300)
varve_pytest(upgrade.level_10_mirror_test level_10_mirror_test.py LABELS process TIMEOUT 300)

# These first build the earlier releases.
varve_pytest(upgrade.rolling_upgrade_test rolling_upgrade_test.py LABELS upgrade TIMEOUT 3600)
varve_pytest(upgrade.directories_upgrade_test directories_upgrade_test.py LABELS upgrade TIMEOUT 3600)
set_property(TEST upgrade.rolling_upgrade_test upgrade.directories_upgrade_test APPEND PROPERTY ENVIRONMENT
  VARVE_RECORDER=$<TARGET_FILE:varve-history-record> VARVE_CHECKER=$<TARGET_FILE:varve-history-check>
  VARVE_RELEASE_BUILDS=${CMAKE_BINARY_DIR}/releases PYTHONPATH=${CMAKE_SOURCE_DIR}/tests/integration)
