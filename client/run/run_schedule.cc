#include "client/run/run_schedule.h"

#include <algorithm>
#include <iterator>
#include <string_view>

#include "client/core/records_access.h"
#include "common/base/redrive_topic.h"

namespace varve::client {
namespace {

// With the default back-off, this bears one bad record in 100 at 6,000 records a second.
constexpr size_t kMostFailedRecords = 1'000;
// Fast handlers must not run out of records while the next ones are taken.
constexpr size_t kLeastReadyRecords = 256;
// A window that one slow key keeps full would otherwise cause a commit for each of its records.
constexpr Nanos kCommitPauseWhenFull = 100 * kMillisecond;

size_t BytesOfJob(const ReadRecord& record) {
  size_t bytes = record.key->size() + record.value->size();
  for (const HeaderView& header : record.headers)
    bytes += sizeof(HeaderView) + header.key.size() + header.value->size();
  return bytes;
}

// A field that is made from a view has bytes of its own.
ReadRecord CopyOfBytes(const ReadRecord& record, const OwnedBytes& topic) {
  using Field = std::optional<std::string_view>;
  ReadRecord copy{topic,
                  record.partition,
                  record.offset,
                  record.timestamp_ms,
                  Field(record.key),
                  Field(record.value)};
  for (const HeaderView& header : record.headers)
    copy.headers.Add(std::string_view(header.key), Field(header.value));
  return copy;
}

}  // namespace

// A record that others overtake gets a copy of its bytes, so that it keeps no whole batch in
// memory.
RunSchedule::Job::Job(const ReadRecord& read, PartitionJobs& of)
    : record(of.in_order ? RecordsAccess::Share(read) : CopyOfBytes(read, of.topic)),
      partition(&of),
      bytes(BytesOfJob(read)) {}

// --- The consumer's side

void RunSchedule::Reconcile(const std::vector<ConsumerMember::Holding>& holdings, MonoTime now) {
  taken_partitions_ = 0;
  const bool has_new_partitions = holdings.size() > partitions_.size();
  // Both are in order of partition.
  auto at = partitions_.begin();
  for (const ConsumerMember::Holding& holding : holdings) {
    while (at != partitions_.end() &&
           (at->first < holding.partition ||
            (at->first == holding.partition && at->second.seek_number != holding.seek_number)))
      Drop(at++);
    if (at == partitions_.end() || at->first != holding.partition) {
      at = partitions_.try_emplace(at, holding.partition);
      at->second.name = holding.partition;
      at->second.topic = holding.partition.topic;
      at->second.seek_number = holding.seek_number;
      // Dead letters that are still bad come in a row, and would hold back the good ones for days.
      at->second.in_order = limits_.concurrency == 1 && !IsRedriveTopic(holding.partition.topic);
      if (stop_deadline_) Drain(at->second, *stop_deadline_);
    }
    PartitionJobs& partition = (at++)->second;
    window_.NoteCommitted(partition.window, holding.committed);
    if (!holding.taken) continue;
    ++taken_partitions_;
    if (!std::exchange(partition.taken, true)) Drain(partition, now + limits_.drain_timeout);
  }
  while (at != partitions_.end()) Drop(at++);
  ShareWindow(has_new_partitions);
  Unpark();
  dropped_.remove_if(
      [](const auto& node) { return node.mapped().running + node.mapped().detached == 0; });
}

// New partitions need space at once, so what others have taken beyond their shares does not count.
void RunSchedule::ShareWindow(bool has_new_partitions) {
  const size_t parts = std::max<size_t>(partitions_.size(), 1);
  const size_t records = window_.size() / parts;
  const size_t bytes = limits_.bytes / parts;
  const bool crowded = has_new_partitions && (window_.held() > window_.size() - (records + 1) / 2 ||
                                              bytes_ > limits_.bytes - bytes / 2);
  size_t overdraft = 0;
  overdraft_bytes_ = 0;
  for (auto& [name, partition] : partitions_) {
    if (!crowded && !partition.overdrawn) continue;
    const size_t held = partition.window.held();
    partition.overdrawn = held > records || partition.bytes > bytes;
    overdraft += held - std::min(held, records);
    overdraft_bytes_ += partition.bytes - std::min(partition.bytes, bytes);
  }
  window_.SetOverdraft(overdraft);
}

void RunSchedule::Drop(Partitions::iterator at) {
  PartitionJobs& partition = at->second;
  for (const Job& job : partition.unfinished) {
    ready_.erase(job.arrival);
    retries_.erase({job.due, job.arrival});
  }
  std::erase(with_parked_, &partition);
  failed_ -= partition.failed;
  unfinished_ -= partition.unfinished.size();
  bytes_ -= partition.bytes;
  window_.Remove(partition.window);
  partition.dropped = true;
  last_added_ = nullptr;
  dropped_.push_back(partitions_.extract(at));
}

size_t RunSchedule::Wanted() const {
  if (stop_deadline_ ||
      (bytes_ >= limits_.bytes + overdraft_bytes_ && unfinished_ >= limits_.concurrency))
    return 0;
  // In order, each partition has at most one record that is ready.
  const size_t enough =
      limits_.concurrency == 1 ? 1 : std::max(2 * limits_.concurrency, kLeastReadyRecords);
  if (limits_.batch_records == 1
          ? ready_.size() >= enough
          : !ready_.empty() && queued() >= limits_.batch_records * limits_.concurrency)
    return 0;
  // The poll that brings the assignment may bring records too, before any share is known.
  if (partitions_.empty()) return std::min<size_t>(window_.free(), 1);
  if (shares() == 1) return window_.free();
  // All of it may come from one partition, which is throttled only afterwards.
  const size_t parts = window_.held() < window_.size() / 2 ? 4 : 2 * shares();
  return std::min(window_.free(), std::max<size_t>(window_.size() / parts, 1));
}

RunSchedule::Job* RunSchedule::Follow(Job& job) {
  PartitionJobs& partition = *job.partition;
  if (partition.in_order) return std::exchange(partition.last_in_order, &job);
  if (!job.record.key) return nullptr;
  return std::exchange(partition.last_of_key[std::string(*job.record.key)], &job);
}

void RunSchedule::MakeReady(Job* job) {
  if (spare_ready_.empty()) return void(ready_.emplace_hint(ready_.end(), job->arrival, job));
  spare_ready_.key() = job->arrival;
  spare_ready_.mapped() = job;
  ready_.insert(std::exchange(spare_ready_, {}));
}

void RunSchedule::Add(const ReadRecord& record, MonoTime now) {
  if (last_added_ == nullptr || last_added_->name.partition != record.partition ||
      last_added_->name.topic != record.topic)
    last_added_ = &partitions_.at({std::string(record.topic), record.partition});
  PartitionJobs& partition = *last_added_;
  std::list<Job>& jobs = partition.unfinished;
  Job& job = jobs.emplace_back(record, partition);
  job.place = std::prev(jobs.end());
  job.arrival = ++arrivals_;
  job.number = window_.Take(partition.window);
  job.due = now;
  partition.end = record.offset + 1;
  partition.bytes += job.bytes;
  bytes_ += job.bytes;
  ++unfinished_;
  if (Job* before = Follow(job)) {
    before->successor = &job;
  } else {
    MakeReady(&job);
  }
}

bool RunSchedule::WantsCommit(MonoTime now) const {
  if (window_.committable() == 0) return false;
  return window_.committable() >= window_.size() / 4 ||
         (window_.free() == 0 && now >= next_commit_when_full_);
}

// A partition that is stuck must leave a part of the window and the memory to the others.
bool RunSchedule::TakesTooMuch(const PartitionJobs& partition) const {
  if ((partition.in_order && !partition.waiting.empty()) || !partition.parked.empty() ||
      partition.overdrawn)
    return true;
  const auto exceeds_share = [this](size_t own, size_t all, size_t limit) {
    return all > limit / 2 && own > limit / shares() && shares() > 1;
  };
  return exceeds_share(partition.window.held(), window_.held(), window_.size()) ||
         (partition.unfinished.size() >= limits_.concurrency &&
          exceeds_share(partition.bytes, bytes_, limits_.bytes));
}

ConsumerCore::LoopUpdate RunSchedule::TakeUpdate(MonoTime now) {
  ConsumerCore::LoopUpdate update{.commit = WantsCommit(now)};
  if (update.commit) next_commit_when_full_ = now + kCommitPauseWhenFull;
  for (auto& [name, partition] : partitions_) {
    const bool idle = partition.unfinished.empty();
    const int64_t next = idle ? partition.end : partition.unfinished.front().record.offset;
    RunWindow::NoteOffset(partition.window, next);
    if (update.commit) window_.NoteRequest(partition.window, partition.window.finished);
    if (idle) continue;
    const bool releases = partition.taken && IsDrained(partition, now);
    // Nothing may start between this update and the revocation that follows it.
    if (releases) partition.drain_below = 0;
    (releases ? update.put_back : update.unfinished).push_back({name, partition.seek_number, next});
    if (TakesTooMuch(partition)) update.throttled.insert(name);
  }
  return update;
}

// --- Draining

void RunSchedule::Stop(MonoTime deadline, Nanos grace) {
  sends_grace_ = grace;
  if (stop_deadline_ && *stop_deadline_ <= deadline) return;
  stop_deadline_ = deadline;
  for (auto& [name, partition] : partitions_) Drain(partition, deadline);
}

void RunSchedule::Drain(PartitionJobs& partition, MonoTime deadline) {
  partition.drain_deadline = std::min(partition.drain_deadline.value_or(deadline), deadline);
  partition.drain_below = std::min(partition.drain_below, partition.highest_started + 1);
  for (const auto& [offset, job] : partition.waiting) LimitDrain(partition, *job);
}

// No commit passes a record that waits, so the work above it would be repeated anyway. A rebalance
// never waits for a retry. A stop does if that saves finished work.
void RunSchedule::LimitDrain(PartitionJobs& partition, const Job& waiting) {
  const bool worth_waiting = !partition.taken && waiting.due < *partition.drain_deadline &&
                             partition.highest_finished > waiting.record.offset;
  if (!worth_waiting)
    partition.drain_below = std::min(partition.drain_below, waiting.record.offset);
}

bool RunSchedule::IsDrained(const PartitionJobs& partition, MonoTime now) const {
  if (partition.running > 0) return false;
  if (partition.unfinished.empty() ||
      partition.unfinished.front().record.offset >= partition.drain_below)
    return true;
  return now >= *partition.drain_deadline + (partition.detached > 0 ? sends_grace_ : 0);
}

bool RunSchedule::Stopped(MonoTime now) const {
  return stop_deadline_ &&
         std::ranges::all_of(partitions_,
                             [&](const auto& item) { return IsDrained(item.second, now); }) &&
         std::ranges::all_of(dropped_, [](const auto& node) { return node.mapped().running == 0; });
}

// --- The handlers' side

bool RunSchedule::MayStartFirstAttempts() const {
  return failed_ < std::max(limits_.concurrency, kMostFailedRecords);
}

// An outage that spares some records escapes the OutageRule, so few start while many fail. A run
// of bad records looks the same, so a partition goes on until it has a failed record of its own.
bool RunSchedule::AdmitsNewRecords(const PartitionJobs& partition) const {
  if (!suspects_outage() || failed_ < limits_.concurrency) return true;
  return partition.failed == 0 && !(partition.failed_last && partition.running > 0);
}

void RunSchedule::Unpark() {
  if (with_parked_.empty()) return;
  std::erase_if(with_parked_, [this](PartitionJobs* partition) {
    if (HasRunningPredecessor(*partition) || !AdmitsNewRecords(*partition)) return false;
    for (Job* job : std::exchange(partition->parked, {})) ready_.emplace(job->arrival, job);
    return true;
  });
}

void RunSchedule::AdmitProbe() {
  // The rest of that limit is for the partitions that work.
  if (with_parked_.empty() || failed_ >= kMostFailedRecords / 2) return;
  PartitionJobs* partition = with_parked_.front();
  with_parked_.pop_front();
  Job* job = partition->parked.front();
  partition->parked.pop_front();
  if (!partition->parked.empty()) with_parked_.push_back(partition);
  job->probe = true;
  ready_.emplace(job->arrival, job);
}

void RunSchedule::EndOutage() {
  for (const auto& [order, job] : std::exchange(retries_, {})) {
    job->due = std::min(job->due, job->due_after_outage);
    retries_.emplace(std::pair(job->due, job->arrival), job);
  }
  failure_budget_ = kFullBudget;
  Unpark();
}

bool RunSchedule::MayHaveWork(MonoTime now) const { return NextDue().value_or(now + 1) <= now; }

std::optional<MonoTime> RunSchedule::NextDue() const {
  const std::optional<MonoTime> retry = NextRetry();
  const std::optional<MonoTime> first = NextFirstAttempt();
  return retry && first ? std::min(retry, first) : retry ? retry : first;
}

std::optional<MonoTime> RunSchedule::NextRetry() const {
  if (retries_.empty()) return std::nullopt;
  return retries_.begin()->first.first;
}

RunSchedule::Job* RunSchedule::TakeNext(MonoTime now) {
  if (NextRetry().value_or(now + 1) <= now) return retries_.extract(retries_.begin()).mapped();
  if (NextFirstAttempt().value_or(now + 1) > now) return nullptr;
  spare_ready_ = ready_.extract(ready_.begin());
  return spare_ready_.mapped();
}

bool RunSchedule::HasRunningPredecessor(const PartitionJobs& partition) const {
  return std::ranges::any_of(dropped_, [&](const auto& node) {
    return node.mapped().running > 0 && node.key() == partition.name;
  });
}

RunSchedule::Job* RunSchedule::Start(MonoTime now) {
  while (Job* job = TakeNext(now))
    if (Admit(job, now)) return limits_.batch_records == 1 ? job : FillBatch(job, now);
  return nullptr;
}

bool RunSchedule::Admit(Job* job, MonoTime now) {
  PartitionJobs& partition = *job->partition;
  const int64_t offset = job->record.offset;
  // A drain never ends, so such a record stays unfinished until its partition is dropped.
  if (offset >= partition.drain_below ||
      (partition.drain_deadline && now >= *partition.drain_deadline))
    return false;
  if (HasRunningPredecessor(partition) ||
      (offset > partition.highest_started && !job->probe && !AdmitsNewRecords(partition))) {
    if (partition.parked.empty()) with_parked_.push_back(&partition);
    partition.parked.push_back(job);
    return false;
  }
  if (!partition.waiting.empty()) partition.waiting.erase(offset);
  MarkStarted(job);
  return true;
}

void RunSchedule::MarkStarted(Job* job) {
  PartitionJobs& partition = *job->partition;
  partition.highest_started = std::max(partition.highest_started, job->record.offset);
  ++partition.running;
  ++started_;
  job->next_in_batch = nullptr;
}

void RunSchedule::MarkEnded(Job* job) {
  --job->partition->running;
  --started_;
}

void RunSchedule::NoteFailure(Job* job) {
  if (job->partition->dropped || std::exchange(job->failed, true)) return;
  ++job->partition->failed;
  ++failed_;
}

void RunSchedule::ReleaseKey(Job* job) {
  if (job->partition->dropped || std::exchange(job->key_released, true)) return;
  if (Job* successor = job->successor) {
    if (!std::exchange(successor->chained, false)) MakeReady(successor);
  } else if (job->partition->in_order) {
    job->partition->last_in_order = nullptr;
  } else if (job->record.key) {
    job->partition->last_of_key.erase(std::string(*job->record.key));
  }
}

void RunSchedule::Finish(Job* job) {
  PartitionJobs& partition = *job->partition;
  if (partition.dropped) return;
  partition.highest_finished = std::max(partition.highest_finished, job->record.offset);
  partition.bytes -= job->bytes;
  bytes_ -= job->bytes;
  partition.failed -= job->failed ? 1 : 0;
  failed_ -= job->failed ? 1 : 0;
  --unfinished_;
  partition.unfinished.erase(job->place);
  window_.Finish(partition.window, partition.unfinished.empty()
                                       ? partition.window.taken
                                       : partition.unfinished.front().number);
}

void RunSchedule::Succeed(Job* job) {
  Detach(job);
  Confirm(job);
}

void RunSchedule::Retry(Job* first, MonoTime due, MonoTime due_after_outage) {
  if (!first->partition->dropped && first->final_error.ok() && !first->history.is_bad &&
      !std::exchange(first->used_budget, true)) {
    failure_budget_ = std::max(failure_budget_ - kCostOfFailure, 0);
    first->partition->failed_last = true;
  }
  Requeue(first, first->batch_size(), due, due_after_outage);
}

void RunSchedule::Requeue(Job* first, size_t most, MonoTime due, MonoTime due_after_outage) {
  for (Job* job = first; job != nullptr; job = job->next()) {
    job->most = most;
    std::exchange(job->chained, false) ? MarkEnded(job) : Wait(job, due, due_after_outage);
  }
  Unpark();
}

void RunSchedule::Wait(Job* job, MonoTime due, MonoTime due_after_outage) {
  MarkEnded(job);
  PartitionJobs& partition = *job->partition;
  if (partition.dropped) return;
  NoteFailure(job);
  job->due = due;
  job->due_after_outage = due_after_outage;
  retries_.emplace(std::pair(due, job->arrival), job);
  partition.waiting.emplace(job->record.offset, job);
  if (partition.drain_deadline) LimitDrain(partition, *job);
}

void RunSchedule::Abandon(Job* job) {
  MarkEnded(job);
  job->partition->drain_below = std::min(job->partition->drain_below, job->record.offset);
  Unpark();
}

void RunSchedule::Detach(Job* job, bool hold_key) {
  ++job->partition->detached;
  --job->partition->running;
  if (job->final_error.ok()) {
    // The success of a retry shows that the cause has passed.
    failure_budget_ = job->used_budget ? kFullBudget : std::min(failure_budget_ + 1, kFullBudget);
    job->partition->failed_last = false;
    if (!hold_key) ReleaseKey(job);
  } else {
    NoteFailure(job);
  }
  Unpark();
}

void RunSchedule::Confirm(Job* job) {
  --job->partition->detached;
  --started_;
  ReleaseKey(job);
  Finish(job);
  Unpark();
}

void RunSchedule::Reattach(Job* job) {
  --job->partition->detached;
  ++job->partition->running;
}

}  // namespace varve::client
