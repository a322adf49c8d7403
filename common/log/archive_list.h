// ArchiveList: which offsets of a log are in the object store (docs/internals/tiered-storage.md).
// Plain values and their bytes.
#ifndef VARVE_COMMON_LOG_ARCHIVE_LIST_H_
#define VARVE_COMMON_LOG_ARCHIVE_LIST_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/bytes.h"
#include "common/base/types.h"

namespace varve {

// The rows of one page.
inline constexpr size_t kArchivePageRows = 32;
inline constexpr size_t kMaxArchiveRows = 900;
// Of the index of a segment.
inline constexpr uint32_t kMaxArchiveIndexBytes = uint32_t{64} << 20;

// Names the objects of one upload.
struct ArchiveId {
  Term term;              // of the leader
  uint32_t sequence = 0;  // among its uploads
  WallTime created;
  uint32_t salt = 0;  // keeps two histories of a log apart, such as those of a disk image
  auto operator<=>(const ArchiveId&) const = default;
};

// What a search needs to know about the records in [base_offset, next_offset).
struct ArchiveSpan {
  Offset base_offset;
  Offset next_offset;
  WallTime max_append_time;
  WallTime max_record_time{-1};
  Term last_term;
  bool operator==(const ArchiveSpan&) const = default;

  // Adds the span that follows this one.
  void Extend(const ArchiveSpan& later);
};

// One archived segment (level 0), or a page that lists rows of the level below.
struct ArchiveRow {
  ArchiveSpan span;
  ArchiveId id;
  uint8_t level = 0;
  uint64_t bytes = 0;         // of the entries
  uint32_t object_bytes = 0;  // of the index or page
  bool has_losses = false;    // of a segment: it has placeholders, which its index lists
  bool operator==(const ArchiveRow&) const = default;
};

// The body of a Meta entry. It replaces the previous list as a whole.
struct ArchiveList {
  Offset local_start;            // the log drops its records before this offset
  Offset start;                  // readers begin here, which may be within the first row
  Index settings_index;          // metadata entry as of which the topic was known to be tiered
  std::vector<ArchiveRow> rows;  // ascending; none: the log has no archive any more
  bool operator==(const ArchiveList&) const = default;

  [[nodiscard]] Offset end() const { return rows.empty() ? start : rows.back().span.next_offset; }
  [[nodiscard]] uint64_t bytes() const;
  // Moves the start up, and drops the rows before it.
  void TrimTo(Offset offset);
};

// The readers take untrusted bytes, and leave it to the caller to check `in->ok()`.
void PutArchiveId(const ArchiveId& id, ByteWriter* out);
ArchiveId GetArchiveId(ByteReader* in);
void PutArchiveSpan(const ArchiveSpan& span, ByteWriter* out);
ArchiveSpan GetArchiveSpan(ByteReader* in);

// These readers also check the values. DATA_LOSS.
void PutArchiveRows(const std::vector<ArchiveRow>& rows, ByteWriter* out);
absl::StatusOr<std::vector<ArchiveRow>> GetArchiveRows(ByteReader* in);
void PutArchiveList(const ArchiveList& list, ByteWriter* out);
absl::StatusOr<ArchiveList> GetArchiveList(ByteReader* in);

}  // namespace varve

#endif  // VARVE_COMMON_LOG_ARCHIVE_LIST_H_
