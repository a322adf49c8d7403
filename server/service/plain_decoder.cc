#include "server/service/plain_decoder.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/base/text.h"
#include "common/record/record_batch.h"
#include "server/service/batch_intake.h"

namespace varve::server {
namespace {

// More than a record or header takes on the wire besides its bytes.
constexpr size_t kRecordOverhead = 40;

size_t PlainBytes(const RecordView& record) {
  size_t bytes = kRecordOverhead + (record.key ? record.key->size() : 0) +
                 (record.value ? record.value->size() : 0);
  for (const RecordHeaderView& header : record.headers)
    bytes += kRecordOverhead + header.key.size() + (header.value ? header.value->size() : 0);
  return bytes;
}

// CheckBatch refuses both kinds of record, but a mirror or an older release may have stored one.
absl::Status CheckPlainForm(const RecordView& record, size_t skipped_bytes) {
  if (skipped_bytes != 0)
    return MakeError(Reason::RECORD_UNREADABLE, "the record at offset ", record.offset, " has ",
                     skipped_bytes, " bytes, and a plain record has at most ", kMaxRecordBytes,
                     "; the next offset is ", record.offset + 1);
  for (const RecordHeaderView& header : record.headers)
    if (!IsUtf8(header.key))
      return MakeError(Reason::RECORD_UNREADABLE, "the record at offset ", record.offset,
                       " has the header key ", QuoteText(header.key),
                       ", which is not UTF-8; the next offset is ", record.offset + 1);
  return absl::OkStatus();
}

// The records before the fault are delivered first; the next Fetch then begins at the fault.
bool StopAtFault(absl::Status fault, Offset next_offset, FetchResult* result) {
  if (!result->records.empty()) return false;
  SetErrorDetail("next_offset", StrCat(next_offset), &fault);
  if (ReasonOf(fault) == Reason::RECORD_UNREADABLE) result->next_offset = next_offset;
  result->status = std::move(fault);
  return false;
}

bool StopAtDamage(const Entry& entry, const absl::Status& why, FetchResult* result) {
  return StopAtFault(MakeError(Reason::DATA_LOSS, "a stored batch at offset ",
                               entry.header.base_offset, " does not decode: ", MessageOf(why)),
                     entry.header.next_offset(), result);
}

}  // namespace

PlainRecord ToPlain(const RecordView& record) {
  PlainRecord out;
  out.offset = record.offset;
  out.timestamp_ms = record.timestamp.value();
  if (record.key) out.key = std::string(*record.key);
  if (record.value) out.value = std::string(*record.value);
  for (const RecordHeaderView& header : record.headers)
    out.headers.emplace_back(
        std::string(header.key),
        header.value ? std::optional(std::string(*header.value)) : std::nullopt);
  return out;
}

PlainDecoder::PlainDecoder(size_t max_bytes, const FetchReply& reply)
    : max_bytes_(max_bytes),
      partitions_left_(static_cast<size_t>(std::ranges::count_if(
          reply.results, [](const FetchResult& result) { return !result.entries.empty(); }))) {}

size_t PlainDecoder::Decode(const FetchPartition& asked, FetchResult* result) {
  const std::vector<Entry> entries = std::exchange(result->entries, {});
  if (entries.empty()) return 0;
  const size_t left = max_bytes_ - std::min(bytes_, max_bytes_);
  const size_t share =
      asked.max_bytes == 0 ? left / partitions_left_ : std::min<size_t>(asked.max_bytes, left);
  --partitions_left_;
  const size_t until_bytes = bytes_ + share;
  const Offset end = std::exchange(result->next_offset, asked.offset);
  size_t stored = 0;
  for (const Entry& entry : entries) {
    const size_t before = result->records.size();
    const bool more = DecodeBatch(entry, until_bytes, result);
    if (const size_t taken = result->records.size() - before; taken > 0)
      stored += entry.header.payload_bytes * taken / std::max<size_t>(RecordsIn(entry), taken);
    if (!more) return stored;
  }
  result->next_offset = end;
  return stored;
}

bool PlainDecoder::DecodeBatch(const Entry& entry, size_t until_bytes, FetchResult* result) {
  if (bytes_ >= max_bytes_) return false;
  const auto batch = RecordBatchView::Parse(entry.payload());
  if (!batch.ok()) return StopAtDamage(entry, batch.status(), result);
  RecordBatchReader reader(*batch);
  reader.SkipRecordsAbove(kMaxRecordBytes);
  while (const RecordView* record = reader.Next()) {
    if (record->offset < result->next_offset) continue;
    if (absl::Status fault = CheckPlainForm(*record, reader.skipped_bytes()); !fault.ok())
      return StopAtFault(std::move(fault), record->offset + 1, result);
    const size_t size = PlainBytes(*record);
    // The first record of a partition may exceed its part, the first of the reply any limit.
    if (bytes_ > 0 && bytes_ + size > (result->records.empty() ? max_bytes_ : until_bytes))
      return false;
    bytes_ += size;
    result->records.push_back(ToPlain(*record));
    result->next_offset = record->offset + 1;
  }
  if (!reader.status().ok()) return StopAtDamage(entry, reader.status(), result);
  result->next_offset = entry.header.next_offset();
  return true;
}

}  // namespace varve::server
