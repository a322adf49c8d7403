#include "tests/storage/log/keyed_log.h"

#include <gtest/gtest.h>

#include "common/base/strings.h"
#include "common/record/record_batch_builder.h"

namespace varve::storage {
namespace {

template <class Visit>
void ForEachRecord(const Entry& entry, Visit visit) {
  if (entry.header.kind != EntryKind::kData) return;
  RecordBatchReader reader(*RecordBatchView::Parse(entry.payload()));
  while (const RecordView* record = reader.Next()) visit(*record);
  EXPECT_TRUE(reader.status().ok()) << reader.status();
}

}  // namespace

Entry KeyedEntry(GroupId group, const LogEnd& end, Term term,
                 const std::vector<KeyedRecord>& records, int64_t age,
                 const ProducerPair& transaction) {
  EntryHeader header;
  header.group = group;
  header.first_index = header.last_index = end.last_index + 1;
  header.term = term;
  header.base_offset = end.next_offset;
  header.last_offset = end.next_offset + (static_cast<int64_t>(records.size()) - 1);
  header.append_time = end.append_time + age;
  // Every other batch is compressed.
  BatchOptions options;
  if (header.first_index.value() % 2 == 0) options.codec = Codec::kLz4;
  if (transaction.exists()) {
    options.producer_id = transaction.producer;
    options.producer_epoch = transaction.epoch;
    options.base_sequence = 0;
    options.transactional = true;
  }
  RecordBatchBuilder builder(options);
  for (const KeyedRecord& record : records) {
    std::optional<std::string_view> value;
    if (record.value) value = *record.value;
    EXPECT_TRUE(builder.Add(header.append_time, std::string_view(record.key), value).ok());
  }
  return FrameBuffer::Copy(builder.Build().value()).Seal(header);
}

Entry MarkerEntry(GroupId group, const LogEnd& end, Term term, const ProducerPair& transaction,
                  TransactionOutcome outcome) {
  EntryHeader header = KeyedEntry(group, end, term, {{"marker", "1"}}).header;
  return FrameBuffer::Copy(EncodeMarker({transaction, outcome, 1}, header.append_time))
      .Seal(header);
}

Fold FoldOf(const std::vector<Entry>& entries, Index through,
            const std::set<ProducerPair>& without) {
  Fold out;
  for (const Entry& entry : entries) {
    if (entry.header.first_index > through) break;
    if (entry.header.kind != EntryKind::kData) continue;
    const RecordBatchView batch = *RecordBatchView::Parse(entry.payload());
    if (batch.is_control() || without.contains({batch.producer_id(), batch.producer_epoch()}))
      continue;
    ForEachRecord(entry, [&](const RecordView& record) {
      const std::string key(record.key.value_or(""));
      if (record.value) {
        out[key] = *record.value;
      } else {
        out.erase(key);
      }
    });
  }
  return out;
}

std::vector<Offset> OffsetsOf(const std::vector<Entry>& entries) {
  std::vector<Offset> out;
  for (const Entry& entry : entries)
    ForEachRecord(entry, [&](const RecordView& record) { out.push_back(record.offset); });
  return out;
}

std::string WhyNotWhole(const std::vector<Entry>& entries) {
  for (size_t i = 0; i < entries.size(); ++i) {
    const EntryHeader& header = entries[i].header;
    const auto verified = VerifyEntryFrame(entries[i].frame.view());
    if (!verified.ok()) return std::string(MessageOf(verified.status()));
    if (*verified != header) return StrCat("entry ", header.first_index, " says otherwise");
    if (i == 0) continue;
    const EntryHeader& before = entries[i - 1].header;
    if (header.first_index != before.last_index + 1 || header.base_offset != before.next_offset() ||
        header.term < before.term || header.append_time < before.append_time)
      return StrCat("entry ", header.first_index, " does not follow ", before.last_index);
  }
  return "";
}

}  // namespace varve::storage
