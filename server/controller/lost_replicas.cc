#include "server/controller/lost_replicas.h"

#include <algorithm>
#include <tuple>

#include "common/base/strings.h"
#include "server/cluster/new_history.h"

namespace varve::server {

const PlacedReplica* RemainingReplica(const PartitionPlacement& placement, NodeId node,
                                      const Brokers& brokers) {
  const PlacedReplica* newest = nullptr;
  for (const auto* list : {&placement.leaving, &placement.replicas})
    for (const PlacedReplica& placed : *list)
      if (placed.replica.node == node) newest = &placed;
  const bool remains = newest != nullptr && !IsOfFormerDirectory(*newest, brokers) &&
                       !placement.IsAbandoned(newest->replica);
  return remains ? newest : nullptr;
}

LostReplicas FindLostReplicas(const PartitionPlacement& placement, const Brokers& brokers) {
  LostReplicas lost;
  bool may_return = false;
  for (const auto* list : {&placement.replicas, &placement.leaving}) {
    for (const PlacedReplica& placed : *list) {
      if (placement.IsAbandoned(placed.replica)) continue;
      const NodeId node = placed.replica.node;
      const bool live = brokers.live.contains(node);
      if (IsOfFormerDirectory(placed, brokers) || (!live && !brokers.IsActive(node))) {
        lost.nodes.insert(node);
      } else if (!live) {
        may_return = true;
      } else if (RemainingReplica(placement, node, brokers) == &placed) {
        lost.survivors.push_back({placed.replica});
      }
    }
  }
  lost.majority = !may_return && 2 * lost.nodes.size() >= placement.replicas.size();
  return lost;
}

void RankSurvivors(absl::FunctionRef<std::optional<ReplicaEnd>(NodeId)> end_on,
                   LostReplicas* lost) {
  for (auto& [replica, end] : lost->survivors) {
    end = end_on(replica.node);
    // The broker still has the replica's predecessor, which is suspect or was given up.
    if (end && end->epoch != replica.epoch) end = ReplicaEnd{};
  }
  const auto rank = [](const LostReplicas::Survivor& survivor) {
    const ReplicaEnd end = survivor.end.value_or(ReplicaEnd{});
    return std::tuple(end.last_index != Index{}, !end.suspect, end.last_term, end.last_index,
                      !end.damaged, -int64_t{survivor.replica.epoch.value()});
  };
  std::ranges::stable_sort(lost->survivors, std::ranges::greater(), rank);
}

std::optional<NodeId> AwaitedSurvivor(const LostReplicas& lost) {
  if (lost.survivors.size() < 2) return std::nullopt;
  for (const auto& [replica, end] : lost.survivors)
    if (!end) return replica.node;
  return std::nullopt;
}

std::string SurvivorsText(const LostReplicas& lost) {
  std::string text;
  for (const auto& [replica, end] : lost.survivors) {
    text += StrCat(text.empty() ? "" : ", ", "node ", replica.node);
    if (!end) {
      text += " has not reported its end";
      continue;
    }
    text += StrCat(" ends at offset ", end->next_offset, " in term ", end->last_term);
    if (end->suspect || end->damaged) text += end->suspect ? " and is suspect" : " and is damaged";
  }
  return text.empty() ? "none" : text;
}

std::string LossText(const LostReplicas& lost) {
  std::string nodes;
  for (const NodeId node : lost.nodes) nodes += StrCat(nodes.empty() ? "" : ", ", node);
  const std::string text = lost.nodes.size() == 1
                               ? StrCat("the replica on node ", nodes, " is lost")
                               : StrCat("the replicas on nodes ", nodes, " are lost");
  if (!lost.majority) return text + " and not rebuilt yet";
  if (lost.survivors.empty())
    return text + "; the partition can only start again empty, so keep any old data directory";
  const auto has_end = [](const LostReplicas::Survivor& each) { return each.end.has_value(); };
  const std::string source =
      AwaitedSurvivor(lost) ? "the newest surviving log"
                            : StrCat("what node ", lost.survivors.front().replica.node, " holds");
  const std::string ends =
      std::ranges::any_of(lost.survivors, has_end) ? StrCat(" (", SurvivorsText(lost), ")") : "";
  return StrCat(text, "; the partition can continue with ", source, ends);
}

PartitionPlacement RecoveredPlacement(const TopicEntry& topic, PartitionId partition, NodeId node,
                                      const Brokers& brokers, WallTime time) {
  const PartitionPlacement& now = topic.partitions[partition.value()];
  PartitionPlacement next = now;
  // The survivor of an earlier recovery may have skipped 1,000 terms of its own accord.
  constexpr uint64_t kUnknownTerms = 2'000;
  next.recovery_term = FirstTermAfter(LeastTermOf(topic, now) + kUnknownTerms, time);
  next.pinned = IsPinned(now, brokers);
  next.abandoned_through = now.last_epoch;
  const PlacedReplica* remaining = RemainingReplica(now, node, brokers);
  const PlacedReplica first = remaining != nullptr ? *remaining : NewReplica(node, brokers, &next);
  next.founders = {first.replica};
  next.moved_from.clear();
  next.move_reason = MoveReason::kOther;
  next.leaving.insert(next.leaving.end(), now.replicas.begin(), now.replicas.end());
  std::erase(next.leaving, first);
  next.replicas = {first};
  for (const NodeId other : now.nodes())
    if (other != node && next.replicas.size() < now.replicas.size())
      next.replicas.push_back(NewReplica(other, brokers, &next));
  return next;
}

}  // namespace varve::server
