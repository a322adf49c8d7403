// SplitPlan: the plan of a request whose reply has one result for each item.
#ifndef VARVE_SERVER_LISTENERS_FORWARD_SPLIT_PLAN_H_
#define VARVE_SERVER_LISTENERS_FORWARD_SPLIT_PLAN_H_

#include <algorithm>
#include <memory>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/listeners/forward/call_plan.h"
#include "server/listeners/grpc/convert/repeat_safety.h"
#include "server/listeners/grpc/convert/status_codec.h"

namespace varve::server {

// The error for a reply that does not parse, or that does not fit its request.
inline absl::Status MalformedReply(NodeId node) {
  return MakeError(Reason::INTERNAL, "the reply of node ", node, " does not fit the request");
}

// The list of a request's items.
template <class ProtoRequest>
auto* ItemListOf(ProtoRequest& request) {
  if constexpr (requires { request.items(); })
    return request.mutable_items();
  else if constexpr (requires { request.partitions(); })
    return request.mutable_partitions();
  else
    return request.mutable_settlements();
}

template <class ProtoRequest, class ProtoReply>
class SplitPlan : public CallPlan {
 public:
  using ItemList = std::remove_pointer_t<decltype(ItemListOf(std::declval<ProtoRequest&>()))>;
  using Item = typename ItemList::value_type;
  using Result = std::remove_pointer_t<decltype(std::declval<ProtoReply>().add_results())>;

  SplitPlan(ProtoRequest& request, const ForwardingCluster& cluster)
      : cluster_(cluster), bytes_(request.SpaceUsedLong()) {
    common_.Swap(&request);
    items_.Swap(ItemListOf(common_));
    for (int i = 0; i < items_.size(); ++i) reply_.add_results();
  }

  [[nodiscard]] size_t size() const override { return static_cast<size_t>(items_.size()); }
  std::string Request(const Items& items, MonoTime /*now*/) override {
    // The items are lent to the request, which saves a copy of their records.
    ItemList& list = *ItemListOf(common_);
    for (const size_t index : items) list.Add()->Swap(&item(index));
    std::string wire = common_.SerializeAsString();
    for (size_t i = 0; i < items.size(); ++i) list[static_cast<int>(i)].Swap(&item(items[i]));
    list.Clear();
    return wire;
  }
  absl::StatusOr<Statuses> Take(const Items& items, NodeId node,
                                const std::string& reply) override {
    ProtoReply part;
    if (!part.ParseFromString(reply) || static_cast<size_t>(part.results_size()) != items.size())
      return MalformedReply(node);
    Statuses statuses;
    statuses.reserve(items.size());
    for (size_t i = 0; i < items.size(); ++i) {
      Result& got = *part.mutable_results(static_cast<int>(i));
      statuses.push_back(DecodeStatus(got.error()));
      Keep(items[i], got, statuses.back());
    }
    return statuses;
  }
  bool Fail(size_t index, const absl::Status& why) override {
    Result& failed = result(index);
    if (DecodeStatus(failed.error()) == why) return true;
    if constexpr (requires { item(index).topic(); }) failed.set_topic(item(index).topic());
    if constexpr (requires { item(index).partition(); }) {
      // Without a partition in the item, the result has the one that a broker chose.
      if (item(index).partition() != 0) failed.set_partition(item(index).partition());
    }
    failed.clear_error();
    EncodeStatus(why, failed.mutable_error());
    return true;
  }
  google::protobuf::Message& Reply() override { return reply_; }

 protected:
  virtual void Keep(size_t index, Result& got, const absl::Status& /*status*/) {
    result(index).Swap(&got);
  }

  Item& item(size_t index) { return items_[static_cast<int>(index)]; }
  [[nodiscard]] const Item& item(size_t index) const { return items_[static_cast<int>(index)]; }
  Result& result(size_t index) { return *reply_.mutable_results(static_cast<int>(index)); }
  // The request without its items.
  ProtoRequest& common() { return common_; }
  [[nodiscard]] const ProtoRequest& common() const { return common_; }
  [[nodiscard]] const ForwardingCluster& cluster() const { return cluster_; }
  [[nodiscard]] size_t request_bytes() const { return bytes_; }

 private:
  const ForwardingCluster& cluster_;
  const size_t bytes_;
  ProtoRequest common_;
  ItemList items_;
  ProtoReply reply_;
};

// For items that name their topic and partition.
template <class ProtoRequest, class ProtoReply, CallPlan::Repeat kRepeat>
class PartitionsPlan : public SplitPlan<ProtoRequest, ProtoReply> {
 public:
  using SplitPlan<ProtoRequest, ProtoReply>::SplitPlan;

  [[nodiscard]] RequestScope Scope() const override {
    RequestScope scope{.bytes = this->request_bytes()};
    for (size_t i = 0; i < this->size(); ++i) scope.AddItems(this->item(i).topic());
    return scope;
  }
  [[nodiscard]] CallPlan::Repeat RepeatOf(size_t /*item*/) const override { return kRepeat; }
  std::vector<absl::StatusOr<NodeId>> Locate(const CallPlan::Items& items) override {
    std::vector<absl::StatusOr<NodeId>> nodes;
    nodes.reserve(items.size());
    for (const size_t i : items)
      nodes.push_back(this->cluster().LeaderOf(this->item(i).topic(), this->item(i).partition()));
    return nodes;
  }
};

// As PlanCall. `request` must have the method's type.
std::unique_ptr<CallPlan> PlanProduce(google::protobuf::Message& request,
                                      const ForwardingCluster& cluster, MonoTime now);
std::unique_ptr<CallPlan> PlanFetch(google::protobuf::Message& request,
                                    const ForwardingCluster& cluster, MonoTime now);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_FORWARD_SPLIT_PLAN_H_
