#include "server/partition/producers/state_rebuilder.h"

#include <algorithm>
#include <utility>

#include "common/base/limits.h"
#include "common/log/aborted_ranges.h"
#include "common/log/producer_state.h"
#include "common/log/transaction_state.h"
#include "storage/lost_entries.h"

namespace varve::server {
namespace {

constexpr size_t kRebuildReadBytes = 1 * limits::kMiB;

StatePosition PositionBehind(const EntryHeader& header) {
  return {header.group, header.last_index, header.term, header.next_offset()};
}

}  // namespace

void SkipLostEntries(const StatePosition& at, Offset log_start, DerivedState* state) {
  const StateItems& before = state->items();
  Offset unknown_from = state->position().next_offset;
  if (at.next_offset == unknown_from) return state->ResumeAt(at, before);
  StateItems items;
  for (const StateSection section :
       {StateSection::kProducers, StateSection::kAbortedRanges, StateSection::kArchive})
    for (const auto& [key, value] : before.table(section)) items.Put(section, key, value);
  // A marker is an entry with exactly one offset.
  if (at.index == state->position().index + 1 && at.next_offset > unknown_from + 1) {
    for (const auto& [key, value] : before.table(StateSection::kOpenTransactions))
      items.Put(StateSection::kOpenTransactions, key, value);
  } else if (const auto open = FirstOpenTransaction(before)) {
    unknown_from = open->first_offset;
  }
  if (at.next_offset > log_start) AddUnknownOutcomes(unknown_from, at.next_offset, &items);
  state->ResumeAt(at, std::move(items));
}

void SkipPlaceholder(const EntryHeader& header, Offset log_start, DerivedState* state) {
  SkipLostEntries(PositionBehind(header), log_start, state);
}

bool SkippedEntries(const StateItems& items) { return EndOfSkipped(items) > Offset{}; }

// Ranges of unknown outcomes have no producer, and so come last in their table.
Offset EndOfSkipped(const StateItems& items) {
  const StateItems::Table& ranges = items.table(StateSection::kAbortedRanges);
  if (ranges.empty()) return Offset{};
  const AbortedRange last = DecodeAbortedRange(ranges.rbegin()->first, ranges.rbegin()->second);
  return last.pair.exists() ? Offset{} : last.marker + 1;
}

bool MayBeLostBatch(const StateItems& items, Offset after, int64_t records) {
  const StateItems::Table& ranges = items.table(StateSection::kAbortedRanges);
  for (auto at = ranges.rbegin(); at != ranges.rend(); ++at) {
    const AbortedRange range = DecodeAbortedRange(at->first, at->second);
    if (range.pair.exists() || range.marker <= after) break;
    if (range.marker - range.first + 1 >= records) return true;
  }
  return false;
}

void ResetIfStatedEmpty(const Entry& entry, DerivedState* state) {
  if (entry.header.kind != EntryKind::kMeta || !SkippedEntries(state->items())) return;
  const auto body = DecodeMeta(entry.payload());
  const auto* start = body.ok() ? std::get_if<SegmentStart>(&*body) : nullptr;
  if (start != nullptr && start->digest == EmptyStateDigest())
    state->ResumeAt(state->position(), StateItems());
}

DerivedState StateRebuilder::EmptyAtLogStart(const storage::PartitionLog& log) {
  DerivedState state(log.group(), AllStateFolds());
  state.StartAt({log.group(), log.start().index - 1, log.start().previous_term,
                 log.Segments().front().base_offset});
  return state;
}

StateRebuilder::StateRebuilder(storage::PartitionLog& log, DerivedState state, const LogEnd& end,
                               AskOthers ask_others, Done done)
    : log_(log),
      state_(std::move(state)),
      end_(end),
      ask_others_(std::move(ask_others)),
      done_(std::move(done)),
      next_(state_.position().index + 1) {
  ReadNext();
}

// Reads at least one entry, so that the result never comes within the constructor.
void StateRebuilder::ReadNext() {
  const size_t max_bytes = single_bytes_ > 0 ? 1 : kRebuildReadBytes;
  log_.Read(std::min(next_, end_.last_index), end_.last_index, max_bytes,
            lifetime_.Guard([this](const auto& read) { OnRead(read); }));
}

void StateRebuilder::OnRead(const absl::StatusOr<storage::ReadResult>& read) {
  if (absl::IsResourceExhausted(read.status()) || storage::IsFileMissing(read.status()))
    return Finish(read.status());
  const std::optional<storage::LogGap> gap = storage::GapOf(read.status());
  if (read.ok() && !read->entries.empty()) {
    for (const Entry& entry : read->entries)
      if (entry.header.last_index >= next_) Take(entry);
  } else if (ask_others_ && next_ <= end_.last_index && (gap || single_bytes_ > 0)) {
    const Index gap_end = gap ? std::max(next_ + 1, gap->next_index) : next_ + 1;
    return ask_others_(
        next_, std::min(gap_end - 1, end_.last_index),
        lifetime_.Guard([this, gap_end](const Found& found) { OnFound(found, gap_end); }));
  } else if (gap) {
    next_ = std::max(next_ + 1, gap->next_index);
  } else if (single_bytes_ == 0) {
    single_bytes_ = kRebuildReadBytes;
  } else {
    SkipUnreadable();
  }
  Continue();
}

// A compacted frame that begins before `next_` is of no use, but the entries behind it may be.
void StateRebuilder::OnFound(const Found& found, Index gap_end) {
  if (!found) return ReadNext();
  const Index asked = next_;
  for (const Entry& entry : *found)
    if (entry.header.first_index >= next_ && entry.header.last_index <= end_.last_index)
      Take(entry);
  if (next_ == asked)
    next_ = found->empty() ? gap_end
                           : std::clamp(found->back().header.last_index + 1, next_ + 1, gap_end);
  Continue();
}

void StateRebuilder::Continue() {
  if (next_ <= end_.last_index) return ReadNext();
  if (state_.position().index < end_.last_index)
    ResumeBehindGap({log_.group(), end_.last_index, end_.last_term, end_.next_offset});
  Finish(absl::OkStatus());
}

// The stride doubles, so that a lost segment costs a few reads, and never passes a segment start.
void StateRebuilder::SkipUnreadable() {
  stride_ = std::max<uint64_t>(1, 2 * stride_);
  Index next = next_ + stride_;
  for (const storage::SegmentSpan& segment : log_.Segments()) {
    if (segment.first_index <= next_ || segment.first_index > next) continue;
    next = segment.first_index;
    stride_ = 0;
  }
  next_ = next;
}

void StateRebuilder::Take(const Entry& entry) {
  const EntryHeader& header = entry.header;
  next_ = header.last_index + 1;
  stride_ = 0;
  single_bytes_ -= std::min<size_t>(single_bytes_, entry.frame.size());
  if (!state_.Continues(header)) {
    ResumeBehindGap({header.group, header.first_index - 1, header.term, header.base_offset});
    single_bytes_ = 0;
  }
  if (header.first_index <= log_.consistent_from()) return TakeCompacted(entry);
  if (storage::IsPlaceholder(entry)) return SkipPlaceholder(header, log_.start().offset, &state_);
  ResetIfStatedEmpty(entry, &state_);
  if (!state_.Apply(entry).ok()) ResumeBehindGap(PositionBehind(header));
}

// Compaction removes markers and aborted batches, and changes sequences. Batches that a complete
// pass has left were committed. Where a pass was interrupted, either kind may be left without its
// marker.
void StateRebuilder::TakeCompacted(const Entry& entry) {
  const EntryHeader& header = entry.header;
  StateItems items = state_.items();
  if (header.kind == EntryKind::kData && header.first_index > log_.compacted_through() &&
      header.next_offset() > log_.start().offset) {
    const auto batch = RecordBatchView::Parse(entry.payload());
    if (!batch.ok() || (batch->is_transactional() && !batch->is_control())) {
      // One range covers all such batches, however many there are.
      const Offset from = std::min(VerdictsIn(items).undecided_from, header.base_offset);
      AddUnknownOutcomes(from, header.next_offset(), &items);
    }
  }
  state_.ResumeAt(PositionBehind(header), std::move(items));
}

void StateRebuilder::ResumeBehindGap(const StatePosition& at) {
  SkipLostEntries(at, log_.start().offset, &state_);
}

void StateRebuilder::Finish(const absl::Status& status) {
  Done done = std::move(done_);
  if (!status.ok()) return done(status);
  done(std::move(state_));
}

}  // namespace varve::server
