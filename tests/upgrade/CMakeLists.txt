# Data and clusters of earlier versions.
foreach(name samples_test cluster_samples_test restored_access_test start_rule_test
    level_6_sample_test level_7_sample_test level_8_sample_test level_9_sample_test
    level_9_defaults_test level_9_mirror_test level_9_share_test level_10_sample_test level_10_share_test
    level_10_restore_test level_10_mirror_test level_11_sample_test level_12_sample_test
    level_13_cluster_test level_13_groups_test level_13_queues_test)
  varve_pytest(upgrade.${name} ${name}.py)
endforeach()

# This first builds the last release.
varve_pytest(upgrade.rolling_upgrade_test rolling_upgrade_test.py PROGRAMS varve-history-record varve-history-check
  LABELS upgrade TIMEOUT 3600)
