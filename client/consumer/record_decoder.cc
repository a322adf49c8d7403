#include "client/consumer/record_decoder.h"

#include <algorithm>
#include <span>
#include <utility>
#include <vector>

#include "client/core/status_mapping.h"
#include "common/record/record_batch.h"

namespace varve::client {
namespace {

// What the records of one call of DecodeBatches point into.
struct DecodedBytes : RecordsAccess::Owner {
  std::shared_ptr<const TopicPartition> partition = {};
  std::vector<std::shared_ptr<const std::string>> buffers = {};
  std::vector<std::vector<HeaderView>> headers = {};
};

struct Sink {
  DecodedBytes* bytes;
  int64_t from;
  int64_t until;
  Records* out;
  bool* compacted;

  void Take(const RecordView& view);
  std::span<const HeaderView> TakeHeaders(const RecordView& view);
  Status TakeBatch(const RecordBatchView& batch);
};

void Sink::Take(const RecordView& view) {
  const int64_t offset = view.offset.value();
  if (offset < from || offset >= until) return;
  // The conversion builds the record in its place, which saves a move of each field.
  struct InPlace {
    Sink& sink;
    const RecordView& view;
    operator ReadRecord() const {  // NOLINT(google-explicit-constructor)
      DecodedBytes* owner = sink.bytes;
      return {RecordsAccess::Field(std::string_view(owner->partition->topic), owner),
              owner->partition->partition,
              view.offset.value(),
              view.timestamp.value(),
              RecordsAccess::Field(view.key, owner),
              RecordsAccess::Field(view.value, owner),
              view.headers.empty() ? OwnedHeaders()
                                   : RecordsAccess::Field(sink.TakeHeaders(view), owner)};
    }
  };
  RecordsAccess::records(*out).emplace_back(InPlace{*this, view});
}

std::span<const HeaderView> Sink::TakeHeaders(const RecordView& view) {
  std::vector<HeaderView>& headers = bytes->headers.emplace_back();
  headers.reserve(view.headers.size());
  for (const RecordHeaderView& header : view.headers) {
    headers.push_back(
        {RecordsAccess::Field(header.key, bytes), RecordsAccess::Field(header.value, bytes)});
  }
  return headers;
}

Status Sink::TakeBatch(const RecordBatchView& batch) {
  if (batch.last_offset().value() < from || batch.base_offset().value() >= until) return {};
  if (!batch.crc_ok()) {
    return Error(Reason::CORRUPT_BATCH, "the batch at offset ", batch.base_offset(),
                 " fails its CRC");
  }
  if (batch.is_control()) return {};
  if (batch.record_count() <= batch.last_offset_delta()) *compacted = true;
  RecordBatchView plain = batch;
  if (batch.codec() != Codec::kNone) {
    auto expanded = DecompressRecordBatch(batch, limits::kMaxDecompressedBatchBytes);
    if (!expanded.ok()) return FromAbsl(expanded.status());
    auto kept = std::make_shared<const std::string>(std::move(expanded).value());
    auto parsed = RecordBatchView::Parse(*kept);
    if (!parsed.ok()) return FromAbsl(parsed.status());
    plain = *parsed;
    bytes->buffers.push_back(std::move(kept));
  }
  // A record has at least 7 bytes, whatever count its batch claims.
  const size_t count = std::min<size_t>(plain.record_count(), plain.bytes().size() / 7);
  std::vector<ReadRecord>& records = RecordsAccess::records(*out);
  if (records.size() + count > records.capacity())
    records.reserve(std::max(records.size() + count, 2 * records.capacity()));
  RecordBatchReader reader(plain);
  while (const RecordView* record = reader.Next()) Take(*record);
  return FromAbsl(reader.status());
}

}  // namespace

Status DecodeBatches(std::shared_ptr<const std::string> batches,
                     std::shared_ptr<const TopicPartition> partition, int64_t from, int64_t until,
                     Records* out, bool* compacted) {
  std::string_view rest = *batches;
  auto* bytes = RecordsAccess::NewOwner<DecodedBytes>(*out);
  bytes->partition = std::move(partition);
  bytes->buffers.push_back(std::move(batches));
  Sink sink{bytes, from, until, out, compacted};
  while (!rest.empty()) {
    auto batch = RecordBatchView::ParsePrefix(rest);
    if (!batch.ok()) return FromAbsl(batch.status());
    const size_t before = RecordsAccess::records(*out).size();
    if (Status status = sink.TakeBatch(*batch); !status.ok()) {
      RecordsAccess::records(*out).resize(before);
      return status;
    }
    rest.remove_prefix(batch->bytes().size());
  }
  return {};
}

}  // namespace varve::client
