# Histories of what clients saw, and the checker that judges them (tests/history/README.md). Without gRPC.
varve_library(varve_history
  FOLDERS .
  DEPS varve_common
  PRIVATE_DEPS nlohmann_json::nlohmann_json)

add_executable(varve-history-check history_check_main.cc)
varve_cold_target(varve-history-check)
target_include_directories(varve-history-check PRIVATE ${CMAKE_SOURCE_DIR})
target_link_libraries(varve-history-check PRIVATE varve_history)

varve_test(history_test SOURCES checker_test.cc history_reader_test.cc verdict_report_test.cc
  DEPS varve_history nlohmann_json::nlohmann_json)
varve_pytest(history_check_test history_check_test.py PROGRAMS varve-history-check)
if(VARVE_GRPC AND VARVE_CLIENT)
  varve_pytest(clients.linearizable_appends_test linearizable_appends_test.py PROGRAMS append_load LABELS clients)
endif()
