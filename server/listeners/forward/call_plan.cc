// The plan of each RpcRoute, and the plan of a request that goes to one broker as a whole.
#include "server/listeners/forward/call_plan.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "absl/strings/numbers.h"
#include "common/base/check.h"
#include "common/base/error_outcome.h"
#include "common/base/murmur2.h"
#include "server/api/rpc_table.h"
#include "server/cluster/internal_topics.h"
#include "server/listeners/forward/cluster_plans.h"
#include "server/listeners/forward/key_plans.h"
#include "server/listeners/forward/split_plan.h"
#include "varve/v1/cluster.pb.h"
#include "varve/v1/group.pb.h"
#include "varve/v1/log.pb.h"
#include "varve/v1/queue.pb.h"
#include "varve/v1/security.pb.h"

namespace varve::server {
namespace {

namespace v1 = varve::v1;
using Repeat = CallPlan::Repeat;
using FindBroker = std::function<absl::StatusOr<NodeId>()>;

// Where a whole request goes.
struct WholeRoute {
  FindBroker locate;
  Repeat repeat = Repeat::kNever;
  MemoryUse use = MemoryUse::kRequests;
  Reason confirmed_by = Reason::OK;  // as CallPlan::Confirms
  // Changes the reply of a node.
  std::function<void(google::protobuf::Message&, NodeId)> amend = {};
  // Corrects the errors within a reply that follows an attempt with an unknown outcome.
  void (*doubt_results)(google::protobuf::Message&) = nullptr;
  bool addressed = false;  // as CallPlan::Addressed
};

google::protobuf::Message* NewReplyOf(const RpcRow& row) {
  std::string name(row.method);
  std::ranges::replace(name, '/', '.');
  const auto* method = google::protobuf::DescriptorPool::generated_pool()->FindMethodByName(name);
  VARVE_CHECK(method != nullptr, "varve.v1 has no method ", name);
  return google::protobuf::MessageFactory::generated_factory()
      ->GetPrototype(method->output_type())
      ->New();
}

class WholePlan : public CallPlan {
 public:
  WholePlan(const RpcRow& row, const google::protobuf::Message& request, WholeRoute route)
      : route_(std::move(route)), request_(request.SerializeAsString()), reply_(NewReplyOf(row)) {}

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
  template <class Request>
  AppendPlan(const RpcRow& row, const Request& request, const v1::LogPosition& position,
             FindBroker leader)
      : WholePlan(row, request,
                  {std::move(leader), HasProducer(request) ? Repeat::kIdempotent : Repeat::kNever}),
        expected_(position.offset()) {}

  // Until the log has passed the expected offset, a delayed attempt can still succeed.
  [[nodiscard]] absl::Status ConflictOfRetry(const absl::Status& conflict) const override {
    int64_t end = 0;
    if (absl::SimpleAtoi(ErrorDetail("log_end", conflict), &end) && end > expected_)
      return conflict;
    return MakeError(Reason::OUTCOME_UNKNOWN,
                     "an attempt got no answer, and the last one failed: ", MessageOf(conflict));
  }

 private:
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

  Planner(const RpcRow& row, google::protobuf::Message& request, const ForwardingCluster& cluster)
      : row_(row), request_(request), cluster_(cluster) {}

  Plan Make(MonoTime now);

 private:
  template <class ProtoRequest>
  ProtoRequest& As() {
    return static_cast<ProtoRequest&>(request_);
  }
  [[nodiscard]] const google::protobuf::FieldDescriptor* Field(const char* name) const {
    return request_.GetDescriptor()->FindFieldByName(name);
  }
  [[nodiscard]] std::string Text(const char* field) const {
    return request_.GetReflection()->GetString(request_, Field(field));
  }
  Plan Whole(WholeRoute route) {
    return std::make_unique<WholePlan>(row_, request_, std::move(route));
  }
  // The route with the rules of the method's row.
  [[nodiscard]] WholeRoute To(FindBroker locate) const;
  template <class ProtoRequest, class ProtoReply, Repeat kRepeat>
  Plan ByPartition() {
    if (As<ProtoRequest>().items().empty()) return nullptr;
    return std::make_unique<PartitionsPlan<ProtoRequest, ProtoReply, kRepeat>>(As<ProtoRequest>(),
                                                                               cluster_);
  }
  // The controller creates the internal topic for the first request that needs it.
  [[nodiscard]] FindBroker Coordinator(std::string_view topic, const char* key_field) const {
    return [&cluster = cluster_, topic, key = Text(key_field)] {
      const uint32_t count = cluster.PartitionCount(topic);
      return count == 0 ? cluster.Controller()
                        : cluster.LeaderOf(topic, PartitionForKey(key, count));
    };
  }
  [[nodiscard]] FindBroker Leader() const {
    const uint32_t partition = request_.GetReflection()->GetUInt32(request_, Field("partition"));
    return [&cluster = cluster_, topic = Text("topic"), partition] {
      return cluster.LeaderOf(topic, partition);
    };
  }
  [[nodiscard]] FindBroker Controller() const {
    return [&cluster = cluster_] { return cluster.Controller(); };
  }
  [[nodiscard]] FindBroker LiveBroker(NodeId node) const {
    return [&cluster = cluster_, node] { return RequireLiveBroker(cluster, node); };
  }

  const RpcRow& row_;
  google::protobuf::Message& request_;
  const ForwardingCluster& cluster_;
};

WholeRoute Planner::To(FindBroker locate) const {
  WholeRoute route{.locate = std::move(locate), .confirmed_by = row_.policy.confirmed_by};
  if (row_.policy.idempotent) route.repeat = Repeat::kIdempotent;
  if (const auto* dry_run = Field("dry_run");
      row_.kind == RpcKind::kLookUp ||
      (dry_run != nullptr && request_.GetReflection()->GetBool(request_, dry_run)))
    route.repeat = Repeat::kReadOnly;
  if (row_.policy.long_poll != LongPoll::kNo) route.use = MemoryUse::kStreams;
  return route;
}

Planner::Plan Planner::Make(MonoTime now) {
  switch (row_.route) {
    case RpcRoute::kLocal:
    case RpcRoute::kLocalOnly:
    case RpcRoute::kStream:
      break;
    case RpcRoute::kController:
      return Whole(To(Controller()));
    case RpcRoute::kGroupCoordinator:
      return Whole(To(Coordinator(kGroupsTopic, "group")));
    case RpcRoute::kTransactionCoordinator:
      return Whole(To(Coordinator(kTransactionsTopic, "transactional_id")));
    case RpcRoute::kPartitionLeader:
      return Whole(To(Leader()));
    case RpcRoute::kLeadersOfRecords:
      return PlanProduce(request_, cluster_, now);
    case RpcRoute::kLeaderOfAppend:
      return std::make_unique<AppendPlan>(row_, As<v1::AppendRequest>(),
                                          As<v1::AppendRequest>().expected(), Leader());
    case RpcRoute::kLeaderOfKeyAppend:
      return std::make_unique<AppendPlan>(row_, As<v1::KeyAppendRequest>(),
                                          As<v1::KeyAppendRequest>().since(), Leader());
    case RpcRoute::kLeadersOfIds:
      return PlanProduceOnce(As<v1::ProduceOnceRequest>(), cluster_);
    case RpcRoute::kLeadersOfKeys:
      return PlanKeyRead(As<v1::ReadKeysRequest>(), cluster_);
    case RpcRoute::kLeadersOfKeyHistory:
      return PlanKeyRead(As<v1::ReadKeyHistoryRequest>(), cluster_);
    case RpcRoute::kLeadersOfFetch:
      return PlanFetch(request_, cluster_, now);
    case RpcRoute::kLeadersOfOffsets:
      return ByPartition<v1::ListOffsetsRequest, v1::ListOffsetsReply, Repeat::kReadOnly>();
    case RpcRoute::kLeadersOfDeletion:
      return ByPartition<v1::DeleteRecordsRequest, v1::DeleteRecordsReply, Repeat::kIdempotent>();
    case RpcRoute::kBrokersOfCompaction:
      return PlanCompactTopic(request_, cluster_);
    case RpcRoute::kSourceOfProducerId:
      // This broker gets its producer ids from the controller, so it may have to wait for one.
      if (As<v1::InitProducerRequest>().transactional_id().empty())
        return Whole({LiveBroker(cluster_.Self()), Repeat::kReadOnly});
      return Whole({Coordinator(kTransactionsTopic, "transactional_id"), Repeat::kIdempotent});
    case RpcRoute::kCoordinatorOfCommit:
      return Whole({.locate = Coordinator(kGroupsTopic, "group"),
                    .repeat = Repeat::kIdempotent,
                    .doubt_results = DoubtRefusedCommits});
    case RpcRoute::kAllGroupCoordinators:
      return PlanListGroups(request_, cluster_);
    case RpcRoute::kAllTransactionCoordinators:
      return PlanListTransactions(request_, cluster_);
    case RpcRoute::kControllerIfAsked:
      if (!As<v1::GetClusterRequest>().from_controller()) break;
      return Whole({Controller(), Repeat::kReadOnly});
    case RpcRoute::kBrokerOfConnection:
      if (const NodeId node(As<v1::CloseConnectionRequest>().node()); node != NodeId())
        return Whole({LiveBroker(node)});
      break;
    case RpcRoute::kLocalWithReceipts:
      return Whole({.locate = LiveBroker(cluster_.Self()),
                    .use = MemoryUse::kStreams,
                    .amend = AppendNodeToReceipts});
    case RpcRoute::kBrokersOfReceipts:
      return PlanSettle(request_, cluster_);
  }
  return nullptr;
}

}  // namespace

std::unique_ptr<CallPlan> PlanCall(Rpc rpc, google::protobuf::Message& request,
                                   const ForwardingCluster& cluster, MonoTime now) {
  return Planner(RowOf(rpc), request, cluster).Make(now);
}

std::unique_ptr<CallPlan> PlanCallAt(NodeId node, Rpc rpc, const google::protobuf::Message& request,
                                     const ForwardingCluster& cluster) {
  const RpcRow& row = RowOf(rpc);
  // A password must not cross a plaintext link, and every broker serves such a call alike.
  if (row.route == RpcRoute::kLocalOnly) node = cluster.Self();
  const bool fetches = row.policy.long_poll == LongPoll::kForRecords;
  const bool reads = fetches || row.kind == RpcKind::kLookUp;
  return std::make_unique<WholePlan>(
      row, request,
      WholeRoute{.locate = [&cluster, node] { return RequireLiveBroker(cluster, node); },
                 .repeat = reads ? Repeat::kReadOnly : Repeat::kNever,
                 .use = fetches ? MemoryUse::kStreams : MemoryUse::kRequests,
                 .addressed = true});
}

}  // namespace varve::server
