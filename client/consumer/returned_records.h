// ReturnedRecords: what a consumer knows about the program's work on the results of Poll.
#ifndef VARVE_CLIENT_CONSUMER_RETURNED_RECORDS_H_
#define VARVE_CLIENT_CONSUMER_RETURNED_RECORDS_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <thread>
#include <vector>

#include "client/consumer/consumer_member.h"
#include "common/env/clock.h"
#include "varve/record.h"

namespace varve::client {

// Implements the rules in the comment of Consumer. The program's iterators and the destructor of
// its Records write a shared LoopProgress, on any thread. This class only reads that when the
// program polls, commits or closes, so a loop that has ended early may still be resumed until then.
// Not thread-safe.
class ReturnedRecords {
 public:
  enum class Occasion { kPoll, kCommit, kTransaction, kClose };
  struct Verdict {
    // No commit may pass these.
    std::vector<MemberPosition> unfinished;
    // Only for kPoll: where partitions go back to. The first is the record at which a loop ended.
    std::vector<MemberPosition> again;
    // Unfinished records whose output may be in the open transaction.
    std::vector<MemberPosition> with_output;
  };

  // A thread's claim on its records ends after `longest_hold`, because the program may keep them
  // for good.
  explicit ReturnedRecords(Nanos longest_hold) : longest_hold_(longest_hold) {}

  // Begins to follow `records`, which are not empty and are about to be returned to this thread.
  void Add(Records* records, const ConsumerMember& member, MonoTime now);
  // Call on the thread that polls, commits or closes. Forgets the batches that are settled.
  Verdict Review(Occasion occasion, MonoTime now);
  // Whether the program still has a Records object that is not settled.
  [[nodiscard]] bool AnyAlive() const;
  // The open transaction has got a record, or a new transaction begins.
  void NoteOutput();
  void ForgetOutput();

 private:
  struct Progress : LoopProgress {
    std::atomic<bool> destroyed{false};
    std::atomic<bool> by_exception{false};
  };
  struct Range {  // consecutive records of one partition
    TopicPartition partition;
    uint64_t seek_number = 0;
    size_t end = 0;  // the index after the last one
  };
  struct Batch {
    std::thread::id thread;
    MonoTime returned;
    std::shared_ptr<Progress> progress;
    std::vector<Range> ranges;
    std::vector<int64_t> offsets;
    size_t committed = 0;             // Commits in the body of a loop have included so many.
    std::optional<size_t> output_at;  // how many the loop had reached at the last NoteOutput
  };

  // Both return whether the batch is settled.
  bool Judge(Batch& batch, Occasion occasion, MonoTime now, Verdict* verdict) const;
  static bool JudgeEndedLoop(const Batch& batch, Occasion occasion, Verdict* verdict);
  // Appends the first position of each range, as far as it lies at or after `index`.
  static void AddPositionsFrom(const Batch& batch, size_t index, std::vector<MemberPosition>* to);

  const Nanos longest_hold_;
  std::vector<Batch> batches_;
  std::thread::id last_poller_;
  bool several_pollers_ = false;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CONSUMER_RETURNED_RECORDS_H_
