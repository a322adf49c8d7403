# The library's parts, straight from its objects. Members run against the broker's own group state machine, so that
# both sides are held to one protocol.
varve_test(client_core_test
  FOLDERS core consumer keys producer queue run
  DEPS varve_client_core varve_client_admin varve_client_wire varve_client_rpc varve_groups gRPC::grpc++
  ALONE producer/producer_topic_test.cc)

# The library and the command line against a broker in memory. The broker uses full messages beside the library's
# lite ones, as a program with its own copy of the protos does.
varve_library(varve_fake_broker COLD FOLDERS support DEPS varve_proto_stubs varve_common)
varve_test(client_test
  FOLDERS library cli
  DEPS varve_cli varve_fake_broker nlohmann_json::nlohmann_json
  ALONE cli/cli_transaction_commands_test.cc)

varve_script_test(varve_client_install_test SOURCE install_test.sh NEEDS varve_client LABELS compile
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/install_test.sh ${CMAKE_BINARY_DIR} ${CMAKE_SOURCE_DIR})
varve_pytest(client.headers_test headers_test.py PROGRAMS varve_client LABELS compile)
varve_pytest(client.run.transform_handlers_test run/transform_handlers_test.py LABELS compile)
varve_pytest(client.released_programs_test released_programs_test.py PROGRAMS varve_client varve_testing
  LABELS compile TIMEOUT 900)
varve_pytest(client.embedding.library_conflict_test embedding/library_conflict_test.py PROGRAMS varve_client
  LABELS compile)
varve_pytest(client.embedding.event_loop_example_test embedding/event_loop_example_test.py
  PROGRAMS varve_example_event_loop)

# The security commands as a user types them.
add_executable(varve_rotating_client security/rotating_client.cc)
target_compile_options(varve_rotating_client PRIVATE ${VARVE_COLD_OPTIONS})
target_link_libraries(varve_rotating_client PRIVATE varve::client)
varve_pytest(client.security.local_commands_test security/local_commands_test.py)
varve_pytest(client.security.prepare_test security/prepare_test.py)
varve_pytest(client.security.secured_cluster_test security/secured_cluster_test.py
  PROGRAMS varve_rotating_client varve_example_secure)
add_executable(varve_environment_client security/environment_client.cc)
target_compile_options(varve_environment_client PRIVATE ${VARVE_COLD_OPTIONS})
target_link_libraries(varve_environment_client PRIVATE varve::client)
varve_pytest(client.security.from_environment_test security/from_environment_test.py PROGRAMS varve_environment_client)

# Commands against a real broker, in pipes, shells and terminals.
foreach(name consume_end_test ends_test failures_test positions_test queue_jobs_test terminal_test topic_previews_test
    value_format_test whole_positions_test)
  varve_pytest(client.commands.${name} commands/${name}.py)
endforeach()
