// GroupMonitor: the metrics, events and conditions of one coordinator's groups.
#ifndef VARVE_SERVER_COORDINATOR_GROUP_MONITOR_H_
#define VARVE_SERVER_COORDINATOR_GROUP_MONITOR_H_

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "server/api/activity_metrics.h"
#include "server/api/broker_memory.h"
#include "server/api/named_cells.h"
#include "server/coordinator/topic_tables.h"
#include "server/groups/group_core.h"
#include "server/groups/reading_position.h"
#include "server/partition/state_machine/decision_log.h"

namespace varve::server {

class Catalogue;

// As the metrics see it.
struct CoordinatedGroup {
  std::string name;
  size_t members = 0;
  bool own_series = false;
  std::map<TopicPartition, ReadingPosition> positions;  // empty without series of its own
  size_t count = 1;  // One entry without a name stands for all unloaded groups.
  bool share = false;
};

// Reads the groups and never changes them. It owns their series in the broker's metrics, and
// removes them when it is destroyed. Confined to the partition's shard.
class GroupMonitor {
 public:
  // All outlive the monitor.
  struct Parts {
    Partition& partition;
    const DecisionLog<GroupCore>& log;
    const Clock& clock;
    const Catalogue& catalogue;
    TopicTables& topics;
    NamedCells<GroupMetrics>& counts;
    BrokerMemory* memory = nullptr;  // null: the memory of share groups is not counted
  };

  explicit GroupMonitor(const Parts& parts);
  GroupMonitor(const GroupMonitor&) = delete;
  GroupMonitor& operator=(const GroupMonitor&) = delete;
  ~GroupMonitor();

  // Reports the result of GroupCore::TakeCounts, which must be durable.
  void Count(const GroupCore& core, const std::map<std::string, GroupCounts>& by_group);
  // Sets this coordinator's part of the memory that the broker's share groups use.
  void ChargeShareGroups(size_t share_bytes);
  // Lists the groups in order of name; none unless this broker leads. The series of all other
  // groups are removed.
  [[nodiscard]] std::vector<CoordinatedGroup> Look();

 private:
  [[nodiscard]] bool ClaimsSeries(const GroupCore& core, const Group& group) const;
  std::shared_ptr<GroupMetrics> CellsOf(const GroupCore& core, const std::string& name,
                                        const Group& group);
  void ReportLoss(const std::string& group, const TopicPartition& partition, int64_t records);
  void ForgetCounts(const std::set<std::string>& groups);
  void AddConditions(std::vector<Condition>* out);

  const Parts parts_;
  std::set<std::string> counted_;                     // groups that have cells
  std::map<std::string, MonoTime> unattended_since_;  // groups whose dead letters wait for a member
  size_t charged_ = 0;                                // to BrokerMemory::share_groups
  const std::shared_ptr<const Partition::ConditionSource> conditions_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_COORDINATOR_GROUP_MONITOR_H_
