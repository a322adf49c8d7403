// Which broker serves which method, and the plan of a request that goes to one broker as a whole.
#include "server/listeners/forward/call_plan.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "absl/strings/numbers.h"
#include "common/base/error_outcome.h"
#include "common/base/murmur2.h"
#include "server/cluster/catalogue.h"
#include "server/listeners/forward/cluster_plans.h"
#include "server/listeners/forward/split_plan.h"
#include "varve/v1/cluster.pb.h"
#include "varve/v1/group.pb.h"
#include "varve/v1/log.pb.h"
#include "varve/v1/queue.pb.h"
#include "varve/v1/security.pb.h"
#include "varve/v1/transaction.pb.h"

namespace varve::server {
namespace {

namespace v1 = varve::v1;
using Repeat = CallPlan::Repeat;

// Where a whole request goes.
struct WholeRoute {
  std::function<absl::StatusOr<NodeId>()> locate;
  Repeat repeat = Repeat::kNever;
  MemoryUse use = MemoryUse::kRequests;
  Reason confirmed_by = Reason::OK;  // as CallPlan::Confirms
  // Changes the reply of a node.
  std::function<void(google::protobuf::Message&, NodeId)> amend = {};
  // Corrects the errors within a reply that follows an attempt with an unknown outcome.
  void (*doubt_results)(google::protobuf::Message&) = nullptr;
  bool addressed = false;  // as CallPlan::Addressed
};

class WholePlan : public CallPlan {
 public:
  WholePlan(const google::protobuf::Message& request, const google::protobuf::Message& reply_type,
            WholeRoute route)
      : route_(std::move(route)), request_(request.SerializeAsString()), reply_(reply_type.New()) {}

  [[nodiscard]] size_t size() const override { return 1; }
  // The broker that gets the request checks the rights, so this one checks only the identity.
  [[nodiscard]] RequestScope Scope() const override {
    static constexpr Rights kNone;
    return {.bytes = request_.size(), .use = route_.use, .rights = &kNone};
  }
  [[nodiscard]] Repeat RepeatOf(size_t /*item*/) const override { return route_.repeat; }
  std::vector<absl::StatusOr<NodeId>> Locate(const Items& /*items*/) override {
    return {route_.locate()};
  }
  std::string Request(const Items& /*items*/, MonoTime /*now*/) override { return request_; }
  absl::StatusOr<Statuses> Take(const Items& /*items*/, NodeId node,
                                const std::string& reply) override {
    if (!reply_->ParseFromString(reply)) return MalformedReply(node);
    if (route_.amend) route_.amend(*reply_, node);
    if (in_doubt_ && route_.doubt_results != nullptr) route_.doubt_results(*reply_);
    return Statuses(1);
  }
  void NoteUnknownOutcome(size_t /*item*/) override { in_doubt_ = true; }
  google::protobuf::Message& Reply() override { return *reply_; }
  [[nodiscard]] bool Confirms(const absl::Status& error) const override {
    return ReasonOf(error) == route_.confirmed_by;
  }
  [[nodiscard]] bool Addressed() const override { return route_.addressed; }

 private:
  const WholeRoute route_;
  const std::string request_;
  const std::unique_ptr<google::protobuf::Message> reply_;
  bool in_doubt_ = false;
};

class AppendPlan final : public WholePlan {
 public:
  AppendPlan(const v1::AppendRequest& request, const ClusterAccess& cluster)
      : WholePlan(request, v1::AppendReply::default_instance(), RouteOf(request, cluster)),
        expected_(request.expected().offset()) {}

  // Until the log has passed the expected offset, a delayed attempt can still succeed.
  [[nodiscard]] absl::Status ConflictOfRetry(const absl::Status& conflict) const override {
    int64_t end = 0;
    if (absl::SimpleAtoi(ErrorDetail("log_end", conflict), &end) && end > expected_)
      return conflict;
    return MakeError(Reason::OUTCOME_UNKNOWN,
                     "an attempt got no answer, and the last one failed: ", MessageOf(conflict));
  }

 private:
  static WholeRoute RouteOf(const v1::AppendRequest& request, const ClusterAccess& cluster) {
    const auto leader = [&cluster, topic = request.topic(), partition = request.partition()] {
      return cluster.LeaderOf(topic, partition);
    };
    return {leader, HasProducer(request) ? Repeat::kIdempotent : Repeat::kNever};
  }

  const int64_t expected_;
};

void DoubtRefusedCommits(google::protobuf::Message& reply) {
  for (auto& result : *static_cast<v1::CommitOffsetsReply&>(reply).mutable_results()) {
    if (!result.has_error()) continue;
    const absl::Status error = AfterUnknownOutcome(DecodeStatus(result.error()));
    result.clear_error();
    EncodeStatus(error, result.mutable_error());
  }
}

void AppendNodeToReceipts(google::protobuf::Message& reply, NodeId node) {
  for (auto& delivery : *static_cast<v1::ReceiveMessagesReply&>(reply).mutable_deliveries())
    if (!delivery.receipt().empty()) delivery.set_receipt(StrCat(delivery.receipt(), "@", node));
}

class Planner {
 public:
  using Plan = std::unique_ptr<CallPlan>;

  Planner(google::protobuf::Message& request, const ClusterAccess& cluster)
      : request_(request), cluster_(cluster) {}

  Plan ForLog(Rpc rpc, MonoTime now);
  Plan ForGroups(Rpc rpc);
  Plan ForTransactions(Rpc rpc);
  Plan ForOthers(Rpc rpc);

 private:
  template <class ProtoRequest>
  ProtoRequest& As() {
    return static_cast<ProtoRequest&>(request_);
  }
  template <class ProtoReply>
  Plan Whole(WholeRoute route) {
    return std::make_unique<WholePlan>(request_, ProtoReply::default_instance(), std::move(route));
  }
  template <class ProtoRequest, class ProtoReply, Repeat kRepeat>
  Plan ByPartition() {
    if (As<ProtoRequest>().items().empty()) return nullptr;
    return std::make_unique<PartitionsPlan<ProtoRequest, ProtoReply, kRepeat>>(As<ProtoRequest>(),
                                                                               cluster_);
  }
  // The controller creates the internal topic for the first request that needs it.
  [[nodiscard]] std::function<absl::StatusOr<NodeId>()> ToCoordinator(std::string_view topic,
                                                                      std::string key) const {
    return [&cluster = cluster_, topic, key = std::move(key)] {
      const uint32_t count = cluster.PartitionCount(topic);
      return count == 0 ? cluster.Controller()
                        : cluster.LeaderOf(topic, PartitionForKey(key, count));
    };
  }
  template <class ProtoRequest>
  auto OfGroup() {
    return ToCoordinator(kGroupsTopic, As<ProtoRequest>().group());
  }
  template <class ProtoRequest>
  auto OfTransaction() {
    return ToCoordinator(kTransactionsTopic, As<ProtoRequest>().transactional_id());
  }
  [[nodiscard]] auto ToController() const {
    return [&cluster = cluster_] { return cluster.Controller(); };
  }
  [[nodiscard]] auto ToBroker(NodeId node) const {
    return [&cluster = cluster_, node] { return RequireLiveBroker(cluster, node); };
  }
  static Repeat ReadOnlyIf(bool dry_run) { return dry_run ? Repeat::kReadOnly : Repeat::kNever; }

  google::protobuf::Message& request_;
  const ClusterAccess& cluster_;
};

Planner::Plan Planner::ForLog(Rpc rpc, MonoTime now) {
  switch (rpc) {
    case Rpc::kProduce:
      return PlanProduce(request_, cluster_, now);
    case Rpc::kAppend:
      return std::make_unique<AppendPlan>(As<v1::AppendRequest>(), cluster_);
    case Rpc::kFetch:
      return PlanFetch(request_, cluster_, now);
    case Rpc::kListOffsets:
      return ByPartition<v1::ListOffsetsRequest, v1::ListOffsetsReply, Repeat::kReadOnly>();
    case Rpc::kDeleteRecords:
      return ByPartition<v1::DeleteRecordsRequest, v1::DeleteRecordsReply, Repeat::kIdempotent>();
    case Rpc::kDescribeProducer: {
      const auto& asked = As<v1::DescribeProducerRequest>();
      const auto leader = [&cluster = cluster_, topic = asked.topic(), at = asked.partition()] {
        return cluster.LeaderOf(topic, at);
      };
      return Whole<v1::DescribeProducerReply>({leader, Repeat::kReadOnly});
    }
    case Rpc::kInitProducer:
      // This broker gets its producer ids from the controller, so it may have to wait for one.
      if (As<v1::InitProducerRequest>().transactional_id().empty())
        return Whole<v1::InitProducerReply>({ToBroker(cluster_.Self()), Repeat::kReadOnly});
      return Whole<v1::InitProducerReply>(
          {OfTransaction<v1::InitProducerRequest>(), Repeat::kIdempotent});
    default:
      return nullptr;
  }
}

Planner::Plan Planner::ForGroups(Rpc rpc) {
  switch (rpc) {
    case Rpc::kHeartbeat:
      return Whole<v1::HeartbeatReply>(
          {OfGroup<v1::HeartbeatRequest>(), Repeat::kIdempotent, MemoryUse::kStreams});
    case Rpc::kLeaveGroup:
      return Whole<v1::LeaveGroupReply>({.locate = OfGroup<v1::LeaveGroupRequest>(),
                                         .repeat = Repeat::kIdempotent,
                                         .confirmed_by = Reason::UNKNOWN_MEMBER});
    case Rpc::kCommitOffsets:
      return Whole<v1::CommitOffsetsReply>({.locate = OfGroup<v1::CommitOffsetsRequest>(),
                                            .repeat = Repeat::kIdempotent,
                                            .doubt_results = DoubtRefusedCommits});
    case Rpc::kFetchOffsets:
      return Whole<v1::FetchOffsetsReply>({OfGroup<v1::FetchOffsetsRequest>(), Repeat::kReadOnly});
    case Rpc::kDescribeGroup:
      return Whole<v1::DescribeGroupReply>(
          {OfGroup<v1::DescribeGroupRequest>(), Repeat::kReadOnly});
    case Rpc::kResetOffsets:
      return Whole<v1::ResetOffsetsReply>({OfGroup<v1::ResetOffsetsRequest>(),
                                           ReadOnlyIf(As<v1::ResetOffsetsRequest>().dry_run())});
    case Rpc::kDeleteGroup:
      return Whole<v1::DeleteGroupReply>({OfGroup<v1::DeleteGroupRequest>()});
    case Rpc::kListGroups:
      return PlanListGroups(request_, cluster_);
    default:
      return nullptr;
  }
}

Planner::Plan Planner::ForTransactions(Rpc rpc) {
  switch (rpc) {
    case Rpc::kEndTransaction:
      return Whole<v1::EndTransactionReply>(
          {OfTransaction<v1::EndTransactionRequest>(), Repeat::kIdempotent});
    case Rpc::kAbortTransaction:
      return Whole<v1::AbortTransactionReply>({OfTransaction<v1::AbortTransactionRequest>()});
    case Rpc::kDescribeTransaction:
      return Whole<v1::DescribeTransactionReply>(
          {OfTransaction<v1::DescribeTransactionRequest>(), Repeat::kReadOnly});
    case Rpc::kListTransactions:
      return PlanListTransactions(request_, cluster_);
    default:
      return nullptr;
  }
}

// The services take changes of topics, users, queues and backups to their leaders themselves.
Planner::Plan Planner::ForOthers(Rpc rpc) {
  switch (rpc) {
    case Rpc::kGetCluster:
      if (!As<v1::GetClusterRequest>().from_controller()) return nullptr;
      return Whole<v1::GetClusterReply>({ToController(), Repeat::kReadOnly});
    case Rpc::kSetBrokerDuty:
      return Whole<v1::SetBrokerDutyReply>({ToController()});
    case Rpc::kRebalance:
      return Whole<v1::RebalanceReply>(
          {ToController(), ReadOnlyIf(As<v1::RebalanceRequest>().dry_run())});
    case Rpc::kPinPartitions:
      return Whole<v1::PinPartitionsReply>({ToController()});
    case Rpc::kCompactTopic:
      return PlanCompactTopic(request_, cluster_);
    case Rpc::kCloseConnection: {
      const NodeId node(As<v1::CloseConnectionRequest>().node());
      return node == NodeId() ? nullptr : Whole<v1::CloseConnectionReply>({ToBroker(node)});
    }
    case Rpc::kReceiveMessages:
      return Whole<v1::ReceiveMessagesReply>({.locate = ToBroker(cluster_.Self()),
                                              .use = MemoryUse::kStreams,
                                              .amend = AppendNodeToReceipts});
    case Rpc::kSettleMessages:
      return PlanSettle(request_, cluster_);
    default:
      return nullptr;
  }
}

}  // namespace

std::unique_ptr<CallPlan> PlanCall(Rpc rpc, google::protobuf::Message& request,
                                   const ClusterAccess& cluster, MonoTime now) {
  Planner planner(request, cluster);
  std::unique_ptr<CallPlan> plan = planner.ForLog(rpc, now);
  if (plan == nullptr) plan = planner.ForGroups(rpc);
  if (plan == nullptr) plan = planner.ForTransactions(rpc);
  return plan != nullptr ? std::move(plan) : planner.ForOthers(rpc);
}

absl::StatusOr<std::unique_ptr<CallPlan>> PlanCallAt(NodeId node, Rpc rpc,
                                                     const google::protobuf::Message& request,
                                                     const ClusterAccess& cluster) {
  std::string name(RowOf(rpc).method);
  std::ranges::replace(name, '/', '.');
  const auto* method = google::protobuf::DescriptorPool::generated_pool()->FindMethodByName(name);
  if (method == nullptr) return MakeError(Reason::INVALID_REQUEST, name, " cannot be forwarded");
  // These hold passwords, which must not cross a plaintext link. Every broker serves them alike.
  if (rpc == Rpc::kCreateUser || rpc == Rpc::kAlterUser) node = cluster.Self();
  const bool reads = rpc == Rpc::kFetch || RowOf(rpc).kind == RpcKind::kLookUp;
  return std::make_unique<WholePlan>(
      request,
      *google::protobuf::MessageFactory::generated_factory()->GetPrototype(method->output_type()),
      WholeRoute{.locate = [&cluster, node] { return RequireLiveBroker(cluster, node); },
                 .repeat = reads ? Repeat::kReadOnly : Repeat::kNever,
                 .use = rpc == Rpc::kFetch ? MemoryUse::kStreams : MemoryUse::kRequests,
                 .addressed = true});
}

}  // namespace varve::server
