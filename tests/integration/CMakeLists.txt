# Real processes: each test starts varved and talks to it through the doors that users have.
varve_library(varve_integration_support COLD
  FOLDERS support
  DEPS varve_broker_process varve_proto_v1 GTest::gtest
  PRIVATE_DEPS httplib::httplib)
target_compile_definitions(varve_integration_support PRIVATE VARVE_VARVED_PATH="$<TARGET_FILE:varved>")

varve_test(integration_test
  FOLDERS . EXCEPT error_docs.cc faulty_machine.cc without_sync.cc
  DEPS varve_integration_support varve_demo varve::client varve_common nlohmann_json::nlohmann_json
  NEEDS varved varve varve_example_admin varve_example_consume_group varve_example_process_once
    varve_example_produce varve_example_read varve_example_tracing varve_example_transaction varve_example_transform
  DEFINES VARVE_CLI_PATH="$<TARGET_FILE:varve>"
    VARVE_EXAMPLE_ADMIN="$<TARGET_FILE:varve_example_admin>" VARVE_EXAMPLE_READ="$<TARGET_FILE:varve_example_read>"
    VARVE_EXAMPLE_PRODUCE="$<TARGET_FILE:varve_example_produce>"
    VARVE_EXAMPLE_GROUP="$<TARGET_FILE:varve_example_consume_group>"
    VARVE_EXAMPLE_ONCE="$<TARGET_FILE:varve_example_process_once>"
    VARVE_EXAMPLE_TRACING="$<TARGET_FILE:varve_example_tracing>"
    VARVE_EXAMPLE_TRANSACTION="$<TARGET_FILE:varve_example_transaction>"
    VARVE_EXAMPLE_TRANSFORM="$<TARGET_FILE:varve_example_transform>"
  LABELS process TIMEOUT 300)

# docs/reference/errors.md comes from the error table; the test compares.
add_executable(error_docs error_docs.cc)
varve_cold_target(error_docs)
target_include_directories(error_docs PRIVATE ${CMAKE_SOURCE_DIR})
target_link_libraries(error_docs PRIVATE varve_common)
varve_script_test(error_docs_test LABELS unit TIMEOUT 10
  COMMAND $<TARGET_FILE:error_docs> ${CMAKE_SOURCE_DIR}/docs/reference/errors.md)

varve_script_test(retention_process_test LABELS process TIMEOUT 120 COMMAND python3
  ${CMAKE_CURRENT_SOURCE_DIR}/retention_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve>
  ${CMAKE_BINARY_DIR}/tmp/retention_process)
# Descriptors, connections and disk space run out and come back; the disks need root and loop mounts.
varve_script_test(resource_shortage_test LABELS process TIMEOUT 180 COMMAND python3 -B
  ${CMAKE_CURRENT_SOURCE_DIR}/resource_shortage_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve>
  ${CMAKE_BINARY_DIR}/tmp/resource_shortage)
varve_script_test(cluster_process_test LABELS process TIMEOUT 300 COMMAND python3 -B
  ${CMAKE_CURRENT_SOURCE_DIR}/cluster_process_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve>
  $<TARGET_FILE:varve-history-record> $<TARGET_FILE:varve-history-check> ${CMAKE_BINARY_DIR}/tmp/cluster_process)
# Debian's own Python has gRPC.
varve_script_test(monitoring_test LABELS process TIMEOUT 120 COMMAND /usr/bin/python3
  ${CMAKE_CURRENT_SOURCE_DIR}/monitoring_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve> ${CMAKE_SOURCE_DIR}
  ${CMAKE_BINARY_DIR}/tmp/monitoring)
varve_script_test(broker_addresses_process_test LABELS process TIMEOUT 300 COMMAND python3 -B
  ${CMAKE_CURRENT_SOURCE_DIR}/broker_addresses_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve>
  ${CMAKE_BINARY_DIR}/tmp/broker_addresses)
varve_script_test(cluster_status_test LABELS process TIMEOUT 120 COMMAND python3 -B
  ${CMAKE_CURRENT_SOURCE_DIR}/cluster_status_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve>
  ${CMAKE_BINARY_DIR}/tmp/cluster_status)

# A load whose clients write down what they saw (tests/history/README.md).
varve_library(varve_history_recorder COLD
  FOLDERS recorder
  DEPS varve::client varve_history nlohmann_json::nlohmann_json)
add_executable(varve-history-record recorder/history_record_main.cc)
target_compile_options(varve-history-record PRIVATE ${VARVE_COLD_OPTIONS})
target_link_libraries(varve-history-record PRIVATE varve_history_recorder CLI11::CLI11)
varve_script_test(demo_test LABELS process TIMEOUT 120 COMMAND python3
  ${CMAKE_CURRENT_SOURCE_DIR}/demo_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve>
  ${CMAKE_BINARY_DIR}/tmp/demo)
varve_script_test(cluster_repair_test LABELS process TIMEOUT 300 COMMAND python3
  ${CMAKE_CURRENT_SOURCE_DIR}/cluster_repair_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve>
  ${CMAKE_BINARY_DIR}/tmp/cluster_repair)
varve_script_test(bulk_load_test LABELS process TIMEOUT 300 COMMAND python3 -B
  ${CMAKE_CURRENT_SOURCE_DIR}/bulk_load_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve>
  ${CMAKE_BINARY_DIR}/tmp/bulk_load)
varve_script_test(storm_test LABELS process TIMEOUT 1800 COMMAND python3 -B
  ${CMAKE_CURRENT_SOURCE_DIR}/storm_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve>
  $<TARGET_FILE:varve-history-record> $<TARGET_FILE:varve-history-check> ${CMAKE_BINARY_DIR}/tmp/storm)
# Leaders return only when elections have ended, and beside a busy test they may not.
varve_script_test(rolling_restart_test LABELS process serial TIMEOUT 300 COMMAND python3 -B
  ${CMAKE_CURRENT_SOURCE_DIR}/rolling_restart_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve>
  $<TARGET_FILE:varve-history-record> $<TARGET_FILE:varve-history-check> ${CMAKE_BINARY_DIR}/tmp/rolling_restart)
varve_script_test(replica_sequences_test LABELS unit TIMEOUT 10 COMMAND python3 -B
  ${CMAKE_CURRENT_SOURCE_DIR}/replica_sequences_test.py)
add_library(varve_faulty_machine MODULE faulty_machine.cc)
varve_script_test(cluster_outcomes_test LABELS process TIMEOUT 300 COMMAND python3 -B
  ${CMAKE_CURRENT_SOURCE_DIR}/cluster_outcomes_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve>
  $<TARGET_FILE:varve-history-record> $<TARGET_FILE:varve-history-check> $<TARGET_FILE:varve_faulty_machine>
  ${CMAKE_BINARY_DIR}/tmp/cluster_outcomes)
varve_script_test(broker_moves_test LABELS process TIMEOUT 300 COMMAND python3 -B
  ${CMAKE_CURRENT_SOURCE_DIR}/broker_moves_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve>
  $<TARGET_FILE:varve-history-record> $<TARGET_FILE:varve-history-check> ${CMAKE_BINARY_DIR}/tmp/broker_moves)
varve_script_test(group_process_test LABELS process TIMEOUT 900 COMMAND python3 -B
  ${CMAKE_CURRENT_SOURCE_DIR}/group_process_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve>
  $<TARGET_FILE:varve-history-record> $<TARGET_FILE:varve-history-check> ${CMAKE_BINARY_DIR}/tmp/group_process)

varve_script_test(exactly_once_test LABELS process TIMEOUT 1200 COMMAND python3 -B
  ${CMAKE_CURRENT_SOURCE_DIR}/exactly_once_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve>
  $<TARGET_FILE:varve-history-record> $<TARGET_FILE:varve-history-check> $<TARGET_FILE:varve_example_transform>
  ${CMAKE_BINARY_DIR}/tmp/exactly_once)

# An hour; VARVE_FULL_LOAD_SECONDS sets another time.
varve_script_test(full_load_test LABELS process slow TIMEOUT 4200 COMMAND python3 -B
  ${CMAKE_CURRENT_SOURCE_DIR}/full_load_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve>
  ${CMAKE_BINARY_DIR}/tmp/full_load)

# Real power cuts of a broker; root and loop mounts.
add_library(varve_without_sync MODULE without_sync.cc)
varve_script_test(broker_power_cut_test LABELS process TIMEOUT 1800 COMMAND python3 -B
  ${CMAKE_CURRENT_SOURCE_DIR}/broker_power_cut_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve>
  $<TARGET_FILE:varve-history-record> $<TARGET_FILE:varve_without_sync> ${CMAKE_BINARY_DIR}/tmp/broker_power_cut)
