# varve-demo: the file job of scripts/quickstart. varve_broker_process also serves the process tests.
add_library(varve_broker_process STATIC broker_process.cc)
target_link_libraries(varve_broker_process PUBLIC varve_common)
# What 'varve demo' does, without the command line.
add_library(varve_demo STATIC demo_cluster.cc load_ledger.cc verified_load.cc)
target_link_libraries(varve_demo PUBLIC varve_broker_process varve_client Threads::Threads)
add_executable(varve-demo file_lanes.cc main.cc)
target_link_libraries(varve-demo PRIVATE varve_broker_process varve_client Threads::Threads)
