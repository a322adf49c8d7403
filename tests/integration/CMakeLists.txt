# Real processes: each test starts varved and talks to it through the doors that users have.
add_library(varve_integration_support STATIC
  support/http_get.cc
  support/numbered_records.cc
  support/run_program.cc
  support/test_broker.cc)
target_include_directories(varve_integration_support PUBLIC ${CMAKE_SOURCE_DIR})
target_link_libraries(varve_integration_support PUBLIC varve_broker_process GTest::gtest PRIVATE PkgConfig::HTTPLIB)
target_compile_definitions(varve_integration_support PRIVATE VARVE_VARVED_PATH="$<TARGET_FILE:varved>")

# varve_process_test(NAME DEPS target ... NEEDS program ... TIMEOUT seconds)   NAME.cc, and the programs that it runs
function(varve_process_test name)
  cmake_parse_arguments(A "" "TIMEOUT" "SOURCES;DEPS;NEEDS" ${ARGN})
  varve_test(${name} SOURCES ${name}.cc ${A_SOURCES} DEPS varve_integration_support ${A_DEPS}
    LABELS process TIMEOUT ${A_TIMEOUT})
  add_dependencies(${name} varved ${A_NEEDS})
endfunction()

varve_process_test(kill9_test SOURCES ack_ledger.cc DEPS varve::client TIMEOUT 300)
varve_process_test(restart_test DEPS varve::client nlohmann_json::nlohmann_json TIMEOUT 120)
varve_process_test(consumer_test SOURCES consumer_transaction_test.cc DEPS varve::client TIMEOUT 300)

# The raw API, with full messages.
add_library(varve_integration_raw_client STATIC support/raw_client.cc)
target_link_libraries(varve_integration_raw_client PUBLIC varve_proto_v1)
target_include_directories(varve_integration_raw_client PUBLIC ${CMAKE_SOURCE_DIR})
varve_process_test(bad_input_test DEPS varve_integration_raw_client varve_common TIMEOUT 180)

# docs/reference/errors.md comes from the error table; the test compares.
add_executable(error_docs error_docs.cc)
target_include_directories(error_docs PRIVATE ${CMAKE_SOURCE_DIR})
target_link_libraries(error_docs PRIVATE varve_common)
varve_script_test(error_docs_test LABELS unit TIMEOUT 10
  COMMAND $<TARGET_FILE:error_docs> ${CMAKE_SOURCE_DIR}/docs/reference/errors.md)

varve_process_test(prometheus_test DEPS varve::client nlohmann_json::nlohmann_json TIMEOUT 150)
varve_process_test(varve_examples_test DEPS varve::client
  NEEDS varve_example_admin varve_example_consume_group varve_example_process_once varve_example_produce
    varve_example_read varve_example_transaction varve_example_transform
  TIMEOUT 120)
target_compile_definitions(varve_examples_test PRIVATE
  VARVE_EXAMPLE_ADMIN="$<TARGET_FILE:varve_example_admin>" VARVE_EXAMPLE_READ="$<TARGET_FILE:varve_example_read>"
  VARVE_EXAMPLE_PRODUCE="$<TARGET_FILE:varve_example_produce>"
  VARVE_EXAMPLE_GROUP="$<TARGET_FILE:varve_example_consume_group>"
  VARVE_EXAMPLE_ONCE="$<TARGET_FILE:varve_example_process_once>"
  VARVE_EXAMPLE_TRANSACTION="$<TARGET_FILE:varve_example_transaction>"
  VARVE_EXAMPLE_TRANSFORM="$<TARGET_FILE:varve_example_transform>"
  VARVE_EXAMPLE_PYTHON="${CMAKE_SOURCE_DIR}/client/examples/plain_records.py"
  VARVE_EXAMPLE_PYTHON_GROUP="${CMAKE_SOURCE_DIR}/client/examples/group_member.py"
  VARVE_EXAMPLE_PYTHON_TRANSACTION="${CMAKE_SOURCE_DIR}/client/examples/plain_transaction.py")
varve_process_test(bad_directory_test DEPS varve_integration_raw_client varve_common TIMEOUT 120)
varve_process_test(command_line_test DEPS nlohmann_json::nlohmann_json NEEDS varve TIMEOUT 120)
target_compile_definitions(command_line_test PRIVATE VARVE_CLI_PATH="$<TARGET_FILE:varve>")

varve_script_test(retention_process_test LABELS process TIMEOUT 120 COMMAND python3
  ${CMAKE_CURRENT_SOURCE_DIR}/retention_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve>
  ${CMAKE_BINARY_DIR}/tmp/retention_process)
varve_script_test(cluster_process_test LABELS process TIMEOUT 300 COMMAND python3 -B
  ${CMAKE_CURRENT_SOURCE_DIR}/cluster_process_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve>
  $<TARGET_FILE:varve-history-record> $<TARGET_FILE:varve-history-check> ${CMAKE_BINARY_DIR}/tmp/cluster_process)
# Debian's own Python has gRPC.
varve_script_test(monitoring_test LABELS process TIMEOUT 120 COMMAND /usr/bin/python3
  ${CMAKE_CURRENT_SOURCE_DIR}/monitoring_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve> ${CMAKE_SOURCE_DIR}
  ${CMAKE_BINARY_DIR}/tmp/monitoring)
varve_script_test(cluster_status_test LABELS process TIMEOUT 120 COMMAND python3 -B
  ${CMAKE_CURRENT_SOURCE_DIR}/cluster_status_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve>
  ${CMAKE_BINARY_DIR}/tmp/cluster_status)

# A load whose clients write down what they saw (docs/development/history.md).
add_executable(varve-history-record
  recorder/history_record_main.cc
  recorder/history_sink.cc
  recorder/recorded_reader.cc
  recorder/recorded_run.cc
  recorder/recorded_transactions.cc
  recorder/recorded_writer.cc)
target_include_directories(varve-history-record PRIVATE ${CMAKE_SOURCE_DIR})
target_link_libraries(varve-history-record PRIVATE varve::client varve_history
  CLI11::CLI11 nlohmann_json::nlohmann_json)
varve_script_test(demo_test LABELS process TIMEOUT 120 COMMAND python3
  ${CMAKE_CURRENT_SOURCE_DIR}/demo_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve>
  ${CMAKE_BINARY_DIR}/tmp/demo)
varve_script_test(cluster_repair_test LABELS process TIMEOUT 300 COMMAND python3
  ${CMAKE_CURRENT_SOURCE_DIR}/cluster_repair_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve>
  ${CMAKE_BINARY_DIR}/tmp/cluster_repair)
varve_script_test(storm_test LABELS process TIMEOUT 1800 COMMAND python3 -B
  ${CMAKE_CURRENT_SOURCE_DIR}/storm_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve>
  $<TARGET_FILE:varve-history-record> $<TARGET_FILE:varve-history-check> ${CMAKE_BINARY_DIR}/tmp/storm)
varve_script_test(rolling_restart_test LABELS process TIMEOUT 300 COMMAND python3 -B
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
