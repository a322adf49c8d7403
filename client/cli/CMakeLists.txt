# varve: the command line. A library without main, so that its parts are tested; the tests reach the
# broker through libvarve.so alone, as users do.
add_library(varve_cli STATIC
  cli_error.cc
  cluster_commands.cc
  cluster_output.cc
  command.cc
  command_line.cc
  command_options.cc
  consume_command.cc
  delivery_ledger.cc
  demo_command.cc
  demo_run.cc
  doctor_output.cc
  group_commands.cc
  group_output.cc
  move_commands.cc
  ../perf/perf_commands.cc
  ../perf/perf_commits.cc
  ../perf/perf_consume.cc
  ../perf/perf_fsync.cc
  ../perf/perf_load.cc
  ../perf/perf_produce.cc
  ../perf/perf_rebalance.cc
  ../perf/perf_rebalance_watch.cc
  ../perf/perf_report.cc
  ../perf/perf_progress.cc
  ../perf/perf_topic.cc
  ../perf/perf_transactions.cc
  position.cc
  ../perf/process_cpu.cc
  produce_command.cc
  quantity.cc
  record_format.cc
  record_source.cc
  run_context.cc
  status_json.cc
  table.cc
  terminal.cc
  setting_commands.cc
  topic_commands.cc
  topic_output.cc
  transaction_commands.cc
  transaction_output.cc)
target_include_directories(varve_cli PUBLIC ${CMAKE_SOURCE_DIR})
target_compile_definitions(varve_cli PRIVATE VARVE_VERSION="${PROJECT_VERSION}")
target_link_libraries(varve_cli PUBLIC varve::client PRIVATE varve_demo varve_common nlohmann_json::nlohmann_json)
target_precompile_headers(varve_cli PRIVATE <CLI/CLI.hpp> <nlohmann/json.hpp> <string> <vector>)

add_executable(varve main.cc)
target_link_libraries(varve PRIVATE varve_cli)
include(GNUInstallDirs)
set_target_properties(varve PROPERTIES INSTALL_RPATH "$ORIGIN/../${CMAKE_INSTALL_LIBDIR}")
install(TARGETS varve RUNTIME COMPONENT cli)
