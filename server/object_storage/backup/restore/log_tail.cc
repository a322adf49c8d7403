#include "server/object_storage/backup/restore/log_tail.h"

#include <string>
#include <utility>

#include "common/base/error.h"
#include "server/object_storage/backup/restore/lost_records.h"

namespace varve::server {
namespace {

constexpr size_t kTailBatchBytes = size_t{256} << 10;

}  // namespace

void LogTail::Add(EntryKind kind, std::string_view payload, uint32_t records, uint64_t indices) {
  EntryHeader header;
  header.kind = kind;
  header.flags = indices > 1 ? kEntryFlagCompacted : 0;
  header.group = group_;
  header.first_index = end_.last_index + 1;
  header.last_index = end_.last_index + indices;
  header.term = term_;
  header.base_offset = end_.next_offset;
  header.last_offset = end_.next_offset + records - 1;
  header.append_time = end_.append_time;
  entries_.push_back(FrameBuffer::Copy(payload).Seal(header));
  end_ = {header.last_index, term_, header.next_offset(), header.append_time};
}

void LogTail::AddGap(int64_t offsets) {
  EntryHeader range;
  range.group = group_;
  range.first_index = range.last_index = end_.last_index + 1;
  range.term = term_;
  range.base_offset = end_.next_offset;
  range.last_offset = end_.next_offset + offsets - 1;
  range.append_time = end_.append_time;
  for (Entry& entry : FillerEntries(range)) {
    end_ = {entry.header.last_index, term_, entry.header.next_offset(), end_.append_time};
    entries_.push_back(std::move(entry));
  }
}

absl::Status LogTail::AddChanges(const std::vector<KeyedChange>& changes) {
  std::vector<KeyedChange> batch;
  size_t bytes = 0;
  for (const KeyedChange& change : changes) {
    batch.push_back(change);
    bytes += change.key.size() + (change.value ? change.value->size() : 0);
    if (bytes < kTailBatchBytes && &change != &changes.back()) continue;
    VARVE_ASSIGN_OR_RETURN(const std::string payload, EncodeKeyedBatch(batch, end_.append_time));
    Add(EntryKind::kData, payload, static_cast<uint32_t>(batch.size()));
    batch.clear();
    bytes = 0;
  }
  return absl::OkStatus();
}

}  // namespace varve::server
