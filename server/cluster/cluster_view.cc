#include "server/cluster/cluster_view.h"

#include <mutex>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "server/api/feature_level.h"

namespace varve::server {

void ClusterView::PutBroker(const BrokerInfo& broker) {
  std::lock_guard lock(mutex_);
  brokers_[broker.node] = broker;
}

void ClusterView::RemoveBroker(NodeId node) {
  std::lock_guard lock(mutex_);
  brokers_.erase(node);
  failures_.Forget(node);
  restarts_.Forget(node);
  in_maintenance_.erase(node);
  leaving_.erase(node);
}

std::vector<BrokerInfo> ClusterView::brokers() const {
  std::shared_lock lock(mutex_);
  std::vector<BrokerInfo> out;
  out.reserve(brokers_.size());
  for (const auto& [node, broker] : brokers_) out.push_back(broker);
  return out;
}

std::optional<BrokerInfo> ClusterView::FindBroker(NodeId node) const {
  std::shared_lock lock(mutex_);
  const auto at = brokers_.find(node);
  if (at == brokers_.end()) return std::nullopt;
  return at->second;
}

void ClusterView::SetLeaving(NodeId node, std::optional<NodeId> replacement) {
  std::lock_guard lock(mutex_);
  if (replacement) {
    leaving_[node] = *replacement;
  } else {
    leaving_.erase(node);
  }
}

std::optional<NodeId> ClusterView::LeavingFor(NodeId node) const {
  std::shared_lock lock(mutex_);
  const auto at = leaving_.find(node);
  if (at == leaving_.end()) return std::nullopt;
  return at->second;
}

// Maintenance forgets a broker's failures, which is how an operator ends its wait to lead. Neither
// an outage during maintenance nor an announced restart counts as a failure.
void ClusterView::SetMaintenance(NodeId node, bool maintenance) {
  std::lock_guard lock(mutex_);
  if (maintenance) {
    in_maintenance_.insert(node);
    failures_.Forget(node);
  } else {
    in_maintenance_.erase(node);
  }
}

bool ClusterView::InMaintenance(NodeId node) const {
  std::shared_lock lock(mutex_);
  return in_maintenance_.contains(node);
}

void ClusterView::NoteLeader(GroupId group, NodeId node, Term term) {
  std::lock_guard lock(mutex_);
  const auto [at, fresh] = leaders_.try_emplace(group, Leader{node, term});
  if (term >= at->second.term) changes_ += doubts_.erase(group);
  if (fresh || (term > at->second.term && node != at->second.node)) ++changes_;
  if (!fresh && term > at->second.term) at->second = {node, term};
}

void ClusterView::ForgetLeader(GroupId group, NodeId node) {
  std::lock_guard lock(mutex_);
  const auto at = leaders_.find(group);
  if (at == leaders_.end() || at->second.node != node) return;
  leaders_.erase(at);
  doubts_.erase(group);
}

void ClusterView::DoubtLeader(GroupId group, NodeId node, bool doubted) {
  std::lock_guard lock(mutex_);
  const auto at = leaders_.find(group);
  if (at == leaders_.end() || at->second.node != node) return;
  if (doubted) {
    doubts_.insert(group);
  } else {
    changes_ += doubts_.erase(group);
  }
}

const ClusterView::Leader* ClusterView::FindLeader(GroupId group) const {
  const auto at = leaders_.find(group);
  return at == leaders_.end() || doubts_.contains(group) ? nullptr : &at->second;
}

std::optional<ClusterView::Leader> ClusterView::LeaderOf(GroupId group) const {
  std::shared_lock lock(mutex_);
  const Leader* leader = FindLeader(group);
  return leader == nullptr ? std::nullopt : std::optional(*leader);
}

bool ClusterView::HasLiveLeader(GroupId group) const {
  std::shared_lock lock(mutex_);
  const auto at = leaders_.find(group);
  return at != leaders_.end() && live_.contains(at->second.node);
}

std::map<NodeId, uint64_t> ClusterView::LeaderCounts() const {
  std::shared_lock lock(mutex_);
  std::map<NodeId, uint64_t> out;
  for (const auto& [group, leader] : leaders_)
    if (group >= kFirstTopicGroup && !doubts_.contains(group)) ++out[leader.node];
  return out;
}

void ClusterView::SetLive(NodeId node, bool live, MonoTime now) {
  std::lock_guard lock(mutex_);
  const bool changed = live ? live_.insert(node).second : live_.erase(node) > 0;
  if (!changed) return;
  ++changes_;
  if (now != MonoTime{}) liveness_changed_ = now;
  if (live) {
    lost_since_.erase(node);
    if (restarts_.StageOf(node, now) == RestartStage::kAway) failures_.ExcuseOutage(node);
    failures_.NoteUp(node, now);
  } else {
    lost_since_[node] = now;
    restarts_.NoteDown(node);
    if (brokers_.contains(node) && !in_maintenance_.contains(node)) failures_.NoteDown(node, now);
    // A broker that stalls or is cut off sees all others fail.
    if (2 * live_.size() <= brokers_.size()) failures_.ExcuseOutages();
  }
}

void ClusterView::NotePhase(NodeId node, ProcessPhase phase, MonoTime now) {
  std::lock_guard lock(mutex_);
  restarts_.NotePhase(node, phase, now);
}

RestartStage ClusterView::RestartStageOf(NodeId node, MonoTime now) const {
  std::shared_lock lock(mutex_);
  return restarts_.StageOf(node, now);
}

std::map<NodeId, LeadershipHold> ClusterView::LeadershipHolds(MonoTime now) const {
  std::shared_lock lock(mutex_);
  return failures_.Holds(now, brokers_.empty() ? 0 : (brokers_.size() - 1) / 2);
}

std::optional<MonoTime> ClusterView::liveness_changed() const {
  std::shared_lock lock(mutex_);
  return liveness_changed_;
}

uint64_t ClusterView::changes() const {
  std::shared_lock lock(mutex_);
  return changes_;
}

std::optional<MonoTime> ClusterView::LostSince(NodeId node) const {
  std::shared_lock lock(mutex_);
  const auto at = lost_since_.find(node);
  if (at == lost_since_.end()) return std::nullopt;
  return at->second;
}

bool ClusterView::IsLive(NodeId node) const {
  std::shared_lock lock(mutex_);
  return live_.contains(node);
}

void ClusterView::NoteRunningLevel(NodeId node, uint32_t level, bool holds_upgrade) {
  std::lock_guard lock(mutex_);
  running_levels_[node] = level;
  holds_upgrade_[node] = holds_upgrade;
}

bool ClusterView::IsOutdated(NodeId node) const {
  std::shared_lock lock(mutex_);
  if (const auto running = running_levels_.find(node); running != running_levels_.end())
    return running->second < kLeastFeatureLevel;
  const auto registered = brokers_.find(node);
  return registered != brokers_.end() && registered->second.max_feature_level < kLeastFeatureLevel;
}

std::optional<NodeId> ClusterView::FindRunningOutdated() const {
  std::shared_lock lock(mutex_);
  for (const auto& [node, level] : running_levels_)
    if (level < kLeastFeatureLevel) return node;
  return std::nullopt;
}

bool ClusterView::HoldsUpgrade(NodeId node) const {
  std::shared_lock lock(mutex_);
  const auto at = holds_upgrade_.find(node);
  return at != holds_upgrade_.end() && at->second;
}

uint32_t ClusterView::RunningLevel(NodeId node) const {
  std::shared_lock lock(mutex_);
  const auto at = running_levels_.find(node);
  return at == running_levels_.end() || !live_.contains(node) ? 0 : at->second;
}

absl::Status ClusterView::NotLeader(GroupId group) const {
  std::shared_lock lock(mutex_);
  const Leader* leader = FindLeader(group);
  if (leader == nullptr)
    return MakeError(Reason::LEADER_UNKNOWN, "the partition has no leader that is known here");
  absl::Status status =
      MakeError(Reason::NOT_LEADER, "the partition is led by node ", leader->node);
  SetErrorDetail("leader_node", StrCat(leader->node), &status);
  const auto broker = brokers_.find(leader->node);
  if (broker != brokers_.end())
    SetErrorDetail("leader_address", broker->second.client_address, &status);
  return status;
}

}  // namespace varve::server
