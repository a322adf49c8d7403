#include "client/producer/partition_queue.h"

#include <algorithm>
#include <iterator>

#include "client/core/status_mapping.h"
#include "common/record/record_batch.h"

namespace varve::client {
namespace {

std::vector<RecordHeaderView> ToCommon(std::span<const HeaderView> headers) {
  std::vector<RecordHeaderView> out;
  out.reserve(headers.size());
  for (const HeaderView& header : headers) out.push_back({header.key, header.value});
  return out;
}

Status MissingKey(std::string_view topic) {
  return WithAdvice(Error(Reason::INVALID_BATCH, "the record has no key, but topic \"", topic,
                          "\" is compacted (cleanup.policy)"),
                    "Give every record a key.");
}

void DivideOrigins(const std::vector<OriginRun>& origins,
                   const std::vector<std::unique_ptr<ProducerBatch>>& parts) {
  auto part = parts.begin();
  uint32_t filled = 0;
  for (const OriginRun& run : origins) {
    for (uint32_t i = 0; i < run.records; ++i) {
      if (filled == (*part)->records) {
        ++part;
        filled = 0;
      }
      AppendOrigin(run.origin, (*part)->origins);
      ++filled;
    }
  }
}

}  // namespace

size_t RecordBound(const RecordRef& record) {
  size_t bound = RecordBatchBuilder::RecordBound(record.key, record.value);
  for (const HeaderView& header : record.headers) {
    bound += 2 * kMaxVarintBytes<int32_t> + header.key.size() +
             (header.value ? header.value->size() : 0);
  }
  return bound + kMaxVarintBytes<int32_t>;
}

Status ProducerBatch::Build() {
  if (bytes != nullptr) return {};
  auto built = builder.Build();
  if (!built.ok()) return FromAbsl(built.status());
  bytes = std::make_shared<const std::string>(std::move(built).value());
  return {};
}

std::vector<std::unique_ptr<ProducerBatch>> ProducerBatch::Split(size_t max_bytes) {
  const auto view = RecordBatchView::Parse(*bytes);
  if (records < 2 || !view.ok()) return {};
  std::vector<std::unique_ptr<ProducerBatch>> parts;
  RecordBatchReader reader(*view);
  std::vector<RecordHeaderView> headers;
  while (const RecordView* record = reader.Next()) {
    headers.clear();
    for (const RecordHeaderView& header : record->headers) headers.push_back(header);
    const size_t bound = RecordBatchBuilder::RecordBound(record->key, record->value, headers);
    if (parts.empty() || parts.back()->records == records / 2 ||
        parts.back()->builder.uncompressed_bytes() + bound > max_bytes)
      parts.push_back(std::make_unique<ProducerBatch>(options));
    if (!parts.back()->builder.Add(record->timestamp, record->key, record->value, headers).ok())
      return {};
    ++parts.back()->records;
  }
  if (!reader.status().ok()) return {};
  size_t first = 0;
  for (const auto& part : parts) {
    for (size_t i = first; i < std::min(first + part->records, callbacks.size()); ++i)
      part->callbacks.push_back(std::move(callbacks[i]));
    part->charged = charged * (first + part->records) / records - charged * first / records;
    part->created = created;
    part->deadline = deadline;
    part->failures = failures;
    first += part->records;
  }
  DivideOrigins(origins, parts);
  return parts;
}

PartitionQueue::Appended PartitionQueue::Append(const RecordRef& record, MonoTime now,
                                                size_t charged, DeliveryCallback& callback,
                                                const RecordOrigin& origin) {
  const size_t bound = RecordBound(record);
  const WallTime timestamp =
      record.timestamp_ms == kTimestampNow ? RealClock().Wall() : WallTime{record.timestamp_ms};
  std::vector<RecordHeaderView> headers;
  if (!record.headers.empty()) headers = ToCommon(record.headers);

  std::lock_guard lock(mutex_);
  if (closed_) return {Closed("producer"), false};
  if (limits_.requires_key && !record.key) return {MissingKey(record.topic), false};
  const auto fits = [&] {
    return !batches_.empty() && batches_.back()->records < limits::kMaxBatchRecords &&
           batches_.back()->builder.uncompressed_bytes() + bound <= limits_.batch_max_bytes;
  };
  const bool fresh = !fits();
  if (fresh) {
    auto batch = std::make_unique<ProducerBatch>(limits_.batch);
    batch->created = now;
    batch->deadline = now + limits_.delivery_timeout;
    batches_.push_back(std::move(batch));
  }
  ProducerBatch& batch = *batches_.back();
  if (absl::Status status = batch.builder.Add(timestamp, record.key, record.value, headers);
      !status.ok()) {
    if (fresh) batches_.pop_back();
    return {FromAbsl(status), false};
  }
  const size_t size = batch.builder.uncompressed_bytes();
  if (const size_t limit = std::max(limits_.topic_max_bytes, limits_.batch_max_bytes);
      size > limit) {
    batches_.pop_back();  // the record is alone in it: no other batch had room
    return {Error(Reason::BATCH_TOO_LARGE, "the record needs a batch of ", size,
                  " bytes, but max.message.bytes of topic \"", std::string_view(record.topic),
                  "\" is ", limit),
            false};
  }
  if (callback) {
    batch.callbacks.resize(batch.records);  // records before it that have none
    batch.callbacks.push_back(std::move(callback));
  }
  AppendOrigin(origin, batch.origins);
  ++batch.records;
  batch.charged += charged;
  const bool wake = asleep_ || (lingering_ && FullLocked());
  if (wake) asleep_ = lingering_ = false;
  return {Status(), wake};
}

void PartitionQueue::SetLimits(const Limits& limits) {
  std::lock_guard lock(mutex_);
  limits_ = limits;
}

size_t PartitionQueue::batch_max_bytes() {
  std::lock_guard lock(mutex_);
  return limits_.batch_max_bytes;
}

bool PartitionQueue::FullLocked() const {
  return !batches_.empty() &&
         (batches_.size() > 1 ||
          batches_.front()->builder.uncompressed_bytes() >= limits_.batch_bytes);
}

PartitionQueue::Waiting PartitionQueue::Look() {
  std::lock_guard lock(mutex_);
  lingering_ = false;
  if (batches_.empty()) {
    asleep_ = true;
    return {};
  }
  return {true, FullLocked(), batches_.front()->created, batches_.front()->deadline};
}

bool PartitionQueue::Linger() {
  std::lock_guard lock(mutex_);
  if (FullLocked()) return false;
  lingering_ = true;
  return true;
}

std::unique_ptr<ProducerBatch> PartitionQueue::TakeLocked() {
  if (batches_.empty()) return nullptr;
  std::unique_ptr<ProducerBatch> batch = std::move(batches_.front());
  batches_.pop_front();
  return batch;
}

std::unique_ptr<ProducerBatch> PartitionQueue::Take() {
  std::lock_guard lock(mutex_);
  return TakeLocked();
}

void PartitionQueue::PutBack(std::vector<std::unique_ptr<ProducerBatch>> batches) {
  std::lock_guard lock(mutex_);
  batches_.insert(batches_.begin(), std::move_iterator(batches.begin()),
                  std::move_iterator(batches.end()));
}

std::unique_ptr<ProducerBatch> PartitionQueue::TakeExpired(MonoTime now) {
  std::lock_guard lock(mutex_);
  if (batches_.empty() || batches_.front()->deadline > now) return nullptr;
  return TakeLocked();
}

void PartitionQueue::Close() {
  std::lock_guard lock(mutex_);
  closed_ = true;
}

}  // namespace varve::client
