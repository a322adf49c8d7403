# The library's parts, straight from its objects. Members run against the broker's own group state machine, so that
# both sides are held to one protocol.
varve_test(client_core_test PLAIN
  FOLDERS core consumer producer
  DEPS varve_client_core varve_client_wire varve_client_rpc varve_groups gRPC::grpc++
  ALONE producer/producer_topic_test.cc)

# The library and the command line against a broker in memory. The broker uses full messages beside the library's
# lite ones, as a program with its own copy of the protos does.
varve_library(varve_fake_broker COLD FOLDERS support DEPS varve_proto_v1 varve_common)
varve_test(client_test PLAIN
  FOLDERS library cli
  DEPS varve_cli varve_fake_broker nlohmann_json::nlohmann_json
  ALONE cli/cli_transaction_commands_test.cc)

varve_script_test(varve_client_install_test
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/install_test.sh ${CMAKE_BINARY_DIR} ${CMAKE_SOURCE_DIR} LABELS process)
