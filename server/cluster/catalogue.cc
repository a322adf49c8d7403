#include "server/cluster/catalogue.h"

#include <algorithm>
#include <mutex>
#include <set>

#include "common/base/error.h"
#include "server/cluster/internal_topics.h"

namespace varve::server {

TopicRef Catalogue::Find(std::string_view name) const {
  std::shared_lock lock(mutex_);
  const auto at = by_name_.find(name);
  return at == by_name_.end() ? nullptr : at->second;
}

TopicRef Catalogue::FindById(TopicId id) const {
  std::shared_lock lock(mutex_);
  const auto at = by_id_.find(id);
  return at == by_id_.end() ? nullptr : at->second;
}

TopicRef Catalogue::FindColliding(std::string_view name) const {
  std::shared_lock lock(mutex_);
  const auto at = by_folded_name_.find(FoldedTopicName(name));
  return at == by_folded_name_.end() ? nullptr : at->second;
}

std::vector<TopicRef> Catalogue::List(std::string_view after, size_t limit) const {
  std::shared_lock lock(mutex_);
  std::vector<TopicRef> out;
  for (auto at = by_name_.upper_bound(after); at != by_name_.end() && out.size() < limit; ++at)
    out.push_back(at->second);
  return out;
}

size_t Catalogue::size() const {
  std::shared_lock lock(mutex_);
  return by_name_.size();
}

uint64_t Catalogue::partition_count() const {
  std::shared_lock lock(mutex_);
  return partitions_;
}

bool Catalogue::HasGroup(GroupId group) const {
  std::shared_lock lock(mutex_);
  return groups_.contains(group);
}

std::optional<Catalogue::GroupAt> Catalogue::FindPlacement(GroupId group) const {
  std::shared_lock lock(mutex_);
  const auto at = groups_.find(group);
  if (at == groups_.end()) return std::nullopt;
  return GroupAt{by_id_.at(at->second.first), at->second.second};
}

uint64_t Catalogue::CountReplicas(NodeId node) const {
  std::shared_lock lock(mutex_);
  const auto at = loads_.find(node);
  return at == loads_.end() ? 0 : static_cast<uint64_t>(at->second.held);
}

std::map<NodeId, NodeLoad> Catalogue::Loads() const {
  std::shared_lock lock(mutex_);
  return loads_;
}

std::set<GroupId> Catalogue::MovingGroups() const {
  std::shared_lock lock(mutex_);
  return moving_;
}

std::optional<Catalogue::Snapshot> Catalogue::TakeSnapshot() const {
  std::shared_lock lock(mutex_);
  if (changing_) return std::nullopt;
  Snapshot out{revision_, {}};
  out.topics.reserve(by_name_.size());
  for (const auto& [name, topic] : by_name_) out.topics.push_back(topic);
  return out;
}

Index Catalogue::revision() const {
  std::shared_lock lock(mutex_);
  return revision_;
}

absl::Status Catalogue::RequireFeatureLevel(uint32_t level, std::string_view what) const {
  const uint32_t current = feature_level();
  if (current >= level) return absl::OkStatus();
  return MakeError(Reason::UNSUPPORTED_FEATURE, what, " requires feature level ", level,
                   ", and the cluster is at level ", current, " until every broker is upgraded");
}

void Catalogue::RaiseFeatureLevel(uint32_t level) {
  feature_level_.store(std::max(feature_level(), level));
}

DirectoryId Catalogue::generation() const {
  const std::shared_lock lock(mutex_);
  return generation_;
}

std::shared_ptr<const InheritedHistory> Catalogue::inherited_history() const {
  const std::shared_lock lock(mutex_);
  return inherited_history_;
}

std::shared_ptr<const varve::state::v1::BackupOrigin> Catalogue::origin() const {
  const std::shared_lock lock(mutex_);
  return origin_;
}

void Catalogue::SetRestoreSource(std::shared_ptr<const InheritedHistory> history,
                                 std::shared_ptr<const varve::state::v1::BackupOrigin> origin) {
  const std::unique_lock lock(mutex_);
  inherited_history_ = std::move(history);
  origin_ = std::move(origin);
}

void Catalogue::SetGeneration(DirectoryId generation) {
  const std::unique_lock lock(mutex_);
  generation_ = generation;
}

TopicConfig Catalogue::topic_defaults() const {
  const std::shared_lock lock(mutex_);
  return topic_defaults_;
}

void Catalogue::SetTopicDefaults(TopicConfig defaults) {
  const std::unique_lock lock(mutex_);
  topic_defaults_ = std::move(defaults);
}

void Catalogue::BeginChange() {
  std::unique_lock lock(mutex_);
  changing_ = true;
}

void Catalogue::EndChange(Index revision) {
  std::unique_lock lock(mutex_);
  changing_ = false;
  revision_ = revision;
}

void Catalogue::CountLocked(const PartitionPlacement& placement, bool internal, int sign) {
  std::set<NodeId> holders;
  for (const auto* list : {&placement.replicas, &placement.leaving})
    for (const PlacedReplica& placed : *list) holders.insert(placed.replica.node);
  for (const NodeId node : holders) loads_[node].held += sign;
  for (size_t i = 0; !internal && i < placement.replicas.size(); ++i) {
    NodeLoad& load = loads_[placement.replicas[i].replica.node];
    load.replicas += sign;
    if (i == 0) load.preferred += sign;
  }
  if (sign < 0) moving_.erase(placement.group);
  if (sign > 0 && placement.moving()) moving_.insert(placement.group);
}

// A move changes few partitions of a topic, so the indexes are updated only for those.
void Catalogue::Put(TopicRef topic) {
  std::unique_lock lock(mutex_);
  const auto known = by_id_.find(topic->id);
  TopicRef old = known == by_id_.end() ? nullptr : known->second;
  if (old && (old->name != topic->name || old->partitions.size() > topic->partitions.size())) {
    RemoveLocked(topic->id);
    old = nullptr;
  }
  const bool internal = IsInternalTopic(topic->name);
  const size_t kept = old ? old->partitions.size() : 0;
  partitions_ += topic->partitions.size() - kept;
  for (uint32_t i = 0; i < topic->partitions.size(); ++i) {
    const PartitionPlacement& now = topic->partitions[i];
    if (i < kept) {
      const PartitionPlacement& before = old->partitions[i];
      if (before.group == now.group && before.replicas == now.replicas &&
          before.leaving == now.leaving && before.moved_from == now.moved_from)
        continue;
      CountLocked(before, internal, -1);
      groups_.erase(before.group);
    }
    CountLocked(now, internal, 1);
    groups_[now.group] = {topic->id, PartitionId(i)};
  }
  by_name_[topic->name] = topic;
  by_folded_name_[FoldedTopicName(topic->name)] = topic;
  by_id_[topic->id] = std::move(topic);
}

void Catalogue::Remove(TopicId id) {
  std::unique_lock lock(mutex_);
  RemoveLocked(id);
}

void Catalogue::RemoveLocked(TopicId id) {
  const auto at = by_id_.find(id);
  if (at == by_id_.end()) return;
  partitions_ -= at->second->partitions.size();
  for (const PartitionPlacement& partition : at->second->partitions) {
    groups_.erase(partition.group);
    CountLocked(partition, IsInternalTopic(at->second->name), -1);
  }
  by_name_.erase(at->second->name);
  by_folded_name_.erase(FoldedTopicName(at->second->name));
  by_id_.erase(at);
}

absl::StatusOr<GroupId> Catalogue::FindGroup(std::string_view topic, PartitionId partition) const {
  const TopicRef found = Find(topic);
  if (found == nullptr) return UnknownTopic(topic);
  VARVE_RETURN_IF_ERROR(CheckPartition(*found, partition));
  return found->partitions[partition.value()].group;
}

MirrorRef Catalogue::FindMirror(const std::string& name) const {
  std::shared_lock lock(mutex_);
  const auto at = mirrors_.find(name);
  return at == mirrors_.end() ? nullptr : at->second;
}

std::map<std::string, MirrorRef> Catalogue::Mirrors() const {
  std::shared_lock lock(mutex_);
  return mirrors_;
}

void Catalogue::PutMirror(const std::string& name, MirrorRef mirror) {
  std::unique_lock lock(mutex_);
  mirrors_.erase(name);
  if (mirror != nullptr) mirrors_.emplace(name, std::move(mirror));
}

}  // namespace varve::server
