#include "varve/producer.h"

#include <utility>

#include "client/core/blocking.h"
#include "client/core/status_mapping.h"
#include "client/producer/producer_core.h"
#include "client/producer/producer_durations.h"
#include "client/producer/waiting_sender.h"
#include "common/base/limits.h"

namespace varve {
namespace client {

Result<Delivery> SendAndWait(const ProducerCore& core,
                             const std::function<Status(DeliveryCallback)>& send) {
  if (core.InExecutor()) {
    return Error(Reason::INVALID_REQUEST,
                 "SendSync blocks, so it cannot be called from a callback");
  }
  if (Status status = core.client()->CheckCaller(); !status.ok()) return status;
  const auto answer = std::make_shared<Answer<Result<Delivery>>>();
  const Status accepted = send(WaitingSender{answer});
  if (!accepted.ok()) return accepted;
  // The report comes within the delivery timeout, unless a quota holds the record back or a
  // callback blocks the client's thread.
  while (true) {
    const uint64_t before = core.throttles();
    if (auto result = answer->Wait(ToNanos(core.delivery_timeout()) + 5 * kSecond))
      return *std::move(result);
    if (core.throttles() == before || StopRequested()) break;
  }
  if (StopRequested()) return Interrupted();
  return ErrorOfWrite(Error(Reason::DEADLINE_EXCEEDED, "no report within the delivery timeout"));
}

Status ProducerCore::SendForProgram(const RecordRef& record, DeliveryCallback callback) {
  Status status = Send(record, std::move(callback));
  return status.ok() ? status : NoteReturned(status);
}

Result<Delivery> ProducerCore::SendSync(const RecordRef& record) {
  Result<Delivery> sent = SendAndWait(
      *this, [&](DeliveryCallback callback) { return Send(record, std::move(callback)); });
  if (sent.ok()) return sent;
  return NoteReturned(sent.status());
}

}  // namespace client

inline namespace v0 {

using client::Error;
using client::ProducerCore;
using client::RecordRef;

Status ProducerOptions::Validate() const {
  const auto bad = [](const char* field, const char* what) {
    return Error(Reason::INVALID_CONFIG, field, ": ", what);
  };
  if (batch_bytes < 1024) return bad("batch_bytes", "must be at least 1024");
  if (batch_max_bytes < batch_bytes) return bad("batch_max_bytes", "must be at least batch_bytes");
  if (batch_max_bytes > limits::kMaxBatchBytes)
    return bad("batch_max_bytes", "must be at most 32 MiB");
  const ProducerOptions times = client::WithMaxRestored(*this);
  if (times.linger.count() < 0) return bad("linger", "must not be negative");
  if (buffer_bytes < batch_max_bytes)
    return bad("buffer_bytes", "must be at least batch_max_bytes");
  if (times.delivery_timeout.count() <= 0) return bad("delivery_timeout", "must be positive");
  if (client::ToNanos(times.delivery_timeout) < client::ToNanos(times.linger))
    return bad("delivery_timeout", "must be at least linger");
  if (static_cast<int>(compression) < 0 || static_cast<int>(compression) >= kCodecCount) {
    return bad("compression", "is not a known codec");
  }
  if (max_in_flight < 1 || max_in_flight > 5)
    return bad("max_in_flight", "must be between 1 and 5");
  return {};
}

Result<Producer> Producer::Create(const Client& client, ProducerOptions options) {
  return Create(client, std::move(options), {});
}

Result<Producer> Producer::Create(const Client& client, ProducerOptions options,
                                  ProducerHooks hooks) {
  if (Status status = options.Validate(); !status.ok()) return status;
  const bool holds_commits = options.holds_commits;
  auto core = std::make_shared<ProducerCore>(client.core_, std::move(options), std::move(hooks));
  if (holds_commits) core->HoldBackCommits();
  return Producer(std::move(core));
}

Producer::Producer(std::shared_ptr<ProducerCore> core) : core_(std::move(core)) {}
Producer::Producer(Producer&&) noexcept = default;
Producer& Producer::operator=(Producer&& other) noexcept {
  if (this != &other) {
    Producer old(std::move(*this));
    core_ = std::move(other.core_);
  }
  return *this;
}
Producer::~Producer() {
  if (!core_) return;
  core_->CloseAndReport();
  client::ReleaseHandle(core_, core_->client());
}

Status Producer::Send(const RecordRef& record, DeliveryCallback callback) {
  return core_->SendForProgram(record, std::move(callback));
}

void Producer::SetSpaceCallback(std::function<void()> callback) {
  core_->SetSpaceCallback(std::move(callback));
}

Result<Delivery> Producer::SendSync(const RecordRef& record) { return core_->SendSync(record); }

Status Producer::Flush(std::chrono::milliseconds timeout) {
  return core_->Flush(client::RestoreMax(timeout));
}
void Producer::FlushAsync(std::function<void(const Status&)> done) {
  core_->FlushAsync(std::move(done));
}
Status Producer::Close(std::chrono::milliseconds timeout) {
  return core_->Close(client::RestoreMax(timeout));
}
ProducerStats Producer::stats() const { return core_->stats(); }

}  // namespace v0
}  // namespace varve
