// LeadershipPolicy: decides whether a replica is fit to lead, and transfers leadership.
#ifndef VARVE_SERVER_PARTITION_LEADERSHIP_POLICY_H_
#define VARVE_SERVER_PARTITION_LEADERSHIP_POLICY_H_

#include "absl/status/status.h"
#include "server/partition/log/local_replica.h"
#include "storage/data_directory.h"

namespace varve::server {

class ClockWatch;

// Tracks the reasons why this replica should not lead (a stalled disk, a draining broker, a failed
// state machine) and passes them to the Raft core. It stores nothing. Confined to the shard. A
// method that Partition also has is documented there.
class LeadershipPolicy {
 public:
  // The references must outlive this object.
  LeadershipPolicy(const LocalReplica& replica, storage::DataDirectory& directory,
                   ClockWatch& clock_watch)
      : replica_(replica), directory_(directory), clock_watch_(clock_watch) {}

  absl::Status TransferTo(NodeId node, const char* why);
  [[nodiscard]] bool has_successor() const;
  [[nodiscard]] absl::Status WouldLead() const;
  void SetDiskSlow(bool slow);
  void SetDraining(bool draining, const char* why);
  [[nodiscard]] bool draining() const { return draining_; }
  void NoteFoldFailure(absl::Status why);
  // Tells the Raft core whether to avoid leadership. Call when the derived state fails or recovers.
  void UpdateCore();
  // Why the leadership of the term `led` has just ended.
  [[nodiscard]] std::string_view WhyResigned(Term led) const;

 private:
  const LocalReplica& replica_;
  storage::DataDirectory& directory_;
  ClockWatch& clock_watch_;
  bool disk_slow_ = false;
  bool draining_ = false;
  const char* drain_reason_ = "";
  struct RequestedTransfer {
    Term term;
    MonoTime at;
    const char* reason = "";
  };
  RequestedTransfer requested_;  // the last one
  absl::Status fold_failure_;    // of the state machine that owns the log
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LEADERSHIP_POLICY_H_
