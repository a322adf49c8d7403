// ReaderInbox: what has been received and not yet returned, and how far each partition is.
#ifndef VARVE_CLIENT_CONSUMER_READER_INBOX_H_
#define VARVE_CLIENT_CONSUMER_READER_INBOX_H_

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <limits>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "client/core/ready_flag.h"
#include "common/env/clock.h"
#include "varve/reader.h"
#include "varve/status.h"

namespace varve::client {

class BatchDecoder;

// Names one stay of a partition in the inbox: every assignment and seek begins
// another, so that what belongs to an earlier one is recognised and dropped.
using ReadEpoch = uint64_t;

// How a partition continues after a seek.
struct NextStay {
  ReadEpoch old_epoch = 0;
  ReadEpoch new_epoch = 0;
  StartPosition from;
};

// A partition has reached its stop through compacted batches, and needs its end looked up again.
struct StopRenewal {
  TopicPartition partition;
  uint64_t id = 0;
};

// An amount of a broker's receive window.
struct ReadCredit {
  int64_t bytes = 0;
  int64_t records = 0;

  void Add(const ReadCredit& more) {
    bytes += more.bytes;
    records += more.records;
  }
  [[nodiscard]] bool Reaches(const ReadCredit& limit) const {
    return bytes >= limit.bytes || records >= limit.records;
  }
};

// Something received for one partition, in the order of its stream.
struct InboxItem {
  ReadEpoch epoch = 0;
  std::shared_ptr<const std::string> batches;  // null: news of the position only
  uint32_t records = 0;
  int64_t next_offset = -1;
  Status error;               // The partition ends here, or with a next_offset goes on there.
  std::string address;        // whose credit the item took
  uint32_t leader_epoch = 0;  // belongs to next_offset
  // Instead of batches: records that were decoded for a Poll and exceeded its limit. They have
  // returned their credit.
  std::shared_ptr<const Records> rest = {};
  size_t rest_taken = 0;
  bool credit_returned = false;  // early: its partition was suspended, or a part was decoded
  bool refetch = false;          // instead of data: the end of what a suspended partition has kept
  std::shared_ptr<BatchDecoder> decoder = {};  // of batches of which a part has been decoded

  [[nodiscard]] bool news_only() const { return !batches && !rest && !refetch && error.ok(); }
  [[nodiscard]] ReadCredit credit() const {
    return {batches ? static_cast<int64_t>(batches->size()) : 0, records};
  }
};

// The error with the details "topic" and "partition".
Status WithPartition(const Status& status, const TopicPartition& partition);
// For a message: partition 3 of topic "orders".
std::string DescribePartition(const TopicPartition& partition);

// Thread-safe. The executor pushes, pollers take.
class ReaderInbox {
 public:
  // Given back when an item leaves the inbox: the broker's address, bytes and records.
  using ReturnCredit = std::function<void(const std::string&, int64_t, int64_t)>;
  ReaderInbox(size_t poll_bytes, ReturnCredit return_credit)
      : poll_bytes_(poll_bytes), return_credit_(std::move(return_credit)) {}

  // Replaces the partitions; one epoch for each, in order. With `needs_answer`, here and in Seek, a
  // partition is not at its stop before the broker has accepted or refused its position.
  std::vector<ReadEpoch> Assign(const std::vector<Assignment>& assignments,
                                bool needs_answer = false);
  // One partition more, or less; the others go on. Nothing of a removed one is returned afterwards.
  ReadEpoch Add(const TopicPartition& partition, const StartPosition& from);
  std::optional<ReadEpoch> Remove(const TopicPartition& partition);
  // Goes on elsewhere. nullopt when the partition is not assigned.
  std::optional<NextStay> Seek(const TopicPartition& partition, const StartPosition& to,
                               bool needs_answer = false);
  // A paused partition keeps its items and takes more, but returns none. nullopt when the partition
  // is not assigned.
  std::optional<ReadEpoch> Pause(const TopicPartition& partition, bool paused);
  // All partitions of a broker share one window. If paused ones hold half of it while any other is
  // being read, this returns their credit, and the caller must take them off their streams. They
  // keep up to one more window of items for each broker.
  std::vector<ReadEpoch> SuspendPaused(const ReadCredit& window);
  // Called when a suspended partition has returned all that it kept, and after a gap, with where to
  // continue. It must not call the inbox.
  using Refetch = std::function<void(ReadEpoch, const StartPosition&)>;
  void OnRefetch(Refetch call) { on_refetch_ = std::move(call); }
  [[nodiscard]] std::vector<ReaderPosition> positions() const;
  // As Reader::PositionOf.
  Result<LogPosition> PositionOf(const TopicPartition& partition,
                                 std::chrono::milliseconds timeout);
  // Records at or above an offset are not returned. If an earlier stop has dropped some, the caller
  // must seek to the result.
  std::optional<StartPosition> StopAt(const TopicPartition& partition, int64_t offset);
  [[nodiscard]] bool AtStop() const;
  // The partition is not at its stop before FinishRenewal. `call` must not call the inbox.
  void OnRenewStop(std::function<void(const StopRenewal&)> call) {
    on_renew_stop_ = std::move(call);
  }
  // False once a seek, an assignment or another stop has replaced the renewal.
  [[nodiscard]] bool AwaitsRenewal(const StopRenewal& renewal);
  // Raises the stop to `end`, or fails the partition. The result is as that of StopAt.
  std::optional<StartPosition> FinishRenewal(const StopRenewal& renewal,
                                             const Result<int64_t>& end);
  // Counts the items taken so far from which compaction had removed records.
  [[nodiscard]] uint64_t compacted_items() const;
  // The partitions of such items since the last call.
  std::vector<TopicPartition> TakeCompactedPartitions();

  void Push(InboxItem item);
  // News that needs no order: what the broker last said of its log.
  void NoteLog(const InboxItem& item, const std::string& topic_id, int64_t high_watermark,
               int64_t log_start);
  // Why nothing comes at present; an OK status when that is over.
  void SetTrouble(Status trouble);
  void Close();

  void SetMaxRecords(size_t records);
  Result<Records> Poll(std::chrono::milliseconds timeout);
  Result<int> ReadyDescriptor();
  // What is there now, be it nothing. Says nothing of trouble.
  // `reached`, unless null, gets the partitions that moved on and where they are now: some have no
  // record for readers, as those of aborted transactions.
  // `most` lowers the limit of SetMaxRecords for this call, and `most_by_default` applies if that
  // was never called.
  Result<Records> Take(std::vector<ReaderPosition>* reached = nullptr, size_t most = SIZE_MAX,
                       size_t most_by_default = SIZE_MAX);
  [[nodiscard]] Status trouble() const;
  [[nodiscard]] bool HasItems() const;
  // Waits until Take has something to do, which may be only to move a position.
  bool AwaitItems(MonoTime deadline);
  // Called after a partition's data turned out to be bad; its stream must end.
  void OnBadData(std::function<void(ReadEpoch)> call) { on_bad_data_ = std::move(call); }
  [[nodiscard]] uint64_t records_returned() const;
  [[nodiscard]] uint64_t bytes_returned() const;

 private:
  struct Place {
    std::shared_ptr<const TopicPartition> partition;
    int64_t next_offset = -1;
    uint32_t leader_epoch = 0;  // belongs to next_offset
    int64_t stop_at = -1;
    int64_t high_watermark = -1;
    int64_t log_start = -1;
    bool paused = false;
    bool passed_stop = false;           // items beyond stop_at were dropped
    bool met_compaction = false;        // since the last renewal of the stop began
    bool compaction_untold = false;     // to the caller of TakeCompactedPartitions
    uint64_t renewal = 0;               // the id of the pending renewal, or 0
    uint32_t rounds = 0;                // renewals that have moved this stop
    std::optional<LogPosition> opened;  // from the broker's first answer in this stay
    bool failed = false;  // at a batch that does not decode: nothing behind it counts in this stay
    bool answered = false;  // the broker has accepted or refused the position
    bool needs_answer = false;
    Status refusal;                          // why the partition failed before it was opened
    std::map<std::string, ReadCredit> held;  // by its items, for each broker
    InboxItem* last_parked = nullptr;        // its newest item in parked_
    // An offset that is asked for is the position, whether its broker has answered or not.
    void MoveTo(const StartPosition& from) {
      const bool known = from.kind == StartPosition::Kind::kOffset;
      answered = false;
      passed_stop = false;
      opened.reset();
      refusal = {};
      next_offset = known ? from.value : -1;
      leader_epoch = known ? from.leader_epoch : 0;
      CancelRenewal();
      if (stop_at >= 0 && next_offset >= stop_at) met_compaction = false;  // It skips the rest.
    }
    // The renewal begins again when the partition next reaches its stop.
    void CancelRenewal() {
      if (std::exchange(renewal, 0) != 0) met_compaction = true;
    }
    [[nodiscard]] ReaderPosition Position() const {
      const LogPosition first = opened.value_or(LogPosition());
      const uint32_t epoch = leader_epoch != 0 ? leader_epoch : first.leader_epoch;
      return {*partition, next_offset, high_watermark, log_start, epoch, first.topic_id};
    }
  };
  using Lock = std::unique_lock<std::mutex>;
  using Places = std::map<ReadEpoch, Place>;

  [[nodiscard]] bool AtStopLocked() const;
  [[nodiscard]] size_t MaxRecords() const {
    return std::min(max_records_.value_or(SIZE_MAX), most_in_take_);
  }
  Places::iterator Find(const TopicPartition& partition);
  void Wake();
  std::optional<StartPosition> MoveStop(Lock& lock, Places::iterator at, int64_t offset);
  void RenewStopIfDue(Place& place);
  void ReturnCreditOf(const InboxItem& item);
  // Moves the first item to parked_ if it must wait for its partition to be resumed.
  bool ParkFirst();
  void UnparkAll();
  [[nodiscard]] std::set<ReadEpoch> PausedThatBlockOthers(const ReadCredit& window) const;
  void Drop(Lock& lock, ReadEpoch epoch);
  // Records or an error, if there is anything to return.
  std::optional<Result<Records>> TakeReady(Lock& lock);
  void PassGap(const InboxItem& item, Place& place);
  // Takes and decodes one item into *out.
  Status TakeOne(Lock& lock, Records* out, size_t* bytes);
  // Decodes as much as the Poll lacks, and puts the item back if it has more.
  void TakeBatches(Lock& lock, InboxItem item, int64_t until, Records* out, size_t* bytes);
  // Puts the records of *out beyond the limit back. They are the end of `item`, and point into what
  // *out keeps from index `kept_from` on.
  void PutBack(const InboxItem& item, size_t limit, size_t kept_from, int64_t next_offset,
               Records* out);
  void TakeRest(InboxItem item, Place& place, int64_t until, Records* out);

  const size_t poll_bytes_;
  const ReturnCredit return_credit_;
  std::function<void(ReadEpoch)> on_bad_data_;
  Refetch on_refetch_;
  std::function<void(const StopRenewal&)> on_renew_stop_;
  std::mutex poll_mutex_;  // pollers take turns at decoding; taken before mutex_

  mutable std::mutex mutex_;
  std::condition_variable changed_;
  Places places_;
  std::deque<InboxItem> items_;
  std::deque<InboxItem> parked_;  // of paused partitions; older than all of items_
  ReadyFlag ready_;
  std::set<ReadEpoch> moved_;  // since Take began
  ReadEpoch next_epoch_ = 1;
  std::optional<size_t> max_records_;
  size_t most_in_take_ = std::numeric_limits<size_t>::max();
  Status trouble_;
  // An error that waits until the records before it have been returned, and whose it is.
  Status deferred_;
  ReadEpoch deferred_epoch_ = 0;
  bool stopping_ = false;
  bool closed_ = false;
  uint64_t records_ = 0;
  uint64_t bytes_ = 0;
  uint64_t compacted_items_ = 0;
  uint64_t last_renewal_ = 0;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CONSUMER_READER_INBOX_H_
