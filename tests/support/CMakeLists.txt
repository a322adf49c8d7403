# Code that several test programs share.

# The simulated scheduler, clock and disk, and the simulated network.
varve_library(varve_common_sim HOT FOLDERS sim DEPS varve_common ALONE sim/sim_file.cc sim/sim_file_system.cc)
varve_library(varve_sim_network HOT SOURCES sim_network.cc DEPS varve_raft varve_common_sim)
varve_library(varve_sim_object_store FOLDERS object_store DEPS varve_object_store)

varve_library(varve_sample_batches COLD FOLDERS common DEPS varve_common GTest::gtest)
varve_library(varve_storage_test_support COLD FOLDERS storage DEPS varve_storage varve_common_sim GTest::gmock)
varve_library(varve_raft_test_support FOLDERS raft DEPS varve_raft varve_common_sim GTest::gtest)
# One or several brokers on the simulated interfaces.
varve_library(varve_sim_cluster
  FOLDERS server
  DEPS varve_server varve_sim_network varve_state_store_memory GTest::gtest)
