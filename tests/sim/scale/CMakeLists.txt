# The real controller in front of a model of many brokers.
varve_library(varve_scale_sim FOLDERS . DEPS varve_server varve_common_sim varve_state_store_memory)
add_executable(varve-scale-sim main.cc)
varve_cold_target(varve-scale-sim)
target_link_libraries(varve-scale-sim PRIVATE varve_scale_sim)
if(NOT VARVE_SANITIZE)
  target_link_libraries(varve-scale-sim PRIVATE PkgConfig::JEMALLOC)  # the allocator of varved
endif()
varve_test(scale_sim_test SOURCES repair_space_test.cc scale_sim_test.cc sliced_plan_test.cc
  DEPS varve_scale_sim LABELS sim)
