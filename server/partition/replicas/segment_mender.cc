#include "server/partition/replicas/segment_mender.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/record/record_batch.h"
#include "common/record/record_batch_thin.h"
#include "storage/lost_entries.h"

namespace varve::server {
namespace {

constexpr size_t kMenderReadBytes = 1 * limits::kMiB;

absl::Status CannotMend(Index index, std::string_view why) {
  return MakeError(Reason::OFFSET_NOT_AVAILABLE, "entry ", index, " cannot be replaced: ", why);
}

}  // namespace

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
      staged_(replica.log().Stage()) {
  ReadNext();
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
  if (!gap || options_.finder == nullptr || next_ > range_.last) return Finish(read.status());
  // Only damage that two reads find alike may be given up.
  if (options_.accepts_loss && last_gap_ != gap) {
    if (last_gap_ && last_gap_->next_index > next_)
      return Finish(CannotMend(next_, "two reads of it differ"));
    last_gap_ = gap;
    return ReadNext();
  }
  damaged_until_ = gap->next_index;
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
    if (!fits) return Finish(CannotMend(next_, "the other copy was compacted differently"));
    return Take(std::move(found.entries));
  }
  if (found.silent || !options_.accepts_loss)
    return Finish(CannotMend(next_, "no replica that answers has it"));
  lost_from_ = lost_from_.value_or(next_);
  // Another replica's damage may end earlier. A compacted frame can cover very many indices.
  next_ = next_ <= compacted || OtherMembers(replica_).empty() ? damaged_until_ : next_ + 1;
  ReadNext();
}

void SegmentMender::Take(std::vector<Entry> entries) {
  if (entries.empty() || entries.front().header.first_index != next_)
    return Finish(CannotMend(next_, "its frame begins earlier"));
  std::vector<Entry> out;
  if (lost_from_) {
    if (const absl::Status why = CheckLossAllowed(entries.front().header); !why.ok())
      return Finish(why);
    AddPlaceholders(entries.front(), &out);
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
    out.push_back(std::move(entry));
  }
  if (probing_) return next_offset_ < options_.erase_below ? ReadNext() : Finish(absl::OkStatus());
  staged_->Append(std::move(out), lifetime_.Guard([this](const absl::Status& status) {
    status.ok() ? ReadNext() : Finish(status);
  }));
}

// A placeholder must not hide a segment start, a configuration or the list of remote segments.
absl::Status SegmentMender::CheckLossAllowed(const EntryHeader& behind) const {
  const Index from = lost_from_.value_or(next_);
  const storage::PartitionLog& log = replica_.log();
  for (const storage::SegmentSpan& segment : log.Segments())
    if (segment.first_index >= from && segment.first_index < next_)
      return CannotMend(segment.first_index, "it begins a segment");
  const int64_t offsets = behind.base_offset - next_offset_;
  if (offsets < 0 || offsets > std::numeric_limits<int32_t>::max())
    return CannotMend(from, "the offsets around it do not fit a batch");
  const bool one_batch = next_ == from + 1 && offsets > 0;
  const bool may_be_vital =
      replica_.tiered() || replica_.archived() != nullptr ||
      (log.configurations().committed.index >= from && next_ - 1 > log.consistent_from());
  return one_batch || !may_be_vital ? absl::OkStatus() : CannotMend(from, "it may be no batch");
}

// Only a compacted frame may cover several indices, because followers ask for single entries
// elsewhere. The derived state takes one entry with several offsets for a batch. Several lost
// entries may include a transaction marker, so their first placeholder gets one offset, like a
// marker, and the second gets the rest of the term's offsets.
void SegmentMender::AddPlaceholders(const Entry& behind, std::vector<Entry>* out) {
  const storage::PartitionLog& log = replica_.log();
  WallTime max_timestamp = behind.header.append_time;
  if (const auto batch = RecordBatchView::Parse(behind.payload()); batch.ok())
    max_timestamp = batch->max_timestamp();
  EntryHeader header = behind.header;
  Index term_end;
  for (Index index = lost_from_.value_or(next_); index < next_; index = header.last_index + 1) {
    EpochStart end{Term{}, next_, behind.header.base_offset};
    for (const EpochStart& epoch : log.epochs())
      if (epoch.index > index && epoch.index < end.index) end = epoch;
    header.first_index = index;
    header.last_index = std::max(index, std::min(end.index - 1, log.consistent_from()));
    header.term = log.TermAt(index).value_or(behind.header.term);
    header.base_offset = next_offset_;
    if (std::exchange(term_end, end.index) != end.index && header.last_index + 1 < end.index)
      end.offset = std::min(end.offset, next_offset_ + 1);
    next_offset_ = std::clamp(end.offset, next_offset_, behind.header.base_offset);
    header.last_offset = next_offset_ - 1;
    out->push_back(storage::MakePlaceholder(header, max_timestamp));
    if (!header.zero_width()) placeholders_.push_back(out->back());
  }
  lost_from_.reset();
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
