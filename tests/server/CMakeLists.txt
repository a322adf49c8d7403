# Everything that links no gRPC. Tests of a whole cluster on the simulated interfaces are at the top level.
set(explorer transactions/transaction_explorer.cc transactions/transaction_explorer_judge.cc
  transactions/transaction_explorer_test.cc)
if(NOT VARVE_PLANTED_DEFECTS)
  set(needs_defects groups/group_defects_test.cc)
endif()
varve_test(server_test
  FOLDERS groups transactions cluster cluster/relay partition partition/state_machine controller coordinator service .
    net listeners/http config
  EXCEPT ${explorer} ${needs_defects}
  DEPS varve_sim_cluster varve_storage_test_support varve_raft_test_support varve_server_config varve_server_http
    varve_inspect
  ALONE groups/assignor_test.cc partition/state_keeper_test.cc)

varve_test(server_api_test FOLDERS api DEPS varve_server)
varve_test(object_store_test WHOLE FOLDERS object_storage/s3
  DEPS varve_s3_store varve_sim_object_store varve_common_sim)
varve_test(security_test FOLDERS security DEPS varve_sim_cluster)
varve_test(backup_test FOLDERS object_storage/backup DEPS varve_sim_cluster varve_sim_object_store)
varve_test(archive_test FOLDERS object_storage/archive DEPS varve_sim_cluster varve_sim_object_store varve_inspect)
varve_test(queues_test FOLDERS queues/core DEPS varve_queues)
varve_test(queue_service_test FOLDERS queues/routes queues/service DEPS varve_sim_cluster)

varve_test(kafka_test FOLDERS kafka_protocol listeners/kafka DEPS varve_kafka varve_sim_cluster)
varve_test(amqp_test FOLDERS listeners/amqp DEPS varve_amqp varve_common_sim)

if(VARVE_PLANTED_DEFECTS)
  # Every order of the events of a few transactions, processed by the production code.
  varve_test(transaction_explorer_test PLAIN OPTIMISED WHOLE
    SOURCES ${explorer}
    DEPS varve_server absl::flat_hash_set absl::hash)
endif()

if(VARVE_GRPC)
  varve_test(mirror_test FOLDERS mirror DEPS varve_mirror varve_kafka varve_sim_cluster varve_sim_object_store varve_inspect)
  varve_test(hosted_consumer_test FOLDERS consumer DEPS varve_server_rpc varve_sim_cluster)
  varve_test(grpc_test
    FOLDERS listeners/grpc listeners/grpc/transport listeners/peer process
    DEPS varve_server_process varve_proto_stubs varve_sim_cluster)
  varve_test(forward_test FOLDERS listeners/forward DEPS varve_server_forward varve_common_sim)
  varve_pytest(varved_process_test process/varved_process_test.py)
endif()
