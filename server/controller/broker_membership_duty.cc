// BrokerMembership: maintenance and decommissioning.
#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/internal_topics.h"
#include "server/controller/broker_membership.h"
#include "server/controller/replica_mover.h"
#include "varve/v1/cluster.pb.h"

namespace varve::server {
namespace {

constexpr EventKind kMaintenanceStarted{"maintenance_started", EventLevel::kInfo,
                                        "a broker went into maintenance"};
constexpr EventKind kMaintenanceEnded{"maintenance_ended", EventLevel::kInfo,
                                      "a broker's maintenance ended"};
constexpr EventKind kDecommissionStarted{"decommission_started", EventLevel::kInfo,
                                         "a broker began to leave the cluster"};
constexpr EventKind kDecommissionCancelled{"decommission_cancelled", EventLevel::kInfo,
                                           "a broker stays in the cluster"};

constexpr char kOperatorAsked[] = "an operator asked for it";

}  // namespace

void BrokerMembership::ProposeDuty(const std::vector<EntityChange>& changes, const Event& event,
                                   Done done) {
  changes_duty_ = true;
  auto finish = [this, alive = lifetime_.token(),
                 done = std::move(done)](absl::Status status) mutable {
    if (!alive.expired()) changes_duty_ = false;
    done(std::move(status));
  };
  writer_.ProposeAndFold(changes, writer_.Announcing(event, std::move(finish)));
}

std::map<NodeId, uint64_t> BrokerMembership::MaintenanceOrders() const {
  std::map<NodeId, uint64_t> orders;
  for (const auto& [node, record] : parts_.fold.brokers())
    if (record.maintenance) orders[node] = record.maintenance_order;
  return orders;
}

// A repeated request keeps the broker's place in the order.
void BrokerMembership::SetMaintenance(BrokerRecord record, bool on, Done done) {
  if (record.maintenance == on) return done(absl::OkStatus());
  record.maintenance = on;
  Event event(on ? kMaintenanceStarted : kMaintenanceEnded, kOperatorAsked);
  event.Broker(record.info.node);
  if (!on) return ProposeDuty({BrokerChange(record)}, event, std::move(done));

  std::map<NodeId, uint64_t> orders = MaintenanceOrders();
  event.Field("earlier_brokers", orders.size());
  // A single earlier broker is the first, even if its order was unknown.
  if (orders.size() == 1) orders.begin()->second = 1;
  uint64_t last = 0;
  for (const auto& [node, order] : orders) last = std::max(last, order);
  orders[record.info.node] = last + 1;
  std::vector<EntityChange> changes;
  for (const auto& [node, order] : orders) {
    BrokerRecord next = node == record.info.node ? record : parts_.fold.brokers().at(node);
    if (std::exchange(next.maintenance_order, order) != order)
      changes.push_back(BrokerChange(next));
  }
  ProposeDuty(changes, event, std::move(done));
}

void BrokerMembership::SetBrokerDuty(v1::SetBrokerDutyRequest request, Done done) {
  const NodeId node(request.node());
  if (absl::Status status = parts_.log.CheckDeciding(); !status.ok())
    return done(std::move(status));
  if (request.has_maintenance() && (request.leave() || request.replacement_node() != 0))
    return done(
        MakeError(Reason::INVALID_REQUEST, "maintenance excludes leave and replacement_node"));
  if (changes_duty_ || registrations_ > 0)
    return parts_.RetrySoon(this, lifetime_, &BrokerMembership::SetBrokerDuty, std::move(request),
                            std::move(done));
  const auto at = parts_.fold.brokers().find(node);
  const bool left = at != parts_.fold.brokers().end() && at->second.duty == BrokerDuty::kLeft;
  if (left && request.leave()) return done(absl::OkStatus());
  if (left || at == parts_.fold.brokers().end())
    return done(MakeError(Reason::UNKNOWN_BROKER, "node ", node,
                          left ? " has left the cluster already" : " is no broker of the cluster"));
  BrokerRecord record = at->second;
  if (request.has_maintenance())
    return SetMaintenance(std::move(record), request.maintenance(), std::move(done));
  record.duty = request.leave() ? BrokerDuty::kLeaving : BrokerDuty::kActive;
  record.replacement = request.leave() ? NodeId(request.replacement_node()) : NodeId{};
  if (record == at->second) return done(absl::OkStatus());
  if (request.leave()) {
    Brokers brokers = parts_.mover.LookAtBrokers();
    brokers.records[node] = record;
    if (record.replacement != NodeId{} && !brokers.IsActive(record.replacement))
      return done(
          MakeError(Reason::UNKNOWN_BROKER, "node ", record.replacement,
                    " cannot take the replicas: it is not an active broker of the cluster"));
    // Partitions wait for a broker that a recovery did not declare lost, until it is given up here.
    const bool missing = recovery_.is_missing(node);
    if (absl::Status status = CheckEnoughStay(brokers); !status.ok() && !missing)
      return done(std::move(status));
  }
  Event event(request.leave() ? kDecommissionStarted : kDecommissionCancelled, kOperatorAsked);
  event.Broker(node).Broker("replacement", record.replacement);
  ProposeDuty({BrokerChange(record)}, event, std::move(done));
}

// Brokers that formed the cluster together joined before its first topic, and so replace nobody.
bool BrokerMembership::ReplacesOneOfTwo(const std::map<NodeId, BrokerRecord>& records) const {
  size_t active = 0;
  const BrokerRecord* newest = nullptr;
  for (const auto& [node, record] : records) {
    if (record.duty == BrokerDuty::kActive) ++active;
    if (record.duty != BrokerDuty::kLeft && (newest == nullptr || record.joined > newest->joined))
      newest = &record;
  }
  const auto is_replaced = [newest](const auto& each) {
    return each.second.duty == BrokerDuty::kLeaving && each.second.replacement == newest->info.node;
  };
  const auto is_older = [newest](const TopicRef& topic) {
    return !IsInternalTopic(topic->name) && topic->created < newest->joined;
  };
  return active == 2 && std::ranges::any_of(records, is_replaced) &&
         std::ranges::any_of(parts_.catalogue.List("", SIZE_MAX), is_older);
}

absl::Status BrokerMembership::CheckEnoughStay(const Brokers& brokers) const {
  size_t active = 0;
  for (const auto& [node, record] : brokers.records) active += brokers.IsActive(node) ? 1 : 0;
  const size_t most = ReplacesOneOfTwo(brokers.records) ? active + 1 : active;
  for (const TopicRef& topic : parts_.catalogue.List("", SIZE_MAX))
    if (topic->replication_factor > most && !IsInternalTopic(topic->name))
      return MakeError(Reason::INVALID_REPLICATION, "topic \"", topic->name, "\" has ",
                       topic->replication_factor, " replicas, and only ", active,
                       " brokers would stay: add a broker first, or lower its replication factor",
                       active == 2 ? "; if a broker has joined a cluster of two to replace this "
                                     "one, name it with 'varve broker replace'"
                                   : "");
  return active > 0 ? absl::OkStatus()
                    : MakeError(Reason::INVALID_REPLICATION, "no broker would stay");
}

}  // namespace varve::server
