#include "server/listeners/forward/cluster_plans.h"

#include <algorithm>
#include <limits>
#include <map>
#include <optional>
#include <utility>

#include "common/base/units.h"
#include "server/api/request_scope.h"
#include "server/api/required_coordinators.h"
#include "server/cluster/internal_topics.h"
#include "server/listeners/forward/split_plan.h"
#include "varve/v1/group.pb.h"
#include "varve/v1/queue.pb.h"
#include "varve/v1/topic.pb.h"
#include "varve/v1/transaction.pb.h"

namespace varve::server {
namespace {

auto& ListedRowsOf(varve::v1::ListGroupsReply& page) { return *page.mutable_groups(); }
auto& ListedRowsOf(varve::v1::ListTransactionsReply& page) { return *page.mutable_transactions(); }
const std::string& ListedName(const varve::v1::GroupSummary& row) { return row.group(); }
const std::string& ListedName(const varve::v1::TransactionSummary& row) {
  return row.transactional_id();
}

// Merges the pages of all coordinators. The items are the partitions of their internal topic, so
// that the listing waits for a coordinator that is being elected, instead of leaving out its rows.
// Each broker is told which coordinators it must have, because this broker's metadata may lag.
template <class ProtoRequest, class ProtoReply, class Row>
class ListingPlan final : public CallPlan {
 public:
  ListingPlan(ProtoRequest request, const ForwardingCluster& cluster, std::string_view topic)
      : request_(std::move(request)),
        cluster_(cluster),
        topic_(topic),
        partitions_(cluster.PartitionCount(topic)) {}

  [[nodiscard]] size_t size() const override { return partitions_; }
  [[nodiscard]] RequestScope Scope() const override { return {.bytes = request_.SpaceUsedLong()}; }
  [[nodiscard]] Repeat RepeatOf(size_t /*item*/) const override { return Repeat::kReadOnly; }
  std::vector<absl::StatusOr<NodeId>> Locate(const Items& items) override {
    std::vector<absl::StatusOr<NodeId>> nodes;
    nodes.reserve(items.size());
    for (const size_t i : items)
      nodes.push_back(cluster_.LeaderOf(topic_, static_cast<uint32_t>(i)));
    return nodes;
  }
  std::string Request(const Items& items, MonoTime /*now*/) override {
    ProtoRequest part = request_;
    part.add_required_features(RequiredCoordinators::Feature(items));
    return part.SerializeAsString();
  }
  absl::StatusOr<Statuses> Take(const Items& items, NodeId node,
                                const std::string& reply) override {
    ProtoReply page;
    if (!page.ParseFromString(reply)) return MalformedReply(node);
    for (Row& row : ListedRowsOf(page)) rows_[ListedName(row)] = row;
    const std::string& token = page.next_page_token();
    if (!token.empty() && (complete_through_.empty() || token < complete_through_))
      complete_through_ = token;
    return Statuses(items.size());
  }
  google::protobuf::Message& Reply() override {
    const uint32_t asked = request_.page_size();
    const int most = static_cast<int>(asked == 0 ? kMaxPageRows : std::min(asked, kMaxPageRows));
    auto& listed = ListedRowsOf(reply_);
    reply_.set_next_page_token(complete_through_);
    for (auto& [name, row] : rows_) {
      if (!complete_through_.empty() && name > complete_through_) break;
      if (listed.size() == most) {
        reply_.set_next_page_token(ListedName(listed[most - 1]));
        break;
      }
      *listed.Add() = std::move(row);
    }
    return reply_;
  }

 private:
  static constexpr uint32_t kMaxPageRows = 1'000;

  const ProtoRequest request_;
  const ForwardingCluster& cluster_;
  const std::string_view topic_;
  const uint32_t partitions_;
  std::map<std::string, Row> rows_;
  std::string complete_through_;  // Later names may be missing. Empty: none is.
  ProtoReply reply_;
};

// The items are the brokers, each of which compacts its own replicas.
class CompactionPlan final : public CallPlan {
 public:
  CompactionPlan(varve::v1::CompactTopicRequest request, const ForwardingCluster& cluster)
      : request_(std::move(request)), cluster_(cluster), brokers_(cluster.Brokers()) {}

  [[nodiscard]] size_t size() const override { return brokers_.size(); }
  [[nodiscard]] RequestScope Scope() const override {
    return RequestScope{.bytes = request_.SpaceUsedLong()}.AddTopic(request_.name());
  }
  // This makes the call fail at once while a broker is down.
  [[nodiscard]] Repeat RepeatOf(size_t /*item*/) const override { return Repeat::kNever; }
  std::vector<absl::StatusOr<NodeId>> Locate(const Items& items) override {
    std::vector<absl::StatusOr<NodeId>> nodes;
    nodes.reserve(items.size());
    for (const size_t i : items) nodes.push_back(RequireLiveBroker(cluster_, brokers_[i]));
    return nodes;
  }
  std::string Request(const Items& /*items*/, MonoTime /*now*/) override {
    return request_.SerializeAsString();
  }
  absl::StatusOr<Statuses> Take(const Items& items, NodeId node,
                                const std::string& reply) override {
    varve::v1::CompactTopicReply part;
    if (!part.ParseFromString(reply)) return MalformedReply(node);
    reply_.set_replicas(reply_.replicas() + part.replicas());
    reply_.set_waiting_bytes(reply_.waiting_bytes() + part.waiting_bytes());
    return Statuses(items.size());
  }
  google::protobuf::Message& Reply() override { return reply_; }

 private:
  const varve::v1::CompactTopicRequest request_;
  const ForwardingCluster& cluster_;
  const std::vector<NodeId> brokers_;
  varve::v1::CompactTopicReply reply_;
};

// The node that a forwarded Receive has appended to a receipt.
std::optional<NodeId> NodeOfReceipt(const varve::v1::QueueSettlement& settlement) {
  const std::string_view receipt = settlement.receipt();
  const size_t at = receipt.find('@');
  if (at == std::string_view::npos) return std::nullopt;
  const std::optional<uint64_t> node = units::ParseCount(receipt.substr(at + 1));
  if (!node || *node > std::numeric_limits<uint32_t>::max()) return std::nullopt;
  return NodeId(static_cast<uint32_t>(*node));
}

class SettlePlan final
    : public SplitPlan<varve::v1::SettleMessagesRequest, varve::v1::SettleMessagesReply> {
 public:
  using SplitPlan::SplitPlan;

  [[nodiscard]] RequestScope Scope() const override {
    return {.items = size(), .bytes = request_bytes()};
  }
  [[nodiscard]] Repeat RepeatOf(size_t /*item*/) const override { return Repeat::kNever; }
  std::vector<absl::StatusOr<NodeId>> Locate(const Items& items) override {
    std::vector<absl::StatusOr<NodeId>> nodes;
    nodes.reserve(items.size());
    for (const size_t i : items) {
      // The leases of a broker end with it. This broker then answers UNKNOWN_DELIVERY.
      const std::optional<NodeId> holder = NodeOfReceipt(item(i));
      nodes.emplace_back(holder && cluster().IsLive(*holder) ? *holder : cluster().Self());
    }
    return nodes;
  }
};

}  // namespace

absl::StatusOr<NodeId> RequireLiveBroker(const ForwardingCluster& cluster, NodeId node) {
  if (cluster.IsLive(node)) return node;
  if (std::ranges::count(cluster.Brokers(), node) == 0)
    return MakeError(Reason::UNKNOWN_BROKER, "node ", node, " is not in the cluster");
  return MakeError(Reason::UNAVAILABLE, "the call needs node ", node, ", which does not answer");
}

std::unique_ptr<CallPlan> PlanListGroups(google::protobuf::Message& request,
                                         const ForwardingCluster& cluster) {
  namespace v1 = varve::v1;
  if (cluster.PartitionCount(kGroupsTopic) == 0) return nullptr;
  return std::make_unique<
      ListingPlan<v1::ListGroupsRequest, v1::ListGroupsReply, v1::GroupSummary>>(
      std::move(static_cast<v1::ListGroupsRequest&>(request)), cluster, kGroupsTopic);
}

std::unique_ptr<CallPlan> PlanListTransactions(google::protobuf::Message& request,
                                               const ForwardingCluster& cluster) {
  namespace v1 = varve::v1;
  if (cluster.PartitionCount(kTransactionsTopic) == 0) return nullptr;
  return std::make_unique<
      ListingPlan<v1::ListTransactionsRequest, v1::ListTransactionsReply, v1::TransactionSummary>>(
      std::move(static_cast<v1::ListTransactionsRequest&>(request)), cluster, kTransactionsTopic);
}

std::unique_ptr<CallPlan> PlanCompactTopic(google::protobuf::Message& request,
                                           const ForwardingCluster& cluster) {
  if (cluster.Brokers().size() < 2) return nullptr;
  return std::make_unique<CompactionPlan>(
      std::move(static_cast<varve::v1::CompactTopicRequest&>(request)), cluster);
}

std::unique_ptr<CallPlan> PlanSettle(google::protobuf::Message& request,
                                     const ForwardingCluster& cluster) {
  auto& settle = static_cast<varve::v1::SettleMessagesRequest&>(request);
  const auto names_node = [](const auto& one) { return NodeOfReceipt(one).has_value(); };
  if (std::none_of(settle.settlements().begin(), settle.settlements().end(), names_node))
    return nullptr;
  return std::make_unique<SettlePlan>(settle, cluster);
}

}  // namespace varve::server
