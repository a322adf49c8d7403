#include "storage/segment/segment.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "storage/defect.h"
#include "storage/format/file_header.h"
#include "storage/format/segment_names.h"

namespace varve::storage {
namespace {

constexpr uint64_t kWriteBackBytes = 256 * limits::kKiB;

}  // namespace

Segment::Segment(const SegmentContext& context, std::string_view directory, GroupId group,
                 SegmentRef ref)
    : context_(context),
      group_(group),
      ref_(ref),
      path_(JoinPath(directory, SegmentFileName(ref.base_offset, ref.file))) {}

// --- Index
// ----------------------------------------------------------------------------------------

void Segment::Note(const EntryHeader& entry, WallTime max_record_timestamp, uint64_t position) {
  std::lock_guard lock(mutex_);
  if (sealed()) return;
  if (rows_.empty() || position >= rows_.back().position + limits::kIndexIntervalBytes) {
    rows_.push_back(
        {entry.first_index, entry.base_offset, position, max_append_time_, max_record_timestamp_});
  }
  max_append_time_ = std::max(max_append_time_, entry.append_time);
  max_record_timestamp_ = std::max(max_record_timestamp_, max_record_timestamp);
}

void Segment::Forget(uint64_t position) {
  std::lock_guard lock(mutex_);
  sealed_end_ = 0;
  loaded_rows_.reset();
  while (!rows_.empty() && rows_.back().position >= position) rows_.pop_back();
  // The times may stay too large: they only say where not to begin a search. The index file is
  // void from here on, and goes when the file is cut.
  saved_rows_ = 0;
  ++generation_;
}

WallTime Segment::max_append_time() const {
  std::lock_guard lock(mutex_);
  return max_append_time_;
}

SegmentTimes Segment::times() const {
  std::lock_guard lock(mutex_);
  return {max_append_time_, max_record_timestamp_};
}

WalkStart Segment::LastOf(const std::vector<IndexRow>& rows, size_t count) const {
  if (count == 0) return {kFileHeaderBytes, ref_.first_index};
  return {rows[count - 1].position, rows[count - 1].first_index};
}
std::optional<IndexRow> Segment::LastRowWhere(
    absl::FunctionRef<bool(const IndexRow&)> holds) const {
  return WithRows([&](const std::vector<IndexRow>& rows) {
    const size_t count = CountWhere(rows, holds);
    return count == 0 ? std::nullopt : std::optional(rows[count - 1]);
  });
}
WalkStart Segment::StartAt(const std::optional<IndexRow>& row) const {
  if (!row) return {kFileHeaderBytes, ref_.first_index};
  return {row->position, row->first_index};
}
WalkStart Segment::Before(Index index) const {
  return StartAt(LastRowWhere([&](const IndexRow& r) { return r.first_index <= index; }));
}
WalkStart Segment::Before(Offset offset) const {
  return StartAt(LastRowWhere([&](const IndexRow& r) { return r.base_offset <= offset; }));
}
WalkStart Segment::BeforeTime(WallTime time) const {
  return StartAt(LastRowWhere([&](const IndexRow& r) { return r.max_append_time < time; }));
}
std::optional<Offset> Segment::BeforeRecordTime(WallTime time) const {
  if (times().max_record_timestamp < time) return std::nullopt;
  const auto row = LastRowWhere([&](const IndexRow& r) { return r.max_record_timestamp < time; });
  return row ? row->base_offset : ref_.base_offset;
}
WallTime Segment::MaxRecordTimeBelow(Offset end) const {
  const auto row = LastRowWhere([&](const IndexRow& r) { return r.base_offset <= end; });
  return row ? row->max_record_timestamp : WallTime(-1);
}
WalkStart Segment::BeforePosition(uint64_t position) const {
  return StartAt(LastRowWhere([&](const IndexRow& r) { return r.position < position; }));
}

// --- Files
// ----------------------------------------------------------------------------------------

absl::Status Segment::Damaged(uint64_t position, std::string_view what) const {
  return MakeError(Reason::DATA_LOSS, "segment \"", path_, "\" at position ", position, ": ", what);
}

std::string Segment::HeaderBlock(FileKind kind) const {
  FileHeader header;
  header.kind = kind;
  header.identity = context_.identity;
  header.file = ref_.file;
  header.group = group_;
  header.base_offset = ref_.base_offset;
  header.first_index = ref_.first_index;
  return EncodeFileHeader(header);
}

absl::Status Segment::Create() {
  VARVE_ASSIGN_OR_RETURN(std::unique_ptr<File> created,
                         context_.files.Open(path_, OpenMode::kCreate));
  context_.pool->Put(path_, std::move(created));
  return WriteHeader();
}

absl::Status Segment::WriteHeader() {
  VARVE_ASSIGN_OR_RETURN(const std::shared_ptr<File> file, context_.pool->Get(path_));
  VARVE_RETURN_IF_ERROR(file->WriteAt(0, HeaderBlock(FileKind::kSegment)));
  return Touch();
}

absl::Status Segment::Touch() {
  VARVE_ASSIGN_OR_RETURN(std::shared_ptr<File> file, context_.pool->Get(path_));
  std::lock_guard lock(mutex_);
  unsynced_ = std::move(file);
  return absl::OkStatus();
}

absl::Status Segment::Write(uint64_t position, std::span<const Entry> entries, bool uncached) {
  std::vector<std::string_view> pieces;
  pieces.reserve(entries.size());
  for (const Entry& entry : entries) pieces.push_back(entry.frame.view());
  return WriteBytes(position, pieces, uncached);
}

absl::Status Segment::WriteBytes(uint64_t position, std::span<const std::string_view> pieces,
                                 bool uncached) {
  VARVE_ASSIGN_OR_RETURN(const std::shared_ptr<File> file, context_.pool->Get(path_));
  uint64_t end = position;
  for (const std::string_view piece : pieces) end += piece.size();
  VARVE_RETURN_IF_ERROR(uncached ? file->WriteUncached(position, pieces)
                                 : file->WriteAt(position, pieces));
  std::lock_guard lock(mutex_);
  unsynced_ = file;
  written_ = end;
  written_back_ = std::min(written_back_, position);
  return absl::OkStatus();
}

absl::Status Segment::WriteBackEnough() {
  std::shared_ptr<File> file;
  uint64_t from = 0;
  uint64_t length = 0;
  {
    std::lock_guard lock(mutex_);
    // The last block is not full yet, and would be written again.
    const uint64_t end = written_ - written_ % limits::kBlockBytes;
    if (unsynced_ == nullptr || end < written_back_ + kWriteBackBytes) return absl::OkStatus();
    file = unsynced_;
    from = std::exchange(written_back_, end);
    length = end - from;
  }
  return file->StartWriteBack(from, length);
}

absl::Status Segment::Truncate(uint64_t position) {
  if (!Planted(Defect::kStaleIndexKept)) VARVE_RETURN_IF_ERROR(RemoveIndex());
  VARVE_ASSIGN_OR_RETURN(const std::shared_ptr<File> file, context_.pool->Get(path_));
  VARVE_RETURN_IF_ERROR(file->Truncate(position));
  std::lock_guard lock(mutex_);
  unsynced_ = file;
  return absl::OkStatus();
}

absl::Status Segment::SyncData() {
  std::shared_ptr<File> file;
  {
    std::lock_guard lock(mutex_);
    file = std::exchange(unsynced_, nullptr);
    written_back_ = written_;
  }
  return file ? file->SyncData() : absl::OkStatus();
}

absl::Status Segment::Remove() {
  removed_ = true;
  VARVE_RETURN_IF_ERROR(RemoveIndex());
  context_.pool->Forget(path_);
  absl::Status status = context_.files.RemoveFile(path_);
  if (!status.ok() && !absl::IsNotFound(status)) return status;
  context_.pool->Forget(path_);  // a reader may have opened it meanwhile
  std::lock_guard lock(mutex_);
  unsynced_.reset();
  return absl::OkStatus();
}

absl::Status Segment::CheckHeader() const {
  VARVE_ASSIGN_OR_RETURN(const std::shared_ptr<File> file, context_.pool->Get(path_));
  std::string block(kFileHeaderBytes, '\0');
  VARVE_ASSIGN_OR_RETURN(const size_t read, file->ReadAt(0, block.size(), block.data()));
  block.resize(read);
  const auto header = DecodeFileHeader(block, FileKind::kSegment);
  const std::string quoted = StrCat("\"", path_, "\"");
  if (!header.ok()) return AddContext(header.status(), quoted);
  VARVE_RETURN_IF_ERROR(AddContext(CheckBelongs(*header, context_.identity), quoted));
  if (header->group != group_ || header->file != ref_.file ||
      header->base_offset != ref_.base_offset || header->first_index != ref_.first_index)
    return Damaged(0, "the header is that of another segment");
  return absl::OkStatus();
}

absl::Status Segment::CheckHeaderOnce() const {
  if (!header_unchecked_) return absl::OkStatus();
  absl::Status status = CheckHeader();
  const Reason reason = ReasonOf(status);
  if (reason == Reason::FOREIGN_DIRECTORY || reason == Reason::NEWER_FORMAT) {
    foreign_ = true;
    return Damaged(0, MessageOf(status));
  }
  if (status.ok()) header_unchecked_ = false;
  return status;
}

absl::Status Segment::Load(uint64_t end, RecoveryTrace* trace) {
  VARVE_RETURN_IF_ERROR(CheckHeader());
  VARVE_ASSIGN_OR_RETURN(const std::shared_ptr<File> file, context_.pool->Get(path_));
  VARVE_ASSIGN_OR_RETURN(const uint64_t size, file->Size());
  if (size < end)
    return Damaged(size, StrCat("the file ends here, but the segment should end at ", end));
  return LoadFrames(end, nullptr, trace).status();
}

absl::StatusOr<uint64_t> Segment::LoadUpTo(const LogEnd& end, RecoveryTrace* trace) {
  VARVE_RETURN_IF_ERROR(CheckHeader());
  VARVE_ASSIGN_OR_RETURN(const std::shared_ptr<File> file, context_.pool->Get(path_));
  VARVE_ASSIGN_OR_RETURN(const uint64_t size, file->Size());
  return LoadFrames(size, &end, trace);
}

WalkStart Segment::BeginIndexWith(std::vector<IndexRow> rows, bool saved) {
  const WalkStart start = LastOf(rows, rows.size());
  std::lock_guard lock(mutex_);
  saved_rows_ = saved ? rows.size() : 0;
  max_append_time_ = {};
  max_record_timestamp_ = WallTime(-1);
  if (!rows.empty()) {
    max_append_time_ = rows.back().max_append_time;
    max_record_timestamp_ = rows.back().max_record_timestamp;
    rows.pop_back();  // noted again by the walk
  }
  rows_ = std::move(rows);
  return start;
}

absl::StatusOr<uint64_t> Segment::LoadFrames(uint64_t end, const LogEnd* log_end,
                                             RecoveryTrace* trace) {
  IndexFile index = ReadIndexFile(end);
  DropUnfitRows(end, log_end, &index);
  const bool intact = Decide(IndexObservation{index.seen}, trace).verdict == RecoveryVerdict::kUse;
  const bool obsolete = !intact && index.seen != IndexSeen::kMissing;
  if (obsolete && !index.read_failed) VARVE_RETURN_IF_ERROR(RemoveIndexDurably());
  const WalkStart start = BeginIndexWith(std::move(index.rows), intact);
  uint64_t next = start.position;
  LogEnd last;
  const auto visit = [&](const EntryHeader& header, uint64_t position, std::string_view prefix) {
    if (log_end != nullptr && header.first_index > log_end->last_index) return false;
    Note(header, MaxRecordTimestamp(header, prefix), position);
    next = position + header.frame_bytes();
    last = {header.last_index, header.term, header.next_offset(), header.append_time};
    return log_end == nullptr || last.last_index < log_end->last_index;
  };
  VARVE_RETURN_IF_ERROR(WalkFrom(start, end, false, visit));
  if (log_end != nullptr && last.last_index != log_end->last_index)
    return Damaged(next, StrCat("the log's last index ", log_end->last_index,
                                " is missing; the file ends at ", last.last_index));
  if (log_end != nullptr && last != *log_end)
    return Damaged(next,
                   StrCat("the last entry, ", last.last_index, " of term ", last.last_term,
                          ", differs from the journal's entry, of term ", log_end->last_term));
  if (log_end == nullptr && next != end)
    return Damaged(next, StrCat("the frames end here, but the segment should end at ", end));
  // A failed read proves nothing against the file, which therefore stays until it can be replaced.
  if (obsolete && index.read_failed) VARVE_RETURN_IF_ERROR(RemoveIndexDurably());
  return next;
}

}  // namespace varve::storage
