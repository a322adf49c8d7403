// LogSearch: finds offsets by time and by leader epoch, in the object store and on disk.
#ifndef VARVE_SERVER_PARTITION_LOG_LOG_SEARCH_H_
#define VARVE_SERVER_PARTITION_LOG_LOG_SEARCH_H_

#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "server/partition/log/archive.h"
#include "server/partition/log/local_replica.h"
#include "server/partition/log/partition_types.h"

namespace varve::server {

// The first epoch that is later than `term`.
std::vector<EpochStart>::const_iterator FirstEpochAfter(const std::vector<EpochStart>& epochs,
                                                        Term term);
// Whether `term` lies so far behind the log's last earlier epoch that another restore must have
// begun it. The log then cannot tell how much of it a reader of that epoch has seen.
bool IsFromAnotherRestore(const std::vector<EpochStart>& epochs, Term term);
// The first offset that was assigned after the log's latest restore, if the epochs show one.
std::optional<Offset> FindLatestRestore(const std::vector<EpochStart>& epochs);
// The recorded offset gaps, and those of restores below feature level 10, which the epochs show.
UnusedOffsets FindOffsetGaps(const LogPolicy& policy, const std::vector<EpochStart>& epochs,
                             Index consistent_from);
// The error for archived records on a broker without an object store.
absl::Status NoArchiveHere(const LocalReplica& replica);
// What a client may learn of a failed read of the archive. The store's own error names its bucket,
// the broker's key and the account, which only the log and the conditions show.
absl::Status WithoutStoreDetails(const absl::Status& why);

// Confined to the shard. A callback that gets an error may run after the replica is gone.
class LogSearch {
 public:
  using Match = std::optional<OffsetMatch>;
  using Done = absl::AnyInvocable<void(absl::StatusOr<Match>)>;
  using ExplainError = std::function<absl::Status(absl::Status)>;

  // The references must outlive the search.
  LogSearch(const LocalReplica& replica, const ExplainError& explain)
      : replica_(replica), explain_(explain) {}

  // Searches the committed records below `end` for a time. `done` never runs within the call.
  void FindTime(ArchiveQuery query, Offset end, Done done);
  // Answers an EpochEndQuery. Requires that the log start is known. `done` may run within the call.
  void FindEpochEnd(Term epoch, Done done);

  // Whether an epoch after the point's may begin before its offset, in an evicted segment.
  [[nodiscard]] bool NeedsArchivedEpochs(const ReadPoint& point) const;
  // The first evicted record before the point's offset that has a later epoch.
  void FindArchivedEpochEnd(const ReadPoint& point, Done done);

  // Continues the searches that wait for the derived state.
  void OnStateChanged();
  // Answers everything in flight with SHUTTING_DOWN.
  void Stop();

 private:
  struct TimeSearch {
    ArchiveQuery query;
    Offset from;  // the records before it were searched
    Offset end;
    Match best;
    Done done;
  };

  void Continue(TimeSearch search);
  void AskArchive(ArchiveQuery query, Offset from, Offset end, Done done);
  void AskLog(ArchiveQuery query, Offset end, Done done);
  // The log and the archive may drop their callbacks, so `done` is kept here for Stop.
  Done Track(Done done);
  [[nodiscard]] Match LocalEpochEnd(Term epoch) const;

  const LocalReplica& replica_;
  const ExplainError& explain_;
  std::map<uint64_t, Done> in_flight_;
  uint64_t last_ = 0;
  std::vector<TimeSearch> waiting_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_LOG_SEARCH_H_
