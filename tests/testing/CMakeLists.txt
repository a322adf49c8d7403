# What users test with: brokers within the test's process, through the client library alone.
varve_test(varve_testing_test
  SOURCES client_faults_test.cc event_loop_test.cc owned_record_test.cc pause_test.cc stopped_clients_test.cc
    conditional_writer_test.cc ledger_test.cc read_end_test.cc reader_position_test.cc
    queue_outputs_test.cc test_cluster_test.cc topic_changes_test.cc
  DEPS varve::testing varve::client
  LABELS process)
varve_script_test(varve_example_test_cluster_test NEEDS varve_example_test_cluster
  COMMAND $<TARGET_FILE:varve_example_test_cluster>)
varve_script_test(varve_testing_install_test SOURCE install_test.sh NEEDS varve_testing LABELS compile
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/install_test.sh ${CMAKE_BINARY_DIR} ${CMAKE_SOURCE_DIR})
