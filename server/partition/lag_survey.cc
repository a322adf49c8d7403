#include "server/partition/lag_survey.h"

#include <map>
#include <mutex>
#include <set>
#include <vector>

namespace varve::server {
namespace {

// A full description is built only if brokers that are down do not explain what is missing.
std::vector<NodeId> NodesOutOfSync(Partition& partition, const ClusterView& view) {
  const Configuration& now = partition.core().log().configuration();
  const size_t missing = partition.VotersOutOfSync();
  std::vector<NodeId> nodes;
  if (now.learners.empty() && missing == 0) return nodes;
  if (now.learners.empty() && now.outgoing.empty()) {
    for (const ReplicaId voter : now.voters)
      if (voter != partition.self() && !view.IsLive(voter.node)) nodes.push_back(voter.node);
    if (nodes.size() == missing) return nodes;
    nodes.clear();
  }
  for (const ReplicaStatus& status : partition.DescribeReplicas())
    if (!status.in_sync) nodes.push_back(status.replica.node);
  return nodes;
}

}  // namespace

void LagSurvey::Start() {
  host_.ShardOf(kMetadataGroup).RunAt(clock_.Now() + kSecond, lifetime_.Guard([this] {
    VisitPartitions();
  }));
}

void LagSurvey::VisitPartitions() {
  struct Round {
    std::mutex mutex;
    std::map<NodeId, std::set<GroupId>> lagging;
  };
  const auto round = std::make_shared<Round>();
  host_.ForEach(
      [round, &view = host_.view()](Partition& partition) {
        if (!partition.serving()) return;
        for (const NodeId node : NodesOutOfSync(partition, view)) {
          const std::lock_guard lock(round->mutex);
          round->lagging[node].insert(partition.group());
        }
      },
      lifetime_.GuardOn(host_.ShardOf(kMetadataGroup), [this, round] {
        lag_.Set(self_, SummarizeLag(round->lagging));
        Start();
      }));
}

}  // namespace varve::server
