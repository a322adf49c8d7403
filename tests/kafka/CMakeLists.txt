# Debian's Kafka clients against real brokers. kafka_cluster.py reads the arguments.
function(varve_kafka_client_test name)
  varve_script_test(kafka.${name} LABELS process TIMEOUT 300
    COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/${name}.py
      $<TARGET_FILE:varved> $<TARGET_FILE:varve> $<TARGET_FILE:varve-history-check>)
endfunction()

varve_kafka_client_test(admin_test)
varve_kafka_client_test(examples_test)
varve_kafka_client_test(external_listener_test)
varve_kafka_client_test(failover_test)
varve_kafka_client_test(groups_test)
varve_kafka_client_test(level_2_sample_test)
varve_kafka_client_test(listener_test)
set_tests_properties(kafka.examples_test kafka.listener_test PROPERTIES RESOURCE_LOCK port_9092)
varve_kafka_client_test(transactions_test)
varve_kafka_client_test(rebalance_test)
varve_kafka_client_test(records_test)
varve_kafka_client_test(rights_test)
varve_kafka_client_test(security_test)
varve_kafka_client_test(share_admin_test)

add_subdirectory(clients)
