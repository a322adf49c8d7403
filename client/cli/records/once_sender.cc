#include "client/cli/records/once_sender.h"

#include <utility>

namespace varve::cli {
namespace {

constexpr size_t kMostWaitingRecords = 1'000;
constexpr size_t kMostWaitingBytes = size_t{1} << 20;

}  // namespace

OnceSender::OnceSender(IndexedTopic topic, DeliveryLedger& ledger)
    : topic_(std::move(topic)), ledger_(ledger), thread_([this] { Run(); }) {}

OnceSender::~OnceSender() {
  const std::lock_guard lock(mutex_);
  closed_ = true;
  changed_.notify_all();
}

Status OnceSender::Add(const RecordView& record, DeliveryCallback on_delivery) {
  IdentifiedRecord copy{.key = std::optional<std::string>(record.key),
                        .value = std::optional<std::string>(record.value),
                        .timestamp_ms = record.timestamp_ms};
  size_t bytes = record.key.value_or("").size() + record.value.value_or("").size();
  for (const HeaderView& header : record.headers) {
    bytes += header.key.size() + header.value.value_or("").size();
    if (header.key == kIdHeader) {
      copy.id = header.value.value_or("");
    } else {
      copy.headers.Add(header.key, header.value);
    }
  }
  if (copy.id.empty())
    return UsageError("the record has no id", "Give each line an \"id\", or use --id.");
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [this] {
    return waiting_.records.size() < kMostWaitingRecords && waiting_.bytes < kMostWaitingBytes;
  });
  waiting_.records.push_back(std::move(copy));
  waiting_.callbacks.push_back(std::move(on_delivery));
  waiting_.bytes += bytes;
  changed_.notify_all();
  return Status();
}

void OnceSender::Run() {
  while (true) {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [this] { return closed_ || !waiting_.records.empty(); });
    if (waiting_.records.empty()) return;
    const Batch batch = std::exchange(waiting_, {});
    changed_.notify_all();
    lock.unlock();
    Send(batch);
  }
}

void OnceSender::Send(const Batch& batch) {
  const std::vector<Result<StoredOnce>> results =
      failure_.ok() ? topic_.SendEachOnce(batch.records)
                    : std::vector<Result<StoredOnce>>(batch.records.size(), failure_);
  for (size_t i = 0; i < results.size(); ++i) {
    const StoredOnce stored = results[i].ok() ? *results[i] : StoredOnce{.offset = -1};
    if (failure_.ok()) failure_ = results[i].status();
    if (stored.duplicate) ledger_.NoteDuplicate();
    batch.callbacks[i](
        {.partition = stored.partition, .offset = stored.offset, .status = results[i].status()});
  }
}

}  // namespace varve::cli
