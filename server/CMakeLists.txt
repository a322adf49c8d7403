# The pure state machines of consumer groups, transactions and queues.
varve_library(varve_groups ${VARVE_QUICK_COLD} FOLDERS groups DEPS varve_common varve_proto_state PRIVATE_DEPS re2::re2)
varve_library(varve_transactions FOLDERS transactions DEPS varve_common varve_proto_state)
varve_library(varve_queues ${VARVE_QUICK_COLD} FOLDERS api/queue_types queues/core queues/core/commands
  TOGETHER "queues/.*"
  DEPS varve_common varve_pattern varve_proto_state absl::btree PRIVATE_DEPS re2::re2)

# Settings of the process: table, YAML file, environment, flags.
varve_library(varve_server_config COLD FOLDERS config DEPS varve_common PRIVATE_DEPS yaml-cpp)

# The controller is not among these, because a test that simulates a day takes five times as long if it is unoptimised.
if(VARVE_QUICK_COLD)
  set(simulated_admin ^security/ ^queues/ ^coordinator/ ^service/share/ ^object_storage/ ^cluster/relay/)
endif()
# The parts of the broker below the partition, which an edit of the partition's headers does not rebuild.
varve_library(varve_server_base FOLDERS api security cluster cluster/relay
  TOGETHER "api|cluster.*"
  ADMIN ${simulated_admin} "^api/(broker_metrics|controller_call|flat_call|message_fields|rpc_table|security_messages)"
  DEPS varve_common varve_storage varve_raft varve_groups varve_transactions varve_queues varve_proto_state
    varve_proto_internal varve_object_store varve_server_config
  PRIVATE_DEPS OpenSSL::Crypto varve_state_store_memory varve_value absl::time)
# The broker without its listeners; the simulator links this.
varve_library(varve_server BROKER
  FOLDERS partition partition/index partition/producers partition/log partition/state_machine
    controller coordinator service service/keys service/share
    object_storage/archive object_storage/backup object_storage/backup/audit
    object_storage/backup/restore object_storage/backup/engine
    queues/routes queues/coordinator queues/service broker
  TOGETHER "partition.*" "service(/keys)?" "coordinator|service/share|broker"
    "object_storage/(archive|backup(/audit|/engine)?)" "queues/.*"
  ADMIN ${simulated_admin} ^object_storage/backup/ "^broker/broker"
    "^service/(catch_up_|change_|cluster_|controller_|delete_|first_|list|local_|status_|topic_)"
    "^service/(.*group_|permission_|placement_|producer_|user_|transaction_|.*admin)"
    "^queues/service/(.*_listing|.*_operations|policy_|queue_audit|queue_redrive|queue_census|virtual_host_)"
  DEPS varve_server_base varve_proto_v1
  PRIVATE_DEPS OpenSSL::Crypto varve_state_store_memory varve_value absl::time)

# Kafka's messages and their codec, for the listener and the mirror.
include(${CMAKE_SOURCE_DIR}/cmake/VarveKafka.cmake)
varve_generate_kafka_messages(kafka_messages)
varve_library(varve_kafka_protocol COLD FOLDERS kafka_protocol SOURCES ${kafka_messages} DEPS varve_server_base)
add_dependencies(varve_kafka_protocol varve_kafka_messages)  # With Make, both would otherwise run the generator.

# The Kafka listener without sockets: sessions and handlers.
varve_library(varve_kafka COLD FOLDERS listeners/kafka listeners/kafka/quota TOGETHER "listeners/.*"
  DEPS varve_server varve_kafka_protocol PRIVATE_DEPS re2::re2)
add_dependencies(varve_kafka varve_kafka_messages)
varve_library(varve_kafka_listener COLD FOLDERS listeners/kafka/net DEPS varve_kafka varve_server_asio)

# AMQP 0-9-1 without sockets: sessions and channels.
varve_library(varve_amqp COLD FOLDERS listeners/amqp DEPS varve_server varve_amqp_codec)
varve_library(varve_amqp_listener COLD FOLDERS listeners/amqp/net DEPS varve_amqp varve_server_asio)

# Verifies the tokens of an OpenID Connect provider.
varve_library(varve_server_oidc COLD FOLDERS security/oidc
  DEPS varve_server varve_http_client PRIVATE_DEPS nlohmann_json::nlohmann_json OpenSSL::Crypto)

# S3, and the function that opens the configured object store.
varve_library(varve_s3_store COLD FOLDERS object_storage/s3
  DEPS varve_object_store varve_server_config varve_http_client
  PRIVATE_DEPS OpenSSL::Crypto pugixml::pugixml nlohmann_json::nlohmann_json absl::time)

# Listening sockets and connection budgets, for every port.
varve_library(varve_server_net COLD FOLDERS net DEPS varve_common)

# Certificates, TLS sessions, and the relay that ends TLS for gRPC and HTTP.
varve_library(varve_server_tls COLD FOLDERS net/tls DEPS varve_server_net OpenSSL::SSL
  PRIVATE_DEPS Threads::Threads re2::re2 varve_credentials)

# Threads, sockets and TLS streams for the Kafka and AMQP listeners, and for direct connections between brokers.
varve_library(varve_server_asio DATA_PATH FOLDERS net/streams
  DEPS varve_server_net varve_server_tls PRIVATE_DEPS Threads::Threads varve_credentials)

# The HTTP listener: metrics, health, admin.
varve_library(varve_server_http COLD BROKER
  FOLDERS listeners/http listeners/http/metrics TOGETHER .*
  ALONE listeners/http/request_parser.cc
  DEPS varve_server varve_server_tls
  PRIVATE_DEPS varve_http_client varve_beast absl::time prometheus-cpp::core)

if(VARVE_GRPC)
  # The group member that a broker runs for a client of ConsumeGroup.
  varve_library(varve_server_consumer COLD FOLDERS consumer DEPS varve_server)

  # The gRPC listeners for clients and for other brokers.
  varve_library(varve_server_rpc DATA_PATH
    FOLDERS listeners/grpc listeners/grpc/convert listeners/grpc/queues listeners/grpc/services listeners/grpc/transport
      listeners/peer
    TOGETHER "listeners/grpc(/convert|/services|/transport)?"
    ADMIN "_api\\.cc$" /grpc/queues/ /convert_ "/(reflection|standard_services|consume_group_stream)"
      "/peer_(forward|lookup|transaction)_codec"
    DEPS varve_server varve_server_consumer varve_server_asio varve_server_tls gRPC::grpc++
    PRIVATE_DEPS ZLIB::ZLIB)

  # RabbitMQ's management API, without sockets.
  varve_library(varve_server_management COLD FOLDERS listeners/management DEPS varve_definitions varve_server
    PRIVATE_DEPS varve_http_client absl::time)

  # Takes a client's unary call to the brokers that can answer it.
  varve_library(varve_server_forward COLD BROKER FOLDERS listeners/forward DEPS varve_server_rpc)

  # The web console's files, and the bridges from HTTP to the gRPC methods.
  include(${CMAKE_SOURCE_DIR}/cmake/VarveConsole.cmake)
  varve_library(varve_server_console COLD BROKER
    FOLDERS listeners/console
    DEPS varve_server_http varve_server_forward
    PRIVATE_DEPS varve_server_management varve_console_assets varve_value nlohmann_json::nlohmann_json)

  # Copies topics from another cluster's Kafka listener. It opens sockets through an injected interface.
  varve_library(varve_mirror COLD BROKER FOLDERS mirror
    DEPS varve_server varve_kafka_protocol PRIVATE_DEPS varve_http_client re2::re2 nlohmann_json::nlohmann_json)

  # The process varved.
  varve_library(varve_server_process COLD BROKER
    FOLDERS process
    DEPS varve_mirror varve_kafka_listener varve_amqp_listener varve_server_config varve_server_console varve_state_store
    PRIVATE_DEPS varve_server_oidc varve_s3_store nlohmann_json::nlohmann_json Threads::Threads
      absl::time absl::failure_signal_handler absl::stacktrace absl::symbolize)
  if(TARGET absl::log_initialize)  # for current versions of gRPC
    target_link_libraries(varve_server_process PRIVATE absl::log_globals absl::log_initialize absl::log_sink_registry)
  endif()
  add_executable(varved process/main.cc)
  varve_cold_target(varved)
  target_link_libraries(varved PRIVATE varve_server_process varve_inspect varve_build_commit absl::synchronization)
  if(NOT VARVE_SANITIZE)
    target_link_libraries(varved PRIVATE PkgConfig::JEMALLOC)  # takes the place of the C library's allocator
  endif()
  include(GNUInstallDirs)
  install(TARGETS varved RUNTIME COMPONENT server)
endif()
