# Queues on real brokers, through the command line, gRPC and the examples. queue_cluster.py reads the arguments.
function(varve_queue_test name script)
  cmake_parse_arguments(A "" "CASES" "LABELS" ${ARGN})
  varve_script_test(queues.${name} LABELS process ${A_LABELS} TIMEOUT 600
    COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/${script}.py
      $<TARGET_FILE:varved> $<TARGET_FILE:varve> $<TARGET_FILE:varve_example_queue_worker> ${A_CASES})
endfunction()

varve_queue_test(cli_test cli_test)
varve_queue_test(grpc_test grpc_test)
varve_queue_test(examples_test examples_test)
set_tests_properties(queues.examples_test PROPERTIES RESOURCE_LOCK port_5672)
varve_queue_test(failover_test failover_test CASES test_quick)
varve_queue_test(long_failover_test failover_test CASES test_long LABELS slow)
varve_queue_test(lease_test lease_test LABELS slow)
