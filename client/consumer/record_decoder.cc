#include "client/consumer/record_decoder.h"

#include <algorithm>
#include <memory_resource>
#include <span>
#include <utility>
#include <vector>

#include "client/core/status_mapping.h"

namespace varve::client {
namespace {

// A batch up to this size is decompressed at once, which saves a copy of each record.
constexpr size_t kWholeBatchBytes = 2 * limits::kMiB;

// What the records of one part point into.
struct DecodedBytes : RecordsAccess::Owner {
  std::shared_ptr<const TopicPartition> partition = {};
  std::vector<std::shared_ptr<const std::string>> buffers = {};
  std::vector<std::vector<HeaderView>> headers = {};
  std::unique_ptr<std::pmr::monotonic_buffer_resource> copies = {};  // from a large batch
};

}  // namespace

// Collects the records of one part.
class BatchDecoder::Sink {
 public:
  Sink(DecodedBytes* bytes, int64_t from, int64_t until, Records* out)
      : bytes_(bytes), from_(from), until_(until), records_(RecordsAccess::records(*out)) {}

  Part& part() { return part_; }
  [[nodiscard]] bool Wants(int64_t first, int64_t last) const {
    return last >= from_ && first < until_;
  }
  // Takes all records of a batch without compression whose bytes are kept, or none.
  Status TakeBatch(const RecordBatchView& batch);
  Status TakeDecompressed(std::string batch);
  void TakeCopy(const RecordView& view);

 private:
  // `keep` returns the bytes of a field at a place that lives as long as bytes_.
  template <class Keep>
  void Take(const RecordView& view, const Keep& keep);

  DecodedBytes* const bytes_;
  const int64_t from_;
  const int64_t until_;
  std::vector<ReadRecord>& records_;
  Part part_;
};

template <class Keep>
void BatchDecoder::Sink::Take(const RecordView& view, const Keep& keep) {
  if (!Wants(view.offset.value(), view.offset.value())) return;
  std::span<const HeaderView> headers;
  if (!view.headers.empty()) {
    std::vector<HeaderView>& list = bytes_->headers.emplace_back();
    list.reserve(view.headers.size());
    for (const RecordHeaderView& header : view.headers) {
      list.push_back({RecordsAccess::Field(*keep(header.key), bytes_),
                      RecordsAccess::Field(keep(header.value), bytes_)});
    }
    headers = list;
  }
  // The conversion builds the record in its place, which saves a move of each field.
  struct InPlace {
    DecodedBytes* owner;
    const RecordView& view;
    const Keep& keep;
    std::span<const HeaderView> headers;
    operator ReadRecord() const {  // NOLINT(google-explicit-constructor)
      return {RecordsAccess::Field(std::string_view(owner->partition->topic), owner),
              owner->partition->partition,
              view.offset.value(),
              view.timestamp.value(),
              RecordsAccess::Field(keep(view.key), owner),
              RecordsAccess::Field(keep(view.value), owner),
              headers.empty() ? OwnedHeaders() : RecordsAccess::Field(headers, owner)};
    }
  };
  records_.emplace_back(InPlace{bytes_, view, keep, headers});
}

Status BatchDecoder::Sink::TakeBatch(const RecordBatchView& batch) {
  const size_t before = records_.size();
  // A record has at least 7 bytes, whatever count its batch claims.
  const size_t count = std::min<size_t>(batch.record_count(), batch.bytes().size() / 7);
  if (before + count > records_.capacity())
    records_.reserve(std::max(before + count, 2 * records_.capacity()));
  RecordBatchReader reader(batch);
  while (const RecordView* record = reader.Next())
    Take(*record, [](const std::optional<std::string_view>& field) { return field; });
  if (!reader.status().ok()) records_.resize(before);
  return FromAbsl(reader.status());
}

Status BatchDecoder::Sink::TakeDecompressed(std::string batch) {
  part_.decompressed_bytes += batch.size();
  bytes_->buffers.push_back(std::make_shared<const std::string>(std::move(batch)));
  const auto parsed = RecordBatchView::Parse(*bytes_->buffers.back());
  return parsed.ok() ? TakeBatch(*parsed) : FromAbsl(parsed.status());
}

void BatchDecoder::Sink::TakeCopy(const RecordView& view) {
  if (!Wants(view.offset.value(), view.offset.value())) return;
  if (!bytes_->copies) bytes_->copies = std::make_unique<std::pmr::monotonic_buffer_resource>();
  part_.decompressed_bytes += sizeof(ReadRecord) + view.headers.size() * sizeof(HeaderView);
  Take(view, [this](std::optional<std::string_view> field) -> std::optional<std::string_view> {
    if (!field) return field;
    if (field->empty()) return "";
    auto* copy = static_cast<char*>(bytes_->copies->allocate(field->size(), 1));
    part_.decompressed_bytes += field->copy(copy, field->size());
    return std::string_view(copy, field->size());
  });
}

BatchDecoder::Part BatchDecoder::Decode(int64_t from, int64_t until, size_t max_bytes,
                                        Records* out) {
  auto* bytes = RecordsAccess::NewOwner<DecodedBytes>(*out);
  bytes->partition = partition_;
  bytes->buffers.push_back(batches_);
  Sink sink(bytes, from, until, out);
  Part& part = sink.part();
  while (part.status.ok() && (large_batch_ || !rest_.empty()) && next_offset_ < until) {
    if (part.decompressed_bytes >= max_bytes) {
      part.next_offset = std::max(next_offset_, from);
      break;
    }
    part.status = large_batch_ ? TakeFromLargeBatch(sink, max_bytes) : TakeNextBatch(sink);
  }
  return std::move(part);
}

Status BatchDecoder::TakeNextBatch(Sink& sink) {
  const auto batch = RecordBatchView::ParsePrefix(rest_);
  if (!batch.ok()) return FromAbsl(batch.status());
  rest_.remove_prefix(batch->bytes().size());
  if (!sink.Wants(batch->base_offset().value(), batch->last_offset().value())) return {};
  if (!batch->crc_ok()) {
    return Error(Reason::CORRUPT_BATCH, "the batch at offset ", batch->base_offset(),
                 " fails its CRC");
  }
  if (batch->is_control()) return {};
  if (batch->record_count() <= batch->last_offset_delta()) sink.part().compacted = true;
  next_offset_ = batch->last_offset().value() + 1;
  if (batch->codec() == Codec::kNone) return sink.TakeBatch(*batch);
  auto whole = DecompressRecordBatch(*batch, kWholeBatchBytes);
  if (whole.ok()) return sink.TakeDecompressed(*std::move(whole));
  if (ReasonOf(whole.status()) != Reason::BATCH_TOO_LARGE) return FromAbsl(whole.status());
  next_offset_ = batch->base_offset().value();
  large_batch_.emplace(*batch);
  return {};
}

Status BatchDecoder::TakeFromLargeBatch(Sink& sink, size_t max_bytes) {
  while (const RecordView* record = large_batch_->Next()) {
    sink.TakeCopy(*record);
    next_offset_ = record->offset.value() + 1;
    if (sink.part().decompressed_bytes >= max_bytes) return {};
  }
  Status status = FromAbsl(large_batch_->status());
  large_batch_.reset();
  return status;
}

}  // namespace varve::client
