#include "server/service/sent_records.h"

#include <functional>
#include <optional>
#include <string_view>

#include "common/base/limits.h"

namespace varve::server {
namespace {

// Takes a PlainRecord or a RecordView.
template <class AnyRecord>
uint64_t HashRecordContent(const AnyRecord& record) {
  constexpr uint64_t kOddMultiplier = 0x9e3779b97f4a7c15;
  uint64_t hash = 1;
  const auto add = [&hash](std::optional<std::string_view> field) {
    hash = hash * kOddMultiplier + (field ? std::hash<std::string_view>()(*field) + 1 : 0);
  };
  add(record.key);
  add(record.value);
  for (const auto& [key, value] : record.headers) {
    add(key);
    add(value);
  }
  return hash;
}

}  // namespace

SentRecords::SentRecords(const std::vector<PlainRecord>& records) {
  digests_.reserve(records.size());
  for (const PlainRecord& record : records)
    digests_.push_back({HashRecordContent(record), record.timestamp_ms});
}

SentRecords::Match SentRecords::Compare(const RecordBatchView& stored, Offset first) const {
  const bool keeps_timestamps = stored.timestamp_type() == TimestampType::kCreateTime;
  RecordBatchReader reader(stored);
  reader.SkipRecordsAbove(limits::kMaxBatchBytes);  // No plain record is that large.
  Match match = Match::kUnknown;
  while (const RecordView* record = reader.Next()) {
    const int64_t index = record->offset - first;
    if (index < 0 || index >= int64_t{size()}) continue;
    const Digest& sent = digests_[static_cast<size_t>(index)];
    if (reader.skipped_bytes() != 0 || sent.content != HashRecordContent(*record))
      return Match::kDifferent;
    if (keeps_timestamps && sent.timestamp_ms != 0 &&
        record->timestamp != WallTime(sent.timestamp_ms))
      return Match::kDifferent;
    match = Match::kSame;
  }
  return reader.status().ok() ? match : Match::kUnknown;
}

}  // namespace varve::server
