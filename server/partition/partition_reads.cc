// Partition: readers, and what transactions hide from them.
#include <algorithm>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/record/record_batch.h"
#include "server/api/defect.h"
#include "server/partition/partition.h"

namespace varve::server {

// --- Reads
// ----------------------------------------------------------------------------------------

absl::Status Partition::CheckReadable(const ReadPoint& point) const {
  if (stopped_) return MakeError(Reason::SHUTTING_DOWN, "the broker is stopping");
  const LogBounds now = bounds();
  const Offset from = point.offset;
  // A follower may be behind, also about the log start.
  if (out_of_service()) return WhyNotServing();
  if (log_->suspicion().ok() && raft_->core().role() != raft::Role::kLeader) return WhyNotServing();
  if (from < now.log_start)
    return MakeError(Reason::OFFSET_OUT_OF_RANGE, "offset ", from, " is below the log start ",
                     now.log_start);
  // Of a suspect replica nobody knows how far the log went.
  if (!log_->suspicion().ok())
    return from < now.high_watermark ? absl::OkStatus() : log_->suspicion();
  if (!serving() && !Planted(Defect::kReadsBeforeConfirmed)) return WhyNotServing();
  VARVE_RETURN_IF_ERROR(CheckHistory(point));
  if (from > now.high_watermark)
    return MakeError(Reason::OFFSET_OUT_OF_RANGE, "offset ", from, " is beyond the high watermark ",
                     now.high_watermark);
  return absl::OkStatus();
}

// Whoever is elected has all that was committed, and appends behind it. So an entry of a later
// leader that begins below the point took the place of what was read: most replicas were lost.
absl::Status Partition::CheckHistory(const ReadPoint& point) const {
  if (point.leader_epoch == Term{} || point.leader_epoch >= leader_epoch()) return absl::OkStatus();
  const std::vector<EpochStart>& epochs = raft_->core().log().epochs();
  const auto later =
      std::upper_bound(epochs.begin(), epochs.end(), point.leader_epoch,
                       [](Term epoch, const EpochStart& start) { return epoch < start.term; });
  if (later == epochs.end() || later->offset >= point.offset) return absl::OkStatus();
  const Offset first = std::max(later->offset, log_->start().offset);
  absl::Status why = MakeError(Reason::LOG_DIVERGED, "from offset ", first,
                               " on the log has other records than those that were read up to ",
                               point.offset, " under leader epoch ", point.leader_epoch);
  SetErrorDetail("divergent_offset", StrCat(first), &why);
  return why;
}

void Partition::ConfirmLeading(ConfirmDone done) {
  if (!serving()) return TellConfirmed(std::move(done), CheckServing());
  const raft::ReadId barrier{++last_read_};
  barriers_.emplace(barrier, std::move(done));
  raft_->Give(raft::ReadBarrier{barrier});
}

void Partition::OnRead(const raft::ReadResult& read) {
  auto node = barriers_.extract(read.id);
  if (node.empty()) return;
  TellConfirmed(std::move(node.mapped()), read.index ? absl::OkStatus() : WhyNotServing());
}

void Partition::TellConfirmed(ConfirmDone done, absl::Status status) {
  shard_.Post([self = self_, done = std::move(done), status = std::move(status)]() mutable {
    done(*self == nullptr ? MakeError(Reason::SHUTTING_DOWN, "the broker is stopping") : status);
  });
}

bool Partition::IsBehind(const ReadPoint& point) const {
  return serving() &&
         (point.leader_epoch > leader_epoch() || point.offset > bounds().high_watermark);
}

// A reader knows more than this leader. Either it leads no more, and has not heard of it yet; or
// the reader is wrong.
void Partition::ReadIfLeading(ReadPoint from, size_t max_bytes, Isolation isolation,
                              ReadDone done) {
  ConfirmLeading([this, from, max_bytes, isolation,
                  done = std::move(done)](const absl::Status& leads) mutable {
    if (!leads.ok()) return done(leads);
    if (!IsBehind(from)) return Read(from, max_bytes, isolation, std::move(done));
    if (from.leader_epoch <= leader_epoch()) return done(CheckReadable(from));
    done(MakeError(Reason::LOG_DIVERGED, "records up to offset ", from.offset,
                   " were read under leader epoch ", from.leader_epoch,
                   ", and this log has not got beyond ", leader_epoch(),
                   ": the cluster was set back, or the topic was created anew"));
  });
}

// A suspect replica that is alone shows what it knows to be committed.
absl::Status Partition::CheckServing() const {
  if (stopped_) return MakeError(Reason::SHUTTING_DOWN, "the broker is stopping");
  const bool shows = !log_->suspicion().ok() && !out_of_service();
  return serving() || shows ? absl::OkStatus() : WhyNotServing();
}

// Readers of committed records need all that is committed to be known of transactions. A suspect
// replica cannot say: it shows none of their records.
absl::StatusOr<bool> Partition::KnowsEnough(Isolation isolation) {
  if (isolation == Isolation::kReadUncommitted || !log_->suspicion().ok() ||
      Planted(Defect::kOutcomesUnknown))
    return true;
  StateKeeper& state = appender_.state();
  state.Wake();
  if (state.failure().ok()) return state.current();
  return MakeError(Reason::OFFSET_NOT_AVAILABLE, "another replica has to lead group ",
                   options_.group, ": ", MessageOf(state.failure()));
}

void Partition::Read(ReadPoint from, size_t max_bytes, Isolation isolation, ReadDone done) {
  VARVE_CHECK(stopped_ || shard_.InExecutor());
  if (IsBehind(from)) return ReadIfLeading(from, max_bytes, isolation, std::move(done));
  const absl::Status readable = CheckReadable(from);
  const absl::StatusOr<bool> known = readable.ok() ? KnowsEnough(isolation) : readable;
  if (!known.ok())
    return shard_.Post([done = std::move(done), why = known.status()]() mutable { done(why); });
  if (!*known) {
    state_readers_.push_back([this, from, max_bytes, isolation, done = std::move(done)]() mutable {
      Read(from, max_bytes, isolation, std::move(done));
    });
    return;
  }
  PendingRead pending{
      {from.offset, leader_epoch()}, max_bytes, isolation, EndFor(isolation), std::move(done)};
  if (max_bytes == 0 || from.offset >= pending.end) {
    return shard_.Post([done = std::move(pending.done), out = NothingAt(pending.from)]() mutable {
      done(std::move(out));
    });
  }
  const uint64_t read = ++last_read_;
  reads_.emplace(read, std::move(pending));
  const Index last = Planted(Defect::kReadsUncommitted) ? log_->end().last_index : commit_index();
  log_->ReadOffset(from.offset, last, max_bytes,
                   [self = self_, read](absl::StatusOr<storage::ReadResult> result) {
                     if (*self != nullptr) (*self)->FinishRead(read, std::move(result));
                   });
}

void Partition::FinishRead(uint64_t read, absl::StatusOr<storage::ReadResult> result) {
  auto node = reads_.extract(read);
  if (node.empty()) return;
  PendingRead& pending = node.mapped();
  if (!result.ok()) return pending.done(WhyUnreadable(result.status()));
  // The log may have been replaced meanwhile, and what was known of its transactions with it.
  const bool committed = pending.isolation == Isolation::kReadCommitted;
  if (committed && log_->suspicion().ok() && !appender_.state().current() &&
      !Planted(Defect::kOutcomesUnknown))
    return Read(pending.from, pending.max_bytes, pending.isolation, std::move(pending.done));
  ReadOutcome out = NothingAt(pending.from);
  for (Entry& entry : result->entries) {
    // Zero-width entries take no offsets: what follows them is at the same next offset.
    if (entry.header.kind != EntryKind::kData || entry.header.next_offset() <= pending.from.offset)
      continue;
    if (entry.header.base_offset >= pending.end + (Planted(Defect::kStableIncluded) ? 1 : 0)) break;
    out.next_offset = entry.header.next_offset();
    if (!IsHidden(entry, pending.isolation)) out.entries.push_back(std::move(entry));
  }
  pending.done(std::move(out));
}

ReadOutcome Partition::NothingAt(const ReadPoint& point) const {
  return {{}, point.offset, bounds(), point.leader_epoch};
}

// Markers are nobody's records. What lies below the log start is forgotten with its outcome.
bool Partition::IsHidden(const Entry& entry, Isolation isolation) const {
  const auto batch = RecordBatchView::Parse(entry.payload());
  if (!batch.ok() || !batch->is_transactional()) return false;
  if (batch->is_control()) return true;
  if (isolation == Isolation::kReadUncommitted || Planted(Defect::kAbortedShown)) return false;
  return !log_->suspicion().ok() || entry.header.next_offset() <= log_->start().offset ||
         IsAborted(appender_.state().items(), {batch->producer_id(), batch->producer_epoch()},
                   entry.header.base_offset);
}

void Partition::FindBounds(Isolation isolation, BoundsDone done) {
  VARVE_CHECK(stopped_ || shard_.InExecutor());
  const absl::Status status = CheckServing();
  const absl::StatusOr<bool> known = status.ok() ? KnowsEnough(isolation) : status;
  if (known.ok() && !*known) {
    state_readers_.push_back([this, isolation, done = std::move(done)]() mutable {
      FindBounds(isolation, std::move(done));
    });
    return;
  }
  auto found = known.ok() ? absl::StatusOr<LogBounds>(bounds()) : known.status();
  shard_.Post([done = std::move(done), found = std::move(found)]() mutable { done(found); });
}

void Partition::FindAppendTime(WallTime time, TimeDone done) {
  if (absl::Status status = CheckReadable({bounds().log_start, {}}); !status.ok()) {
    return shard_.Post(
        [done = std::move(done), status = std::move(status)]() mutable { done(status); });
  }
  const uint64_t lookup = ++last_read_;
  lookups_.emplace(lookup, std::move(done));
  log_->FindAppendTime(time, commit_index(), [self = self_, lookup](auto result) {
    if (*self != nullptr) (*self)->FinishLookup(lookup, std::move(result));
  });
}

void Partition::FinishLookup(uint64_t lookup,
                             absl::StatusOr<std::optional<storage::TimeLookup>> result) {
  auto node = lookups_.extract(lookup);
  if (node.empty()) return;
  if (!result.ok()) return node.mapped()(WhyUnreadable(result.status()));
  node.mapped()(std::move(result));
}

void Partition::ReadCommitted(Index from, size_t max_bytes, storage::PartitionLog::ReadDone done) {
  log_->Read(from, foldable_index(), max_bytes, std::move(done));
}

// --- Waiting
// --------------------------------------------------------------------------------------

Offset Partition::EndFor(Isolation isolation) const {
  const LogBounds now = bounds();
  return isolation == Isolation::kReadCommitted ? now.last_stable : now.high_watermark;
}

Partition::WaiterId Partition::AwaitAbove(Offset offset, Isolation isolation, Task wake) {
  const WaiterId id = next_waiter_++;
  if (!serving() || EndFor(isolation) > offset) {
    shard_.Post(std::move(wake));
    return id;
  }
  readers_[isolation].emplace(std::pair(offset, id), std::move(wake));
  waiters_.emplace(id, std::pair(isolation, offset));
  return id;
}

void Partition::CancelWait(WaiterId waiter) {
  const auto at = waiters_.find(waiter);
  if (at == waiters_.end()) return;
  const auto& [isolation, offset] = at->second;
  readers_[isolation].erase({offset, waiter});
  waiters_.erase(at);
}

void Partition::WakeReaders() {
  if (!serving()) return;
  for (auto& [isolation, readers] : readers_) {
    const Offset end = readers.empty() ? Offset{} : EndFor(isolation);
    while (!readers.empty() && readers.begin()->first.first < end) {
      auto node = readers.extract(readers.begin());
      waiters_.erase(node.key().second);
      shard_.Post(std::move(node.mapped()));
    }
  }
}

void Partition::WakeAllReaders() {
  waiters_.clear();
  for (auto& [isolation, readers] : std::exchange(readers_, {}))
    for (auto& [key, wake] : readers) shard_.Post(std::move(wake));
  ReadAgain();
}

void Partition::ReadAgain() {
  for (Task& again : std::exchange(state_readers_, {})) again();
}

}  // namespace varve::server
