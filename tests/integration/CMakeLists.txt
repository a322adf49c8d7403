# Real processes: each test starts varved and talks to it through the doors that users have.
varve_library(varve_integration_support COLD
  FOLDERS support
  DEPS varve_broker_process varve_proto_stubs GTest::gtest
  PRIVATE_DEPS varve_http_client)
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
  LABELS process)

# docs/reference/errors.md comes from the error table; the test compares.
add_executable(error_docs error_docs.cc)
varve_cold_target(error_docs)
target_include_directories(error_docs PRIVATE ${CMAKE_SOURCE_DIR})
target_link_libraries(error_docs PRIVATE varve_common)
varve_script_test(error_docs_test SOURCE error_docs.cc NEEDS error_docs LABELS unit
  COMMAND $<TARGET_FILE:error_docs> ${CMAKE_SOURCE_DIR})

varve_pytest(retention_process_test retention_test.py)
# Descriptors, connections and disk space run out and come back; the disks need root and loop mounts.
varve_pytest(resource_shortage_test resource_shortage_test.py)
varve_pytest(monitoring_test monitoring_test.py)
varve_pytest(two_clusters_test two_clusters_test.py LABELS process slow)
varve_pytest(broker_addresses_process_test broker_addresses_test.py)
varve_pytest(cluster_status_test cluster_status_test.py)
varve_pytest(demo_test demo_test.py)
varve_pytest(cluster_repair_test cluster_repair_test.py)
varve_pytest(bulk_load_test bulk_load_test.py)
varve_pytest(replica_sequences_test replica_sequences_test.py LABELS unit)
# An hour; VARVE_FULL_LOAD_SECONDS sets another time.
varve_pytest(full_load_test full_load_test.py LABELS process slow TIMEOUT 4200)

# A load whose clients write down what they saw (tests/history/README.md).
varve_library(varve_history_recorder COLD
  FOLDERS recorder
  DEPS varve::client varve_history nlohmann_json::nlohmann_json)
add_executable(varve-history-record recorder/history_record_main.cc)
target_compile_options(varve-history-record PRIVATE ${VARVE_COLD_OPTIONS})
target_link_libraries(varve-history-record PRIVATE varve_history_recorder CLI11::CLI11)
set(history varve-history-record varve-history-check)
varve_pytest(cluster_process_test cluster_process_test.py PROGRAMS ${history})
varve_pytest(storm_test storm_test.py PROGRAMS ${history} LABELS chaos)
# Leaders return only when elections have ended, and beside a busy test they may not.
varve_pytest(rolling_restart_test rolling_restart_test.py PROGRAMS ${history} LABELS process serial)
add_library(varve_faulty_machine MODULE faulty_machine.cc)
varve_pytest(cluster_outcomes_test cluster_outcomes_test.py PROGRAMS ${history} varve_faulty_machine)
varve_pytest(real_disks_test real_disks_test.py PROGRAMS ${history} varve_faulty_machine)
varve_pytest(broker_moves_test broker_moves_test.py PROGRAMS ${history} LABELS chaos)
varve_pytest(group_process_test group_process_test.py PROGRAMS ${history} LABELS chaos)
varve_pytest(exactly_once_test exactly_once_test.py PROGRAMS ${history} varve_example_transform)

# Real power cuts of a broker; root and loop mounts.
add_library(varve_without_sync MODULE without_sync.cc)
varve_pytest(broker_power_cut_test broker_power_cut_test.py PROGRAMS ${history} varve_without_sync)
