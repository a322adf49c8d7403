// Hosted consumers and their clients on simulated brokers.
#ifndef VARVE_TESTS_SERVER_CONSUMER_SIM_CONSUMERS_H_
#define VARVE_TESTS_SERVER_CONSUMER_SIM_CONSUMERS_H_

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "server/api/rpc_table.h"
#include "server/consumer/hosted_consumer.h"
#include "server/listeners/grpc/convert/convert.h"
#include "server/listeners/grpc/convert/convert_groups.h"
#include "server/listeners/grpc/convert/plain_records.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {

// What the clients of a test share.
struct ConsumerWorld {
  explicit ConsumerWorld(uint64_t seed) : cluster(seed, 3), random(SeededRandom(seed)) {}

  SimCluster cluster;
  std::unique_ptr<Random> random;
  std::unique_ptr<Executor> executor = cluster.scheduler.NewExecutor("consumers");
  std::set<size_t> isolated;
  uint64_t lose_one_in = 0;  // of the requests, and of the replies; 0: none
  bool lose_commits = false;
  // How often each record was reported, by partition and offset.
  std::map<uint32_t, std::map<int64_t, int>> reported;
  std::function<void(const v1::CommitOffsetsRequest&)> on_commit;
};

// The calls of one broker's consumers. They are delayed, and so may overtake each other.
class SimClusterCalls final : public ClusterCalls {
 public:
  SimClusterCalls(ConsumerWorld& world, size_t from) : world_(world), from_(from) {}

  void Call(NodeId node, Rpc rpc, RequestContext caller, std::string request, Done done) override {
    const size_t to = node == NodeId() ? from_ : node.value() - 1;
    const auto once = [done = std::make_shared<Done>(std::move(done))](Answer answer) {
      if (*done) std::exchange(*done, nullptr)(std::move(answer));
    };
    world_.executor->RunAt(caller.deadline,
                           [once] { once(MakeError(Reason::DEADLINE_EXCEEDED, "no answer")); });
    const auto travel = [&world = world_, from = from_, to](Task arrive) {
      const bool cut = world.isolated.contains(from) || world.isolated.contains(to);
      const bool lost = world.lose_one_in != 0 && world.random->OneIn(world.lose_one_in);
      if (from != to && (cut || lost)) return;
      const auto delay = static_cast<Nanos>(world.random->Below(3 * kMillisecond));
      world.executor->RunAt(world.cluster.scheduler.Now() + delay, std::move(arrive));
    };
    const Done reply = [travel, once](Answer answer) {
      travel([once, answer = std::move(answer)] { once(answer); });
    };
    travel([&world = world_, to, rpc, caller = std::move(caller), request = std::move(request),
            reply] {
      if (!world.cluster.node(to).ready())
        return reply(MakeError(Reason::UNAVAILABLE, "connection refused"));
      Serve(world, world.cluster.node(to).broker(), {rpc, caller, request, reply});
    });
  }

 private:
  using Answer = absl::StatusOr<std::string>;
  struct Arrival {
    Rpc rpc;
    RequestContext caller;
    std::string request;
    Done reply;
  };

  template <class In, class Out, class Service, class Request, class Result>
  static void Invoke(const Arrival& call, Service& service,
                     void (Service::*method)(RequestContext, Request, Reply<Result>)) {
    In request;
    ASSERT_TRUE(request.ParseFromString(call.request));
    (service.*method)(call.caller, FromProto(request).value(),
                      [reply = call.reply](const absl::StatusOr<Result>& result) {
                        if (!result.ok()) return reply(result.status());
                        Out out;
                        ToProto(*result, &out);
                        if constexpr (std::is_same_v<Result, FetchReply>)
                          AddPlainRecords(*result, &out);
                        reply(out.SerializeAsString());
                      });
  }

  static void Serve(ConsumerWorld& world, Broker& broker, const Arrival& call) {
    GroupService& groups = broker.groups();
    if (call.rpc == Rpc::kFetch)
      return Invoke<v1::FetchRequest, v1::FetchReply>(call, broker.service(),
                                                      &BrokerService::Fetch);
    if (call.rpc == Rpc::kListOffsets)
      return Invoke<v1::ListOffsetsRequest, v1::ListOffsetsReply>(call, broker.service(),
                                                                  &BrokerService::ListOffsets);
    if (call.rpc == Rpc::kHeartbeat)
      return Invoke<v1::HeartbeatRequest, v1::HeartbeatReply>(call, groups,
                                                              &GroupService::Heartbeat);
    if (call.rpc == Rpc::kLeaveGroup)
      return Invoke<v1::LeaveGroupRequest, v1::LeaveGroupReply>(call, groups,
                                                                &GroupService::LeaveGroup);
    if (call.rpc == Rpc::kFetchOffsets)
      return Invoke<v1::FetchOffsetsRequest, v1::FetchOffsetsReply>(call, groups,
                                                                    &GroupService::FetchOffsets);
    if (call.rpc == Rpc::kDescribeGroup)
      return Invoke<v1::DescribeGroupRequest, v1::DescribeGroupReply>(call, groups,
                                                                      &GroupService::DescribeGroup);
    ASSERT_EQ(call.rpc, Rpc::kCommitOffsets);
    if (world.lose_commits) return;
    v1::CommitOffsetsRequest commit;
    if (world.on_commit && commit.ParseFromString(call.request)) world.on_commit(commit);
    Invoke<v1::CommitOffsetsRequest, v1::CommitOffsetsReply>(call, groups,
                                                             &GroupService::CommitOffsets);
  }

  ConsumerWorld& world_;
  const size_t from_;
};

// One call of ConsumeGroup. It ends with UNAVAILABLE when its broker's process does.
class SimConsumerCall final : public ConsumerSink {
 public:
  SimConsumerCall(ConsumerWorld& world, size_t node, const v1::ConsumeGroupOpen& open)
      : world_(world), calls_(world, node) {
    Broker& broker = world.cluster.node(node).broker();
    RequestContext caller = world.cluster.Context();
    caller.client = std::make_shared<ClientShare>();
    auto opened = HostedConsumer::Open({world.cluster.scheduler.clock(), *world.executor,
                                        broker.gate(), broker.services().topology, calls_},
                                       caller, open, world.random->Next(), *this);
    if (!opened.ok()) end = opened.status();
    if (opened.ok()) consumer_ = *std::move(opened);
    world.cluster.node(node).AtExit(lifetime_.Guard([this] {
      consumer_.reset();
      if (!end) end = MakeError(Reason::UNAVAILABLE, "the broker has died");
    }));
  }

  // Takes a reply's id, or its number in this call.
  void Report(uint64_t id) {
    if (end) return;
    if (id - 1 < ids_.size()) id = ids_[id - 1];
    if (const auto open = unreported.extract(id); !open.empty())
      for (const v1::PlainRecord& record : open.mapped().records())
        ++world_.reported[open.mapped().partition()][record.offset()];
    v1::ConsumeGroupRequest request;
    request.add_processed(id);
    Request(request);
  }
  void Request(const v1::ConsumeGroupRequest& request) {
    if (const absl::Status handled = consumer_->Handle(request); !handled.ok())
      consumer_->Close(handled);
  }
  void ReportAll() {
    for (const auto& [id, reply] : std::map(unreported)) Report(id);
  }
  void HalfClose() {
    if (!end) consumer_->Close(absl::OkStatus());
  }
  HostedConsumer& consumer() { return *consumer_; }

  // If it is set, each reply is reported after a random time of up to this.
  std::optional<Nanos> report_within;
  std::map<uint64_t, v1::ConsumeGroupReply> unreported;
  std::vector<std::string> values;
  std::vector<Reason> gaps;
  std::vector<std::pair<std::string, Reason>> warnings;  // with their topics
  std::map<uint32_t, uint64_t> revoking;                 // the ids of these notices, by partition
  std::set<uint32_t> assigned;
  int answered_seeks = 0;
  bool joined = false;
  std::optional<absl::Status> end;

 private:
  void Send(v1::ConsumeGroupReply reply, const absl::Status& gap, std::string records) override {
    EXPECT_TRUE(reply.MergeFromString(records));
    EXPECT_FALSE(end.has_value());
    if (reply.has_assignment()) Assign(reply.assignment());
    if (reply.sought()) {
      ++answered_seeks;
      next_.erase(reply.partition());
      std::erase_if(unreported,
                    [&](const auto& open) { return open.second.partition() == reply.partition(); });
    }
    if (reply.id() == 0 && !gap.ok()) warnings.emplace_back(reply.topic(), ReasonOf(gap));
    if (reply.id() == 0) return;
    EXPECT_TRUE(assigned.contains(reply.partition()));
    if (reply.revoking()) {
      EXPECT_TRUE(revoking.emplace(reply.partition(), reply.id()).second);
      return;
    }
    if (!gap.ok()) gaps.push_back(ReasonOf(gap));
    for (const v1::PlainRecord& record : reply.records()) {
      const auto next = next_.try_emplace(reply.partition(), record.offset()).first;
      EXPECT_EQ(record.offset(), next->second++);
      values.push_back(record.value());
    }
    next_[reply.partition()] = reply.next_offset();
    const uint64_t id = ids_.emplace_back(reply.id());
    unreported[id] = std::move(reply);
    if (!report_within) return;
    const auto delay = world_.random->Below(static_cast<uint64_t>(*report_within) + 1);
    world_.executor->RunAt(world_.cluster.scheduler.Now() + static_cast<Nanos>(delay),
                           lifetime_.Guard([this, id] { Report(id); }));
  }
  void Assign(const v1::Assignment& assignment) {
    joined = true;
    assigned.clear();
    for (const v1::TopicPartitions& topic : assignment.topics())
      assigned.insert(topic.partitions().begin(), topic.partitions().end());
    std::erase_if(next_, [&](const auto& entry) { return !assigned.contains(entry.first); });
    for (const auto& [id, open] : unreported) EXPECT_TRUE(assigned.contains(open.partition()));
  }
  [[nodiscard]] bool IsBackedUp() const override { return false; }
  void Finished(const absl::Status& status) override {
    EXPECT_FALSE(end.has_value());
    end = status;
    world_.executor->Post(lifetime_.Guard([this] { consumer_.reset(); }));
  }

  ConsumerWorld& world_;
  SimClusterCalls calls_;
  std::unique_ptr<HostedConsumer> consumer_;
  std::map<uint32_t, int64_t> next_;
  std::vector<uint64_t> ids_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_TESTS_SERVER_CONSUMER_SIM_CONSUMERS_H_
