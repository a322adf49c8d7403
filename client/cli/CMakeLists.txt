# varve: the command line. A library without main, so that its parts are tested; the tests reach the
# broker through libvarve.so alone, as users do.
varve_sources_in(cli_sources . core cluster definitions groups mirror move queues records security topics transactions)
add_library(varve_cli STATIC ${cli_sources})
varve_group_sources(varve_cli "${cli_sources}" ""
  "(core|records|topics)?" "cluster|groups|mirror|transactions" "definitions|move|queues|security")
target_include_directories(varve_cli PUBLIC ${CMAKE_SOURCE_DIR})
target_compile_definitions(varve_cli PRIVATE VARVE_VERSION="${PROJECT_VERSION}")
target_link_libraries(varve_cli PUBLIC varve::client
  PRIVATE varve_build_commit varve_perf varve_demo varve_client_net varve_client_settings varve_common varve_definitions
    varve_value nlohmann_json::nlohmann_json yaml-cpp re2::re2)
target_link_libraries(varve_cli PRIVATE varve_http_client varve_amqp_codec)
target_precompile_headers(varve_cli PRIVATE ${VARVE_SYSTEM_STAMP} <CLI/CLI.hpp> <nlohmann/json.hpp> <string> <vector>
  <client/cli/core/command.h> <client/cli/core/command_options.h> <client/cli/core/cluster_output.h>)

add_executable(varve main.cc)
target_link_libraries(varve PRIVATE varve_cli)
include(GNUInstallDirs)
set_target_properties(varve PROPERTIES INSTALL_RPATH "$ORIGIN/../${CMAKE_INSTALL_LIBDIR}")
install(TARGETS varve RUNTIME COMPONENT cli)
