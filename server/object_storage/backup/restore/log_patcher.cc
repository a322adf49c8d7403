#include "server/object_storage/backup/restore/log_patcher.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/log/aborted_ranges.h"
#include "common/log/producer_state.h"

namespace varve::server {

LogPatcher::LogPatcher(const stored::LogImage& image, Options options)
    : image_(image), options_(std::move(options)), state_(options_.group, AllStateFolds()) {}

absl::Status LogPatcher::SetSavedState(std::string state) {
  saved_ = std::move(state);
  if (saved_.empty()) return absl::OkStatus();
  if (options_.group != GroupId(image_.cut().group_id())) {
    StateItems items;
    VARVE_ASSIGN_OR_RETURN(StateSummary summary, DecodeState(saved_, &items));
    summary.at.group = options_.group;
    saved_ = EncodeState(summary.at, items);
  }
  state_begun_ = options_.follows_state && image_.state_index() >= image_.consistent_from();
  return state_begun_ ? state_.Decode(saved_) : absl::OkStatus();
}

absl::Status LogPatcher::Pass(std::vector<Entry>* entries) {
  std::vector<Entry> out;
  out.reserve(entries->size());
  VARVE_RETURN_IF_ERROR(FillGaps(&entries->front().header, &out));
  for (Entry& entry : *entries) VARVE_RETURN_IF_ERROR(Add(std::move(entry), &out));
  *entries = std::move(out);
  return absl::OkStatus();
}

// Without its end offset, a gap can only be reported together with the next one.
void LogPatcher::NoteLost(const stored::LogExtent& extent, const absl::Status& why) {
  has_gaps_ = true;
  Gap gap{Index(extent.last_index()), std::nullopt, why};
  if (extent.has_next_offset()) gap.next_offset = Offset(extent.next_offset());
  if (gaps_.empty() || gaps_.back().next_offset) return gaps_.push_back(std::move(gap));
  gap.why = MakeError(Reason::DATA_LOSS, MessageOf(gaps_.back().why), "; ", MessageOf(why));
  gaps_.back() = std::move(gap);
}

absl::StatusOr<std::vector<Entry>> LogPatcher::Finish() {
  std::vector<Entry> out;
  VARVE_RETURN_IF_ERROR(FillGaps(nullptr, &out));
  return out;
}

absl::Status LogPatcher::FillGaps(const EntryHeader* next, std::vector<Entry>* out) {
  if (gaps_.empty()) return absl::OkStatus();
  if (next != nullptr) gaps_.back().next_offset = next->base_offset;
  if (!end_) VARVE_RETURN_IF_ERROR(BeginLog(next, out));
  for (const Gap& gap : std::exchange(gaps_, {})) VARVE_RETURN_IF_ERROR(Fill(gap, out));
  return absl::OkStatus();
}

// If the segment start is all that is lost, the log begins at the offset that follows it.
absl::Status LogPatcher::BeginLog(const EntryHeader* next, std::vector<Entry>* out) {
  const stored::LogCut& cut = image_.cut();
  EntryHeader header;
  header.kind = EntryKind::kMeta;
  header.group = options_.group;
  header.first_index = header.last_index = Index(cut.start_index());
  header.term = Term(std::max<uint64_t>(cut.previous_term(), 1));
  header.base_offset = Offset(cut.start_offset());
  if (const Gap& first = gaps_.front(); first.next_offset) {
    const bool alone = first.last_index == header.first_index;
    if (alone || *first.next_offset < header.base_offset) header.base_offset = *first.next_offset;
  }
  header.last_offset = header.base_offset - 1;
  header.append_time = next != nullptr ? next->append_time : options_.point_time;
  SegmentStart start;
  start.config = options_.configuration;
  return Add(FrameBuffer::Copy(EncodeMeta(start)).Seal(header), out);
}

absl::Status LogPatcher::Fill(const Gap& gap, std::vector<Entry>* out) {
  const Offset from = end_->next_offset;
  const Offset to = std::max(gap.next_offset.value_or(from), from);
  const Offset readable = std::max(from, Offset(image_.cut().start_offset()));
  if (!gap.next_offset) {
    options_.report(StrCat("all offsets from ", readable,
                           " on are lost, and will be assigned again (", MessageOf(gap.why), ")"));
  } else if (readable < to) {
    options_.report(LostOffsets(readable, to, gap.why));
  }
  if (gap.last_index <= end_->last_index) return absl::OkStatus();
  // A saved state from behind the gap knows the outcomes.
  const bool may_lack_markers = to > from || !gap.next_offset;
  const bool aborts = may_lack_markers && state_.position().index < gap.last_index;
  EntryHeader range;
  range.group = options_.group;
  range.first_index = end_->last_index + 1;
  range.last_index = gap.last_index;
  range.term = end_->last_term;
  range.base_offset = from;
  range.last_offset = to - 1;
  range.append_time = end_->append_time;
  for (Entry& filler : FillerEntries(range)) VARVE_RETURN_IF_ERROR(Add(std::move(filler), out));
  if (aborts) AbortOpenTransactions();
  return absl::OkStatus();
}

// Their markers may be lost, and the next marker of the same producer must not decide them.
void LogPatcher::AbortOpenTransactions() {
  StateItems items = state_.items();
  const Offset last = end_->next_offset - 1;
  for (const OpenTransaction& open : OpenTransactionsIn(state_.items())) {
    items.Erase(StateSection::kOpenTransactions, ProducerKey(open.pair.producer));
    items.Put(StateSection::kAbortedRanges, AbortedRangeKey(open.pair, last),
              AbortedRangeValue(open.first_offset));
    options_.report(StrCat("the records of producer ", open.pair.producer, " at offsets ",
                           open.first_offset, " to ", last,
                           " count as aborted, because the outcome of their transaction is lost"));
  }
  state_.ResumeAt(StatePosition(state_.position()), std::move(items));
}

absl::Status LogPatcher::Add(Entry entry, std::vector<Entry>* out) {
  EntryHeader header = entry.header;
  header.group = options_.group;
  if (header.kind == EntryKind::kMeta && IsSegmentStart(entry.payload())) {
    VARVE_ASSIGN_OR_RETURN(MetaBody body, DecodeMeta(entry.payload()));
    std::vector<EpochStart>& stated = std::get<SegmentStart>(body).epochs;
    if (!end_) epochs_ = stated;
    // The terms that began within a gap are not in the log any more.
    if (has_gaps_) {
      stated = epochs_;
      entry = FrameBuffer::Copy(EncodeMeta(body)).Seal(header);
    }
  }
  if (entry.header.group != header.group) entry = FrameBuffer::Copy(entry.payload()).Seal(header);
  if (epochs_.empty() || epochs_.back().term < header.term)
    epochs_.push_back({header.term, header.first_index, header.base_offset});
  end_ = {header.last_index, header.term, header.next_offset(), header.append_time};
  VARVE_RETURN_IF_ERROR(Follow(entry));
  out->push_back(std::move(entry));
  return absl::OkStatus();
}

// Without a saved state, the state is empty behind the entries that compaction has touched.
absl::Status LogPatcher::Follow(const Entry& entry) {
  if (!options_.follows_state) return absl::OkStatus();
  const EntryHeader& header = entry.header;
  if (!state_begun_) {
    if (header.last_index <= Index(image_.consistent_from())) return absl::OkStatus();
    state_begun_ = true;
    state_.StartAt({options_.group, header.first_index - 1, header.term, header.base_offset});
  }
  if (header.last_index <= state_.position().index) return absl::OkStatus();
  if (header.first_index > state_.position().index) return state_.Apply(entry);
  // The saved state is of an entry within this filler.
  state_.ResumeAt({options_.group, header.last_index, header.term, header.next_offset()},
                  state_.items());
  return absl::OkStatus();
}

}  // namespace varve::server
