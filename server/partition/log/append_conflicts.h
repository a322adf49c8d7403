// AppendConflicts: checks the conditions of appends, and reports those that fail
// (docs/internals/idempotence.md#conditional-appends).
#ifndef VARVE_SERVER_PARTITION_LOG_APPEND_CONFLICTS_H_
#define VARVE_SERVER_PARTITION_LOG_APPEND_CONFLICTS_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "raft/core/core.h"
#include "server/partition/log/append_outcome.h"
#include "server/partition/log/recent_keys.h"

namespace varve::server {

// A conflict is reported only when its cause is committed. Confined to its shard.
class AppendConflicts {
 public:
  // `refuse` must confirm that this replica still leads before it answers.
  using Refuse = std::function<void(AppendDone, absl::Status)>;
  AppendConflicts(Refuse refuse, std::shared_ptr<ClientLimits> limits)
      : refuse_(std::move(refuse)), limits_(std::move(limits)) {}

  // Returns whether the batch may be appended at the end of the log. Otherwise it takes `done`.
  // Requires a condition, and a confirmed leader whose earlier batches all have their offsets.
  bool Admit(const raft::Core& core, const AppendOptions& options, AppendDone& done);
  // Takes the keys of the batch that was admitted last. They count once Raft has accepted it.
  void OnKeysProposed(raft::ProposalId id, std::vector<uint64_t> key_hashes);
  void OnProposal(const raft::ProposalResult& result) {
    if (unplaced_ == result.id) PlaceKeys(result);
  }
  void OnCommitted(Offset high_watermark);
  // Call it when the role changes. The caller answers the appends that were waiting.
  [[nodiscard]] std::vector<AppendDone> Reset();

 private:
  struct Conflict {
    enum class Cause : uint8_t { kOtherEnd, kKeyWritten, kKeysUnknown };
    Cause cause;
    Offset position;    // of the writer
    Offset report_at;   // the high watermark at which the cause is committed
    size_t record = 0;  // for kKeyWritten
  };
  static std::optional<Conflict> CheckEnd(Offset position, Offset end);
  std::optional<Conflict> CheckKeys(Offset position, Offset end,
                                    const std::vector<uint64_t>& key_hashes);
  void PlaceKeys(const raft::ProposalResult& result);
  void Report(const Conflict& conflict, Offset high_watermark, AppendDone done);

  const Refuse refuse_;
  const std::shared_ptr<ClientLimits> limits_;
  std::multimap<Offset, std::pair<Conflict, AppendDone>> contested_;  // by report_at
  std::unique_ptr<RecentKeys> keys_;  // null until the term's first condition on keys
  std::optional<raft::ProposalId> unplaced_;
  std::vector<uint64_t> unplaced_keys_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_APPEND_CONFLICTS_H_
