# The core's small parts, straight from the objects; the library as a whole against a broker in memory.
varve_test(varve_client_core_test
  SOURCES core/backoff_test.cc core/broker_choice_test.cc core/grpc_connector_test.cc producer/memory_budget_test.cc producer/partition_queue_test.cc
    producer/partition_window_property_test.cc producer/partition_window_test.cc producer/producer_topic_test.cc consumer/reader_inbox_test.cc
    core/status_mapping_test.cc
  DEPS varve_client_core varve_client_wire varve_client_rpc varve_client_common gRPC::grpc++ ZLIB::ZLIB PkgConfig::ZSTD
    PkgConfig::LZ4 Snappy::snappy
  ALONE producer/producer_topic_test.cc PLAIN)

# Members against the broker's own rules, so that both sides are held to one protocol.
varve_test(consumer_member_test
  SOURCES consumer/consumer_member_property_test.cc consumer/consumer_member_test.cc ${CMAKE_SOURCE_DIR}/client/consumer/commit_queue.cc
    ${CMAKE_SOURCE_DIR}/client/consumer/consumer_member.cc ${CMAKE_SOURCE_DIR}/client/consumer/redelivery_draw.cc
    ${CMAKE_SOURCE_DIR}/client/core/status.cc
  DEPS varve_groups PLAIN)
target_include_directories(consumer_member_test PRIVATE ${CMAKE_SOURCE_DIR}/client/include)

# Full messages beside the library's lite ones, in one process: what a program with its own copy does.
add_library(varve_fake_broker STATIC support/fake_broker.cc support/fake_streams.cc
  support/fake_transactions.cc)
target_link_libraries(varve_fake_broker PUBLIC varve_proto_v1 varve_common)
varve_test(varve_client_test
  SOURCES library/admin_test.cc library/producer_fault_test.cc library/producer_idempotence_test.cc library/producer_test.cc library/reader_test.cc
    library/transaction_test.cc
  DEPS varve::client varve_fake_broker PLAIN)

varve_script_test(varve_client_install_test
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/install_test.sh ${CMAKE_BINARY_DIR} ${CMAKE_SOURCE_DIR} LABELS process)

varve_bench(varve_client_bench SOURCES ../bench/client_bench.cc DEPS varve::client varve_fake_broker)

varve_test(varve_cli_unit_test
  SOURCES cli/cli_command_line_test.cc cli/cli_demo_test.cc cli/cli_group_test.cc cli/cli_histogram_test.cc cli/cli_output_test.cc
    cli/cli_parse_test.cc cli/cli_rebalance_test.cc cli/cli_status_test.cc cli/cli_transaction_commands_test.cc cli/cli_transaction_test.cc
  DEPS varve_cli varve_fake_broker varve_common nlohmann_json::nlohmann_json
  ALONE cli/cli_transaction_commands_test.cc PLAIN)
