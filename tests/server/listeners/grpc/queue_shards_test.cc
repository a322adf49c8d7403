// A broker with eight real shards, one of which is blocked, and clients of both queue listeners.
#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <atomic>
#include <chrono>
#include <functional>
#include <future>
#include <latch>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "common/base/bytes.h"
#include "server/listeners/amqp/content.h"
#include "server/listeners/amqp/net/listener.h"
#include "server/listeners/amqp/session.h"
#include "server/queues/service/route_coordinator.h"
#include "tests/server/listeners/grpc/rpc_fixture.h"
#include "varve/v1/queue.grpc.pb.h"

namespace varve::server::amqp::queue_shards_test {
namespace {

constexpr size_t kShards = 8;
// Only a failing test waits this long.
constexpr std::chrono::seconds kGiveUp{25};

// One connection with one channel that has confirms. Each call waits for its answer.
class BlockingClient {
 public:
  explicit BlockingClient(int port) : socket_(::socket(AF_INET, SOCK_STREAM, 0)) {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(static_cast<uint16_t>(port));
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    const timeval patience{2 * kGiveUp.count(), 0};
    ::setsockopt(socket_, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
    EXPECT_EQ(::connect(socket_, reinterpret_cast<sockaddr*>(&address), sizeof(address)), 0);
    writer_.set_max_frame_bytes(kMaxFrameBytes);
    writer_.WriteRaw(kProtocolHeader);
    writer_.WriteMethod(
        0, ConnectionStartOk{{}, {}, "PLAIN", {std::string_view("\0guest\0guest", 12)}, "en_US"});
    writer_.WriteMethod(0, ConnectionTuneOk{{}, 0, 0, 0});
    writer_.WriteMethod(0, ConnectionOpen{{}, "/", "", false});
    writer_.WriteMethod(1, ChannelOpen{});
    writer_.WriteMethod(1, ConfirmSelect{});
    EXPECT_TRUE(Await<ConfirmSelectOk>());
  }
  ~BlockingClient() { ::close(socket_); }

  // The queue is bound to amq.direct with its name.
  bool Declare(const std::string& queue) {
    QueueDeclare declare;
    declare.queue = queue;
    QueueBind bind;
    bind.destination = bind.routing_key = queue;
    bind.source = "amq.direct";
    writer_.WriteMethod(1, declare);
    writer_.WriteMethod(1, bind);
    return Await<QueueBindOk>();
  }
  bool PublishAndGet(const std::string& queue) {
    pb::QueueMessage message;
    writer_.WriteMethod(1, BasicPublish{{}, 0, "amq.direct", queue, false, false});
    WriteContent(writer_, 1, message);
    if (!Await<BasicAck>()) return false;
    writer_.WriteMethod(1, BasicGet{{}, 0, queue, true});
    return Await<BasicGetOk>();
  }

 private:
  // Sends what was written, and skips frames until this method comes.
  template <class Expected>
  bool Await() {
    std::string out;
    for (const SharedBytes& piece : writer_.Take()) out += piece.view();
    if (::send(socket_, out.data(), out.size(), MSG_NOSIGNAL) != std::ssize(out)) return false;
    for (std::string head(kFrameHeaderBytes, '\0'); Read(head);) {
      std::string payload(LoadBig<uint32_t>(&head[3]) + 1, '\0');
      if (!Read(payload)) break;
      payload.pop_back();
      Expected method;
      if (static_cast<FrameType>(head[0]) == FrameType::kMethod && DecodeMethod(payload, method))
        return true;
    }
    return false;
  }
  bool Read(std::string& bytes) const {
    return ::recv(socket_, bytes.data(), bytes.size(), MSG_WAITALL) == std::ssize(bytes);
  }

  const int socket_;
  FrameWriter writer_;
};

class QueueShards : public RpcFixture {
 protected:
  QueueShards() { shard_count_ = kShards; }
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(RpcFixture::SetUp());
    AcceptorOptions port;
    port.name = "amqp";
    port.address = "127.0.0.1:0";
    std::unique_ptr<Acceptor> acceptor = Acceptor::Listen(port).value();
    amqp_port_ = acceptor->port();
    StreamServerOptions options;
    options.name = "amqp";
    amqp_ = Listener::Start(std::move(acceptor), broker_->services(), options, nullptr, 1 << 20);
    BlockingClient client(amqp_port_);
    for (Executor* shard : shards_) ASSERT_TRUE(client.Declare(QueueOn(*shard)));
    ASSERT_TRUE(client.PublishAndGet(QueueOn(*shards_[0])));
  }
  void TearDown() override {
    amqp_.reset();
    RpcFixture::TearDown();
  }

  std::string QueueOn(const Executor& shard) {
    for (int i = 0;; ++i) {
      std::string name = StrCat("q", i);
      const GroupId group = kFirstQueuesPartition + queueing::PartitionOfQueue(name);
      if (&broker_->partitions().ShardOf(group) == &shard) return name;
    }
  }

  // These pass a message through a queue of each shard but one.
  bool UseAmqp(BlockingClient& client, size_t blocked) {
    for (size_t shard = 0; shard < kShards; ++shard)
      if (shard != blocked && !client.PublishAndGet(QueueOn(*shards_[shard]))) return false;
    return true;
  }
  bool UseGrpc(size_t blocked) {
    grpc::ChannelArguments own_connection;
    own_connection.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
    const auto stub = v1::QueueService::NewStub(grpc::CreateCustomChannel(
        StrCat("127.0.0.1:", server_->port()), grpc::InsecureChannelCredentials(), own_connection));
    for (size_t shard = 0; shard < kShards; ++shard) {
      if (shard == blocked) continue;
      v1::SendMessagesRequest send;
      send.set_exchange("amq.direct");
      send.add_messages()->set_routing_key(QueueOn(*shards_[shard]));
      v1::ReceiveMessagesRequest receive;
      receive.set_queue(QueueOn(*shards_[shard]));
      receive.set_auto_acknowledge(true);
      v1::SendMessagesReply sent;
      v1::ReceiveMessagesReply received;
      grpc::ClientContext sending;
      grpc::ClientContext receiving;
      if (!stub->Send(&sending, send, &sent).ok() ||
          !stub->Receive(&receiving, receive, &received).ok() || received.deliveries().empty())
        return false;
    }
    return true;
  }

  // Runs `work(0)` to `work(clients - 1)` at once. `unaffected` of them must succeed while the
  // shard is blocked, and the others afterwards.
  static void RunWhileBlocked(Executor& shard, size_t clients, size_t unaffected,
                              const std::function<bool(size_t)>& work) {
    const auto release = std::make_shared<std::latch>(1);
    const auto entered = std::make_shared<std::latch>(1);
    shard.Post([entered, release] {
      entered->count_down();
      release->wait();
    });
    entered->wait();
    std::vector<std::promise<void>> finished(clients);
    std::atomic<size_t> count{0};
    std::vector<std::jthread> threads;
    threads.reserve(clients);
    for (size_t i = 0; i < clients; ++i) {
      threads.emplace_back([&, i] {
        EXPECT_TRUE(work(i)) << "client " << i;
        finished[count++].set_value();
      });
    }
    EXPECT_EQ(finished[unaffected - 1].get_future().wait_for(kGiveUp), std::future_status::ready)
        << "only " << count << " clients have finished";
    release->count_down();
  }

  int amqp_port_ = 0;
  std::unique_ptr<Listener> amqp_;
};

TEST_F(QueueShards, ABlockedShardHoldsUpOneAmqpConnectionInEight) {
  for (size_t blocked = 0; blocked < kShards && !HasFailure(); ++blocked) {
    SCOPED_TRACE(StrCat("shard ", blocked));
    // The work outlasts the lease on the routes, which their blocked leader cannot renew.
    const bool leads_routes = shards_[blocked] == &broker_->partitions().ShardOf(kRoutesPartition);
    const MonoTime end = RealClock().Now() + (leads_routes ? 2 * queueing::kRouteLease : 0);
    RunWhileBlocked(*shards_[blocked], kShards, kShards - 1, [&](size_t) {
      BlockingClient client(amqp_port_);
      do {
        if (!UseAmqp(client, blocked)) return false;
      } while (RealClock().Now() < end);
      return true;
    });
  }
}

TEST_F(QueueShards, ABlockedMetadataShardHoldsUpNoConnection) {
  RunWhileBlocked(broker_->partitions().ShardOf(kMetadataGroup), 2 * kShards, 2 * kShards,
                  [&](size_t i) {
                    if (i < kShards) return UseGrpc(kShards);
                    BlockingClient client(amqp_port_);
                    return UseAmqp(client, kShards);
                  });
}

// A client's port picks its shard, so 14 of 16 are unaffected on average. Fewer than 4 are in one
// run of a billion. If a client's calls took the shards in turn, hardly any would get through.
TEST_F(QueueShards, ABlockedShardHoldsUpOnlyItsOwnGrpcConnections) {
  for (size_t blocked = 0; blocked < kShards && !HasFailure(); ++blocked) {
    SCOPED_TRACE(StrCat("shard ", blocked));
    RunWhileBlocked(*shards_[blocked], 16, 4, [&](size_t) { return UseGrpc(blocked); });
  }
}

}  // namespace
}  // namespace varve::server::amqp::queue_shards_test
