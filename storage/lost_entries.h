// Entries that a log has lost: the error that names them, and the placeholder that stands for them.
#ifndef VARVE_STORAGE_LOST_ENTRIES_H_
#define VARVE_STORAGE_LOST_ENTRIES_H_

#include <optional>

#include "absl/status/status.h"
#include "common/base/types.h"
#include "common/log/entry.h"

namespace varve::storage {

// A run of unreadable entries. The `next` values belong to the first entry behind it.
struct LogGap {
  Index first_index;
  Index next_index;
  Offset first_offset;
  Offset next_offset;
  bool operator==(const LogGap&) const = default;

  [[nodiscard]] bool has_records() const { return first_offset < next_offset; }
};

// DATA_LOSS with the text of `cause`, which names the gap and carries it for GapOf.
absl::Status GapError(const LogGap& gap, const absl::Status& cause);
// The failed read `error`, which then names the gap and carries it for GapOf.
absl::Status UnreadableGapError(const LogGap& gap, const absl::Status& error);
std::optional<LogGap> GapOf(const absl::Status& status);
// Whether a segment file is absent rather than damaged. An absent file may come back whole.
bool IsFileMissing(const absl::Status& why);
// Whether the disk has failed a read. That says nothing about the stored bytes, so they may be
// replaced by another copy, but must never be given up.
bool IsReadFailure(const absl::Status& why);
// Whether a read has met wrong bytes, or bytes that the disk does not return.
bool ShowsDamage(const absl::Status& why);

// A valid entry with this header and no records, for entries that are damaged on every replica
// (docs/internals/formats.md, "Lost batches"). One without offsets is a plain barrier.
Entry MakePlaceholder(EntryHeader header, WallTime max_timestamp);
bool IsPlaceholder(const Entry& entry);
// The GapError for a reader that reaches the placeholder.
absl::Status PlaceholderError(const Entry& placeholder);

// The same Data entry without its records. It gives the same derived state.
Entry WithoutRecords(const Entry& entry);

}  // namespace varve::storage

#endif  // VARVE_STORAGE_LOST_ENTRIES_H_
