// Whether a broker may stop now, judged from what brokers of any release say about themselves.
#ifndef VARVE_CLIENT_CLI_CLUSTER_STOP_CHECK_H_
#define VARVE_CLIENT_CLI_CLUSTER_STOP_CHECK_H_

#include <cstdint>
#include <string>
#include <vector>

#include "varve/admin.h"
#include "varve/placement_admin.h"

namespace varve::cli {

// The answers of the brokers at about one moment.
struct ClusterSnapshot {
  ClusterStatus cluster;
  PartitionReport metadata;
  PartitionSurvey survey;                // of all topics
  std::vector<TopicDescription> topics;  // with their partitions, including the internal ones
  std::vector<MaintenanceReservation> maintenance = {};
  std::vector<BrokerRegistration> members = {};
};

struct StopFinding {
  std::string code;     // docs/reference/cli.md lists them
  std::string subject;  // "orders/0", "metadata" or "node 2"
  std::string cause;
};

struct StopVerdict {
  bool down = false;                   // the broker is down already
  bool cut_off = false;                // it serves no clients, and reaches no other broker
  std::vector<StopFinding> obstacles;  // it may stop if there are none
  std::vector<StopFinding> notes;      // what cannot outlast its stop at any time, or has stopped
};

// Whether every partition with a replica on `node` keeps a majority of in-sync voters and its
// min.insync.replicas without that broker. What a partition has lost already is no obstacle, but
// whatever the snapshot leaves open is one.
// A broker that went into maintenance before `node` counts as stopped.
StopVerdict CheckStop(const ClusterSnapshot& snapshot, uint32_t node);

// What remains to do after maintenance was turned on or off.
struct MaintenanceWork {
  bool known = false;     // false: the broker does not answer, but may be running
  uint64_t movable = 0;   // leaderships that another live voter can take
  uint64_t staying = 0;   // leaderships that none can take
  uint64_t unsynced = 0;  // the broker's voters that are not in sync
};
// The brokers in `resting` take no leadership.
MaintenanceWork CheckMaintenance(const ClusterSnapshot& snapshot, uint32_t node,
                                 const std::vector<uint32_t>& resting);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CLUSTER_STOP_CHECK_H_
