// MirroredClusters: two simulated clusters, of which one runs mirrors of the other's Kafka
// listener.
#ifndef VARVE_TESTS_SERVER_MIRROR_MIRRORED_CLUSTERS_H_
#define VARVE_TESTS_SERVER_MIRROR_MIRRORED_CLUSTERS_H_

#include <gtest/gtest.h>

#include <algorithm>
#include <cstring>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "server/mirror/mirror_host.h"
#include "tests/support/server/kafka_connection.h"
#include "tests/support/server/sim_cluster.h"
#include "varve/v1/mirror.pb.h"

namespace varve::server::mirror {

// Changes a response frame, with its length prefix, on its way to the mirror.
using Tamper = std::function<void(std::string* frame)>;

// A connection to a real Kafka session of a simulated broker. Reads return pieces of random size.
class SimKafkaStream final : public Stream, private kafka::SessionOutput {
 public:
  SimKafkaStream(SimScheduler& scheduler, SimNode& node, const Tamper& tamper)
      : scheduler_(scheduler),
        tamper_(tamper),
        executor_(std::make_shared<kafka::StoppableExecutor>(scheduler.NewExecutor("source"))),
        session_(std::make_shared<kafka::Session>(
            std::make_shared<kafka::SessionShared>(kafka::AllApis(), node.broker().services(),
                                                   scheduler.clock(), kafka::HandlerOptions{}),
            executor_, kafka::SessionPeer{{{"127.0.0.1"}}, SimNode::KafkaAddress(node.id())},
            static_cast<kafka::SessionOutput&>(*this))) {}
  ~SimKafkaStream() override {
    Close({});
    executor_->Stop();
  }

  const StreamPeer& peer() const override { return peer_; }
  void Read(std::span<char> space, Done done) override {
    space_ = space;
    reader_ = std::move(done);
    Deliver();
  }
  void Write(std::span<const std::string_view> pieces, Done done) override {
    if (session_ == nullptr) return done(size_t{0});
    requests_.push_back(SharedBytes::Copy(pieces.front().substr(4)));
    executor_->RunAt(scheduler_.Now() + 200 * kMicrosecond, [this] { OnProgress(); });
    done(pieces.front().size());
  }
  void GuardWrites(absl::AnyInvocable<bool()>) override {}
  bool HasUnsentBytes() override { return false; }
  void DropUnsent() override {}
  bool HungUp() override { return session_ == nullptr; }
  void Close(std::string_view) override {
    if (const auto session = std::exchange(session_, nullptr)) session->Close(absl::OkStatus());
    executor_->Stop();
    Deliver();
  }

 private:
  void Send(std::vector<SharedBytes> frame, MemoryPermit) override {
    std::string bytes = kafka::JoinPieces(frame);
    if (tamper_) tamper_(&bytes);
    received_ += bytes;
    Deliver();
  }
  void OnProgress() override {
    while (session_ != nullptr && session_->ready() && !requests_.empty()) {
      SharedBytes frame = std::move(requests_.front());
      requests_.pop_front();
      session_->Receive(std::move(frame));
    }
  }
  void OnClosed(const absl::Status&) override {
    ended_ = true;
    Deliver();
  }
  void Deliver() {
    if (!reader_ || (received_.empty() && !ended_)) return;
    const size_t most = 1 + scheduler_.random().Next() % 100'000;
    const size_t bytes = std::min({most, received_.size(), space_.size()});
    std::memcpy(space_.data(), received_.data(), bytes);
    received_.erase(0, bytes);
    std::exchange(reader_, nullptr)(bytes);
  }

  SimScheduler& scheduler_;
  const Tamper& tamper_;
  const StreamPeer peer_;
  const std::shared_ptr<kafka::StoppableExecutor> executor_;
  std::shared_ptr<kafka::Session> session_;
  std::deque<SharedBytes> requests_;
  std::string received_;
  bool ended_ = false;
  std::span<char> space_;
  Done reader_;
};

class SimConnector final : public Connector {
 public:
  SimConnector(SimCluster& source, const Tamper& tamper)
      : source_(source),
        tamper_(tamper),
        executor_(
            std::make_shared<kafka::StoppableExecutor>(source.scheduler.NewExecutor("mirror"))) {}
  ~SimConnector() override { executor_->Stop(); }

  std::shared_ptr<Executor> executor() override { return executor_; }
  std::unique_ptr<OutboundConnection> Connect(
      const HostPort& address, const std::optional<ClientTls>&,
      absl::AnyInvocable<void(absl::Status)> done) override {
    auto connection = std::make_unique<Connection>();
    for (size_t i = 0; i < source_.size(); ++i) {
      SimNode& node = source_.node(i);
      if (!node.ready() ||
          SimNode::KafkaAddress(node.id()) != FormatHostPort(address.host, address.port))
        continue;
      connection->link = std::make_shared<SimKafkaStream>(source_.scheduler, node, tamper_);
      node.AtExit([weak = std::weak_ptr(connection->link)] {
        if (const auto link = weak.lock()) link->Close({});
      });
    }
    done(connection->link != nullptr ? absl::OkStatus()
                                     : MakeError(Reason::UNAVAILABLE, "connection refused"));
    return connection;
  }

 private:
  struct Connection final : OutboundConnection {
    Stream& stream() override { return *link; }
    std::shared_ptr<SimKafkaStream> link;
  };

  SimCluster& source_;
  const Tamper& tamper_;
  const std::shared_ptr<kafka::StoppableExecutor> executor_;
};

class MirroredClusters {
 public:
  MirroredClusters(uint64_t seed, size_t source_nodes, size_t copy_nodes,
                   const SimNodeOptions& options = {})
      : source(seed, source_nodes, options), copy(source.scheduler, copy_nodes, options) {
    EXPECT_TRUE(source.AwaitReady() && copy.AwaitReady());
    Pass(3 * kSecond);
  }
  ~MirroredClusters() {
    for (size_t i = 0; i < copy.size(); ++i) copy.node(i).Crash();
  }

  // Runs until `condition` holds, and gives each broker that has started its MirrorHost.
  bool RunUntil(const std::function<bool()>& condition, Nanos limit = 60 * kSecond) {
    for (const MonoTime end = source.scheduler.Now() + limit; source.scheduler.Now() < end;) {
      for (size_t i = 0; i < copy.size(); ++i)
        if (copy.node(i).ready() && !hosts_.contains(i)) Attach(i);
      if (condition()) return true;
      source.scheduler.RunFor(std::min(100 * kMillisecond, end - source.scheduler.Now()));
    }
    return false;
  }
  void Pass(Nanos span) {
    RunUntil([] { return false; }, span);
  }

  template <class Answer>
  absl::StatusOr<Answer> Call(Rpc rpc, const google::protobuf::Message& request) {
    const auto answer = std::make_shared<std::optional<absl::StatusOr<std::string>>>();
    Begin(rpc, request, [answer](absl::StatusOr<std::string> got) { *answer = std::move(got); });
    if (!RunUntil([&] { return answer->has_value(); }))
      return MakeError(Reason::DEADLINE_EXCEEDED, "no answer");
    VARVE_RETURN_IF_ERROR((*answer)->status());
    Answer parsed;
    EXPECT_TRUE(parsed.ParseFromString(***answer));
    return parsed;
  }
  void Begin(Rpc rpc, const google::protobuf::Message& request, Reply<std::string> reply) {
    ASSERT_TRUE(RunUntil([this] { return !hosts_.empty(); }));
    hosts_.begin()->second.host->Call(copy.Context(50 * kSecond), rpc, request.SerializeAsString(),
                                      std::move(reply));
  }

  // The conditions of all brokers, as one text.
  std::string Conditions() {
    std::string text;
    for (const auto& [node, running] : hosts_) {
      const MirrorHealth health = running.host->Health();
      if (!health.stopped.empty()) text += "stopped: " + health.stopped + "\n";
      if (!health.behind.empty()) text += "behind: " + health.behind + "\n";
      if (!health.incomplete.empty()) text += "incomplete: " + health.incomplete + "\n";
    }
    return text;
  }

  Tamper tamper;
  SimCluster source;
  SimCluster copy;

 private:
  struct Running {
    std::unique_ptr<MirrorHost> host;
    std::unique_ptr<SimConnector> connector;
  };

  void Attach(size_t i) {
    Running& running = hosts_[i];
    running.connector = std::make_unique<SimConnector>(source, tamper);
    running.host = MirrorHost::Make({copy.node(i).broker(), source.scheduler.clock(),
                                     *running.connector, *running.connector->executor(), nullptr});
    copy.node(i).AtExit([this, i] {
      hosts_.at(i).host->Stop();
      hosts_.erase(i);
    });
  }

  std::map<size_t, Running> hosts_;
};

}  // namespace varve::server::mirror

#endif  // VARVE_TESTS_SERVER_MIRROR_MIRRORED_CLUSTERS_H_
