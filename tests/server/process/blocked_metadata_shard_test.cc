// Three whole brokers on real threads serve their clients while every metadata shard is blocked.
#include <arpa/inet.h>
#include <grpcpp/grpcpp.h>
#include <gtest/gtest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <functional>
#include <future>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "common/env/reserved_port.h"
#include "common/env/wake_batch.h"
#include "server/api/throttle.h"
#include "server/kafka_protocol/wire/sasl_authenticate.h"
#include "server/kafka_protocol/wire/sasl_handshake.h"
#include "server/net/listening_socket.h"
#include "server/process/logging.h"
#include "server/process/process.h"
#include "tests/support/server/admin_calls.h"
#include "tests/support/server/kafka_records.h"
#include "varve/v1/log.grpc.pb.h"
#include "varve/v1/security.grpc.pb.h"
#include "varve/v1/topic.grpc.pb.h"

namespace varve::server {
namespace {

constexpr char kAdminPassword[] = "a password for the admin";
constexpr uint32_t kShardCount = 8;
constexpr uint64_t kQuotaBytes = 128 << 10;
// Only a request that waits for the blocked shard takes this long.
constexpr std::chrono::seconds kGiveUp{30};

// A Kafka client of one broker on loopback, logged in as admin.
class KafkaSocket {
 public:
  explicit KafkaSocket(const std::string& address) : socket_(::socket(AF_INET, SOCK_STREAM, 0)) {
    sockaddr_in to{};
    to.sin_family = AF_INET;
    to.sin_port = htons(static_cast<uint16_t>(std::stoi(address.substr(address.find(':') + 1))));
    to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    const timeval patience{kGiveUp.count(), 0};
    ::setsockopt(socket_.get(), SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    EXPECT_EQ(::connect(socket_.get(), reinterpret_cast<sockaddr*>(&to), sizeof to), 0);
    kafka::wire::SaslHandshakeRequest handshake;
    handshake.mechanism = "PLAIN";
    Ask(1, handshake);
    kafka::wire::SaslAuthenticateRequest login;
    login.auth_bytes = std::string("\0admin\0", 7) + kAdminPassword;
    EXPECT_EQ(Ask(1, login).error_code, kafka::ErrorCode::NONE);
  }

  // Returns an empty response if none arrives.
  template <class Request>
  typename Request::Response Ask(int16_t version, Request request) {
    const std::string frame = kafka::EncodeRequest(version, 1, "test", std::move(request));
    ::send(socket_.get(), frame.data(), frame.size(), MSG_NOSIGNAL);
    std::string bytes(4, '\0');
    if (Receive(&bytes)) {
      bytes.resize(LoadBig<uint32_t>(bytes.data()));
      if (Receive(&bytes))
        return kafka::DecodeResponse<typename Request::Response>(version, bytes.substr(4));
    }
    ADD_FAILURE() << "no response to " << Request::kApi.name;
    return {};
  }

 private:
  bool Receive(std::string* bytes) {
    return ::recv(socket_.get(), bytes->data(), bytes->size(), MSG_WAITALL) ==
           static_cast<ssize_t>(bytes->size());
  }

  UniqueFd socket_;
};

struct ThreadedBroker {
  ReservedPort grpc = *ReservedPort::Take();
  ReservedPort kafka = *ReservedPort::Take();
  ReservedPort peer = *ReservedPort::Take();
  std::promise<void> ready = {};
  std::unique_ptr<BrokerProcess> process = nullptr;
  std::future<absl::Status> ended = {};
  std::shared_ptr<grpc::Channel> channel =
      grpc::CreateChannel(grpc.address(), grpc::InsecureChannelCredentials());
  std::unique_ptr<v1::LogService::Stub> log = v1::LogService::NewStub(channel);
};

// The context of a call by the admin.
struct AdminCall : grpc::ClientContext {
  explicit AdminCall(const std::string& client_id = "test") {
    set_deadline(std::chrono::system_clock::now() + kGiveUp);
    AddMetadata("authorization", "Basic " + absl::Base64Escape(StrCat("admin:", kAdminPassword)));
    AddMetadata("varve-client-id", client_id);
    AddMetadata("varve-forward", "false");
  }
};

class BlockedMetadataShardTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ConfigureLogging("text", "error");
    directory_ = StrCat(::testing::TempDir(), "blocked_metadata_", ::getpid());
    std::filesystem::create_directories(directory_);
    std::ofstream(directory_ + "/password") << kAdminPassword;
    for (size_t i = 0; i < brokers_.size(); ++i) Launch(i);
    for (ThreadedBroker& broker : brokers_)
      VARVE_CHECK(broker.ready.get_future().wait_for(2 * kGiveUp) == std::future_status::ready);
  }

  void TearDown() override {
    release_.set_value();
    for (ThreadedBroker& broker : brokers_) broker.process->RequestStop(/*abruptly=*/true);
    for (ThreadedBroker& broker : brokers_) EXPECT_TRUE(broker.ended.get().ok());
    for (ThreadedBroker& broker : brokers_) broker.process.reset();
    std::filesystem::remove_all(directory_);
  }

  void Launch(size_t index) {
    ThreadedBroker& broker = brokers_[index];
    const std::map<std::string, std::string> settings = {
        {"data_dir", StrCat(directory_, "/", index)},
        {"node_id", StrCat(index + 1)},
        {"shards", StrCat(kShardCount)},
        {"grpc.address", broker.grpc.address()},
        {"kafka.address", broker.kafka.address()},
        {"peer.address", broker.peer.address()},
        {"http.address", "127.0.0.1:0"},
        {"amqp.address", "off"},
        {"bootstrap.nodes", StrCat("1@", brokers_[0].peer.address(), ",2@",
                                   brokers_[1].peer.address(), ",3@", brokers_[2].peer.address())},
        {"security.authentication", "required"},
        {"security.admin_password_file", directory_ + "/password"},
        {"rebalance.auto", "false"},
        {"journal.file_bytes", "1MiB"},
        {"journal.max_live_files", "2"},
        {"storage.reserve_bytes", "1MiB"}};
    std::vector<GivenValue> values;
    values.reserve(settings.size());
    for (const auto& [key, text] : settings) values.push_back({FindSetting(key), text, "the test"});
    absl::StatusOr<Config> config = Config::Resolve({std::move(values)});
    VARVE_CHECK(config.ok(), config.status().ToString());
    broker.process = std::make_unique<BrokerProcess>(*std::move(config), "",
                                                     [&broker] { broker.ready.set_value(); });
    broker.ended = std::async(std::launch::async, [&broker] { return broker.process->Run(); });
  }

  // Repeats `attempt` on one broker after another. It fails on all but the leader, and on that one
  // too while the cluster forms or a busy machine causes an election.
  testing::AssertionResult OnLeader(const std::function<bool(ThreadedBroker&)>& attempt) {
    const auto end = std::chrono::steady_clock::now() + kGiveUp;
    for (; std::chrono::steady_clock::now() < end; leader_ = (leader_ + 1) % brokers_.size())
      if (attempt(brokers_[leader_])) return testing::AssertionSuccess();
    return testing::AssertionFailure() << "no broker has served the request";
  }

  // The topic "t" has a partition on every shard.
  void Prepare() {
    ASSERT_TRUE(OnLeader([](ThreadedBroker& broker) {
      v1::AlterQuotaRequest request;
      request.set_client_id("slow");
      request.set_produce_bytes_per_second(kQuotaBytes);
      request.set_consume_bytes_per_second(kQuotaBytes);
      v1::AlterQuotaReply reply;
      AdminCall call;
      return v1::SecurityService::NewStub(broker.channel)->AlterQuota(&call, request, &reply).ok();
    }));
    ASSERT_TRUE(OnLeader([](ThreadedBroker& broker) {
      v1::CreateTopicRequest request;
      request.set_name("t");
      request.set_partitions(kShardCount);
      request.set_replication_factor(3);
      v1::CreateTopicReply reply;
      AdminCall call;
      const grpc::Status status =
          v1::TopicService::NewStub(broker.channel)->CreateTopic(&call, request, &reply);
      return status.ok() || status.error_code() == grpc::StatusCode::ALREADY_EXISTS;
    }));
    // Each broker must have applied the topic, and have a block of producer ids.
    for (ThreadedBroker& broker : brokers_)
      ASSERT_TRUE(OnLeader([&](ThreadedBroker&) { return HasTopic(broker) && NewId(broker); }));
  }

  static bool HasTopic(ThreadedBroker& broker) {
    v1::GetTopicRequest request;
    request.set_name("t");
    v1::GetTopicReply reply;
    AdminCall call;
    return v1::TopicService::NewStub(broker.channel)->GetTopic(&call, request, &reply).ok() &&
           reply.topic().state() == "ready" &&
           broker.process->broker().partitions().size() > kShardCount;
  }

  static bool NewId(ThreadedBroker& broker) {
    v1::InitProducerReply reply;
    AdminCall call;
    return broker.log->InitProducer(&call, {}, &reply).ok();
  }

  // Until the end of the test. It posts as the journal does, which must not run the task itself.
  void BlockMetadataShard(ThreadedBroker& broker) {
    const auto borrowed = std::make_shared<std::promise<bool>>();
    {
      const WakeBatch batch(WakeBatch::AtEnd::kBorrow);
      Executor& shard = broker.process->broker().partitions().ShardOf(kMetadataGroup);
      shard.Post([borrowed, released = released_] {
        borrowed->set_value(WakeBatch::Borrowing());
        if (!WakeBatch::Borrowing()) released.wait();
      });
    }
    ASSERT_FALSE(borrowed->get_future().get());
  }

  static std::string BatchOf(const std::string& value) {
    return kafka::BatchAtTimes({RealClock().Wall().value()}, {}, value);
  }

  void ProduceAndFetch(uint32_t partition, const std::string& value, const std::string& client_id) {
    v1::FetchRequest fetch;
    v1::FetchPartition& from = *fetch.add_partitions();
    from.set_topic("t");
    from.set_partition(partition);
    ASSERT_TRUE(OnLeader([&](ThreadedBroker& broker) {
      v1::ProduceRequest request;
      request.set_topic("t");
      request.add_items()->set_partition(partition);
      request.mutable_items(0)->mutable_records()->add_records()->set_value(value);
      v1::ProduceReply reply;
      AdminCall call(client_id);
      if (!broker.log->Produce(&call, request, &reply).ok()) return false;
      from.set_offset(reply.results(0).base_offset());
      return !reply.results(0).has_error();
    }));
    v1::FetchReply reply;
    const auto read = [&](ThreadedBroker& broker) {
      AdminCall call(client_id);
      return broker.log->Fetch(&call, fetch, &reply).ok() && !reply.results(0).has_error();
    };
    fetch.set_plain_records(true);
    ASSERT_TRUE(OnLeader(read));
    ASSERT_EQ(reply.results(0).records_size(), 1);
    EXPECT_EQ(reply.results(0).records(0).value(), value);
    // A fetch at the end is answered by its timer.
    from.set_offset(reply.results(0).next_offset());
    fetch.set_min_bytes(1);
    fetch.set_max_wait_ms(5);
    ASSERT_TRUE(OnLeader(read));
    EXPECT_EQ(reply.results(0).records_size(), 0);
  }

  // Returns the offset of the last batch, or -1.
  static int64_t Stream(ThreadedBroker& broker, uint32_t partition, const std::string& batch,
                        int count) {
    AdminCall call;
    const auto stream = broker.log->ProduceStream(&call);
    v1::ProduceStreamRequest request;
    request.mutable_open()->set_topic("t");
    v1::ProduceStreamReply reply;
    bool open = stream->Write(request);
    while (open && !reply.has_opened()) open = stream->Read(&reply);
    request.mutable_batch()->set_partition(partition);
    request.mutable_batch()->set_batch(batch);
    for (int i = 0; open && i < count; ++i) open = stream->Write(request);
    stream->WritesDone();
    int64_t offset = -1;
    while (stream->Read(&reply))
      if (reply.has_ack() && !reply.ack().has_error() && --count == 0)
        offset = reply.ack().base_offset();
    return stream->Finish().ok() ? offset : -1;
  }

  void StreamAndSubscribe(uint32_t partition) {
    // Together the partitions write more than the journal holds, so its files must be reused.
    const std::string value(32 << 10, 's');
    int64_t offset = -1;
    ASSERT_TRUE(OnLeader([&](ThreadedBroker& broker) {
      return (offset = Stream(broker, partition, BatchOf(value), 12)) >= 0;
    }));
    v1::SubscribeRequest request;
    v1::SubscribePartition& from = *request.mutable_open()->add_partitions();
    from.set_topic("t");
    from.set_partition(partition);
    from.mutable_from()->set_offset(offset);
    request.mutable_open()->mutable_credit()->set_bytes(1 << 20);
    request.mutable_open()->mutable_credit()->set_records(1);
    v1::SubscribeReply reply;
    ASSERT_TRUE(OnLeader([&](ThreadedBroker& broker) {
      AdminCall call;
      const auto stream = broker.log->Subscribe(&call);
      reply.Clear();
      bool open = stream->Write(request);
      while (open && !reply.has_data() && !reply.has_end()) open = stream->Read(&reply);
      call.TryCancel();
      stream->Finish();
      return reply.has_data();
    }));
    EXPECT_NE(reply.data().batches().find(value), std::string::npos);
  }

  void ProduceAndFetchOverKafka(int32_t partition) {
    std::vector<std::string> fetched;
    ASSERT_TRUE(OnLeader([&](ThreadedBroker& broker) {
      KafkaSocket client(broker.kafka.address());
      kafka::wire::ProduceRequest produce = kafka::ProduceOf("t", BatchOf("over Kafka"));
      produce.topic_data[0].partition_data[0].index = partition;
      const auto written = client.Ask(9, produce).responses.at(0).partition_responses.at(0);
      if (written.error_code != kafka::ErrorCode::NONE) return false;
      kafka::wire::FetchRequest fetch = kafka::FetchOf("t", written.base_offset);
      fetch.topics[0].partitions[0].partition = partition;
      fetched = kafka::FetchedBatches(client.Ask(12, fetch).responses.at(0).partitions.at(0));
      return !fetched.empty();
    }));
    EXPECT_NE(fetched[0].find("over Kafka"), std::string::npos);
  }

  // The request does need the metadata shard, so only its deadline can answer it.
  static absl::Status CreateTopicInVain(Broker& broker) {
    RequestContext context;
    context.deadline = RealClock().Now() + 10 * kMillisecond;
    context.cancellation = std::make_shared<Cancellation>();
    context.identity.method = LoginMethod::kInternal;
    auto request = CreationOf("late");
    request.set_validate_only(true);
    const auto answer = std::make_shared<std::promise<absl::Status>>();
    std::future<absl::Status> answered = answer->get_future();
    (broker.service().*kCreateTopicCall)(context, request,
                                         [answer](const absl::StatusOr<v1::CreateTopicReply>& got) {
                                           answer->set_value(got.status());
                                         });
    return answered.wait_for(kGiveUp) == std::future_status::ready
               ? answered.get()
               : absl::UnknownError("no answer");
  }

  std::string directory_;
  std::array<ThreadedBroker, 3> brokers_;
  size_t leader_ = 0;
  std::promise<void> release_;
  const std::shared_future<void> released_ = release_.get_future().share();
};

TEST_F(BlockedMetadataShardTest, ClientsOfEveryOtherShardAreServed) {
  ASSERT_NO_FATAL_FAILURE(Prepare());
  for (ThreadedBroker& broker : brokers_) ASSERT_NO_FATAL_FAILURE(BlockMetadataShard(broker));
  Broker& first = brokers_[0].process->broker();
  const uint64_t checkpoints = first.directory().journal_stats().checkpoints;

  for (ThreadedBroker& broker : brokers_) ASSERT_TRUE(HasTopic(broker) && NewId(broker));
  for (uint32_t partition = 0; partition < kShardCount; ++partition) {
    SCOPED_TRACE(partition);
    ASSERT_NO_FATAL_FAILURE(ProduceAndFetch(partition, "unary", "test"));
    ASSERT_NO_FATAL_FAILURE(StreamAndSubscribe(partition));
    ASSERT_NO_FATAL_FAILURE(ProduceAndFetchOverKafka(static_cast<int32_t>(partition)));
  }
  EXPECT_GT(first.directory().journal_stats().checkpoints, checkpoints);

  // This record exceeds both quotas, and is large enough for a worker and a journal reference.
  Requester client;
  client.identity = {"admin", LoginMethod::kPassword};
  client.client_id = "slow";
  EXPECT_EQ(Throttle(first.gate(), client, Traffic::kConsume).rate(), kQuotaBytes);
  ASSERT_NO_FATAL_FAILURE(ProduceAndFetch(0, std::string(kQuotaBytes * 5 / 4, 'q'), "slow"));

  EXPECT_EQ(ReasonOf(CreateTopicInVain(first)), Reason::DEADLINE_EXCEEDED);
}

}  // namespace
}  // namespace varve::server
