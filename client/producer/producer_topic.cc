#include "client/producer/producer_topic.h"

#include <utility>

#include "client/core/callbacks.h"
#include "client/core/records_access.h"
#include "client/core/status_mapping.h"
#include "common/base/murmur2.h"

namespace varve::client {
namespace {

// Refused records refresh the topic's metadata at most this often.
constexpr Nanos kRefusalInterval = 100 * kMillisecond;

}  // namespace

WaitingRecord WaitingRecord::Copy(const RecordRef& record) {
  WaitingRecord out;
  out.partition = record.partition;
  if (record.key) out.key.emplace(*record.key);
  if (record.value) out.value.emplace(*record.value);
  out.headers = record.headers;
  out.timestamp_ms =
      record.timestamp_ms == kTimestampNow ? RealClock().Wall().value() : record.timestamp_ms;
  return out;
}

ProducerPartition* ProducerTopic::Choose(const RecordRef& record, Status* status) {
  std::shared_lock lock(partitions_mutex_);
  const auto count = static_cast<uint32_t>(partitions_.size());
  std::optional<uint32_t> partition = record.partition;
  if (!partition && partitioner_ != nullptr) {
    try {
      partition = (*partitioner_)(RecordsAccess::Lend(record), count);
    } catch (...) {
      *status = CaughtException("the partitioner");
      return nullptr;
    }
  }
  if (partition) {
    if (*partition < count) return partitions_[*partition].get();
    *status = Error(Reason::UNKNOWN_PARTITION, "topic \"", name_, "\" has ", count,
                    " partitions, and no partition ", *partition);
    return nullptr;
  }
  if (record.key) return partitions_[PartitionForKey(*record.key, count)].get();
  return partitions_[sticky_ % count].get();
}

void ProducerTopic::CountSticky(size_t bytes, size_t batch_bytes) {
  if (sticky_bytes_.fetch_add(bytes) + bytes < batch_bytes) return;
  sticky_bytes_ = 0;
  ++sticky_;
}

ProducerTopic::Added ProducerTopic::Add(const RecordRef& record, MonoTime now, MonoTime deadline,
                                        size_t charged, DeliveryCallback& callback,
                                        size_t batch_bytes, const RecordOrigin& origin) {
  if (!resolved_) {
    std::lock_guard lock(mutex_);
    if (closed_) return {Closed("producer")};
    if (!resolved_) {
      WaitingRecord waiting = WaitingRecord::Copy(record);
      waiting.charged = charged;
      waiting.deadline = deadline;
      waiting.callback = std::move(callback);
      waiting.run = OriginRun(origin, 1);
      waiting_.push_back(std::move(waiting));
      return {Status(), nullptr, !std::exchange(resolving_, true)};
    }
  }
  Added added;
  ProducerPartition* partition = Choose(record, &added.status);
  // Who names a partition that is not known here may know better.
  const Nanos interval = partition == nullptr ? kRefusalInterval : kResolveInterval;
  added.resolve = now - resolved_at_.load() >= interval;
  if (added.resolve) resolved_at_ = now;
  if (partition == nullptr) return added;
  auto [status, wake] = partition->queue.Append(record, now, charged, callback, origin);
  // The topic's settings may have changed since they refused the record.
  if (!status.ok() && now - resolved_at_.load() >= kRefusalInterval) {
    added.resolve = true;
    resolved_at_ = now;
  }
  if (status.ok() && !record.partition && !record.key) CountSticky(charged, batch_bytes);
  return {std::move(status), wake ? partition : nullptr, added.resolve};
}

const std::vector<std::unique_ptr<ProducerPartition>>& ProducerTopic::partitions() const {
  static const std::vector<std::unique_ptr<ProducerPartition>> none;
  return resolved_ ? partitions_ : none;
}

std::vector<ProducerPartition*> ProducerTopic::Resolve(uint32_t partitions,
                                                       const PartitionQueue::Limits& limits,
                                                       MonoTime now,
                                                       std::vector<Refused>* refused) {
  std::lock_guard lock(mutex_);
  std::vector<ProducerPartition*> wake;
  if (closed_) return wake;
  resolved_at_ = now;
  for (const auto& partition : partitions_) partition->queue.SetLimits(limits);
  for (auto i = static_cast<uint32_t>(partitions_.size()); i < partitions; ++i) {
    std::lock_guard growing(partitions_mutex_);
    partitions_.push_back(std::make_unique<ProducerPartition>(*this, i, limits, window_));
  }
  for (WaitingRecord& waiting : waiting_) {
    Status status;
    const RecordRef view{name_,         waiting.partition, waiting.key,
                         waiting.value, waiting.headers,   waiting.timestamp_ms};
    ProducerPartition* partition = Choose(view, &status);
    if (partition != nullptr) {
      auto appended =
          partition->queue.Append(view, now, waiting.charged, waiting.callback, waiting.run.origin);
      if (appended.wake) wake.push_back(partition);
      status = std::move(appended.status);
      if (status.ok() && !view.partition && !view.key) {
        CountSticky(waiting.charged, limits.batch_bytes);
      }
    }
    if (!status.ok()) refused->push_back({std::move(waiting), std::move(status)});
  }
  waiting_.clear();
  resolving_ = false;
  resolved_ = true;
  return wake;
}

std::vector<WaitingRecord> ProducerTopic::TakeWaiting() {
  std::lock_guard lock(mutex_);
  std::vector<WaitingRecord> out(std::make_move_iterator(waiting_.begin()),
                                 std::make_move_iterator(waiting_.end()));
  waiting_.clear();
  resolving_ = false;
  return out;
}

std::vector<WaitingRecord> ProducerTopic::TakeExpired(MonoTime now) {
  std::lock_guard lock(mutex_);
  std::vector<WaitingRecord> out;
  while (!waiting_.empty() && waiting_.front().deadline <= now) {
    out.push_back(std::move(waiting_.front()));
    waiting_.pop_front();
  }
  return out;
}

bool ProducerTopic::GiveUpIfIdle() {
  std::lock_guard lock(mutex_);
  if (waiting_.empty()) resolving_ = false;
  return waiting_.empty();
}

std::optional<MonoTime> ProducerTopic::OldestDeadline() {
  std::lock_guard lock(mutex_);
  if (waiting_.empty()) return std::nullopt;
  return waiting_.front().deadline;
}

void ProducerTopic::Retire() {
  retired_ = true;
  Close();
}

void ProducerTopic::Close() {
  std::lock_guard lock(mutex_);
  closed_ = true;
  for (const auto& partition : partitions_) partition->queue.Close();
}

}  // namespace varve::client
