# varve: the command line. A library without main, so that its parts are tested; the tests reach the
# broker through libvarve.so alone, as users do.
varve_sources_in(cli_sources . core cluster definitions groups hosts mirror move queues records security topics
  transactions)
add_library(varve_cli STATIC ${cli_sources})
varve_group_sources(varve_cli "${cli_sources}" ""
  "(core|records|topics)?" "cluster|groups|hosts|mirror|transactions" "definitions|move|queues|security")
target_include_directories(varve_cli PUBLIC ${CMAKE_SOURCE_DIR})
target_compile_definitions(varve_cli PRIVATE VARVE_VERSION="${PROJECT_VERSION}")
target_link_libraries(varve_cli PUBLIC varve::client
  PRIVATE varve_build_commit varve_perf varve_demo varve_client_net varve_client_settings varve_common varve_definitions
    varve_value nlohmann_json::nlohmann_json yaml-cpp re2::re2)
target_link_libraries(varve_cli PRIVATE varve_http_client varve_amqp_codec varve_credentials varve_cli_templates absl::time)
target_precompile_headers(varve_cli PRIVATE ${VARVE_SYSTEM_STAMP} <CLI/CLI.hpp> <nlohmann/json.hpp> <string> <vector>
  <client/cli/core/command.h> <client/cli/core/command_options.h> <client/cli/core/cluster_output.h>)

# The files that `varve cluster prepare` hands out.
set(templates hosts/install-broker.sh hosts/install-common.sh hosts/install-prometheus.sh prometheus/alerts.yml
  prometheus/prometheus.yml systemd/varve.sysusers systemd/varve.tmpfiles systemd/varved.service.in)
list(TRANSFORM templates PREPEND ${CMAKE_SOURCE_DIR}/deploy/)
set(embed_templates ${CMAKE_SOURCE_DIR}/cmake/EmbedTemplates.cmake)
add_custom_command(OUTPUT templates.cc
  COMMAND ${CMAKE_COMMAND} "-DINPUTS=${templates}" -DOUTPUT=templates.cc -P ${embed_templates}
  DEPENDS ${templates} ${embed_templates} COMMENT "Embedding the files of deploy/" VERBATIM)
add_library(varve_cli_templates STATIC ${CMAKE_CURRENT_BINARY_DIR}/templates.cc)
target_include_directories(varve_cli_templates PRIVATE ${CMAKE_SOURCE_DIR})
set_target_properties(varve_cli_templates PROPERTIES UNITY_BUILD OFF)

add_executable(varve main.cc)
target_link_libraries(varve PRIVATE varve_cli)
include(GNUInstallDirs)
set_target_properties(varve PROPERTIES INSTALL_RPATH "$ORIGIN/../${CMAKE_INSTALL_LIBDIR}")
install(TARGETS varve RUNTIME COMPONENT cli)
