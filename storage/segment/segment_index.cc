// Segment: its index file, and loading the index of a sealed segment on demand.
#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "storage/format/segment_names.h"
#include "storage/segment/segment.h"

namespace varve::storage {
namespace {

// A failing read can take seconds, so a segment is not tried at each of its rows.
constexpr int kMostUnreadableRows = 8;

}  // namespace

// --- The file

std::string Segment::IndexPath() const {
  return path_.substr(0, path_.rfind('/') + 1) + IndexFileName(ref_.base_offset, ref_.file);
}

absl::Status Segment::RemoveIndex() {
  std::lock_guard index_lock(index_mutex_);
  {
    std::lock_guard lock(mutex_);
    saved_rows_ = 0;
    ++generation_;
  }
  absl::Status status = context_.files.RemoveFile(IndexPath());
  return absl::IsNotFound(status) ? absl::OkStatus() : status;
}

// Rows that come back when the power goes would be believed once the log has grown past them.
absl::Status Segment::RemoveIndexDurably() {
  VARVE_RETURN_IF_ERROR(RemoveIndex());
  return context_.files.SyncDirectory(path_.substr(0, path_.rfind('/')));
}

UnsavedRows Segment::TakeUnsavedRows(uint64_t end) const {
  std::lock_guard lock(mutex_);
  UnsavedRows out{generation_, saved_rows_, 0, {}};
  for (size_t i = saved_rows_; i < rows_.size() && rows_[i].position < end; ++i, ++out.count)
    EncodeIndexRow(rows_[i], ref_.file, &out.bytes);
  return out;
}

absl::Status Segment::SaveIndex(const UnsavedRows& rows) {
  if (rows.count == 0) return absl::OkStatus();
  std::unique_lock index_lock(index_mutex_);
  {
    std::lock_guard lock(mutex_);
    if (removed_ || rows.generation != generation_) return absl::OkStatus();
  }
  VARVE_RETURN_IF_ERROR(WriteIndexFile(rows.begin, rows.bytes, std::move(index_lock)));
  std::lock_guard lock(mutex_);
  if (rows.generation == generation_) saved_rows_ = rows.begin + rows.count;
  return absl::OkStatus();
}

absl::Status Segment::WriteIndexFile(size_t first_row, std::string_view bytes,
                                     std::unique_lock<std::mutex> index_lock) const {
  const std::string path = IndexPath();
  auto file = context_.files.Open(path, OpenMode::kReadWrite);
  const bool missing = absl::IsNotFound(file.status());
  if (missing) file = context_.files.Open(path, OpenMode::kCreate);
  VARVE_RETURN_IF_ERROR(file.status());
  if (index_lock) index_lock.unlock();
  if (missing || first_row == 0) {
    if (absl::Status written = (*file)->WriteAt(0, HeaderBlock(FileKind::kIndex)); !written.ok()) {
      // A file without its header would look damaged.
      if (missing) context_.files.RemoveFile(path).IgnoreError();
      return written;
    }
  }
  return (*file)->WriteAt(kFileHeaderBytes + first_row * kIndexRowBytes, bytes);
}

// Takes the rows that validate, ascend and lie below `end`, and ignores the rest of the file.
Segment::IndexFile Segment::ReadIndexFile(uint64_t end) const {
  const auto bytes =
      ReadWholeFile(context_.files, IndexPath(), kFileHeaderBytes + 64 * limits::kMiB);
  if (absl::IsNotFound(bytes.status())) return {};
  if (!bytes.ok() || !bytes->starts_with(HeaderBlock(FileKind::kIndex)))
    return {{}, IndexSeen::kForeign, !bytes.ok()};
  const std::string_view all = std::string_view(*bytes).substr(kFileHeaderBytes);
  std::vector<IndexRow> rows;
  rows.reserve(all.size() / kIndexRowBytes);
  for (size_t at = 0; at + kIndexRowBytes <= all.size(); at += kIndexRowBytes) {
    const auto row = DecodeIndexRow(all.substr(at, kIndexRowBytes), ref_.file);
    if (!row || row->position >= end || row->position < kFileHeaderBytes) break;
    if (rows.empty()
            ? row->position != kFileHeaderBytes
            : row->position <= rows.back().position || row->first_index <= rows.back().first_index)
      break;
    rows.push_back(*row);
  }
  const bool intact = all.size() == rows.size() * kIndexRowBytes;
  return {std::move(rows), intact ? IndexSeen::kIntact : IndexSeen::kStale};
}

// Keeps the rows up to the last one that fits its frame.
void Segment::DropUnfitRows(uint64_t end, const LogEnd* log_end, IndexFile* index) const {
  int unreadable = 0;
  while (!index->rows.empty()) {
    const IndexRow& row = index->rows.back();
    bool fits = false;
    const absl::Status status = WalkFrom(
        StartAt(row), end, true, [&](const EntryHeader& header, uint64_t, std::string_view) {
          fits = header.base_offset == row.base_offset;
          return false;
        });
    if (fits && (log_end == nullptr || row.first_index <= log_end->last_index)) return;
    index->rows.pop_back();
    index->seen = IndexSeen::kStale;
    if (status.ok() || ReasonOf(status) == Reason::DATA_LOSS) continue;
    index->read_failed = true;
    if (++unreadable == kMostUnreadableRows) index->rows.clear();
  }
}

// --- Sealed segments

void Segment::Seal(uint64_t end) {
  std::lock_guard lock(mutex_);
  if (sealed()) return;
  sealed_end_ = end;
  checked_rows_ = saved_rows_ == rows_.size() ? saved_rows_ : 0;
  rows_ = std::vector<IndexRow>();
}

void Segment::SealUnread(uint64_t end, const SegmentTimes& times) {
  std::lock_guard lock(mutex_);
  sealed_end_ = end;
  header_unchecked_ = true;
  max_append_time_ = times.max_append_time;
  max_record_timestamp_ = times.max_record_timestamp;
}

SharedRows Segment::RowsInMemory() const {
  std::lock_guard lock(mutex_);
  return sealed() ? loaded_rows_.lock() : std::make_shared<const std::vector<IndexRow>>(rows_);
}

// No lock is held during the load, so two readers may both make it.
SharedRows Segment::Rows() const {
  SharedRows rows = RowsInMemory();
  if (rows == nullptr) {
    rows = std::make_shared<const std::vector<IndexRow>>(LoadSealedRows(sealed_end_));
    std::lock_guard lock(mutex_);
    loaded_rows_ = rows;
  }
  // If nothing could be read, the next use tries again.
  if (sealed() && !rows->empty() && context_.indexes != nullptr) context_.indexes->Keep(rows);
  return rows;
}

// Index files are never synced, so a power cut may have left any part of one. Damage of the segment
// is left to the read that follows.
std::vector<IndexRow> Segment::LoadSealedRows(uint64_t end) const {
  IndexFile index = ReadIndexFile(end);
  const size_t stored = index.rows.size();
  if (std::lock_guard lock(mutex_); stored > 0 && stored == checked_rows_)
    return std::move(index.rows);
  if (const absl::Status header = CheckHeaderOnce(); !header.ok()) {
    // A read around damage verifies each row that it uses.
    if (ReasonOf(header) != Reason::DATA_LOSS) index.rows.clear();
    return std::move(index.rows);
  }
  DropUnfitRows(end, nullptr, &index);
  if (!CompleteRows(end, &index.rows)) return std::move(index.rows);
  const bool intact = index.seen == IndexSeen::kIntact && index.rows.size() == stored;
  if (intact || RewriteIndexFile(index.rows).ok()) {
    std::lock_guard lock(mutex_);
    checked_rows_ = index.rows.size();
  }
  return std::move(index.rows);
}

// Adds the rows of the frames behind the last row. Returns whether it has reached `end`.
bool Segment::CompleteRows(uint64_t end, std::vector<IndexRow>* rows) const {
  SegmentTimes most;
  if (!rows->empty()) most = {rows->back().max_append_time, rows->back().max_record_timestamp};
  uint64_t reached = 0;
  const auto visit = [&](const EntryHeader& header, uint64_t position, std::string_view prefix) {
    if (!HeaderVerifies(header, prefix)) return false;
    if (rows->empty() || position >= rows->back().position + limits::kIndexIntervalBytes) {
      rows->push_back({header.first_index, header.base_offset, position, most.max_append_time,
                       most.max_record_timestamp});
    }
    most = {std::max(most.max_append_time, header.append_time),
            std::max(most.max_record_timestamp, MaxRecordTimestamp(header, prefix))};
    reached = position + header.frame_bytes();
    return true;
  };
  return WalkFrom(LastOf(*rows, rows->size()), end, false, visit).ok() && reached == end;
}

// Writes in place, so that a file which only failed to be read is never lost. Concurrent calls
// write the same bytes.
absl::Status Segment::RewriteIndexFile(const std::vector<IndexRow>& rows) const {
  std::string bytes;
  for (const IndexRow& row : rows) EncodeIndexRow(row, ref_.file, &bytes);
  const absl::Status written = WriteIndexFile(0, bytes);
  if (removed_) return context_.files.RemoveFile(IndexPath());
  VARVE_RETURN_IF_ERROR(written);
  VARVE_ASSIGN_OR_RETURN(const auto file, context_.files.Open(IndexPath(), OpenMode::kReadWrite));
  return file->Truncate(kFileHeaderBytes + bytes.size());
}

}  // namespace varve::storage
