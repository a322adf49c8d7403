#include "server/partition/replicas/lag_survey.h"

#include <utility>

namespace varve::server {

void LagSurvey::Start() {
  host_.ShardOf(kMetadataGroup).RunAt(clock_.Now() + kSecond, [weak = weak_from_this()] {
    if (const auto survey = weak.lock()) survey->VisitPartitions();
  });
}

void LagSurvey::VisitPartitions() {
  const auto at_home = [weak = weak_from_this(), &home = host_.ShardOf(kMetadataGroup)](auto use) {
    home.Post([weak, use] {
      if (const auto survey = weak.lock()) use(*survey);
    });
  };
  const auto visit = [at_home](Partition& partition) {
    if (!partition.serving()) return;
    if (partition.VotersOutOfSync() == 0 && partition.core().log().configuration().learners.empty())
      return;
    for (const ReplicaStatus& status : partition.Describe({}).replicas) {
      if (status.in_sync) continue;
      at_home([node = status.replica.node, group = partition.group()](LagSurvey& survey) {
        survey.found_[node].insert(group);
      });
    }
  };
  host_.ForEach(visit, [at_home] { at_home([](LagSurvey& survey) { survey.Publish(); }); });
}

void LagSurvey::Publish() {
  lag_.Set(self_, SummarizeLag(std::exchange(found_, {})));
  Start();
}

}  // namespace varve::server
