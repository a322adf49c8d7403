// LogVerifier: reads a whole log before another copy of it is deleted.
#ifndef VARVE_SERVER_PARTITION_LOG_VERIFIER_H_
#define VARVE_SERVER_PARTITION_LOG_VERIFIER_H_

#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "server/api/status_messages.h"
#include "server/partition/log/local_replica.h"

namespace varve::server {

// A replica knows only of the damage that a reader or the scrubber has met. A read that fails here
// starts the usual repair. Confined to the shard; it stores nothing.
class LogVerifier {
 public:
  explicit LogVerifier(const LocalReplica& replica) : replica_(replica) {}

  // Starts or continues a pass, and returns whether it has ended, or the error that holds it up.
  // The caller must keep asking: after a pause the pass stops, and its result is forgotten.
  absl::StatusOr<bool> Check();
  void AddConditions(std::vector<Condition>* out) const;

 private:
  [[nodiscard]] bool wanted() const;
  [[nodiscard]] bool finished() const;
  void ReadNext();

  const LocalReplica& replica_;
  std::optional<MonoTime> asked_;
  MonoTime begun_;
  Index next_, through_;
  bool reading_ = false;
  absl::Status failure_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_VERIFIER_H_
