# varve_groups: decides for consumer groups; pure.
varve_library(varve_groups
  SOURCES
    groups/assignor.cc
    groups/group_core.cc
    groups/group_core_offsets.cc
    groups/group_state.cc
  DEPS varve_common varve_proto_state
  PRIVATE_DEPS PkgConfig::RE2)

# varve_transactions: decides about transactions; pure.
varve_library(varve_transactions
  SOURCES
    transactions/transaction_core.cc
    transactions/transaction_permits.cc
    transactions/transactional_id.cc
  DEPS varve_common varve_proto_state)

# varve_server: the broker without gRPC (the simulator links this).
varve_library(varve_server
  SOURCES
    broker.cc
    broker_peers.cc
    cluster/broker_watch.cc
    coordinator/group_coordinator.cc
    coordinator/topic_tables.cc
    coordinator/transaction_coordinator.cc
    coordinator/transaction_links.cc
    cluster/mark_note.cc
    controller/producer_ids.cc
    controller/replica_reporter.cc
    cluster/catalogue.cc
    cluster/cluster_view.cc
    controller/controller.cc
    controller/controller_brokers.cc
    controller/controller_loss.cc
    controller/controller_topics.cc
    controller/damaged_directory.cc
    controller/entity_key.cc
    controller/entity_values.cc
    controller/formation.cc
    controller/leader_balance.cc
    cluster/membership.cc
    controller/metadata_fold.cc
    controller/placement.cc
    controller/replica_mover.cc
    cluster/topic_settings.cc
    api/broker_metrics.cc
    partition/appender.cc
    partition/appender_producers.cc
    partition/clock_watch.cc
    state_machine/keyed_log.cc
    partition/log_puller.cc
    partition/log_store_adapter.cc
    partition/partition.cc
    partition/partition_census.cc
    partition/partition_host.cc
    partition/partition_install.cc
    partition/partition_members.cc
    partition/partition_room.cc
    partition/partition_metrics.cc
    partition/partition_status.cc
    partition/partition_compact.cc
    partition/partition_reads.cc
    partition/partition_trim.cc
    partition/producer_ledger.cc
    partition/recovery_pace.cc
    partition/room_watch.cc
    partition/replica_watch.cc
    partition/state_keeper.cc
    state_machine/stored_fold.cc
    partition/transaction_gate.cc
    service/batch_intake.cc
    service/compact_topic_call.cc
    service/delete_records_call.cc
    service/fetch_call.cc
    api/gate.cc
    service/group_admin_calls.cc
    service/group_calls.cc
    service/group_offset_calls.cc
    service/group_reset_calls.cc
    service/group_survey.cc
    service/list_offsets_call.cc
    service/move_calls.cc
    service/offset_lookup.cc
    service/produce_call.cc
    service/produce_session.cc
    service/producer_calls.cc
    service/status_calls.cc
    service/subscribe_session.cc
    service/topic_calls.cc
    service/transaction_calls.cc
  DEPS varve_common varve_storage varve_raft varve_groups varve_transactions varve_proto_state)

# varve_server_rpc: the gRPC door; the only part of the server that includes generated gRPC code.
if(VARVE_GRPC)
  varve_library(varve_server_rpc
    SOURCES
      grpc/answer_faults.cc
      grpc/convert.cc
      grpc/convert_groups.cc
      grpc/convert_moves.cc
      grpc/convert_producers.cc
      grpc/convert_status.cc
      grpc/convert_transactions.cc
      grpc/group_door.cc
      grpc/group_session_stream.cc
      grpc/grpc_server.cc
      peer/inbound_streams.cc
      peer/listener_calls.cc
      peer/packet_bytes.cc
      peer/packet_stream.cc
      peer/peer_channel.cc
      peer/peer_client.cc
      peer/peer_codec.cc
      peer/peer_door.cc
      peer/peer_handshake.cc
      peer/peer_link.cc
      peer/peer_lookup_codec.cc
      peer/peer_transaction_codec.cc
      peer/peer_transport.cc
      grpc/produce_stream.cc
      grpc/status_codec.cc
      grpc/subscribe_stream.cc
      grpc/transaction_door.cc
    DEPS varve_server varve_proto_v1 varve_proto_internal
    PRIVATE_DEPS gRPC::grpc++ gRPC::grpc++_reflection)
endif()

# Settings of the process: table, YAML file, environment, flags.
varve_library(varve_server_config
  SOURCES
    config/config.cc
    config/config_file.cc
    config/config_text.cc
    config/settings.cc
    config/units.cc
  DEPS varve_common
  PRIVATE_DEPS yaml-cpp)

# HTTP door: metrics, health, admin.
varve_library(varve_server_http
  SOURCES
    http/bounded_stream.cc
    http/http_server.cc
    http/metric_families.cc
    http/metrics_page.cc
    http/metrics_page_groups.cc
    http/metrics_page_raft.cc
    http/metrics_page_transactions.cc
    http/process_stats.cc
  DEPS varve_server
  PRIVATE_DEPS PkgConfig::HTTPLIB prometheus-cpp::core)

# The process varved.
varve_library(varve_server_log
  SOURCES process/logging.cc
  DEPS varve_common
  PRIVATE_DEPS spdlog::spdlog nlohmann_json::nlohmann_json)
if(VARVE_GRPC)
  varve_library(varve_server_process
    SOURCES
      process/admin_pages.cc
      process/client_connections.cc
      process/command_line.cc
      process/fold_store.cc
      process/metrics_source.cc
      process/process.cc
      process/process_cluster.cc
      process/signals.cc
      process/stall_log.cc
    DEPS varve_server_config varve_server_http varve_server_log varve_server_rpc varve_state_store
    PRIVATE_DEPS nlohmann_json::nlohmann_json Threads::Threads)
  add_executable(varved process/main.cc)
  target_link_libraries(varved PRIVATE varve_server_process varve_inspect absl::synchronization)
  if(NOT VARVE_SANITIZE)
    target_link_libraries(varved PRIVATE PkgConfig::JEMALLOC)  # takes the place of the C library's allocator
  endif()
  include(GNUInstallDirs)
  install(TARGETS varved RUNTIME COMPONENT server)
endif()
