// Archiver: moves the closed segments of a tiered partition to the object store.
#ifndef VARVE_SERVER_PARTITION_LOG_ARCHIVER_H_
#define VARVE_SERVER_PARTITION_LOG_ARCHIVER_H_

#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "server/api/status_messages.h"
#include "server/partition/log/archive.h"
#include "server/partition/log/local_replica.h"
#include "server/partition/log/partition_types.h"
#include "server/partition/log/readable_run.h"
#include "server/partition/log/shard_timer.h"
#include "storage/data_directory.h"

namespace varve::server {

class Appender;

// Acts while this replica leads. It uploads a few segments at a time, and then proposes the list
// that names them and says what leaves the disks. Each list is derived from the committed one while
// no other change is in flight, so nothing is evicted before it is committed as archived. Just
// before an eviction, it checks that the store still has the objects
// (docs/internals/tiered-storage.md). Confined to the shard.
class Archiver {
 public:
  struct Parts {
    const LocalReplica& replica;
    Appender& appender;
    const storage::DataDirectory& directory;
    const TierPolicy& policy;  // the owner keeps it current
    uint32_t salt = 0;
    // Reviews retention, and then calls Review.
    std::function<void()> review_retention;
  };

  explicit Archiver(Parts parts);

  // Does what is due. Call it when a segment was closed, and when policy or disk space changed.
  void Review();
  // Continues if it has waited for the derived state or for a transaction's end.
  void OnStateChanged();
  // Takes the outcome of a proposal that changes the derived state.
  void OnStateProposal(const raft::ProposalResult& result);
  // Abandons the work in flight. Call it when the role changes, and when the replica stops.
  void Reset();

  // In this term, an upload with a lower sequence is either in the list or never will be.
  [[nodiscard]] uint32_t first_unsettled() const { return first_unsettled_; }
  [[nodiscard]] ArchiveBacklog backlog() const;
  void AddConditions(std::vector<Condition>* out) const;

 private:
  // Calls to the store that were begun together. Their results are kept until they are committed.
  struct Work {
    size_t in_flight = 0;
    std::vector<std::optional<ArchiveRow>> segments;
    std::vector<ArchiveRow> paged_rows;
    std::optional<ArchiveRow> written_page;
    std::optional<ArchiveRow> opened_page;
    std::vector<ArchiveRow> opened_rows;
    std::unique_ptr<ReadableRun> survey;
    absl::Status upload_failure;

    [[nodiscard]] bool uploads() const {
      return !segments.empty() || !paged_rows.empty() || survey != nullptr;
    }
  };
  // What is known about damage that no other replica can repair.
  struct Damage {
    // The latest offsets that are left out of the archive: [lost_from, lost_to).
    Offset lost_from;
    Offset lost_to;
    MonoTime lost_at;
    Offset readable_to;  // the end of the run that is to be uploaded next
  };
  // A check of the objects whose records are to be evicted.
  struct Check {
    Offset end;
    std::optional<MonoTime> passed_at = {};
  };
  struct Failure {
    absl::Status why;
    MonoTime since;
    MonoTime retry_at;
    int count = 0;
  };
  enum class Space : uint8_t { kEnough, kLow, kFull };

  [[nodiscard]] ArchiveList CommittedList() const;
  bool ApplyWork(ArchiveList* list) const;
  void BeginWork(const ArchiveList& list);
  // The first offset from this one on that is not lost.
  [[nodiscard]] Offset NextToUpload(Offset from) const;
  void BeginUploads(const ArchiveList& list);
  void BeginUpload(const ArchiveList& list, Offset from, Offset end);
  void BeginSalvage(const ArchiveList& list, Offset from, Offset end);
  [[nodiscard]] std::shared_ptr<const StateItems> OutcomesIn(Offset from, Offset end) const;
  // Counts a call, and returns its reply, which passes the result to `take`.
  template <class T, class Take>
  Reply<T> Track(Take take);
  ArchiveId NewId(const ArchiveList& list);
  void Note(const absl::Status& status, Failure* failure);
  // False if the failure is to be waited out; the timer is then set.
  bool MayTry(const Failure& failure);
  void ReviewAt(MonoTime when);

  [[nodiscard]] Space FindSpace() const;
  void CloseSegmentIfShort(Space space);
  // The local start that the policy and the space ask for.
  Offset WantedLocalStart(Space space, const ArchiveList& list);
  bool Evict(Space space, ArchiveList* list);
  void BeginCheck(const ArchiveList& list, Offset end);
  // Takes the segments from a fault on out of the list, if the disks still have their records.
  bool DropFaulty(ArchiveList* list);
  [[nodiscard]] bool MustRestate(const ArchiveList& list) const;

  const Parts parts_;
  const LocalReplica& replica_;
  std::shared_ptr<Work> work_;
  bool awaits_state_ = false;
  std::optional<Offset> awaited_stable_;
  uint32_t next_sequence_ = 0;
  uint32_t first_unsettled_ = 0;
  Damage damage_;
  Failure uploads_;
  Failure pages_;  // of reads
  Failure checks_;
  std::shared_ptr<Check> check_;
  std::optional<SegmentFault> fault_;
  ShardTimer timer_;
  MonoTime timer_at_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_ARCHIVER_H_
