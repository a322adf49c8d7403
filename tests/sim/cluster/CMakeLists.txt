# Whole brokers and their clients in one thread.
varve_library(varve_cluster_sim
  SOURCES
    ../../support/server/sim_cluster.cc
    ../../support/sim_network.cc
    checker.cc
    clients.cc
    committed_reader.cc
    defects.cc
    group_book.cc
    group_member.cc
    idempotent_writer.cc
    judge.cc
    moves.cc
    options.cc
    oracle.cc
    raft_checks.cc
    runner.cc
    storm.cc
    transaction_book.cc
    transactional_writer.cc
    world.cc
  DEPS varve_server varve_common_sim varve_raft_sim_world varve_state_store_memory GTest::gtest
    PkgConfig::JEMALLOC)
add_executable(varve-sim main.cc)
target_link_libraries(varve-sim PRIVATE varve_cluster_sim)
varve_test(varve_cluster_sim_test
  SOURCES cluster_sim_test.cc raft_checks_test.cc
  DEPS varve_cluster_sim LABELS sim TIMEOUT 600)
varve_test(coordinator_defects_test
  SOURCES coordinator_defects_test.cc
  DEPS varve_cluster_sim LABELS sim TIMEOUT 300)
varve_test(varve_cluster_defects_test
  SOURCES cluster_defects_test.cc
  DEPS varve_cluster_sim LABELS sim TIMEOUT 900)
