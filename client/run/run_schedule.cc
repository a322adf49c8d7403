#include "client/run/run_schedule.h"

#include <algorithm>
#include <span>

namespace varve::client {
namespace {

// With the default back-off, this bears one bad record in 100 at 6,000 records a second.
constexpr size_t kMostFailedRecords = 1'000;
// Fast handlers must not run out of records while the next ones are taken.
constexpr size_t kLeastReadyRecords = 256;
// A window that one slow key keeps full would otherwise cause a commit for each of its records.
constexpr Nanos kCommitPauseWhenFull = 100 * kMillisecond;
// Records that handlers have sent get this long after the end of a drain.
constexpr Nanos kSendsGracePeriod = 2 * kSecond;

size_t BytesOfJob(const ReadRecord& record) {
  size_t bytes = record.key.value_or("").size() + record.value.value_or("").size();
  for (const HeaderView& header : record.headers)
    bytes += sizeof(HeaderView) + header.key.size() + header.value.value_or("").size();
  return bytes;
}

}  // namespace

ReadRecord RunSchedule::Job::View() const {
  return {record.topic,
          *record.partition,
          record.offset,
          record.timestamp_ms,
          record.key,
          record.value,
          std::span(record.headers.begin(), record.headers.size())};
}

// --- The consumer's side

void RunSchedule::Reconcile(const std::vector<ConsumerMember::Holding>& holdings, MonoTime now) {
  taken_partitions_ = 0;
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
      at->second.seek_number = holding.seek_number;
      if (stop_deadline_) Drain(at->second, *stop_deadline_);
    }
    PartitionJobs& partition = (at++)->second;
    window_.NoteCommitted(partition.window, holding.committed);
    if (!holding.taken) continue;
    ++taken_partitions_;
    if (!std::exchange(partition.taken, true)) Drain(partition, now + limits_.drain_timeout);
  }
  while (at != partitions_.end()) Drop(at++);
  Unpark();
  dropped_.remove_if(
      [](const auto& node) { return node.mapped().running + node.mapped().detached == 0; });
}

void RunSchedule::Drop(Partitions::iterator at) {
  PartitionJobs& partition = at->second;
  for (const auto& [offset, job] : partition.unfinished) {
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
  if (stop_deadline_ || (bytes_ >= limits_.bytes && unfinished_ >= limits_.concurrency)) return 0;
  // In order, each partition has at most one record that is ready.
  const size_t enough = in_order() ? 1 : std::max(2 * limits_.concurrency, kLeastReadyRecords);
  if (ready_.size() >= enough) return 0;
  // The poll that brings the assignment may bring records too, before any share is known.
  if (partitions_.empty()) return std::min<size_t>(window_.free(), 1);
  if (shares() == 1) return window_.free();
  // All of it may come from one partition, which is throttled only afterwards.
  const size_t parts = window_.held() < window_.size() / 2 ? 4 : 2 * shares();
  return std::min(window_.free(), std::max<size_t>(window_.size() / parts, 1));
}

const std::string* RunSchedule::OrderKey(const Job& job) const {
  if (in_order()) return &job.partition->name.topic;
  return job.record.key ? &*job.record.key : nullptr;
}

void RunSchedule::Add(const ReadRecord& record) {
  if (last_added_ == nullptr || last_added_->name.partition != record.partition ||
      last_added_->name.topic != record.topic)
    last_added_ = &partitions_.at({std::string(record.topic), record.partition});
  PartitionJobs& partition = *last_added_;
  Job& job = partition.unfinished.try_emplace(partition.unfinished.end(), record.offset)->second;
  job.record = OwnedRecord::Copy(record);
  job.partition = &partition;
  job.arrival = ++arrivals_;
  job.number = window_.Take(partition.window);
  job.bytes = BytesOfJob(record);
  partition.end = record.offset + 1;
  partition.bytes += job.bytes;
  bytes_ += job.bytes;
  ++unfinished_;
  const std::string* key = OrderKey(job);
  if (Job* before = key != nullptr ? std::exchange(partition.last_of_key[*key], &job) : nullptr) {
    before->successor = &job;
  } else {
    ready_.emplace_hint(ready_.end(), job.arrival, &job);
  }
}

bool RunSchedule::WantsCommit(MonoTime now) const {
  if (window_.committable() == 0) return false;
  return window_.committable() >= window_.size() / 4 ||
         (window_.free() == 0 && now >= next_commit_when_full_);
}

// A partition that is stuck must leave a part of the window and the memory to the others.
bool RunSchedule::TakesTooMuch(const PartitionJobs& partition) const {
  if ((in_order() && !partition.waiting.empty()) || !partition.parked.empty()) return true;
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
    const int64_t next = idle ? partition.end : partition.unfinished.begin()->first;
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

void RunSchedule::Stop(MonoTime deadline) {
  if (stop_deadline_ && *stop_deadline_ <= deadline) return;
  stop_deadline_ = deadline;
  for (auto& [name, partition] : partitions_) Drain(partition, deadline);
}

void RunSchedule::Drain(PartitionJobs& partition, MonoTime deadline) {
  partition.drain_deadline = std::min(partition.drain_deadline.value_or(deadline), deadline);
  partition.drain_below = std::min(partition.drain_below, partition.highest_started + 1);
  for (const int64_t offset : partition.waiting)
    LimitDrain(partition, partition.unfinished.at(offset));
}

// No commit passes a record that waits, so the work above it would be repeated anyway. A rebalance
// never waits for a retry. A stop does if that saves finished work.
void RunSchedule::LimitDrain(PartitionJobs& partition, const Job& waiting) {
  const bool worth_waiting = !partition.taken && waiting.due < *partition.drain_deadline &&
                             partition.highest_finished > waiting.record.offset;
  if (!worth_waiting)
    partition.drain_below = std::min(partition.drain_below, waiting.record.offset);
}

bool RunSchedule::IsDrained(const PartitionJobs& partition, MonoTime now) {
  if (partition.running > 0) return false;
  if (partition.unfinished.empty() || partition.unfinished.begin()->first >= partition.drain_below)
    return true;
  return now >= *partition.drain_deadline + (partition.detached > 0 ? kSendsGracePeriod : 0);
}

bool RunSchedule::Stopped(MonoTime now) const {
  return stop_deadline_ &&
         std::ranges::all_of(partitions_,
                             [now](const auto& item) { return IsDrained(item.second, now); }) &&
         std::ranges::all_of(dropped_, [](const auto& node) { return node.mapped().running == 0; });
}

// --- The handlers' side

bool RunSchedule::MayStartFirstAttempts() const {
  return failed_ < std::max(limits_.concurrency, kMostFailedRecords);
}

// Each record that starts during an outage of the handler's database ends as a dead letter. A run
// of bad records looks the same, so a partition goes on until it has a failed record of its own.
bool RunSchedule::AdmitsNewRecords(const PartitionJobs& partition) const {
  if (!suspects_outage() || failed_ < limits_.concurrency) return true;
  return partition.failed == 0 && !(partition.failed_last && partition.running > 0);
}

void RunSchedule::Unpark() {
  std::erase_if(with_parked_, [this](PartitionJobs* partition) {
    if (HasRunningPredecessor(*partition) || !AdmitsNewRecords(*partition)) return false;
    for (Job* job : std::exchange(partition->parked, {})) ready_.emplace(job->arrival, job);
    return true;
  });
}

bool RunSchedule::MayHaveWork(MonoTime now) const {
  return (!ready_.empty() && MayStartFirstAttempts()) || NextRetry().value_or(now + 1) <= now;
}

std::optional<MonoTime> RunSchedule::NextRetry() const {
  if (retries_.empty()) return std::nullopt;
  return retries_.begin()->first.first;
}

RunSchedule::Job* RunSchedule::TakeNext(MonoTime now) {
  if (!MayHaveWork(now)) return nullptr;
  if (NextRetry().value_or(now + 1) <= now) return retries_.extract(retries_.begin()).mapped();
  return ready_.extract(ready_.begin()).mapped();
}

bool RunSchedule::HasRunningPredecessor(const PartitionJobs& partition) const {
  return std::ranges::any_of(dropped_, [&](const auto& node) {
    return node.mapped().running > 0 && node.key() == partition.name;
  });
}

RunSchedule::Job* RunSchedule::Start(MonoTime now) {
  while (Job* job = TakeNext(now)) {
    PartitionJobs& partition = *job->partition;
    const int64_t offset = job->record.offset;
    // A drain never ends, so such a record stays unfinished until its partition is dropped.
    if (offset >= partition.drain_below ||
        (partition.drain_deadline && now >= *partition.drain_deadline))
      continue;
    if (HasRunningPredecessor(partition) ||
        (offset > partition.highest_started && !AdmitsNewRecords(partition))) {
      if (partition.parked.empty()) with_parked_.push_back(&partition);
      partition.parked.push_back(job);
      continue;
    }
    partition.waiting.erase(offset);
    partition.highest_started = std::max(partition.highest_started, offset);
    ++partition.running;
    return job;
  }
  return nullptr;
}

void RunSchedule::NoteFailure(Job* job) {
  if (job->partition->dropped || std::exchange(job->failed, true)) return;
  ++job->partition->failed;
  ++failed_;
}

void RunSchedule::ReleaseKey(Job* job) {
  if (job->partition->dropped) return;
  if (job->successor != nullptr) {
    ready_.emplace(job->successor->arrival, job->successor);
  } else if (const std::string* key = OrderKey(*job)) {
    job->partition->last_of_key.erase(*key);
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
  partition.unfinished.erase(int64_t{job->record.offset});
  window_.Finish(partition.window, partition.unfinished.empty()
                                       ? partition.window.taken
                                       : partition.unfinished.begin()->second.number);
}

void RunSchedule::Succeed(Job* job) {
  Detach(job);
  Confirm(job);
}

void RunSchedule::Retry(Job* job, MonoTime due) {
  PartitionJobs& partition = *job->partition;
  --partition.running;
  if (!partition.dropped) {
    if (!job->failed) {
      failure_budget_ = std::max(failure_budget_ - kCostOfFailure, 0);
      partition.failed_last = true;
    }
    NoteFailure(job);
    job->due = due;
    retries_.emplace(std::pair(due, job->arrival), job);
    partition.waiting.insert(job->record.offset);
    if (partition.drain_deadline) LimitDrain(partition, *job);
  }
  Unpark();
}

void RunSchedule::Abandon(Job* job) {
  --job->partition->running;
  job->partition->drain_below = std::min(job->partition->drain_below, job->record.offset);
  Unpark();
}

void RunSchedule::Detach(Job* job) {
  ++job->partition->detached;
  --job->partition->running;
  if (job->final_error.ok()) {
    // The success of a retry shows that the cause has passed.
    failure_budget_ = job->failed ? kFullBudget : std::min(failure_budget_ + 1, kFullBudget);
    job->partition->failed_last = false;
    ReleaseKey(job);
  } else {
    NoteFailure(job);
  }
  Unpark();
}

void RunSchedule::Confirm(Job* job) {
  --job->partition->detached;
  if (!job->final_error.ok()) ReleaseKey(job);
  Finish(job);
  Unpark();
}

void RunSchedule::Reattach(Job* job) {
  --job->partition->detached;
  ++job->partition->running;
}

}  // namespace varve::client
