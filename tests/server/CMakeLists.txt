# tests of server

varve_test(server_config_test SOURCES config_test.cc DEPS varve_server_config)
target_compile_definitions(server_config_test PRIVATE VARVE_SOURCE_DIR="${CMAKE_SOURCE_DIR}")
varve_test(server_http_test SOURCES http_test.cc DEPS varve_server_http)
varve_test(server_metrics_page_test SOURCES metrics_page_test.cc DEPS varve_server_http)
varve_test(server_logging_test SOURCES logging_test.cc DEPS varve_server_log)
varve_test(groups_test
  SOURCES assignor_test.cc group_core_test.cc group_property_test.cc group_silence_test.cc
  DEPS varve_groups ALONE assignor_test.cc)
if(VARVE_PLANTED_DEFECTS)
  varve_test(group_defects_test SOURCES group_defects_test.cc DEPS varve_groups)
  # Every order of events of a few transactions, decided by the production code.
  varve_test(transaction_explorer_test
    SOURCES transaction_explorer.cc transaction_explorer_judge.cc transaction_explorer_test.cc
      ${CMAKE_SOURCE_DIR}/server/partition/producer_ledger.cc
    DEPS varve_transactions absl::flat_hash_set absl::hash PLAIN OPTIMISED)
endif()
varve_test(transaction_core_test SOURCES transaction_core_test.cc DEPS varve_transactions)
varve_test(transaction_cluster_test
  SOURCES committed_end_test.cc producer_expiry_test.cc transaction_cluster_test.cc transaction_failures_test.cc
  DEPS varve_server_test_support)
if(VARVE_GRPC)
  varve_script_test(prometheus_files_test LABELS unit COMMAND sh
    ${CMAKE_CURRENT_SOURCE_DIR}/prometheus_files_test.sh)
  varve_script_test(varved_process_test LABELS process COMMAND python3
    ${CMAKE_CURRENT_SOURCE_DIR}/varved_process_test.py $<TARGET_FILE:varved> ${CMAKE_BINARY_DIR}/tmp/varved_process)
endif()
# Brokers on simulated seams, one or several.
add_library(varve_server_test_support STATIC EXCLUDE_FROM_ALL sim_cluster.cc ../support/sim_network.cc ../storage/directory_host.cc)
target_link_libraries(varve_server_test_support
  PUBLIC varve_server varve_common_sim varve_state_store_memory GTest::gtest)
varve_test(server_parts_test
  SOURCES broker_watch_test.cc formation_test.cc keyed_log_test.cc leader_balance_test.cc
    log_store_adapter_test.cc mark_note_test.cc membership_test.cc
    producer_ledger_test.cc state_keeper_test.cc stored_fold_test.cc
  DEPS varve_server_test_support ALONE state_keeper_test.cc)
# Races of the in-process service are in review_*.
varve_test(one_broker_test
  SOURCES group_service_test.cc retention_test.cc review_fetch_test.cc review_subscribe_test.cc review_topics_test.cc
    suspect_partition_test.cc
  DEPS varve_server_test_support)
varve_test(cluster_test
  SOURCES broker_addresses_test.cc clock_watch_test.cc cluster_disks_test.cc cluster_test.cc compacted_topic_test.cc
    conditions_test.cc damaged_directory_test.cc full_disks_test.cc idempotence_test.cc
    log_divergence_test.cc log_upkeep_test.cc majority_lost_test.cc metadata_compaction_test.cc
    recovery_pace_test.cc replica_move_test.cc
  DEPS varve_server_test_support)
varve_test(group_cluster_test
  SOURCES coordinator_failure_test.cc group_cluster_test.cc group_storm_test.cc
  DEPS varve_server_test_support)
# On the segment log through its adapter, and on the log in memory that the tests of raft use.
varve_test(log_store_conformance_test
  SOURCES log_store_conformance_test.cc ../raft/memory_log_store.cc
  DEPS varve_server_test_support varve_raft_test_support LABELS conformance)
if(VARVE_GRPC)
  varve_test(rpc_matrix_test SOURCES rpc_matrix_test.cc DEPS varve_server varve_proto_v1 PLAIN)
  varve_test(rpc_streams_test SOURCES rpc_streams_test.cc
    DEPS varve_server_rpc varve_state_store_memory TIMEOUT 180 PLAIN)
  varve_test(peer_transport_test SOURCES peer_transport_test.cc
    DEPS varve_server_rpc TIMEOUT 180 PLAIN)
  varve_test(metrics_source_test SOURCES client_connections_test.cc metrics_source_test.cc stall_log_test.cc
    DEPS varve_server_process varve_common_sim varve_state_store_memory PLAIN)
  varve_test(peer_door_test SOURCES peer_door_test.cc DEPS varve_server_rpc PLAIN)
endif()
