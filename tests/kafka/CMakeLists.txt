# Debian's Kafka clients against real brokers.
foreach(name admin_test examples_test external_listener_test failover_test groups_test idempotent_retry_test
    level_2_sample_test listener_test metadata_changes_test rebalance_test records_test rights_test security_test
    share_admin_test transactions_test)
  varve_pytest(kafka.${name} ${name}.py PROGRAMS varve-history-check)
endforeach()
set_tests_properties(kafka.examples_test kafka.listener_test PROPERTIES RESOURCE_LOCK port_9092)

add_subdirectory(clients)
