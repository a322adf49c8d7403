// RecordRestater: recovers the records of an internal log's damaged entries from its state machine.
#ifndef VARVE_SERVER_PARTITION_RECORD_RESTATER_H_
#define VARVE_SERVER_PARTITION_RECORD_RESTATER_H_

#include <cstddef>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "common/env/lifetime.h"
#include "server/partition/applied_values.h"
#include "server/partition/entry_finder.h"
#include "server/partition/log/local_replica.h"
#include "server/partition/stand_ins.h"

namespace varve::server {

// Replays the readable entries and compares the result with the applied values. A key differs only
// if its newest record was in a gap, so the differences are what compaction would have left of the
// gaps. Bytes that the state machine does not keep are fetched from other replicas.
//
// It changes nothing. Confined to the shard; destroying it abandons the work.
class RecordRestater {
 public:
  // The log is read once for each so many keys.
  static constexpr size_t kKeysPerPass = 200'000;

  // Never runs within the call; may destroy the restater.
  using Done = absl::AnyInvocable<void(absl::StatusOr<RestatedGaps>)>;

  // Without `accepts_loss`, it fails if no replica has the bytes of a message.
  RecordRestater(const LocalReplica& replica, std::weak_ptr<AppliedValues> values,
                 EntryFinder& finder, bool accepts_loss, Done done);

 private:
  // The newest readable record of a key.
  struct Replayed {
    Offset offset;
    std::optional<size_t> hash;  // of its stored value; none for a tombstone
  };
  struct Difference {
    std::string key;
    std::optional<std::string> stored;
    Offset after{-1};  // of the key's newest readable record
  };

  void BeginPass();
  void ReadNext();
  void OnRead(const absl::StatusOr<storage::ReadResult>& read);
  absl::Status Replay(const std::vector<Entry>& entries, const ValueMapping& mapping);
  absl::Status ReplayRecord(const RecordView& record, const ValueMapping& mapping);
  absl::Status Compare(AppliedValues& values);
  absl::Status AssignOffsets(const ValueMapping& mapping);
  [[nodiscard]] const storage::LogGap* GapWith(Offset offset) const;
  void FetchNext();
  void OnFetched(const EntryFinder::Found& found);
  void Finish(const absl::Status& status);

  const LocalReplica& replica_;
  const std::weak_ptr<AppliedValues> values_;
  EntryFinder& finder_;
  const bool accepts_loss_;
  Done done_;
  const Index end_;
  const uint64_t edition_;  // of the log up to `end_`
  RestatedGaps result_;
  std::vector<Difference> differences_;

  // Of the current pass.
  std::string from_key_, to_key_;  // An empty `to_key_` is no limit.
  std::map<std::string, Replayed, std::less<>> replayed_;
  std::vector<storage::LogGap> gaps_;
  Index next_;

  // Of the search for message bytes.
  Offset searched_;  // Records before this offset have been asked for.
  Index ask_index_;
  Offset ask_offset_;  // where the entries begin that no replica has sent
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_RECORD_RESTATER_H_
