# tests of server

varve_test(server_config_test SOURCES config/config_test.cc DEPS varve_server_config)
target_compile_definitions(server_config_test PRIVATE VARVE_SOURCE_DIR="${CMAKE_SOURCE_DIR}")
varve_test(server_http_test SOURCES http/http_test.cc DEPS varve_server_http)
varve_test(server_metrics_page_test SOURCES http/metrics_page_test.cc DEPS varve_server_http)
varve_test(server_logging_test SOURCES process/logging_test.cc DEPS varve_server_log)
varve_test(groups_test
  SOURCES groups/assignor_test.cc groups/group_core_test.cc groups/group_property_test.cc groups/group_silence_test.cc
  DEPS varve_groups ALONE groups/assignor_test.cc)
if(VARVE_PLANTED_DEFECTS)
  varve_test(group_defects_test SOURCES groups/group_defects_test.cc DEPS varve_groups)
  # Every order of events of a few transactions, decided by the production code.
  varve_test(transaction_explorer_test
    SOURCES transactions/transaction_explorer.cc transactions/transaction_explorer_judge.cc transactions/transaction_explorer_test.cc
      ${CMAKE_SOURCE_DIR}/server/partition/producer_ledger.cc
    DEPS varve_transactions absl::flat_hash_set absl::hash PLAIN OPTIMISED)
endif()
varve_test(transaction_core_test SOURCES transactions/transaction_core_test.cc DEPS varve_transactions)
varve_test(transaction_cluster_test
  SOURCES coordinator/committed_end_test.cc coordinator/producer_expiry_test.cc coordinator/transaction_cluster_test.cc coordinator/transaction_failures_test.cc
  DEPS varve_server_test_support)
if(VARVE_GRPC)
  varve_script_test(prometheus_files_test LABELS unit COMMAND sh
    ${CMAKE_CURRENT_SOURCE_DIR}/../deploy/prometheus_files_test.sh)
  varve_script_test(varved_process_test LABELS process COMMAND python3
    ${CMAKE_CURRENT_SOURCE_DIR}/process/varved_process_test.py $<TARGET_FILE:varved> ${CMAKE_BINARY_DIR}/tmp/varved_process)
endif()
# Brokers on simulated seams, one or several.
add_library(varve_server_test_support STATIC EXCLUDE_FROM_ALL ../support/server/sim_cluster.cc ../support/sim_network.cc ../support/storage/directory_host.cc)
target_link_libraries(varve_server_test_support
  PUBLIC varve_server varve_common_sim varve_state_store_memory GTest::gtest)
varve_test(server_parts_test
  SOURCES cluster/broker_watch_test.cc controller/formation_test.cc state_machine/keyed_log_test.cc controller/leader_balance_test.cc
    partition/log_store_adapter_test.cc cluster/mark_note_test.cc cluster/membership_test.cc
    partition/producer_ledger_test.cc partition/state_keeper_test.cc state_machine/stored_fold_test.cc
  DEPS varve_server_test_support ALONE partition/state_keeper_test.cc)
# Races of the in-process service are in review_*.
varve_test(one_broker_test
  SOURCES service/group_service_test.cc service/retention_test.cc service/review_fetch_test.cc service/review_subscribe_test.cc service/review_topics_test.cc
    service/suspect_partition_test.cc
  DEPS varve_server_test_support)
varve_test(cluster_test
  SOURCES broker_addresses_test.cc partition/clock_watch_test.cc cluster_disks_test.cc cluster_test.cc service/compacted_topic_test.cc
    conditions_test.cc controller/damaged_directory_test.cc full_disks_test.cc service/idempotence_test.cc
    service/log_divergence_test.cc log_upkeep_test.cc controller/majority_lost_test.cc controller/metadata_compaction_test.cc
    partition/recovery_pace_test.cc controller/replica_move_test.cc
  DEPS varve_server_test_support)
varve_test(group_cluster_test
  SOURCES coordinator/coordinator_failure_test.cc coordinator/group_cluster_test.cc coordinator/group_storm_test.cc
  DEPS varve_server_test_support)
# On the segment log through its adapter, and on the log in memory that the tests of raft use.
varve_test(log_store_conformance_test
  SOURCES partition/log_store_conformance_test.cc ../support/raft/memory_log_store.cc
  DEPS varve_server_test_support varve_raft_test_support LABELS conformance)
if(VARVE_GRPC)
  varve_test(rpc_matrix_test SOURCES grpc/rpc_matrix_test.cc DEPS varve_server varve_proto_v1 PLAIN)
  varve_test(rpc_streams_test SOURCES grpc/rpc_streams_test.cc
    DEPS varve_server_rpc varve_state_store_memory TIMEOUT 180 PLAIN)
  varve_test(peer_transport_test SOURCES peer/peer_transport_test.cc
    DEPS varve_server_rpc TIMEOUT 180 PLAIN)
  varve_test(metrics_source_test SOURCES process/client_connections_test.cc process/metrics_source_test.cc process/stall_log_test.cc
    DEPS varve_server_process varve_common_sim varve_state_store_memory PLAIN)
  varve_test(peer_door_test SOURCES peer/peer_door_test.cc DEPS varve_server_rpc PLAIN)
endif()
