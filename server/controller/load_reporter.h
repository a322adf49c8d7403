// LoadReporter: reports this broker's disk space, replica sizes and traffic to the controller.
#ifndef VARVE_SERVER_CONTROLLER_LOAD_REPORTER_H_
#define VARVE_SERVER_CONTROLLER_LOAD_REPORTER_H_

#include <functional>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "common/env/clock.h"
#include "common/env/file_system.h"
#include "server/api/peer_service.h"
#include "storage/data_directory.h"

namespace varve::server {

class PartitionHost;
class ReplicaReporter;

// Sends a report every second. A report names only the replicas that have changed, so an idle
// broker sends a few bytes however many it has. Nothing is stored: a new controller asks for all.
// A replica without a leader also says where its log ends, in case the partition needs a recovery.
//
// Confined to the metadata partition's shard. Its owner must release it there before the host and
// the ReplicaReporter stop.
class LoadReporter : public std::enable_shared_from_this<LoadReporter> {
 public:
  using DiskSpace = std::function<absl::StatusOr<SpaceInfo>()>;
  static std::shared_ptr<LoadReporter> Start(ReplicaReporter& sender, PartitionHost& host,
                                             const storage::DataDirectory& directory,
                                             const Clock& clock, DiskSpace space);

 private:
  using Loads = std::vector<ReplicaLoad>;  // in order of group

  LoadReporter(ReplicaReporter& sender, PartitionHost& host,
               const storage::DataDirectory& directory, const Clock& clock, DiskSpace space)
      : sender_(sender),
        host_(host),
        directory_(directory),
        clock_(clock),
        space_(std::move(space)) {}
  void Arm(Nanos wait);
  void Measure();
  void Send(const Loads& measured);
  // Sends the report in parts of bounded size, and measures again `interval` after the last.
  void SendParts(LoadReport report, Nanos interval);

  ReplicaReporter& sender_;
  PartitionHost& host_;
  const storage::DataDirectory& directory_;
  const Clock& clock_;
  const DiskSpace space_;
  std::map<GroupId, uint64_t> reported_;  // the sizes that the controller has
  bool first_ = true;                     // the controller has no report
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_LOAD_REPORTER_H_
