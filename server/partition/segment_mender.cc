#include "server/partition/segment_mender.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/base/limits.h"
#include "common/log/meta_entry.h"
#include "common/record/record_batch.h"
#include "common/record/record_batch_thin.h"
#include "server/partition/producers/state_keeper.h"
#include "storage/lost_entries.h"

namespace varve::server {
namespace {

constexpr size_t kMenderReadBytes = 1 * limits::kMiB;
constexpr std::string_view kTrimDetail = "trim_before";

absl::Status CannotMend(Index index, std::string_view why) {
  return MakeError(Reason::OFFSET_NOT_AVAILABLE, "entry ", index, " cannot be replaced: ", why);
}

// Each list is complete, so only the newest one matters. A derived state that has read the entries
// knows where that is. A skip leaves a trace in the state only if the entries had offsets.
bool MayHideArchiveList(const LocalReplica& replica, Index from, Index next, int64_t offsets) {
  const StateKeeper& state = replica.state();
  const Index newest = replica.archive_stated_at();
  return newest < next && (newest >= from || offsets == 0 || SkippedEntries(state.items()));
}

}  // namespace

std::string TrimThatUnblocks(const absl::Status& failure) {
  return ErrorDetail(kTrimDetail, failure);
}

std::optional<ClosedSegments> SegmentsToReplace(const storage::PartitionLog& log, Index index,
                                                bool whole) {
  const std::vector<storage::SegmentSpan> segments = log.Segments();
  for (size_t i = 0; i + 1 < segments.size(); ++i) {
    if (index < segments[i].first_index || index >= segments[i + 1].first_index) continue;
    if (whole || log.consistent_from() > Index{})
      return ClosedSegments{segments.front().first_index, segments.back().first_index - 1};
    return ClosedSegments{segments[i].first_index, segments[i + 1].first_index - 1};
  }
  return std::nullopt;
}

SegmentMender::SegmentMender(const LocalReplica& replica, ClosedSegments range, Options options,
                             Done done)
    : replica_(replica),
      range_(range),
      options_(options),
      edition_(replica.log().Edition(range.last)),
      done_(std::move(done)),
      probing_(options.erase_below.has_value()),
      next_(range.first),
      configuration_(replica.log().configurations().committed),
      staged_(replica.log().Stage()) {
  for (const storage::SegmentSpan& segment : replica.log().Segments()) {
    if (segment.first_index < range.first) last_time_ = segment.max_append_time;
    if (segment.first_index == range.first) next_offset_ = segment.base_offset;
  }
  if (options.erase_below) staged_->AllowBorrowing();
  options.accepts_loss ? ReadConfiguration() : ReadNext();
}

// The segment start behind the range names the last configuration before it.
void SegmentMender::ReadConfiguration() {
  replica_.log().Read(
      range_.last + 1, range_.last + 1, 1, lifetime_.Guard([this](const auto& read) {
        if (read.ok() && !read->entries.empty()) {
          const absl::StatusOr<MetaBody> body = DecodeMeta(read->entries.front().payload());
          if (const auto* start = body.ok() ? std::get_if<SegmentStart>(&*body) : nullptr)
            configuration_ = {start->config_index, start->config};
        }
        ReadNext();
      }));
}

// Placeholders need the entry behind them, even if that lies behind the range.
void SegmentMender::ReadNext() {
  if (next_ > range_.last && !lost_from_) return probing_ ? Finish(absl::OkStatus()) : Replace();
  if (next_ < damaged_until_) return AskOthers();
  replica_.log().Read(next_, std::max(next_, range_.last), kMenderReadBytes,
                      lifetime_.Guard([this](auto read) { OnRead(std::move(read)); }));
}

void SegmentMender::OnRead(absl::StatusOr<storage::ReadResult> read) {
  if (read.ok()) return Take(std::move(read->entries));
  const std::optional<storage::LogGap> gap = storage::GapOf(read.status());
  gap ? OnGap(*gap, read.status()) : Finish(read.status());
}

void SegmentMender::OnGap(const storage::LogGap& gap, const absl::Status& why) {
  if (next_ > range_.last) {
    // The next segment's start is damaged too. The log knows its place.
    EntryHeader behind;
    behind.group = replica_.group();
    behind.first_index = behind.last_index = next_;
    behind.term = replica_.log().TermAt(next_).value_or(replica_.log().end().last_term);
    behind.base_offset = gap.first_offset;
    behind.last_offset = gap.first_offset - 1;
    behind.append_time = last_time_;
    return Take({storage::MakePlaceholder(behind, last_time_)});
  }
  if (options_.restated != nullptr) {
    const std::vector<storage::LogGap>& gaps = options_.restated->gaps;
    if (storage::IsReadFailure(why) || restated_gaps_ == gaps.size() ||
        gaps[restated_gaps_++] != gap)
      return Finish(why);
    lost_from_ = lost_from_.value_or(next_);
    next_ = gap.next_index;
    return ReadNext();
  }
  if (options_.finder == nullptr) return Finish(why);
  // Only damage that two reads find alike may be given up.
  if (options_.accepts_loss && last_gap_ != gap) {
    if (last_gap_ && last_gap_->next_index > next_)
      return Finish(CannotMend(next_, "two reads of it differ"));
    last_gap_ = gap;
    return ReadNext();
  }
  damaged_until_ = gap.next_index;
  may_return_ = storage::IsFileMissing(why) || storage::IsReadFailure(why);
  AskOthers();
}

void SegmentMender::AskOthers() {
  options_.finder->Find(next_, damaged_until_ - 1,
                        lifetime_.Guard([this](auto found) { OnFound(std::move(found)); }));
}

// An old value from one copy and a missing tombstone from another would bring a deleted key back.
void SegmentMender::OnFound(EntryFinder::Found found) {
  const Index compacted = replica_.log().consistent_from();
  if (!found.entries.empty()) {
    const bool fits = std::max(compacted, found.consistent_from) < next_ ||
                      (options_.mixes_compacted && compacted == found.consistent_from);
    if (!fits) return Finish(Blocked(next_, "the other copy was compacted differently"));
    return Take(std::move(found.entries));
  }
  if (found.silent || !options_.accepts_loss || may_return_)
    return Finish(CannotMend(next_, "no replica that answers has it"));
  lost_from_ = lost_from_.value_or(next_);
  next_ = found.next;
  ReadNext();
}

absl::Status SegmentMender::Blocked(Index index, std::string_view why) const {
  absl::Status error = CannotMend(index, why);
  const std::vector<storage::SegmentSpan> segments = replica_.log().Segments();
  const auto behind = std::ranges::lower_bound(segments, std::max(next_, index + 1), {},
                                               &storage::SegmentSpan::first_index);
  if (behind != segments.end()) SetErrorDetail(kTrimDetail, StrCat(behind->base_offset), &error);
  return error;
}

void SegmentMender::Take(std::vector<Entry> entries) {
  if (entries.empty() || entries.front().header.first_index != next_)
    return Finish(CannotMend(next_, "its frame begins earlier"));
  std::vector<Entry> out;
  if (lost_from_) {
    if (const absl::Status why = CheckLossAllowed(entries.front().header); !why.ok())
      return Finish(why);
    out = MakeStandIns(replica_.log(), {*lost_from_, next_offset_, entries.front(), configuration_},
                       options_.restated.get());
    lost_from_.reset();
    for (const Entry& entry : out)
      if (storage::IsPlaceholder(entry) || storage::RecordsLostMessages(entry))
        placeholders_.push_back(entry);
  }
  for (Entry& entry : entries) {
    if (entry.header.first_index > range_.last) break;
    const absl::StatusOr<bool> changed = Erase(&entry);
    if (!changed.ok()) return Finish(changed.status());
    if (*changed && std::exchange(probing_, false)) {
      next_ = range_.first;
      return ReadNext();
    }
    next_ = entry.header.last_index + 1;
    next_offset_ = entry.header.next_offset();
    last_time_ = entry.header.append_time;
    out.push_back(std::move(entry));
  }
  if (probing_) return next_offset_ < options_.erase_below ? ReadNext() : Finish(absl::OkStatus());
  staged_->Append(std::move(out), lifetime_.Guard([this](const absl::Status& status) {
    status.ok() ? ReadNext() : Finish(status);
  }));
}

// A placeholder must not hide a configuration or the list of remote segments. Restated entries
// count as compacted, and compaction drops configurations too.
absl::Status SegmentMender::CheckLossAllowed(const EntryHeader& behind) const {
  const Index from = lost_from_.value_or(next_);
  const int64_t offsets = behind.base_offset - next_offset_;
  if (offsets < 0 || offsets > std::numeric_limits<int32_t>::max())
    return Blocked(from, "the offsets around it do not fit a batch");
  uint64_t unknown = next_ - from;  // entries other than segment starts
  for (const storage::SegmentSpan& segment : replica_.log().Segments())
    if (segment.first_index >= from && segment.first_index < next_) --unknown;
  if (options_.restated != nullptr || unknown == 0 || (unknown == 1 && offsets > 0))
    return absl::OkStatus();
  if (configuration_.index >= std::max(from, Index{2}) &&
      next_ - 1 > replica_.log().consistent_from())
    return Blocked(from, "the lost entries may include a change of the partition's replicas");
  if (!replica_.tiered() && replica_.archived() == nullptr) return absl::OkStatus();
  replica_.state().Wake();
  if (!replica_.state().current()) return CannotMend(from, "the derived state is being loaded");
  if (MayHideArchiveList(replica_, from, next_, offsets))
    return Blocked(from, "the lost entries may include the newest list of remote segments");
  return absl::OkStatus();
}

// Transaction markers stay, because the derived state is folded from them.
absl::StatusOr<bool> SegmentMender::Erase(Entry* entry) const {
  const Offset below = options_.erase_below.value_or(Offset{});
  if (entry->header.kind != EntryKind::kData || entry->header.base_offset >= below) return false;
  VARVE_ASSIGN_OR_RETURN(const RecordBatchView batch, RecordBatchView::Parse(entry->payload()));
  if (batch.is_control() || batch.record_count() == 0) return false;
  if (entry->header.next_offset() > below) {
    const auto stays = [below](const RecordView& record) { return record.offset >= below; };
    VARVE_ASSIGN_OR_RETURN(const ThinnedBatch thin,
                           ThinRecordBatch(batch, options_.delete_horizon, stays));
    if (thin.removed == 0) return false;
    if (thin.kept > 0) {
      *entry = FrameBuffer::Copy(thin.bytes).Seal(entry->header);
      return true;
    }
  }
  *entry = storage::WithoutRecords(*entry);
  return true;
}

void SegmentMender::Replace() {
  if (options_.restated != nullptr) {
    if (restated_gaps_ != options_.restated->gaps.size())
      return Finish(CannotMend(range_.first, "two reads of its segment differ"));
    staged_->SetConsistentFrom(options_.restated->consistent_from);
  }
  staged_->Finish(lifetime_.Guard([this](const absl::Status& status) {
    if (!status.ok()) return Finish(status);
    if (replica_.log().Edition(range_.last) != edition_)
      return Finish(CannotMend(range_.first, "its segment was replaced meanwhile"));
    replica_.log().Repair(std::move(staged_),
                          lifetime_.Guard([this](const absl::Status& done) { Finish(done); }));
  }));
}

void SegmentMender::Finish(const absl::Status& status) {
  Done done = std::move(done_);
  if (!status.ok()) return done(status);
  done(std::move(placeholders_));
}

}  // namespace varve::server
