// Which of a coordinator's groups have metric series of their own.
#ifndef VARVE_SERVER_COORDINATOR_GROUP_SERIES_H_
#define VARVE_SERVER_COORDINATOR_GROUP_SERIES_H_

#include <string>
#include <vector>

#include "common/env/clock.h"
#include "server/api/activity_metrics.h"
#include "server/api/named_cells.h"

namespace varve::server {

struct SeriesClaim {
  const std::string* group = nullptr;
  bool has_members = false;
  WallTime last_use;
};

// Gives each group series of its own while `cells` has some left. After that, a group with members
// takes those of the group that has been unused for longest, and so does a group that was used
// clearly later. Groups that ran only once therefore do not hide the lag of a running one.
void AssignGroupSeries(std::vector<SeriesClaim> claims, NamedCells<GroupMetrics>& cells);

}  // namespace varve::server

#endif  // VARVE_SERVER_COORDINATOR_GROUP_SERIES_H_
