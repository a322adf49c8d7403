// Segment: finding frames in the file, and reading them.
#include <algorithm>
#include <utility>

#include "common/base/bytes.h"
#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/record/record_batch.h"
#include "common/record/record_batch_layout.h"
#include "storage/defect.h"
#include "storage/lost_entries.h"
#include "storage/segment/segment.h"

namespace varve::storage {
namespace {

// Reads so much at once while walking: several frames of usual size.
constexpr size_t kWalkBytes = 256 * limits::kKiB;

// Fills the buffer, and cuts it to what was read. After a failure it reads only the `needed` bytes,
// so that a walk reaches the frame with the bad sector.
absl::Status ReadAtLeast(File& file, uint64_t position, size_t needed, std::string* buffer,
                         bool* reads_ahead) {
  needed = std::min(needed, buffer->size());
  auto read = file.ReadAt(position, *reads_ahead ? buffer->size() : needed, buffer->data());
  if (IsReadFailure(read.status()) && std::exchange(*reads_ahead, false))
    read = file.ReadAt(position, needed, buffer->data());
  buffer->resize(read.value_or(0));
  return read.status();
}

}  // namespace

WallTime MaxRecordTimestamp(const EntryHeader& header, std::string_view frame) {
  if (header.kind != EntryKind::kData || frame.size() < kEntryHeaderBytes + kBatchHeaderBytes)
    return WallTime(-1);
  return WallTime(
      LoadBig<int64_t>(frame.data() + kEntryHeaderBytes + batch_layout::kMaxTimestampAt));
}

absl::Status Segment::Walk(WalkStart start, uint64_t end, bool verify,
                           absl::FunctionRef<bool(const EntryHeader&, uint64_t)> visit) {
  return WalkFromHint(start, end, verify,
                      [&](const EntryHeader& header, uint64_t position, std::string_view) {
                        return visit(header, position);
                      });
}

absl::Status Segment::WalkHeaders(WalkStart start, uint64_t end,
                                  absl::FunctionRef<bool(const EntryHeader&, uint64_t)> visit) {
  return WalkFromHint(start, end, false,
                      [&](const EntryHeader& header, uint64_t position, std::string_view prefix) {
                        return !HeaderVerifies(header, prefix) || visit(header, position);
                      });
}

// A row of the index is a hint: where no frame of its index begins, the walk begins further back.
absl::Status Segment::WalkFromHint(WalkStart start, uint64_t end, bool verify,
                                   PrefixVisitor visit) {
  // The index runs ahead of the file: what it knows beyond `end` is only in memory yet.
  if (start.position >= end) start = BeforePosition(end);
  if (start.position >= end) return absl::OkStatus();  // there may be no file yet
  for (;;) {
    bool begun = false;
    absl::Status status =
        WalkFrom(start, end, verify,
                 [&](const EntryHeader& header, uint64_t position, std::string_view prefix) {
                   begun = true;
                   return visit(header, position, prefix);
                 });
    if (status.ok() || begun || start.position == kFileHeaderBytes || IsReadFailure(status))
      return status;
    start = BeforePosition(start.position);
  }
}

WalkStart Segment::BeforeTermBeyond(Term term, uint64_t end, TermsRead* read) {
  const std::vector<IndexRow> rows = *Rows();
  const auto term_at = [&](const IndexRow& row) {
    const auto known = read->try_emplace(row.position);
    std::optional<Term>& found = known.first->second;
    if (known.second)
      WalkFrom({row.position, row.first_index}, end, false,
               [&](const EntryHeader& header, uint64_t, std::string_view prefix) {
                 if (HeaderVerifies(header, prefix)) found = header.term;
                 return false;
               })
          .IgnoreError();
    return found;
  };
  // A row that fits no frame says nothing: what lies before it will do.
  return LastOf(rows, CountWhere(rows, [&](const IndexRow& row) {
                  const std::optional<Term> at = term_at(row);
                  return at && *at <= term;
                }));
}

absl::StatusOr<EntryHeader> Segment::HeaderAt(WalkStart place, uint64_t end,
                                              std::string_view bytes) const {
  auto header = DecodeEntryHeader(bytes);
  if (!header.ok()) return Damaged(place.position, MessageOf(header.status()));
  if (header->group != group_ || header->first_index != place.first_index)
    return Damaged(place.position,
                   StrCat("index ", header->first_index, " of group ", header->group, " where ",
                          place.first_index, " is expected"));
  if (header->frame_bytes() > end - place.position)
    return Damaged(place.position, "the frame passes the segment's end");
  return header;
}

absl::Status Segment::WalkFrom(WalkStart start, uint64_t end, bool verify,
                               PrefixVisitor visit) const {
  VARVE_RETURN_IF_ERROR(CheckHeaderOnce());
  VARVE_ASSIGN_OR_RETURN(const std::shared_ptr<File> file, context_.pool->Get(path_));
  std::string buffer;
  uint64_t buffer_at = start.position;
  bool reads_ahead = true;
  const auto fill = [&](uint64_t position, size_t bytes) -> absl::Status {
    if (position >= buffer_at && position + bytes <= buffer_at + buffer.size())
      return absl::OkStatus();
    buffer.resize(
        std::min<uint64_t>(std::max(bytes, verify ? kWalkBytes : size_t{4096}), end - position));
    VARVE_RETURN_IF_ERROR(ReadAtLeast(*file, position, bytes, &buffer, &reads_ahead));
    buffer_at = position;
    if (buffer.size() < bytes) return Damaged(position, "the file ends within a frame");
    return absl::OkStatus();
  };
  Index expected = start.first_index;
  for (uint64_t position = start.position; position < end;) {
    if (end - position < kEntryHeaderBytes)
      return Damaged(position, "the segment ends within a frame");
    VARVE_RETURN_IF_ERROR(fill(position, kEntryHeaderBytes));
    const auto header =
        HeaderAt({position, expected}, end, std::string_view(buffer).substr(position - buffer_at));
    if (!header.ok()) return header.status();
    if (verify) {
      VARVE_RETURN_IF_ERROR(fill(position, header->frame_bytes()));
      const auto verified = VerifyEntryFrame(
          std::string_view(buffer).substr(position - buffer_at, header->frame_bytes()));
      if (!verified.ok()) return Damaged(position, MessageOf(verified.status()));
    }
    const size_t prefix_bytes = EntryPrefixBytes(*header);
    VARVE_RETURN_IF_ERROR(fill(position, prefix_bytes));
    if (!visit(*header, position,
               std::string_view(buffer).substr(position - buffer_at, prefix_bytes)))
      return absl::OkStatus();
    position += header->frame_bytes();
    expected = header->last_index + 1;
  }
  return absl::OkStatus();
}

// A row is where a frame begins, so a read that stops at one takes no part of a frame in vain.
uint64_t Segment::EndOfRun(uint64_t position, uint64_t end, Index through, size_t max_bytes) const {
  return WithRows([&](const std::vector<IndexRow>& rows) {
    const size_t needed =
        CountWhere(rows, [&](const IndexRow& r) { return r.first_index <= through; });
    if (needed < rows.size()) end = std::clamp(rows[needed].position, position, end);
    if (max_bytes >= end - position) return end;
    const uint64_t limit = position + max_bytes;
    const uint64_t row =
        LastOf(rows, CountWhere(rows, [&](const IndexRow& r) { return r.position <= limit; }))
            .position;
    return row >= position + std::max(max_bytes / 2, kWalkBytes) ? row : limit;
  });
}

// Only the headers up to the first frame are read by themselves. Each later one would cost a disk
// access, and the kernel reads ahead only for a reader that does not jump.
absl::StatusOr<std::vector<Entry>> Segment::Read(WalkStart start, uint64_t end, Index from,
                                                 Index through, std::optional<Offset> skip_to,
                                                 size_t max_bytes) {
  std::optional<WalkStart> first;
  uint64_t first_end = 0;
  std::optional<uint64_t> doubt;  // a damaged frame that was passed over, and may be the one wanted
  const auto visit = [&](const EntryHeader& header, uint64_t position, std::string_view prefix) {
    if (header.first_index > through) return false;
    if (skip_to ? header.base_offset <= *skip_to : header.first_index <= from) doubt.reset();
    const bool wanted = header.last_index >= from &&
                        (!skip_to || (!header.zero_width() && header.last_offset >= *skip_to));
    if (!wanted && !HeaderVerifies(header, prefix)) doubt = position;
    if (!wanted) return true;
    first = {position, header.first_index};
    first_end = position + header.frame_bytes();
    return false;
  };
  VARVE_RETURN_IF_ERROR(WalkFromHint(start, end, false, visit));
  if (doubt) return Damaged(*doubt, "the frame's checksum differs");
  if (!first) return std::vector<Entry>();
  return ReadRun(*first, std::max(first_end, EndOfRun(first->position, end, through, max_bytes)),
                 end, through);
}

absl::StatusOr<std::vector<Entry>> Segment::ReadRun(WalkStart first, uint64_t stop, uint64_t end,
                                                    Index through) {
  VARVE_ASSIGN_OR_RETURN(const std::shared_ptr<File> file, context_.pool->Get(path_));
  const size_t length = stop - first.position;
  std::shared_ptr<char[]> bytes = std::make_shared_for_overwrite<char[]>(length);
  VARVE_ASSIGN_OR_RETURN(const size_t read, file->ReadAt(first.position, length, bytes.get()));
  if (read < length) return Damaged(first.position, "the file ends within a frame");
  const SharedBytes run(bytes, {bytes.get(), length});
  std::vector<Entry> entries;
  Index expected = first.first_index;
  size_t at = 0;
  while (length - at >= kEntryHeaderBytes && expected <= through) {
    const uint64_t position = first.position + at;
    VARVE_ASSIGN_OR_RETURN(const EntryHeader header,
                           HeaderAt({position, expected}, end, run.view().substr(at)));
    if (header.frame_bytes() > length - at) break;
    SharedBytes frame = run.Slice(at, header.frame_bytes());
    if (const absl::Status verified = VerifyEntryFrame(frame.view()).status();
        !verified.ok() && !Planted(Defect::kEntryChecksumIgnored))
      return Damaged(position, MessageOf(verified));
    at += header.frame_bytes();
    expected = header.last_index + 1;
    entries.push_back({header, std::move(frame)});
  }
  if (entries.empty()) return Damaged(first.position, "the frame changed while it was read");
  // Callers count only the frames, which must not keep much more memory alive.
  if (at < length / 2)
    for (Entry& entry : entries) entry.frame = SharedBytes::Copy(entry.frame.view());
  return entries;
}

}  // namespace varve::storage
