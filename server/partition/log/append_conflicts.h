// AppendConflicts: checks the conditions of appends, and reports those that fail
// (docs/internals/idempotence.md#conditional-appends).
#ifndef VARVE_SERVER_PARTITION_LOG_APPEND_CONFLICTS_H_
#define VARVE_SERVER_PARTITION_LOG_APPEND_CONFLICTS_H_

#include <functional>
#include <map>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "raft/core/core.h"
#include "server/partition/log/append_outcome.h"

namespace varve::server {

// A conflict is reported only when its cause is committed. Confined to its shard.
class AppendConflicts {
 public:
  // `refuse` must confirm that this replica still leads before it answers.
  using Refuse = std::function<void(AppendDone, absl::Status)>;
  explicit AppendConflicts(Refuse refuse) : refuse_(std::move(refuse)) {}

  // Returns whether the batch may be appended at the end of the log. Otherwise it takes `done`.
  // Requires a confirmed leader whose earlier batches all have their offsets.
  bool Admit(const raft::Core& core, const AppendCondition& condition, AppendDone& done);
  void OnCommitted(Offset high_watermark);
  // Call it when the role changes. The caller answers the appends that were waiting.
  [[nodiscard]] std::vector<AppendDone> Reset();

 private:
  void Report(Offset expected, Offset high_watermark, AppendDone done);

  const Refuse refuse_;
  // Appends whose expected offset is taken by an entry that is not committed yet.
  std::multimap<Offset, AppendDone> contested_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_APPEND_CONFLICTS_H_
