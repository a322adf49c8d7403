#include "server/broker/broker_readiness.h"

#include <algorithm>
#include <utility>

namespace varve::server {
namespace {

// A link tries to connect about once a second, so the host of a stopped broker keeps refusing.
constexpr Nanos kRefusalLifetime = 3 * kSecond;
// Restarting the machine of the only voter, as in a cluster of two, must not suspend the others.
constexpr Nanos kSoleVoterRefusalLifetime = 300 * kSecond;
// A link that works in one direction only must not keep a broker from starting.
constexpr Nanos kBeingHeardTimeout = 5 * kSecond;

constexpr EventKind kBrokerSuspended{"broker_suspended", EventLevel::kWarn,
                                     "the broker stopped serving clients"};
constexpr EventKind kBrokerResumed{"broker_resumed", EventLevel::kInfo,
                                   "the broker resumed serving clients"};

Event ReadinessEvent(Readiness::State state) {
  if (state == Readiness::State::kCurrent)
    return {kBrokerResumed, "it is no longer cut off or behind"};
  return {kBrokerSuspended, state == Readiness::State::kCutOff
                                ? "it cannot reach a majority of the cluster"
                                : "other brokers have newer metadata"};
}

}  // namespace

ReadinessReport BrokerReadiness::ReportFor(NodeId node) const {
  const bool has_controller = replica_ && replica_->leader != NodeId{};
  return {parts_.view.IsLive(node), has_controller ? replica_->applied : Index{}};
}

void BrokerReadiness::NoteReport(NodeId node, const ReadinessReport& report) {
  reports_[node] = report;
  FinishWaitIfHeard();
}

void BrokerReadiness::AwaitBeingHeard(Task done) {
  parts_.home.Post([this, running = running_, done = std::move(done)]() mutable {
    if (!running->load()) return;
    when_heard_ = std::move(done);
    heard_deadline_ = parts_.clock.Now() + kBeingHeardTimeout;
    FinishWaitIfHeard();
  });
}

bool BrokerReadiness::IsHeard() const {
  const auto controller = parts_.view.LeaderOf(kMetadataGroup);
  return std::ranges::all_of(parts_.view.brokers(), [&](const BrokerInfo& broker) {
    if (broker.node == parts_.self) return true;
    const bool controls = controller && controller->node == broker.node;
    if (!controls && !parts_.view.IsLive(broker.node)) return true;
    const auto report = reports_.find(broker.node);
    return report != reports_.end() && report->second.hears_receiver;
  });
}

void BrokerReadiness::FinishWaitIfHeard() {
  if (when_heard_ && (IsHeard() || parts_.clock.Now() >= heard_deadline_))
    std::exchange(when_heard_, nullptr)();
}

void BrokerReadiness::Arm() {
  parts_.home.RunAt(parts_.clock.Now() + Readiness::kInterval, [this, running = running_] {
    if (!running->load()) return;
    if (replica_) Decide(*replica_);
    if (!std::exchange(reading_, true)) ReadReplica();
    FinishWaitIfHeard();
    Arm();
  });
}

void BrokerReadiness::ReadReplica() {
  parts_.host.With(kMetadataGroup, [this, running = running_](const Partition* metadata) {
    if (!running->load()) return;
    std::optional<MetadataReplica> read;
    if (metadata != nullptr)
      read = MetadataReplica{metadata->core().log().configuration(), metadata->core().leader().node,
                             metadata->self().node, metadata->commit_index(), parts_.applied()};
    parts_.home.Post([this, running, read = std::move(read)]() mutable {
      if (!running->load()) return;
      reading_ = false;
      if (read) replica_ = std::move(read);
    });
  });
}

PeerContact BrokerReadiness::ContactWith(NodeId node, const Configuration& members) const {
  const auto report = reports_.find(node);
  if (parts_.view.IsLive(node) && (report == reports_.end() || report->second.hears_receiver))
    return PeerContact::kConnected;
  // A firewall that rejects looks like a stopped process. Where access can be revoked, only a peer
  // that has announced its restart is believed to have stopped.
  if (parts_.has_access_rules() &&
      parts_.view.RestartStageOf(node, parts_.clock.Now()) != RestartStage::kAway)
    return PeerContact::kSilent;
  const std::optional<MonoTime> refused = parts_.transport.LastRefusal(node);
  const Nanos lifetime = members.voters.size() == 1 ? kSoleVoterRefusalLifetime : kRefusalLifetime;
  return refused && parts_.clock.Now() - *refused < lifetime ? PeerContact::kStopped
                                                             : PeerContact::kSilent;
}

void BrokerReadiness::Decide(const MetadataReplica& replica) {
  Readiness::Observation seen;
  seen.cut_off =
      IsCutOff(replica.members, [&](NodeId node) { return ContactWith(node, replica.members); });
  seen.applied = replica.applied;
  // A controller that cannot apply its log is no controller.
  if (replica.leader != NodeId{} && replica.leader != replica.self) seen.newest = replica.committed;
  for (const auto& [node, report] : reports_)
    if (parts_.view.IsLive(node)) seen.newest = std::max(seen.newest, report.metadata);
  const Readiness::State state = readiness_.Update(seen);
  parts_.gate.SetSuspended(SuspensionReason(state));
  if (std::exchange(reported_, state) != state)
    parts_.gate.events().Emit(ReadinessEvent(state).Broker(replica.self));
  // Clients could not use a partition that is led here. A broker that is cut off has no better
  // leader within its reach.
  const bool avoid = state == Readiness::State::kBehind;
  if (!std::exchange(avoids_leading_, avoid) && !avoid) return;
  parts_.host.ForEach([avoid](Partition& partition) {
    if (partition.draining() != avoid) partition.SetDraining(avoid, "the broker is suspended");
  });
}

}  // namespace varve::server
