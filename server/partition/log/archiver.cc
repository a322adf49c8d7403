#include "server/partition/log/archiver.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/log/aborted_ranges.h"
#include "server/api/defect.h"
#include "server/partition/log/appender.h"
#include "server/partition/log/archive_edits.h"

namespace varve::server {
namespace {

// Small segments are uploaded together, because each upload takes several round trips.
constexpr size_t kSegmentsAtOnce = 16;
constexpr uint64_t kSegmentBytesAtOnce = 32 * limits::kMiB;
// Leaves room for the pages that retention opens.
constexpr size_t kMostRowsBeforeUpload = kMaxArchiveRows / 2;
constexpr Nanos kFirstArchiveRetry = 250 * kMillisecond;
constexpr int kMostArchiveRetryDoublings = 5;
constexpr Nanos kRefusedListRetry = 100 * kMillisecond;
// The check reads all that is evicted, so a long history leaves the disks in steps.
constexpr uint64_t kBytesPerEviction = uint64_t{256} << 20;
constexpr Nanos kCheckValidFor = 5 * kSecond;
constexpr int64_t kLongestEvictionWaitMs = 3'600'000;
constexpr uint64_t kSegmentBytesOnLowDisk = 16 * limits::kMiB;
constexpr int64_t kArchiveBehindMs = 300'000;
constexpr int64_t kArchiveBehindOnLowDiskMs = 5'000;
constexpr Nanos kLostOffsetsReportedFor = 24 * 3600 * kSecond;

absl::Status DamageIn(const storage::PartitionLog& log, const storage::SegmentSpan& segment,
                      const storage::SegmentSpan& next) {
  for (const storage::DamagedRange& range : log.damaged_ranges())
    if (range.last >= segment.first_index && range.first < next.first_index)
      return MakeError(Reason::DATA_LOSS, "the segment before offset ", next.base_offset,
                       " is damaged on disk: ", range.why);
  return absl::OkStatus();
}

}  // namespace

Archiver::Archiver(Parts parts)
    : parts_(std::move(parts)),
      replica_(parts_.replica),
      timer_(replica_.shard(), replica_.clock()) {}

void Archiver::Reset() {
  timer_.Cancel();
  work_.reset();
  awaits_state_ = false;
  awaited_stable_.reset();
  damage_ = {};
  uploads_ = pages_ = checks_ = {};
  check_.reset();
  fault_.reset();
}

void Archiver::OnStateChanged() {
  if (!replica_.state().current() || parts_.appender.changes_state()) return;
  if (awaits_state_ || (awaited_stable_ && replica_.bounds().last_stable >= *awaited_stable_))
    parts_.review_retention();
}

// A trim may have made a page the first row, so every change of the state is looked at.
void Archiver::OnStateProposal(const raft::ProposalResult& result) {
  if (!std::holds_alternative<raft::ProposalCommitted>(result.result))
    return ReviewAt(replica_.clock().Now() + kRefusedListRetry);
  awaits_state_ = true;
  OnStateChanged();
}

void Archiver::ReviewAt(MonoTime when) {
  if (replica_.stopped() || (timer_.armed() && timer_at_ <= when)) return;
  timer_at_ = when;
  timer_.Arm(when - replica_.clock().Now(), parts_.review_retention);
}

ArchiveList Archiver::CommittedList() const {
  const Offset local = replica_.local_start();
  ArchiveList list = replica_.archived() ? *replica_.archived() : ArchiveList{local, local, {}, {}};
  list.local_start = local;
  return list;
}

void Archiver::Review() {
  awaits_state_ = false;
  awaited_stable_.reset();
  if (!replica_.serving()) return;
  replica_.state().Wake();
  awaits_state_ = !replica_.state().current() || parts_.appender.changes_state();
  if (awaits_state_) return;
  const TierPolicy& policy = parts_.policy;
  ArchiveList list = CommittedList();
  bool changed = false;
  if (policy.enabled && DropFaulty(&list)) {
    changed = true;
  } else if (policy.enabled) {
    const bool idle = work_ == nullptr || work_->in_flight == 0;
    changed = idle && work_ != nullptr && ApplyWork(&list);
    if (idle && !changed) BeginWork(list);
    const Space space = FindSpace();
    changed = Evict(space, &list) || changed || MustRestate(list);
    list.settings_index = std::max(list.settings_index, policy.settings_index);
    if (!changed) CloseSegmentIfShort(space);
  } else {
    Reset();
    first_unsettled_ = next_sequence_;
    // This broker's metadata may be older than the decision to tier the topic.
    changed = !list.rows.empty() && policy.settings_index >= list.settings_index;
    list = {list.local_start, list.local_start, {}, {}};
  }
  if (changed) parts_.appender.ProposeStateChange(list);
}

// --- Calls to the store

bool Archiver::ApplyWork(ArchiveList* list) const {
  bool changed =
      work_->opened_page && ReplacePageByRows(*work_->opened_page, work_->opened_rows, list);
  if (work_->written_page && ReplaceRowsByPage(work_->paged_rows, *work_->written_page, list))
    changed = true;
  for (const std::optional<ArchiveRow>& segment : work_->segments)
    if (segment && AppendSegmentRow(*segment, list, NextToUpload(FirstUnarchived(*list))))
      changed = true;
  return changed;
}

template <class T, class Take>
Reply<T> Archiver::Track(Take take) {
  ++work_->in_flight;
  return [this, weak = std::weak_ptr(work_), take](absl::StatusOr<T> result) {
    if (weak.expired()) return;
    take(std::move(result));
    if (--work_->in_flight > 0) return;
    if (work_->uploads()) Note(work_->upload_failure, &uploads_);
    Review();
  };
}

void Archiver::BeginWork(const ArchiveList& list) {
  work_ = std::make_shared<Work>();
  first_unsettled_ = next_sequence_;
  Archive* archive = replica_.archive();
  if (archive == nullptr) {
    if (uploads_.why.ok())
      Note(MakeError(Reason::INVALID_CONFIG, "object_store.url is not set"), &uploads_);
    return;
  }
  if (list.rows.empty() || list.rows.front().level == 0) {
    pages_ = {};
  } else if (MayTry(pages_)) {
    using Rows = std::vector<ArchiveRow>;
    archive->ReadPage(replica_.group(), list.rows.front(),
                      Track<Rows>([this, page = list.rows.front()](absl::StatusOr<Rows> rows) {
                        Note(rows.status(), &pages_);
                        if (!rows.ok()) return;
                        work_->opened_page = page;
                        work_->opened_rows = *std::move(rows);
                      }));
  }
  if (!MayTry(uploads_)) return;
  work_->paged_rows = RowsForNextPage(list);
  if (!work_->paged_rows.empty())
    archive->WritePage(replica_.group(), NewId(list), work_->paged_rows,
                       Track<ArchiveRow>([this](const absl::StatusOr<ArchiveRow>& page) {
                         work_->upload_failure.Update(page.status());
                         if (page.ok()) work_->written_page = *page;
                       }));
  if (parts_.policy.copies && list.rows.size() < kMostRowsBeforeUpload) BeginUploads(list);
  if (!work_->uploads() && MayTry(uploads_)) uploads_ = {};
}

Offset Archiver::NextToUpload(Offset from) const {
  return from >= damage_.lost_from ? std::max(from, damage_.lost_to) : from;
}

// Below the last stable offset every transaction is decided, so an index never has to change.
void Archiver::BeginUploads(const ArchiveList& list) {
  const std::vector<storage::SegmentSpan> segments = replica_.log().Segments();
  const Offset stable = replica_.bounds().last_stable;
  Offset from = NextToUpload(FirstUnarchived(list));
  uint64_t bytes = 0;
  // The uploads behind one that fails are garbage, so a retry takes one segment.
  const size_t most = uploads_.why.ok() ? kSegmentsAtOnce : 1;
  for (size_t i = 1; i < segments.size() && work_->segments.size() < most; ++i) {
    const Offset end = segments[i].base_offset;
    if (end <= from) continue;
    bytes += segments[i - 1].bytes;
    if (bytes > kSegmentBytesAtOnce && !work_->segments.empty()) return;
    if (end > stable) {
      awaited_stable_ = end;
      return;
    }
    if (absl::Status damage = DamageIn(replica_.log(), segments[i - 1], segments[i]);
        !damage.ok()) {
      if (!work_->segments.empty()) return;
      // Another replica may still repair the segment.
      return replica_.is_sole_voter() ? BeginSalvage(list, from, end) : Note(damage, &uploads_);
    }
    BeginUpload(list, from, end);
    from = end;
  }
}

void Archiver::BeginUpload(const ArchiveList& list, Offset from, Offset end) {
  std::vector<ArchiveRow> witnesses;
  if (!list.rows.empty()) witnesses = {list.rows.front(), list.rows.back()};
  auto take = [this, from, place = work_->segments.size()](const absl::StatusOr<ArchiveRow>& row) {
    if (row.ok()) work_->segments[place] = *row;
    if (ReasonOf(row.status()) == Reason::DATA_LOSS) damage_.readable_to = {};
    const bool trimmed = replica_.log().start().offset > from;
    if (!trimmed) work_->upload_failure.Update(row.status());
  };
  work_->segments.emplace_back();
  replica_.archive()->Upload({replica_.group(), NewId(list), from, end, OutcomesIn(from, end),
                              std::move(witnesses), work_},
                             Track<ArchiveRow>(take));
}

// Each readable run of a damaged segment becomes a row of its own. Readers get DATA_LOSS for the
// gaps between the rows, as they did from the disk.
void Archiver::BeginSalvage(const ArchiveList& list, Offset from, Offset end) {
  if (from < damage_.readable_to) return BeginUpload(list, from, damage_.readable_to);
  auto take = [this, from](const absl::StatusOr<ReadableRun::Found>& run) {
    if (!run.ok()) return work_->upload_failure.Update(run.status());
    damage_.readable_to = run->to;
    if (run->from == from) return;
    if (from != damage_.lost_to) damage_.lost_from = from;
    damage_.lost_to = run->from;
    damage_.lost_at = replica_.clock().Now();
  };
  work_->survey = std::make_unique<ReadableRun>(replica_.log(), replica_.commit_index(), from, end,
                                                Track<ReadableRun::Found>(take));
}

std::shared_ptr<const StateItems> Archiver::OutcomesIn(Offset from, Offset end) const {
  auto outcomes = std::make_shared<StateItems>();
  for (const auto& [key, value] : replica_.state().items().table(StateSection::kAbortedRanges)) {
    const AbortedRange range = DecodeAbortedRange(key, value);
    if (range.first < end && range.marker >= from)
      outcomes->Put(StateSection::kAbortedRanges, key, value);
  }
  return outcomes;
}

// An earlier leader's clock may have been ahead, and a page must not seem older than its rows.
ArchiveId Archiver::NewId(const ArchiveList& list) {
  return {replica_.leader_epoch(), next_sequence_++,
          std::max(replica_.clock().Wall(), NewestUploadTime(list)), parts_.salt};
}

void Archiver::Note(const absl::Status& status, Failure* failure) {
  const MonoTime now = replica_.clock().Now();
  if (status.ok() || failure->why.ok()) *failure = {.why = {}, .since = now, .retry_at = now};
  if (status.ok()) return;
  failure->why = status;
  failure->retry_at =
      now + (kFirstArchiveRetry << std::min(failure->count++, kMostArchiveRetryDoublings));
}

bool Archiver::MayTry(const Failure& failure) {
  if (failure.why.ok() || replica_.clock().Now() >= failure.retry_at) return true;
  ReviewAt(failure.retry_at);
  return false;
}

// --- Eviction

Archiver::Space Archiver::FindSpace() const {
  const raft::Core& core = replica_.core();
  if (!parts_.directory.AdmitData().ok() || !core.majority_has_room()) return Space::kFull;
  for (const auto& [id, follower] : core.followers())
    if (follower.room != raft::Room::kFree) return Space::kLow;
  return replica_.archive() != nullptr && replica_.archive()->disk_low() ? Space::kLow
                                                                         : Space::kEnough;
}

// The active segments of many partitions can fill a disk before any of them is closed.
void Archiver::CloseSegmentIfShort(Space space) {
  if (space == Space::kEnough || !parts_.policy.copies || parts_.appender.segment_under_way() ||
      backlog().since)
    return;
  const storage::SegmentSpan active = replica_.log().Segments().back();
  if (replica_.log().end().next_offset > active.base_offset &&
      (space == Space::kFull || active.bytes >= kSegmentBytesOnLowDisk))
    parts_.appender.WantSegment();
}

Offset Archiver::WantedLocalStart(Space space, const ArchiveList& list) {
  const TierPolicy& policy = parts_.policy;
  Offset wanted = list.local_start;
  if (!policy.copies || list.rows.empty()) return wanted;
  const std::vector<storage::SegmentSpan> segments = replica_.log().Segments();
  const Offset archived =
      Planted(Defect::kEvictedBeforeArchived) ? replica_.bounds().last_stable : list.end();
  uint64_t bytes = 0;
  uint64_t evicted = 0;
  for (const storage::SegmentSpan& segment : segments) bytes += segment.bytes;
  for (size_t i = 0; i + 1 < segments.size() && segments[i + 1].base_offset <= archived; ++i) {
    bytes -= segments[i].bytes;
    if (segments[i + 1].base_offset <= wanted) continue;
    const bool surplus = policy.local_retention_bytes >= 0 &&
                         bytes >= static_cast<uint64_t>(policy.local_retention_bytes);
    if (space == Space::kEnough && !surplus) {
      if (policy.local_retention_ms < 0) break;
      const WallTime now = parts_.appender.clock_watch().TimeForLimit(policy.local_retention_ms);
      const int64_t age_ms = now - segments[i].max_append_time;
      if (age_ms < policy.local_retention_ms) {
        const int64_t wait_ms = std::min(policy.local_retention_ms - std::max<int64_t>(age_ms, 0),
                                         kLongestEvictionWaitMs);
        ReviewAt(replica_.clock().Now() + wait_ms * kMillisecond);
        break;
      }
    }
    wanted = segments[i + 1].base_offset;
    evicted += segments[i].bytes;
    if (evicted >= kBytesPerEviction) break;
  }
  return wanted;
}

bool Archiver::Evict(Space space, ArchiveList* list) {
  const Offset wanted = WantedLocalStart(space, *list);
  if (wanted == list->local_start) checks_ = {};
  if (wanted == list->local_start || (check_ != nullptr && !check_->passed_at)) return false;
  if (check_ != nullptr && check_->end > list->local_start &&
      replica_.clock().Now() - check_->passed_at.value_or(MonoTime{}) <= kCheckValidFor) {
    list->local_start = std::min(wanted, check_->end);
    return true;
  }
  if (replica_.archive() != nullptr && MayTry(checks_)) BeginCheck(*list, wanted);
  return false;
}

void Archiver::BeginCheck(const ArchiveList& list, Offset end) {
  check_ = std::make_shared<Check>(Check{end});
  auto take = [this, weak = std::weak_ptr(check_)](
                  const absl::StatusOr<std::optional<SegmentFault>>& found) {
    if (weak.expired()) return;
    absl::Status status = found.status();
    if (const std::optional<SegmentFault> fault = found.value_or(std::nullopt)) {
      fault_ = fault;
      status = MakeError(Reason::DATA_LOSS, "no segment leaves the disk, because ", fault->cause,
                         "; put it back, or trim the partition");
    }
    Note(status, &checks_);
    check_->passed_at = replica_.clock().Now();
    if (!status.ok()) check_.reset();
    Review();
  };
  replica_.archive()->Check(
      {replica_.group(), std::make_shared<const ArchiveList>(list), list.local_start, end}, take);
}

// The fault is kept until the list lacks its row, because the proposal may be refused. While the
// log is damaged, a later row may be the only sound copy of its records.
bool Archiver::DropFaulty(ArchiveList* list) {
  if (replica_.archive() == nullptr) return false;
  if (auto found = replica_.archive()->TakeFault(replica_.group())) fault_ = std::move(found);
  if (!fault_) return false;
  check_.reset();
  if (!replica_.log().damaged_ranges().empty() ||
      !DropRowsFrom(fault_->listed, fault_->before, list)) {
    fault_.reset();
    return false;
  }
  work_.reset();
  return true;
}

// A replica that has lost its derived state finds the list in its log, so the entry that carries
// it must not leave with a segment.
bool Archiver::MustRestate(const ArchiveList& list) const {
  if (list.rows.empty()) return false;
  Index first_kept = replica_.log().start().index;
  for (const storage::SegmentSpan& segment : replica_.log().Segments())
    if (segment.base_offset <= list.local_start) first_kept = segment.first_index;
  return replica_.archive_stated_at() < first_kept;
}

// --- Reports

ArchiveBacklog Archiver::backlog() const {
  ArchiveBacklog out;
  if (!replica_.serving() || !parts_.policy.copies) return out;
  const ArchiveList* list = replica_.archived().get();
  const Offset from =
      NextToUpload(std::max(replica_.local_start(), list != nullptr ? list->end() : Offset{}));
  const std::vector<storage::SegmentSpan> segments = replica_.log().Segments();
  for (size_t i = 1; i < segments.size(); ++i) {
    if (segments[i].base_offset <= from) continue;
    out.bytes += segments[i - 1].bytes;
    if (!out.since) out.since = segments[i].begin_time;
  }
  return out;
}

void Archiver::AddConditions(std::vector<Condition>* out) const {
  const NodeId node = replica_.self().node;
  const Failure& of_reads = pages_.why.ok() ? checks_ : pages_;
  if (const Failure& failure = uploads_.why.ok() ? of_reads : uploads_; !failure.why.ok())
    out->push_back({ConditionCode::kArchiveFailing, replica_.clock().Now() - failure.since,
                    StrCat("on node ", node, ", ", MessageOf(failure.why)), node,
                    replica_.group()});
  if (const Nanos age = replica_.clock().Now() - damage_.lost_at;
      damage_.lost_to > replica_.log_start() && age < kLostOffsetsReportedFor)
    out->push_back(
        {ConditionCode::kArchiveFailing, age,
         StrCat("offsets ", damage_.lost_from, " to ", damage_.lost_to - 1, " are damaged on node ",
                node, ", which has the only replica, and are left out of the archive"),
         node, replica_.group()});
  const ArchiveBacklog waiting = backlog();
  if (!waiting.since) return;
  const bool low = FindSpace() != Space::kEnough;
  const int64_t age_ms = replica_.clock().Wall() - *waiting.since;
  if (age_ms <= (low ? kArchiveBehindOnLowDiskMs : kArchiveBehindMs)) return;
  std::string cause = StrCat(waiting.bytes, " bytes wait for their upload");
  if (awaited_stable_)
    cause +=
        StrCat(", behind a transaction that is open from offset ", replica_.bounds().last_stable);
  out->push_back({ConditionCode::kArchiveBehind, age_ms * kMillisecond,
                  low ? cause + "; a disk is low on space" : cause, node, replica_.group()});
}

}  // namespace varve::server
