// RunSchedule: the unfinished records of Consumer::Run, and which of them may start.
#ifndef VARVE_CLIENT_RUN_RUN_SCHEDULE_H_
#define VARVE_CLIENT_RUN_RUN_SCHEDULE_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <list>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "client/consumer/consumer_core.h"
#include "client/run/outage_rule.h"
#include "client/run/run_window.h"
#include "varve/record.h"

namespace varve::client {

// Pure: no thread, no clock, no I/O. Not thread-safe. No call for one record looks at all
// partitions.
//
// It keeps nothing of a finished record. Only the offset of the first unfinished one is committed,
// because a stored list of finished ranges would skip records after a reset or a restore. Before a
// partition is given up it is therefore drained: the records below the highest one that has started
// are finished first, so that the commit covers all the work that was done.
class RunSchedule {
  struct PartitionJobs;

 public:
  struct Limits {
    size_t concurrency = 1;
    size_t window = 0;
    size_t bytes = 0;         // of the unfinished records, unless they are fewer than `concurrency`
    Nanos drain_timeout = 0;  // of a partition that the group takes away
    size_t batch_records = 1;
    Nanos batch_wait = 0;
  };

  // It stays valid from Start until the schedule has heard its last result.
  struct Job {
    Job(const ReadRecord& read, PartitionJobs& of);

    // It never changes.
    ReadRecord record;
    // These two belong to whoever has started the job.
    OutageRule::History history;
    Status final_error;  // Once it is set, only the dead letter remains to be stored.

    // The next record of its batch, until it starts again.
    [[nodiscard]] Job* next() const { return next_in_batch; }
    // Counts this record and those that follow it in its batch.
    [[nodiscard]] size_t batch_size() const;
    [[nodiscard]] bool is_retry() const { return history.attempts > 0 || most > 0; }

   private:
    friend class RunSchedule;
    PartitionJobs* partition;
    std::list<Job>::iterator place;  // among its partition's unfinished records
    uint64_t arrival = 0;            // among all partitions
    uint64_t number = 0;             // within its partition's part of the window
    size_t bytes = 0;
    Job* successor = nullptr;  // the next record with this key
    Job* next_in_batch = nullptr;
    size_t most = 0;  // After a batch with it has failed, the next has at most so many records.
    bool chained = false;  // Its key's previous record is in its batch.
    bool key_released = false;
    bool failed = false;  // It counts among the failed records.
    bool used_budget = false;
    bool probe = false;  // It starts although many records fail.
    MonoTime due;        // when it may start
    MonoTime due_after_outage;
  };

  explicit RunSchedule(const Limits& limits) : limits_(limits), window_(limits.window) {}

  // --- The consumer's side
  // Drops the records of partitions that are gone or were sought, and drains those being taken.
  void Reconcile(const std::vector<ConsumerMember::Holding>& holdings, MonoTime now);
  // The partitions of one assignment begin one by one, and the first must leave space for them.
  void ExpectMorePartitions(bool expected) { expects_more_ = expected; }
  // How many more records it wants now.
  [[nodiscard]] size_t Wanted() const;
  // The record's partition must be among the last holdings.
  void Add(const ReadRecord& record, MonoTime now);
  [[nodiscard]] bool WantsCommit(MonoTime now) const;
  ConsumerCore::LoopUpdate TakeUpdate(MonoTime now);
  // Drains all partitions until `deadline`. Records that handlers have sent get `grace` more.
  void Stop(MonoTime deadline, Nanos grace);
  [[nodiscard]] bool draining() const { return stop_deadline_ || taken_partitions_ > 0; }
  // Whether it was stopped, and nothing is left to wait for.
  [[nodiscard]] bool Stopped(MonoTime now) const;
  // The finished records above an unfinished one, which no commit covers.
  [[nodiscard]] size_t finished_ahead() const { return window_.held() - unfinished_; }

  // --- The handlers' side
  // Returns the first record of a batch, or null if none may start now. A key's records are in one
  // running batch at most. Follow it with Retry or Split, or each of its jobs in order with
  // Succeed, Detach or Abandon.
  Job* Start(MonoTime now);
  // False only if Start would return null.
  [[nodiscard]] bool MayHaveWork(MonoTime now) const;
  // When a record may start although nothing else has changed.
  [[nodiscard]] std::optional<MonoTime> NextDue() const;
  void Succeed(Job* job);
  // The batch runs again as a whole. EndOutage brings it forward to `due_after_outage`.
  void Retry(Job* first, MonoTime due, MonoTime due_after_outage);
  // The records of a failed batch go on in batches of half its size, apart from other records.
  void Split(Job* first, MonoTime due);
  // Lets one more record start, of each partition in turn. Only its success can tell a run of bad
  // records from an outage.
  void AdmitProbe();
  void EndOutage();
  // The record will not be finished, so nothing after it needs to be.
  void Abandon(Job* job);
  // The job needs no handler any more, but waits for records that it has sent. After a success its
  // key goes on meanwhile, unless it is held. Follow it with Confirm or Reattach.
  void Detach(Job* job, bool hold_key = false);
  void Confirm(Job* job);
  void Reattach(Job* job);
  // Whether so many records fail that the cause is probably not in the records.
  [[nodiscard]] bool suspects_outage() const { return failure_budget_ < kCostOfFailure; }

 private:
  // A record's first failure takes this much from a budget, to which each success adds 1.
  static constexpr int kCostOfFailure = 10;
  static constexpr int kFullBudget = 10 * kCostOfFailure;

  struct PartitionJobs {
    TopicPartition name;
    OwnedBytes topic;  // which its records share
    uint64_t seek_number = 0;
    bool in_order = false;      // All of its records wait for each other, whatever their keys.
    std::list<Job> unfinished;  // by offset
    Job* last_in_order = nullptr;
    std::unordered_map<std::string, Job*> last_of_key;
    std::map<int64_t, const Job*> waiting;  // for a retry, by offset
    std::deque<Job*> parked;  // by an outage, or by the handlers of an earlier assignment
    RunWindow::Part window;
    size_t bytes = 0;
    size_t running = 0;
    size_t detached = 0;
    size_t failed = 0;
    bool failed_last = false;
    int64_t end = 0;  // after the last record that was taken
    int64_t highest_started = -1;
    int64_t highest_finished = -1;
    bool overdrawn = false;  // It had taken the shares of partitions that came later.
    bool taken = false;
    bool dropped = false;
    std::optional<MonoTime> drain_deadline;
    int64_t drain_below = INT64_MAX;
  };

  // Makes the job the last of its key, and returns the one that it must wait for, if any.
  static Job* Follow(Job& job);
  void MakeReady(Job* job);
  [[nodiscard]] bool MayStartFirstAttempts() const;
  [[nodiscard]] bool AdmitsNewRecords(const PartitionJobs& partition) const;
  [[nodiscard]] bool HasRunningPredecessor(const PartitionJobs& partition) const;
  [[nodiscard]] size_t shares() const { return partitions_.size() + (expects_more_ ? 1 : 0); }
  [[nodiscard]] bool TakesTooMuch(const PartitionJobs& partition) const;
  [[nodiscard]] bool IsDrained(const PartitionJobs& partition, MonoTime now) const;
  static void Drain(PartitionJobs& partition, MonoTime deadline);
  static void LimitDrain(PartitionJobs& partition, const Job& waiting);
  void Drop(std::map<TopicPartition, PartitionJobs>::iterator at);
  void ShareWindow(bool has_new_partitions);
  // Also counts the records behind a busy key, so a batch may start before it is full.
  [[nodiscard]] size_t queued() const;
  [[nodiscard]] std::optional<MonoTime> NextRetry() const;
  [[nodiscard]] std::optional<MonoTime> NextFirstAttempt() const;
  Job* TakeNext(MonoTime now);
  // Returns false if the job cannot start, and then puts it aside.
  bool Admit(Job* job, MonoTime now);
  void MarkStarted(Job* job);
  void MarkEnded(Job* job);
  Job* FillBatch(Job* first, MonoTime now);
  Job* TakeFurtherHead(const Job& first, MonoTime now);
  // Adds the successors of `last` that have arrived before `horizon`, and returns the new last.
  Job* FollowKey(Job* last, uint64_t horizon, std::vector<Job*>& batch);
  // The records of the batch go on in batches of at most `most`.
  void Requeue(Job* first, size_t most, MonoTime due, MonoTime due_after_outage);
  void Wait(Job* job, MonoTime due, MonoTime due_after_outage);
  void Unpark();
  void NoteFailure(Job* job);
  void ReleaseKey(Job* job);
  void Finish(Job* job);

  const Limits limits_;
  RunWindow window_;
  using Partitions = std::map<TopicPartition, PartitionJobs>;
  Partitions partitions_;
  std::list<Partitions::node_type> dropped_;  // while handlers or sends of theirs are pending
  PartitionJobs* last_added_ = nullptr;
  std::deque<PartitionJobs*> with_parked_;
  std::map<uint64_t, Job*> ready_;  // by arrival
  std::map<std::pair<MonoTime, uint64_t>, Job*> retries_;
  std::map<uint64_t, Job*>::node_type spare_ready_;  // It saves an allocation for each record.
  uint64_t arrivals_ = 0;
  size_t unfinished_ = 0;
  size_t started_ = 0;  // running or detached
  size_t bytes_ = 0;
  size_t overdraft_bytes_ = 0;
  size_t failed_ = 0;  // unfinished records that have failed at least once
  int failure_budget_ = kFullBudget;
  bool expects_more_ = false;
  size_t taken_partitions_ = 0;
  MonoTime next_commit_when_full_;
  std::optional<MonoTime> stop_deadline_;
  Nanos sends_grace_ = 2 * kSecond;  // after the end of a drain
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_RUN_RUN_SCHEDULE_H_
