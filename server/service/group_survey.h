// GroupSurvey: what the metrics say of the groups that this broker coordinates.
#ifndef VARVE_SERVER_SERVICE_GROUP_SURVEY_H_
#define VARVE_SERVER_SERVICE_GROUP_SURVEY_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "common/env/clock.h"
#include "server/groups/assignor.h"
#include "server/partition/partition_host.h"
#include "server/service/offset_lookup.h"

namespace varve::server {

class Catalogue;
struct CoordinatedGroup;

struct GroupSight {
  std::string name;
  size_t members = 0;
  bool own_series = false;  // else it is counted among the others, without its lag
  // Of all its partitions: the records together, and the longest time. Absent while the leader of
  // one of them does not answer.
  std::optional<Lag> lag;
  size_t count = 1;  // One entry without a name stands for the unloaded groups of a coordinator.
  bool share = false;
};

// One coordinator looks up so many positions; groups beyond have no lag. Groups that stand at the
// same offset of a partition share one.
inline constexpr size_t kMaxSurveyedPositions = 50'000;

// Thread-safe. All references outlive it.
class GroupSurvey {
 public:
  using Take = std::function<void(uint32_t coordinator, std::vector<GroupSight> groups)>;
  GroupSurvey(const Clock& clock, const Catalogue& catalogue, PartitionHost& host,
              OffsetLookup lookup)
      : clock_(clock), catalogue_(catalogue), host_(host), lookup_(lookup) {}

  // Each coordinator of the cluster is given to `take` once, on some executor, with its groups if
  // it is here; a shard or a leader that stands still makes it late. How many there are.
  size_t Look(const Take& take) const;

 private:
  void AddLag(uint32_t coordinator, std::vector<CoordinatedGroup> coordinated,
              const Take& take) const;

  const Clock& clock_;
  const Catalogue& catalogue_;
  PartitionHost& host_;
  const OffsetLookup lookup_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_GROUP_SURVEY_H_
