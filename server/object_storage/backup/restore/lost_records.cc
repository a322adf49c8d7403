#include "server/object_storage/backup/restore/lost_records.h"

#include <algorithm>
#include <cstdint>

#include "common/base/error.h"
#include "common/record/record_batch_thin.h"

namespace varve::server {

LossReport AboutPartition(const LossReport& report, const std::string& name) {
  if (!report) return {};
  return [report, name](const std::string& loss) { report(StrCat(name, ": ", loss)); };
}

std::string LostOffsets(Offset from, Offset to, const absl::Status& why) {
  return StrCat("offsets ", from, " to ", to - 1, " are lost (", MessageOf(why), ")");
}

std::vector<Entry> FillerEntries(EntryHeader range) {
  range.flags = kEntryFlagCompacted;
  range.term = std::max(range.term, Term(1));
  range.kind = range.last_offset < range.base_offset ? EntryKind::kBarrier : EntryKind::kData;
  if (range.kind == EntryKind::kBarrier) return {FrameBuffer::Copy("").Seal(range)};
  std::vector<Entry> entries;
  while (range.base_offset <= range.last_offset) {
    const int64_t delta = std::min<int64_t>(range.last_offset - range.base_offset, INT32_MAX - 1);
    EntryHeader header = range;
    header.last_offset = range.base_offset + delta;
    if (header.last_offset < range.last_offset || header.last_index < header.first_index)
      header.last_index = header.first_index;
    entries.push_back(
        FrameBuffer::Copy(EmptyRecordBatch(static_cast<int32_t>(delta))).Seal(header));
    range.base_offset = header.next_offset();
    range.first_index = header.last_index + 1;
  }
  return entries;
}

}  // namespace varve::server
