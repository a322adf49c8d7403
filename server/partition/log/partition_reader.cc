#include "server/partition/log/partition_reader.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/log/transaction_state.h"
#include "common/record/record_batch.h"
#include "server/api/defect.h"
#include "server/cluster/new_history.h"
#include "server/partition/log/epoch_at.h"
#include "server/partition/log/log_end_cache.h"
#include "server/partition/log/offset_gaps.h"
#include "server/partition/producers/state_keeper.h"
#include "storage/lost_entries.h"

namespace varve::server {
namespace {

// A read-committed read must neither show nor skip a transactional batch whose outcome is unknown.
absl::Status CheckOutcomeOf(const Entry& entry, const LocalReplica& replica,
                            const StateItems& outcomes) {
  const auto batch = RecordBatchView::Parse(entry.payload());
  if (!batch.ok() || !batch->is_transactional() || batch->is_control()) return absl::OkStatus();
  if (!replica.log().suspicion().ok()) return replica.ForClient(replica.log().suspicion());
  return CheckOutcomeKnown(outcomes, entry.header.base_offset);
}

// Transactional batches below the log start are hidden, because their outcome is forgotten.
bool IsHiddenBatch(const Entry& entry, Isolation isolation, Markers markers, Offset log_start,
                   const StateItems& outcomes) {
  const auto batch = RecordBatchView::Parse(entry.payload());
  if (!batch.ok() || !batch->is_transactional()) return false;
  if (batch->is_control()) return markers == Markers::kHidden;
  if (isolation == Isolation::kReadUncommitted || Planted(Defect::kAbortedShown)) return false;
  return entry.header.next_offset() <= log_start ||
         IsAborted(outcomes, {batch->producer_id(), batch->producer_epoch()},
                   entry.header.base_offset);
}

std::optional<OffsetMatch> FindTier(TierQuery query, const LocalReplica& replica) {
  if (query == TierQuery::kLocalStart)
    return OffsetMatch{replica.local_start(),
                       EpochAt(replica.core().log().epochs(), replica.local_start())};
  const ArchiveList* list = replica.archived().get();
  if (list == nullptr) return std::nullopt;
  return OffsetMatch{list->end(), list->rows.back().span.last_term};
}

absl::Status DivergedAt(Offset first, const ReadPoint& point) {
  absl::Status why = MakeError(Reason::LOG_DIVERGED, "from offset ", first,
                               " on the log has other records than those that were read up to ",
                               point.offset, " under leader epoch ", point.leader_epoch);
  SetErrorDetail("divergent_offset", StrCat(first), &why);
  return why;
}

absl::Status RestoredAt(Offset first, Offset asked) {
  absl::Status why =
      MakeError(Reason::LOG_DIVERGED, "offset ", asked,
                " is beyond the end of the log, which has been restored, promoted or "
                "recovered, and has new records from offset ",
                first, " on");
  SetErrorDetail("divergent_offset", StrCat(first), &why);
  return why;
}

}  // namespace

void PartitionReader::Stop() {
  const absl::Status stopping = BrokerStopping();
  for (auto& [id, read] : std::exchange(reads_, {}))
    PostReply(replica_.shard(), std::move(read.done), stopping);
  search_.Stop();
  for (auto& [id, done] : std::exchange(barriers_, {})) ReplyConfirmed(std::move(done), stopping);
  WakeAllReaders();
}

absl::Status PartitionReader::CheckReadable(const ReadPoint& point) const {
  if (replica_.stopped()) return BrokerStopping();
  const LogBounds now = replica_.bounds();
  const Offset from = point.offset;
  // A follower's bounds may be stale, its log start included.
  if (replica_.out_of_service()) return replica_.WhyNotServing();
  if (replica_.log().suspicion().ok() && replica_.core().role() != raft::Role::kLeader)
    return replica_.WhyNotServing();
  if (from < now.log_start) {
    absl::Status deleted = MakeError(Reason::OFFSET_OUT_OF_RANGE, "offset ", from,
                                     " is below the log start ", now.log_start);
    SetErrorDetail("log_start", StrCat(now.log_start), &deleted);
    return deleted;
  }
  // A suspect replica does not know where its log really ends.
  if (!replica_.log().suspicion().ok())
    return from < now.high_watermark ? absl::OkStatus()
                                     : replica_.ForClient(replica_.log().suspicion());
  if (!replica_.serving() && !Planted(Defect::kReadsBeforeConfirmed))
    return replica_.WhyNotServing();
  VARVE_RETURN_IF_ERROR(CheckHistory(point));
  if (from <= now.high_watermark) return absl::OkStatus();
  // An offset that this history has not assigned shows a reader of another one. That reader has no
  // epoch, or the same one from another restore.
  const std::optional<Offset> restored = FindLatestRestore(replica_.core().log().epochs());
  if (restored && *restored >= now.log_start) return RestoredAt(*restored, from);
  return MakeError(Reason::OFFSET_OUT_OF_RANGE, "offset ", from, " is beyond the high watermark ",
                   now.high_watermark);
}

// A new term that begins while the leader is still known is a transfer of leadership. A replica
// that is cut off loses its leader without getting a new term.
void PartitionReader::OnRoleChange(const raft::RoleChange& change) {
  constexpr Nanos kLongestTransfer = kSecond;
  if (led_term_ && change.term > *led_term_)
    transfer_ends_ = replica_.clock().Now() + kLongestTransfer;
  led_term_ = change.leader.empty() ? std::nullopt : std::optional(change.term);
}

// Kafka's leader changes have no gap, and some clients give up after a few errors, so reads go on
// during a transfer. The log lacks committed entries while they wait for a slow disk.
bool PartitionReader::ServesAsFollower(ReadSource source) const {
  return source == ReadSource::kAnyReplica && !replica_.serving() && !replica_.stopped() &&
         !disk_slow_ && (replica_.leader_is_known() || replica_.clock().Now() < transfer_ends_) &&
         replica_.log().suspicion().ok() &&
         replica_.log().end().last_index >= replica_.commit_index();
}

// A reader that comes from the leader may be ahead of this replica's commit index, and waits for
// it.
absl::Status PartitionReader::CheckFollowerHas(const ReadPoint& point) const {
  // A follower that has missed an eviction may have dropped segments that its list does not name.
  const auto& archived = replica_.archived();
  const bool dropped = archived != nullptr && point.offset >= archived->end() &&
                       point.offset < replica_.local_start();
  const bool has = !dropped && point.offset >= replica_.log_start() &&
                   point.offset <= replica_.core().end().next_offset &&
                   point.leader_epoch <= replica_.leader_epoch() && CheckHistory(point).ok();
  return has ? absl::OkStatus() : replica_.WhyNotServing();
}

// An elected leader has every committed entry and appends after them. If a later term begins below
// the reader's position, its entries replaced records that the reader saw: most replicas were lost.
absl::Status PartitionReader::CheckHistory(const ReadPoint& point) const {
  if (point.leader_epoch == Term{} || point.leader_epoch >= replica_.leader_epoch())
    return absl::OkStatus();
  const std::vector<EpochStart>& epochs = replica_.core().log().epochs();
  if (IsFromAnotherRestore(epochs, point.leader_epoch) && point.offset > replica_.log_start())
    return DivergedAt(replica_.log_start(), point);
  const auto later = FirstEpochAfter(epochs, point.leader_epoch);
  if (later == epochs.end() || later->offset >= point.offset) return absl::OkStatus();
  return DivergedAt(std::max(later->offset, replica_.log_start()), point);
}

// A position's epoch has a committed entry. If a recovery has skipped that epoch, the survivor's
// uncommitted entries may have taken the offsets that the writer saw, so no offset can be trusted.
absl::Status PartitionReader::CheckWriterHistory(ReadPoint point) const {
  if (point.leader_epoch == Term{}) return absl::OkStatus();
  point.leader_epoch = replica_.OwnEpochFor(point.leader_epoch);
  VARVE_RETURN_IF_ERROR(CheckHistory(point));
  const std::vector<EpochStart>& epochs = replica_.core().log().epochs();
  const auto later = FirstEpochAfter(epochs, point.leader_epoch);
  if (later == epochs.begin()) return absl::OkStatus();  // The epoch was trimmed.
  const Term known = std::prev(later)->term;
  if (known == point.leader_epoch ||
      (later != epochs.end() && later->term - known <= kTermsLeftForLostElections))
    return absl::OkStatus();
  return MakeError(
      Reason::LOG_DIVERGED, "the expected position has leader epoch ", point.leader_epoch,
      ", which is not in this log: the cluster lost records, or the topic was created again");
}

void PartitionReader::ConfirmLeading(ConfirmDone done) {
  if (!replica_.serving()) return ReplyConfirmed(std::move(done), CheckServing());
  const raft::ReadId barrier{++last_read_};
  barriers_.emplace(barrier, std::move(done));
  replica_.raft().Give(raft::ReadBarrier{barrier});
}

void PartitionReader::OnRead(const raft::ReadResult& read) {
  auto node = barriers_.extract(read.id);
  if (node.empty()) return;
  ReplyConfirmed(std::move(node.mapped()),
                 read.index ? absl::OkStatus() : replica_.WhyNotServing());
}

void PartitionReader::ReplyConfirmed(ConfirmDone done, absl::Status status) {
  replica_.shard().Post(
      [alive = replica_.lifetime(), done = std::move(done), status = std::move(status)]() mutable {
        done(alive.expired() ? BrokerStopping() : status);
      });
}

bool PartitionReader::IsBehind(const ReadPoint& point) const {
  return replica_.serving() && (point.leader_epoch > replica_.leader_epoch() ||
                                point.offset > replica_.bounds().high_watermark);
}

// The reader has seen more than this leader has. Either this replica was replaced and does not know
// it yet, or the reader's position is wrong.
void PartitionReader::ReadIfLeading(ReadPoint from, size_t max_bytes, Isolation isolation,
                                    Markers markers, ReadDone done) {
  ConfirmLeading([this, from, max_bytes, isolation, markers,
                  done = std::move(done)](const absl::Status& leads) mutable {
    if (!leads.ok()) return done(leads);
    if (!IsBehind(from)) return Read(from, max_bytes, isolation, markers, std::move(done));
    if (from.leader_epoch <= replica_.leader_epoch()) return done(CheckReadable(from));
    done(MakeError(Reason::LOG_DIVERGED, "records up to offset ", from.offset,
                   " were read under leader epoch ", from.leader_epoch,
                   ", and this log has not got beyond ", replica_.leader_epoch(),
                   ": the cluster lost records, or the topic was created again"));
  });
}

// A suspect replica that is the only voter serves the records that it knows to be committed.
absl::Status PartitionReader::CheckServing() const {
  if (replica_.stopped()) return BrokerStopping();
  const bool shows = !replica_.log().suspicion().ok() && !replica_.out_of_service();
  return replica_.serving() || shows ? absl::OkStatus() : replica_.WhyNotServing();
}

// A read-committed reader requires the transaction state of the whole committed log. A suspect
// replica cannot have that state, so its reads fail at the first transactional batch.
absl::StatusOr<bool> PartitionReader::KnowsEnough(Isolation isolation) {
  if (isolation == Isolation::kReadUncommitted || !replica_.log().suspicion().ok() ||
      Planted(Defect::kOutcomesUnknown))
    return true;
  StateKeeper& state = replica_.state();
  state.Wake();
  if (state.failure().ok()) return state.current();
  return MakeError(Reason::OFFSET_NOT_AVAILABLE, "another replica has to lead group ",
                   replica_.group(), ": ", MessageOf(replica_.ForClient(state.failure())));
}

absl::StatusOr<bool> PartitionReader::MayRead(const ReadPoint& point, Isolation isolation,
                                              ReadSource source) {
  const bool follows = ServesAsFollower(source);
  if (point.offset < replica_.local_start() &&
      (follows || replica_.core().role() == raft::Role::kLeader || CheckServing().ok())) {
    if (absl::StatusOr<bool> known = replica_.KnowsStart(); !known.value_or(false)) return known;
  }
  VARVE_RETURN_IF_ERROR(follows ? CheckFollowerHas(point) : CheckReadable(point));
  return KnowsEnough(isolation);
}

void PartitionReader::Read(ReadPoint from, size_t max_bytes, Isolation isolation, Markers markers,
                           ReadDone done, ReadSource source) {
  VARVE_CHECK(replica_.stopped() || replica_.shard().InExecutor());
  if (source == ReadSource::kRedirect) {
    replica_.raft().AnnounceCommits();
    max_bytes = 0;
  }
  if (from.leader_epoch != Term{}) from.leader_epoch = replica_.OwnEpochFor(from.leader_epoch);
  if (IsBehind(from)) return ReadIfLeading(from, max_bytes, isolation, markers, std::move(done));
  const absl::StatusOr<bool> known = MayRead(from, isolation, source);
  PendingRead pending{from, max_bytes, isolation, markers, {}, std::move(done), source};
  const bool judged = known.value_or(false) || ReasonOf(known.status()) == Reason::LOG_DIVERGED;
  if (judged && from.leader_epoch != Term{} && search_.NeedsArchivedEpochs(from))
    return CheckArchivedHistory(std::move(pending), known.status());
  if (ReasonOf(known.status()) == Reason::OFFSET_OUT_OF_RANGE && from.offset < replica_.log_start())
    start_reads_.AddRefused({from.offset, replica_.log_start(), replica_.clock().Wall()});
  if (!known.ok()) return PostReply(replica_.shard(), std::move(pending.done), known.status());
  if (!*known)
    return AwaitState(
        [this, pending = std::move(pending)]() mutable { ReadAnew(std::move(pending)); });
  pending.from.leader_epoch = replica_.leader_epoch();
  pending.end = EndFor(isolation);
  if (max_bytes == 0 || from.offset >= pending.end)
    return PostReply(replica_.shard(), std::move(pending.done), NothingAt(pending.from));
  if (from.offset < replica_.local_start()) return ReadArchived(std::move(pending));
  const uint64_t read = ++last_read_;
  reads_.emplace(read, std::move(pending));
  const Index last = Planted(Defect::kReadsUncommitted) ? replica_.log().end().last_index
                                                        : replica_.commit_index();
  replica_.log().ReadOffset(
      from.offset, last, max_bytes,
      replica_.Guard([this, read](absl::StatusOr<storage::ReadResult> result) {
        FinishRead(read, std::move(result));
      }));
}

void PartitionReader::FinishRead(uint64_t read, absl::StatusOr<storage::ReadResult> result) {
  auto node = reads_.extract(read);
  if (node.empty()) return;
  PendingRead& pending = node.mapped();
  // The segment was evicted during the read, and the state has forgotten its transactions.
  if (pending.from.offset < replica_.local_start() &&
      (replica_.tiered() || replica_.archived() != nullptr))
    return ReadAnew(std::move(pending));
  if (!result.ok()) return pending.done(replica_.ForClient(explain_(result.status())));
  // A snapshot install may have replaced the log and its transaction state during the read.
  if (pending.isolation == Isolation::kReadCommitted && replica_.log().suspicion().ok() &&
      !replica_.state().current() && !Planted(Defect::kOutcomesUnknown))
    return ReadAnew(std::move(pending));
  Deliver(std::move(pending), std::move(result->entries), replica_.state().items());
}

void PartitionReader::ReadAnew(PendingRead pending) {
  Read(pending.from, pending.max_bytes, pending.isolation, pending.markers, std::move(pending.done),
       pending.source);
}

void PartitionReader::CheckArchivedHistory(PendingRead pending, absl::Status local) {
  const ReadPoint from = pending.from;
  search_.FindArchivedEpochEnd(from, [this, pending = std::move(pending), local = std::move(local)](
                                         const absl::StatusOr<LogSearch::Match>& found) mutable {
    if (!found.ok()) return pending.done(found.status());
    if (const LogSearch::Match& later = *found)
      return pending.done(DivergedAt(later->offset, pending.from));
    if (!local.ok()) return pending.done(local);
    pending.from.leader_epoch = Term{};
    ReadAnew(std::move(pending));
  });
}

void PartitionReader::Deliver(PendingRead pending, std::vector<Entry> entries,
                              const StateItems& outcomes) {
  const bool committed = pending.isolation == Isolation::kReadCommitted;
  ReadOutcome out = NothingAt(pending.from);
  const Entry* hidden = nullptr;  // the last batch, if it was left out
  for (Entry& entry : entries) {
    // Raft's own entries take no offsets, so skipping them leaves the next offset unchanged.
    if (entry.header.kind != EntryKind::kData || entry.header.next_offset() <= pending.from.offset)
      continue;
    if (entry.header.base_offset >= pending.end + (Planted(Defect::kStableIncluded) ? 1 : 0)) break;
    if (storage::IsPlaceholder(entry)) {
      if (out.next_offset != pending.from.offset) break;
      return pending.done(explain_(storage::PlaceholderError(entry)));
    }
    if (absl::Status unknown =
            committed ? CheckOutcomeOf(entry, replica_, outcomes) : absl::OkStatus();
        !unknown.ok()) {
      if (out.next_offset == pending.from.offset) return pending.done(std::move(unknown));
      break;
    }
    out.next_offset = entry.header.next_offset();
    hidden =
        IsHiddenBatch(entry, pending.isolation, pending.markers, out.bounds.log_start, outcomes)
            ? &entry
            : nullptr;
    if (hidden == nullptr) out.entries.push_back(std::move(entry));
  }
  if (hidden != nullptr && pending.markers != Markers::kHidden)
    out.entries.push_back(MarkerAtEndOf(*hidden));
  if (pending.markers != Markers::kHidden && !out.entries.empty()) {
    if (out.next_offset >= pending.end) {
      MarkRemovedEnd(pending.markers, &out.entries);
    } else if (!HasRecordFrom(out.entries, pending.from.offset)) {
      // Some Kafka clients fail on such a response, and others advance by a single offset.
      pending.from.offset = out.next_offset;
      return ReadAnew(std::move(pending));
    }
    DropEmptyBatches(pending.from.offset, pending.markers, &out.entries);
  }
  for (const Entry& entry : out.entries) delivered_bytes_ += entry.header.payload_bytes;
  pending.done(std::move(out));
}

bool PartitionReader::IsConfirmed(const ReadPoint& point, Isolation isolation, ReadSource source) {
  return source != ReadSource::kRedirect && !replica_.stopped() && !IsBehind(point) &&
         MayRead(point, isolation, source).value_or(false) &&
         (point.leader_epoch == Term{} || !search_.NeedsArchivedEpochs(point));
}

std::optional<ReadOutcome> PartitionReader::ReadAtEnd(ReadPoint from, Isolation isolation,
                                                      ReadSource source, LogEndCache& cache) {
  if (!IsConfirmed(from, isolation, source) || from.offset < EndFor(isolation)) return std::nullopt;
  ReadOutcome nothing = NothingAt({from.offset, replica_.leader_epoch()});
  if (replica_.serving()) {
    cached_in_ = &cache;
    cache.Store(replica_.group(), {from, isolation}, {nothing.bounds, nothing.leader_epoch},
                replica_.clock().Now());
  }
  return nothing;
}

ReadOutcome PartitionReader::NothingAt(const ReadPoint& point) const {
  return {{}, point.offset, replica_.bounds(), point.leader_epoch};
}

void PartitionReader::FindBounds(Isolation isolation, BoundsDone done) {
  VARVE_CHECK(replica_.stopped() || replica_.shard().InExecutor());
  const absl::Status status = CheckServing();
  absl::StatusOr<bool> known = status.ok() ? replica_.KnowsStart() : status;
  if (known.value_or(false)) known = KnowsEnough(isolation);
  if (known.ok() && !*known)
    return AwaitState([this, isolation, done = std::move(done)]() mutable {
      FindBounds(isolation, std::move(done));
    });
  auto found = known.ok() ? absl::StatusOr<LogBounds>(replica_.bounds()) : known.status();
  PostReply(replica_.shard(), std::move(done), std::move(found));
}

void PartitionReader::FindAppendTime(WallTime time, MatchDone done) {
  const LogBounds bounds = replica_.bounds();
  if (absl::Status status = CheckReadable({bounds.log_start, {}}); !status.ok())
    return PostReply(replica_.shard(), std::move(done), std::move(status));
  search_.FindTime({ArchiveQuery::Kind::kAppendTime, time.value()}, bounds.high_watermark,
                   std::move(done));
}

void PartitionReader::Find(const OffsetQuery& query, Isolation isolation, MatchDone done) {
  FindBounds(isolation, [this, alive = replica_.lifetime(), query, isolation,
                         done = std::move(done)](const absl::StatusOr<LogBounds>& bounds) mutable {
    if (!bounds.ok()) return done(bounds.status());
    if (alive.expired() || replica_.stopped()) return done(BrokerStopping());
    if (const auto* epoch = std::get_if<EpochEndQuery>(&query))
      return search_.FindEpochEnd(epoch->epoch, std::move(done));
    if (const auto* tier = std::get_if<TierQuery>(&query)) return done(FindTier(*tier, replica_));
    ArchiveQuery wanted{ArchiveQuery::Kind::kMaxRecordTime};
    if (const auto* time = std::get_if<RecordTimeQuery>(&query))
      wanted = {ArchiveQuery::Kind::kRecordTime, std::max<int64_t>(time->time.value(), 0)};
    search_.FindTime(
        wanted,
        isolation == Isolation::kReadCommitted ? bounds->last_stable : bounds->high_watermark,
        std::move(done));
  });
}

Offset PartitionReader::EndFor(Isolation isolation) const {
  const LogBounds now = replica_.bounds();
  return isolation == Isolation::kReadCommitted ? now.last_stable : now.high_watermark;
}

PartitionReader::WaiterId PartitionReader::AwaitAbove(Offset offset, Isolation isolation, Task wake,
                                                      ReadSource source) {
  const WaiterId id = next_waiter_++;
  if ((!replica_.serving() && !ServesAsFollower(source)) || EndFor(isolation) > offset) {
    replica_.shard().Post(std::move(wake));
    return id;
  }
  readers_[isolation].emplace(std::pair(offset, id), std::move(wake));
  waiters_.emplace(id, std::pair(isolation, offset));
  return id;
}

void PartitionReader::CancelWait(WaiterId waiter) {
  const auto at = waiters_.find(waiter);
  if (at == waiters_.end()) return;
  const auto& [isolation, offset] = at->second;
  readers_[isolation].erase({offset, waiter});
  waiters_.erase(at);
}

void PartitionReader::WakeReaders() {
  if (cached_in_ != nullptr && !cached_in_->Update(replica_.group(), replica_.bounds()))
    cached_in_ = nullptr;
  for (auto& [isolation, readers] : readers_) {
    const Offset end = readers.empty() ? Offset{} : EndFor(isolation);
    while (!readers.empty() && readers.begin()->first.first < end) {
      auto node = readers.extract(readers.begin());
      waiters_.erase(node.key().second);
      replica_.shard().Post(std::move(node.mapped()));
    }
  }
}

void PartitionReader::SetDiskSlow(bool slow) {
  disk_slow_ = slow;
  RedirectStalledReads();
}

// The disk may never answer the reads that are in flight.
void PartitionReader::RedirectStalledReads() {
  if (!disk_slow_) return;
  const absl::Status why = CheckServing();
  if (why.ok()) return;
  for (auto& [id, read] : std::exchange(reads_, {}))
    PostReply(replica_.shard(), std::move(read.done), why);
}

void PartitionReader::WakeAllReaders() {
  RedirectStalledReads();
  if (cached_in_ != nullptr) std::exchange(cached_in_, nullptr)->Remove(replica_.group());
  waiters_.clear();
  for (auto& [isolation, readers] : std::exchange(readers_, {}))
    for (auto& [key, wake] : readers) replica_.shard().Post(std::move(wake));
  ReadAgain();
}

void PartitionReader::ReadAgain() {
  search_.OnStateChanged();
  for (Task& again : std::exchange(state_readers_, {})) again();
}

}  // namespace varve::server
