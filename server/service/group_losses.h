// GroupLosses: notices records that were deleted before a consumer group had read them.
#ifndef VARVE_SERVER_SERVICE_GROUP_LOSSES_H_
#define VARVE_SERVER_SERVICE_GROUP_LOSSES_H_

#include <atomic>
#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "common/env/event_sink.h"
#include "server/api/peer_service.h"
#include "server/cluster/catalogue.h"
#include "server/coordinator/group_coordinator.h"

namespace varve::server {

// A group of one survey, with the partitions that were looked up for it.
struct SurveyedGroup {
  struct Partition {
    TopicRef topic;
    TopicPartition id;
    size_t result = 0;  // its place among the survey's results
  };
  CoordinatedGroup group;
  std::vector<Partition> partitions = {};
  bool looked_up = false;
};

// Follows one group in one partition from survey to survey. What was deleted before the first
// survey is not counted, or each new coordinator would report an old trim again.
class LossCursor {
 public:
  LossCursor(Offset committed, const LookUpResult& found);

  // Returns the number of records that were lost since the last call. A group that has no members
  // and does not commit reports one loss, and the rest when it is used again.
  int64_t Advance(const ReadingPosition& position, bool has_members, const LookUpResult& found);

 private:
  Offset committed_;
  Offset log_start_;
  Offset accounted_;  // Every record below it was read, or counted as lost.
  bool abandoned_ = false;
};

// Counts the losses in the groups' metrics, and emits an event for each. Thread-safe.
class GroupLosses {
 public:
  // `events` must live until Stop.
  explicit GroupLosses(EventSink& events) : events_(&events) {}
  void Stop();

  // Surveys may end out of order, so each takes a number when it reads the committed offsets.
  uint64_t BeginSurvey() { return ++surveys_; }
  // Forgets the coordinator's groups and partitions that the survey does not have.
  void EndSurvey(uint32_t coordinator, uint64_t survey, const std::vector<SurveyedGroup>& groups,
                 const std::vector<LookUpResult>& results);

 private:
  using Cursors = std::map<TopicPartition, LossCursor>;
  struct CoordinatorState {
    uint64_t survey = 0;
    std::map<std::string, Cursors> groups;
  };
  Cursors Follow(const SurveyedGroup& surveyed, const std::vector<LookUpResult>& results,
                 Cursors before);

  std::atomic<uint64_t> surveys_{0};
  std::mutex mutex_;  // guards the members below
  EventSink* events_;
  std::map<uint32_t, CoordinatorState> coordinators_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_GROUP_LOSSES_H_
