#include "storage/restated_entries.h"

#include <charconv>
#include <string_view>

#include "common/base/bytes.h"
#include "common/base/error.h"
#include "common/record/record_batch.h"
#include "common/record/record_batch_layout.h"
#include "common/record/record_batch_thin.h"
#include "common/record/record_encoder.h"

namespace varve::storage {
namespace {

constexpr uint16_t kLostMessagesBit = 0x4000;
// Its value is the number of messages, a space, and their owner.
constexpr std::string_view kLostMessagesHeader = "lost";
constexpr size_t kMostNamedOwners = 20;

void CountLostMessages(const RecordView& record, std::map<std::string, uint64_t>* by_owner) {
  for (const RecordHeaderView& header : record.headers) {
    if (header.key != kLostMessagesHeader) continue;
    const std::string_view text = header.value.value_or("");
    uint64_t count = 0;
    std::from_chars(text.data(), text.data() + text.size(), count);
    (*by_owner)[std::string(text.substr(text.find(' ') + 1))] += count;
  }
}

}  // namespace

Entry MakeRestatedEntry(EntryHeader header, const RestatedRecords& records) {
  header.kind = EntryKind::kData;
  header.flags = header.last_index > header.first_index ? kEntryFlagCompacted : 0;
  const auto last_delta = static_cast<int32_t>(header.last_offset - header.base_offset);
  std::string batch = EmptyRecordBatch(last_delta);
  int32_t count = 0;
  for (auto at = records.lower_bound(header.base_offset);
       at != records.end() && at->first <= header.last_offset; ++at, ++count) {
    const RestatedRecord& record = at->second;
    const std::string loss = StrCat(record.lost_messages, " ", record.owner);
    std::vector<RecordHeaderView> headers;
    if (record.lost_messages > 0) {
      headers.push_back({kLostMessagesHeader, loss});
      StoreBig(batch.data() + batch_layout::kAttributesAt, kLostMessagesBit);
    }
    internal::NullableBytes value;
    if (record.value) value = *record.value;
    internal::AppendRecord(0, static_cast<int32_t>(at->first - header.base_offset), record.key,
                           value, headers, &batch);
  }
  StoreBig(batch.data() + batch_layout::kRecordCountAt, count);
  // This also sets the batch's length and checksum.
  return FrameBuffer::Copy(WidenRecordBatch(std::move(batch), last_delta)).Seal(header);
}

bool LacksMessages(const RecordView& record) {
  std::map<std::string, uint64_t> by_owner;
  CountLostMessages(record, &by_owner);
  return !by_owner.empty();
}

// Clients cannot write to internal logs, but they choose the attributes of other batches.
bool RecordsLostMessages(const Entry& entry) {
  return entry.header.kind == EntryKind::kData && entry.header.group < kFirstTopicGroup &&
         (LoadBig<uint16_t>(entry.payload().data() + batch_layout::kAttributesAt) &
          kLostMessagesBit) != 0;
}

absl::Status LostMessagesIn(const std::vector<Entry>& entries) {
  std::map<std::string, uint64_t> by_owner;
  for (const Entry& entry : entries) {
    if (!RecordsLostMessages(entry)) continue;
    VARVE_ASSIGN_OR_RETURN(const RecordBatchView batch, RecordBatchView::Parse(entry.payload()));
    RecordBatchReader reader(batch);
    while (const RecordView* record = reader.Next()) CountLostMessages(*record, &by_owner);
  }
  if (by_owner.empty()) return absl::OkStatus();
  std::string list;
  size_t named = 0;
  uint64_t others = 0;
  for (const auto& [owner, count] : by_owner) {
    if (named++ < kMostNamedOwners) {
      list += StrCat(list.empty() ? "" : ", ", count, " of ", owner);
    } else {
      others += count;
    }
  }
  if (others > 0) list += StrCat(", ", others, " of other queues");
  return MakeError(Reason::DATA_LOSS,
                   "messages were damaged on every replica, and are lost unless they had been "
                   "delivered: ",
                   list);
}

}  // namespace varve::storage
