// RpcFixture: a broker on real threads with its gRPC listener on loopback, and a topic "t".
#ifndef VARVE_TESTS_SERVER_LISTENERS_GRPC_RPC_FIXTURE_H_
#define VARVE_TESTS_SERVER_LISTENERS_GRPC_RPC_FIXTURE_H_

#include <grpcpp/grpcpp.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <future>
#include <memory>
#include <string>
#include <vector>

#include "common/env/executor.h"
#include "common/env/file_system.h"
#include "common/env/random.h"
#include "common/record/record_batch_builder.h"
#include "server/api/broker_metrics.h"
#include "server/broker/broker.h"
#include "server/listeners/grpc/services/grpc_server.h"
#include "server/mirror/mirror_host.h"
#include "storage/state_store/state_store.h"
#include "varve/v1/group.grpc.pb.h"
#include "varve/v1/log.grpc.pb.h"
#include "varve/v1/topic.grpc.pb.h"

namespace varve::server {

class RpcFixture : public ::testing::Test {
 protected:
  void SetUp() override {
    const char* base = std::getenv("TEST_TMPDIR");
    directory_ = std::string(base == nullptr ? "/tmp" : base) + "/rpc_streams_" +
                 std::to_string(::getpid()) + "_" +
                 ::testing::UnitTest::GetInstance()->current_test_info()->name();
    std::filesystem::create_directories(directory_);
    BrokerExecutors executors;
    while (shards_.size() < shard_count_) shards_.push_back(Make("shard"));
    executors.shards = shards_;
    executors.storage.journal = Make("journal");
    executors.storage.segments = Make("segments");
    executors.storage.sync = Make("sync");
    executors.storage.reader = Make("reader");
    executors.background = Make("background");
    executors.metadata = Make("metadata");
    executors.requests = Make("requests");
    executors.workers = {Make("worker-0"), Make("worker-1")};
    executors.queues = Make("queues");
    timers_ = Make("timers");
    BrokerOptions options;
    options.directory.path = directory_ + "/data";
    options.directory.node = NodeId(1);
    options.directory.journal.file_bytes = 8 << 20;
    auto opened = Broker::Open(
        RealFileSystem(), RealClock(), *random_,
        [] { return storage::OpenMemoryStateStore(storage::NewMemoryStateDisk()); }, options,
        executors);
    ASSERT_TRUE(opened.ok()) << opened.status();
    broker_ = std::move(*opened);
    mirrors_ = mirror::MirrorHost::Make({*broker_, RealClock(), *connector_, *timers_, nullptr});
    std::promise<absl::Status> ready;
    broker_->Start([&](absl::Status status) { ready.set_value(std::move(status)); });
    ASSERT_TRUE(ready.get_future().get().ok());
    auto server = GrpcServer::Start({.address = "127.0.0.1:0",
                                     .security = broker_->services().security_service,
                                     .queues = broker_->services().queues,
                                     .mirrors = mirrors_.get(),
                                     .diagnostics = Diagnostics()},
                                    broker_->service(), broker_->groups(), broker_->transactions(),
                                    broker_->gate(), broker_->workers(), RealClock(), *timers_);
    ASSERT_TRUE(server.ok()) << server.status();
    server_ = std::move(*server);
    channel_ = grpc::CreateChannel("127.0.0.1:" + std::to_string(server_->port()),
                                   grpc::InsecureChannelCredentials());
    log_ = v1::LogService::NewStub(channel_);
    CreateTopic("t", 4);
  }
  void TearDown() override {
    server_->Shutdown(2 * kSecond);
    std::promise<void> mirrors_stopped;
    connector_->executor()->Post([&] {
      mirrors_->Stop();
      mirrors_stopped.set_value();
    });
    mirrors_stopped.get_future().wait();
    server_.reset();
    // Reactors are deleted there.
    std::promise<void> deleted;
    timers_->Post([&] { deleted.set_value(); });
    deleted.get_future().wait();
    std::promise<absl::Status> stopped;
    broker_->Stop([&](absl::Status status) { stopped.set_value(std::move(status)); });
    EXPECT_TRUE(stopped.get_future().get().ok());
    EXPECT_EQ(broker_->gate().memory_used(), 0u);
    EXPECT_EQ(broker_->metrics().produce_sessions.load(), 0);
    executors_.clear();
    broker_.reset();
    std::filesystem::remove_all(directory_);
  }

  DiagnosticsSources Diagnostics() {
    return {.cluster = broker_->directory().identity().cluster,
            .node = NodeId(1),
            .started = RealClock().Wall(),
            .metrics = broker_->metrics(),
            .events = broker_->events()};
  }
  Executor* Make(const char* name) {
    executors_.push_back(ThreadExecutor(name));
    return executors_.back().get();
  }
  void CreateTopic(const std::string& name, uint32_t partitions) {
    auto topics = v1::TopicService::NewStub(channel_);
    grpc::ClientContext context;
    v1::CreateTopicRequest request;
    request.set_name(name);
    request.set_partitions(partitions);
    v1::CreateTopicReply reply;
    const grpc::Status status = topics->CreateTopic(&context, request, &reply);
    ASSERT_TRUE(status.ok()) << status.error_message();
  }
  static std::string Batch(const std::string& value) {
    RecordBatchBuilder builder;
    EXPECT_TRUE(builder.Add(RealClock().Wall(), {}, value, {}).ok());
    return *builder.Build();
  }
  static v1::ProduceStreamRequest OpenMessage(uint32_t handle) {
    v1::ProduceStreamRequest request;
    request.mutable_open()->set_handle(handle);
    request.mutable_open()->set_topic("t");
    return request;
  }
  static v1::ProduceStreamRequest BatchMessage(uint64_t id, uint32_t partition,
                                               const std::string& batch) {
    v1::ProduceStreamRequest request;
    request.mutable_batch()->set_request_id(id);
    request.mutable_batch()->set_handle(1);
    request.mutable_batch()->set_partition(partition);
    request.mutable_batch()->set_batch(batch);
    return request;
  }
  static v1::SubscribeRequest SubscribeMessage() {
    v1::SubscribeRequest request;
    for (uint32_t p = 0; p < 4; ++p) {
      auto* partition = request.mutable_open()->add_partitions();
      partition->set_handle(p);
      partition->set_topic("t");
      partition->set_partition(p);
      partition->mutable_from()->set_start(true);
    }
    request.mutable_open()->mutable_credit()->set_bytes(1 << 20);
    request.mutable_open()->mutable_credit()->set_records(1 << 20);
    return request;
  }
  static v1::FetchRequest LongFetch() {
    v1::FetchRequest request;
    auto* partition = request.add_partitions();
    partition->set_topic("t");
    partition->set_partition(3);
    request.set_min_bytes(1);
    request.set_max_wait_ms(50'000);
    return request;
  }

  size_t shard_count_ = 2;  // A derived fixture may change it in its constructor.
  std::vector<Executor*> shards_;
  std::string directory_;
  const std::unique_ptr<Random> random_ = SystemRandom();
  std::vector<std::unique_ptr<Executor>> executors_;
  Executor* timers_ = nullptr;
  std::unique_ptr<Broker> broker_;
  std::unique_ptr<mirror::MirrorHost> mirrors_;
  const std::unique_ptr<Connector> connector_ = SocketConnector("mirror");
  std::unique_ptr<GrpcServer> server_;
  std::shared_ptr<grpc::Channel> channel_;
  std::unique_ptr<v1::LogService::Stub> log_;
};

}  // namespace varve::server

#endif  // VARVE_TESTS_SERVER_LISTENERS_GRPC_RPC_FIXTURE_H_
