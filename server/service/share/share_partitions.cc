#include "server/service/share/share_partitions.h"

#include <algorithm>
#include <functional>

#include "common/base/error.h"
#include "server/api/broker_metrics.h"
#include "server/cluster/catalogue.h"
#include "server/partition/partition_host.h"

namespace varve::server {
namespace {

// A group's counters stay this long after its last window, so that a scrape sees their last values.
constexpr Nanos kSeriesGrace = 300 * kSecond;

}  // namespace

ShareMember ShareMemberOf(const std::string& id) {
  return ShareMember(std::hash<std::string>()(id));
}

SharePartitions::SharePartitions(ShareDeliveryParts parts)
    : parts_(std::move(parts)), shards_(parts_.host.shard_count()) {
  for (size_t i = 0; i < shards_.size(); ++i) shards_[i].executor = &parts_.host.ShardAt(i);
}

SharePartitions::Shard& SharePartitions::ShardOf(GroupId log) {
  return *std::ranges::find(shards_, &parts_.host.ShardOf(log), &Shard::executor);
}

SharePlace SharePartitions::Locate(TopicPartition partition) const {
  SharePlace place{absl::OkStatus(), partition, GroupId{}, &any_shard()};
  const TopicRef topic = parts_.catalogue.FindById(partition.topic);
  if (!topic) {
    place.status = MakeError(Reason::UNKNOWN_TOPIC, "the topic was deleted");
  } else if (partition.partition.value() >= topic->partitions.size()) {
    place.status = MakeError(Reason::UNKNOWN_PARTITION, "the topic has no such partition");
  } else {
    place.log = topic->partitions[partition.partition.value()].group;
    place.shard = &parts_.host.ShardOf(place.log);
  }
  return place;
}

void SharePartitions::Stop() {
  stopped_.store(true);
  for (Shard& shard : shards_) {
    shard.executor->Post([self = shared_from_this(), &shard] {
      for (auto& [key, window] : shard.windows) window->Close(BrokerStopping());
      shard.windows.clear();
    });
  }
}

absl::StatusOr<SharePartition*> SharePartitions::Find(const std::string& group,
                                                      const SharePlace& place) {
  VARVE_RETURN_IF_ERROR(place.status);
  if (stopped_.load()) return BrokerStopping();
  if (!parts_.gate.open()) return MakeError(Reason::LEADER_UNKNOWN, "the broker does not serve");
  const Partition* const partition = parts_.host.Find(place.log);
  if (partition == nullptr) return parts_.host.WhyMissing(place.log);
  if (!partition->serving()) return partition->WhyNotServing();
  auto& windows = ShardOf(place.log).windows;
  const auto at = windows.find({place.log, group});
  SharePartition* window = at == windows.end() ? nullptr : at->second.get();
  if (window != nullptr && window->leader_epoch() != partition->leader_epoch())
    window->Close(MakeError(Reason::NOT_LEADER, "the partition's leader changed"));
  if (window != nullptr && window->closed()) window = nullptr;
  return window;
}

absl::StatusOr<SharePartition*> SharePartitions::Open(const std::string& group,
                                                      const SharePlace& place) {
  VARVE_ASSIGN_OR_RETURN(SharePartition* const found, Find(group, place));
  if (found != nullptr) return found;
  const TopicRef topic = parts_.catalogue.FindById(place.partition.topic);
  if (!topic) return MakeError(Reason::UNKNOWN_TOPIC, "the topic was deleted");
  Partition& partition = *parts_.host.Find(place.log);
  const size_t budget = parts_.gate.memory_limit(MemoryUse::kStreams) / 4 * 3;
  if (parts_.gate.memory_used(MemoryUse::kStreams) > budget) {
    const absl::Status full =
        MakeError(Reason::OVERLOADED, "no share group can begin to read a partition while streams ",
                  "hold over ", budget, " bytes; raise memory.limit");
    partition.NoteIfLimitReached(full);
    return absl::Status(full);
  }
  const Key key{place.log, group};
  auto& window = ShardOf(place.log).windows[key];
  window = std::make_unique<SharePartition>(
      parts_,
      SharePartition::Identity{group, place.partition, topic->name, place.log,
                               partition.leader_epoch()},
      SharePartition::Hooks{[this, group] { return HoldSeries(group); },
                            [this, key](bool was_loaded) { OnClosed(key, was_loaded); },
                            [this] { return stopping_.load(); }});
  window->Load();
  return window.get();
}

// The window is still at work, so it is destroyed in another task.
void SharePartitions::OnClosed(const Key& key, bool was_loaded) {
  Shard& shard = ShardOf(key.first);
  shard.executor->Post([self = shared_from_this(), &shard, key] {
    const auto at = shard.windows.find(key);
    if (at != shard.windows.end() && at->second->closed()) shard.windows.erase(at);
  });
  if (!was_loaded) return;
  shard.executor->RunAt(parts_.clock.Now() + kSeriesGrace,
                        [weak = weak_from_this(), group = key.second] {
                          const auto self = weak.lock();
                          if (self && !self->stopped_.load()) self->ReleaseSeries(group);
                        });
}

SharePartition::GroupCells SharePartitions::HoldSeries(const std::string& group) {
  const std::lock_guard lock(mutex_);
  GroupUse& use = groups_[group];
  ++use.windows;
  return {parts_.metrics.share_groups.Of(group), use.bytes};
}

void SharePartitions::ReleaseSeries(const std::string& group) {
  const std::lock_guard lock(mutex_);
  if (--groups_[group].windows > 0) return;
  groups_.erase(group);
  parts_.metrics.share_groups.Forget(group);
}

}  // namespace varve::server
