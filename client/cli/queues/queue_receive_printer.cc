// varve queue receive without --exec: prints messages, and settles those that were read.
#include <unistd.h>

#include <algorithm>
#include <condition_variable>
#include <mutex>
#include <span>
#include <thread>
#include <utility>

#include "client/cli/core/interruptible.h"
#include "client/cli/core/outage_watch.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "client/cli/core/tracked_output.h"
#include "client/cli/queues/queue_output.h"
#include "client/cli/queues/queue_receive.h"
#include "client/cli/queues/quota_wait.h"
#include "common/base/text.h"
#include "varve/queue.h"

namespace varve::cli {
namespace {

using Deliveries = std::vector<QueueDelivery>;

// How often a command that waits looks for an interrupt.
constexpr std::chrono::milliseconds kReceivePollInterval{250};
constexpr uint32_t kDefaultFollowPrefetch = 100;
constexpr QueueSettlement kReturnUnread{.action = QueueSettlement::Action::kRelease,
                                        .uncounted = true};

// Renews the leases of Receive from a thread of its own, because a reader may take any time.
class LeaseRenewer {
 public:
  explicit LeaseRenewer(QueueClient queues) : queues_(std::move(queues)) {}

  void Add(const Deliveries& deliveries) {
    const std::lock_guard lock(mutex_);
    for (const QueueDelivery& each : deliveries)
      held_.push_back({.message = {}, .receipt = each.receipt, .broker = each.broker});
  }
  void Clear() {
    const std::lock_guard lock(mutex_);
    held_.clear();
  }

 private:
  void Run(const std::stop_token& stop) {
    std::unique_lock lock(mutex_);
    while (!wake_.wait_for(lock, stop, ReceiveOptions().lease / 3,
                           [&] { return stop.stop_requested(); })) {
      const Deliveries held = held_;
      lock.unlock();
      // Some are settled already. A lease that was lost shows when its message is settled.
      static_cast<void>(queues_.Settle(held, {QueueSettlement::Action::kRenew}));
      lock.lock();
    }
  }

  QueueClient queues_;
  std::mutex mutex_;
  std::condition_variable_any wake_;
  Deliveries held_;
  std::jthread thread_{[this](const std::stop_token& stop) { Run(stop); }};
};

// One run of the command. Not thread-safe.
class QueuePrinter {
 public:
  QueuePrinter(const GlobalOptions& global, const Client& client,
               const QueueReceiveOptions& options)
      : global_(global), client_(client), options_(options), outages_(global, client) {}

  Status ReceiveBatches();
  Status Follow();

  [[nodiscard]] uint64_t received() const { return received_; }
  // Whether it has passed on as many messages as were wanted, or all that the queue had.
  [[nodiscard]] bool finished() const { return emptied_ || received_ == options_.wanted(); }

 private:
  using Settle = std::function<void(const Deliveries&, const QueueSettlement&)>;

  [[nodiscard]] QueueSettlement settlement() const {
    using Action = QueueSettlement::Action;
    if (options_.release) return {Action::kRelease, options_.release_delay};
    return {options_.reject ? Action::kReject : Action::kAcknowledge};
  }
  [[nodiscard]] uint32_t prefetch() const {
    return options_.prefetch.value_or(kDefaultFollowPrefetch);
  }
  // Settles every delivery. Those that were not read return to the queue and use up no attempt.
  Status Print(Deliveries batch, const Settle& settle);
  // With --follow, a failure that may pass becomes a warning, once until a call succeeds again.
  Status TolerateOutage(const Status& status);
  Status Consume();

  const GlobalOptions& global_;
  const Client& client_;
  const QueueReceiveOptions& options_;
  OutageWatch outages_;
  TrackedOutput output_;
  uint64_t received_ = 0;
  bool emptied_ = false;
  bool unread_ = false;
  bool warned_ = false;
};

Status QueuePrinter::TolerateOutage(const Status& status) {
  const bool passing = status.retryable() || HasReason(status, Reason::UNKNOWN_DELIVERY);
  if (!options_.follow || (!status.ok() && !passing)) return status;
  if (std::exchange(warned_, !status.ok()) || status.ok()) return Status();
  const std::string text = std::string(status.message()) + "; messages may be repeated";
  IsOutage(status) ? outages_.Warn(text) : Note(global_, "warning: " + text);
  return Status();
}

Status QueuePrinter::Print(Deliveries batch, const Settle& settle) {
  const bool terminal = IsTerminal(STDOUT_FILENO);
  std::string text;
  std::vector<size_t> ends;
  ends.reserve(batch.size());
  for (QueueDelivery& delivery : batch) {
    text += RenderDelivery(delivery, global_.output != OutputFormat::kTable, terminal);
    ends.push_back(text.size());
    delivery.message = {};
  }
  const auto part = [all = std::span(batch)](size_t first, size_t last) {
    const auto some = all.subspan(first, last - first);
    return Deliveries(some.begin(), some.end());
  };
  size_t read = 0;
  const Result<size_t> written = output_.Write(text, ends, [&](size_t first, size_t last) {
    settle(part(first, last), settlement());
    read = last;
  });
  received_ += read;
  unread_ = read < batch.size();
  if (unread_) settle(part(read, batch.size()), kReturnUnread);
  return written.status();
}

// Takes no more messages than it was asked for, because each delivery counts towards the queue's
// delivery limit. A slow reader gets small batches, which leaves the rest to other workers.
Status QueuePrinter::ReceiveBatches() {
  using Clock = std::chrono::steady_clock;
  QueueClient queues(client_, global_.virtual_host);
  LeaseRenewer leases(queues);
  Deliveries to_release;  // Released at the end, they are not received twice.
  Status status;
  const auto keep_first = [&status](const Status& next) { status = status.ok() ? next : status; };
  const Settle settle = [&](const Deliveries& deliveries, const QueueSettlement& how) {
    if (!options_.release || how.uncounted)
      return keep_first(TolerateOutage(queues.Settle(deliveries, how)));
    to_release.insert(to_release.end(), deliveries.begin(), deliveries.end());
  };
  const uint32_t limit =
      options_.follow ? std::clamp(prefetch(), 1U, kMaxReceiveBatch) : kMaxReceiveBatch;
  uint32_t most = output_.has_reader() ? 1 : limit;
  Clock::time_point last = Clock::now();
  while (status.ok() && !finished() && !unread_ && !Interrupted()) {
    const auto left =
        std::chrono::ceil<std::chrono::milliseconds>(options_.wait - (Clock::now() - last));
    const ReceiveOptions request{
        .max_messages =
            static_cast<uint32_t>(std::min<uint64_t>(options_.wanted() - received_, most)),
        .wait = options_.follow ? kReceivePollInterval : std::min(left, kReceivePollInterval)};
    Result<Deliveries> batch =
        WhenQuotaAllows([&] { return queues.Receive(options_.name, request); });
    keep_first(TolerateOutage(batch.status()));
    if (!batch.ok() && status.ok()) AwaitInterrupt(kReceivePollInterval);
    if (!batch.ok() || batch->empty()) {
      emptied_ = batch.ok() && !options_.follow && left <= kReceivePollInterval;
      if (OutputClosed()) break;
      continue;
    }
    if (!options_.release) leases.Clear();
    leases.Add(*batch);
    const Clock::time_point began = Clock::now();
    keep_first(Print(*std::move(batch), settle));
    last = Clock::now();
    if (output_.has_reader())
      most = last - began < kReceivePollInterval ? std::min(4 * most, limit) : (most + 3) / 4;
  }
  keep_first(queues.Settle(to_release, settlement()));
  return status;
}

// The end of its last consumer deletes an auto-delete queue with the unread messages. The command
// therefore becomes a consumer only of a queue that is known to be of another kind.
Status QueuePrinter::Follow() {
  QueueClient queues(client_, global_.virtual_host);
  const Result<QueueDescription> queue =
      outages_.Outlast([&] { return queues.Describe(options_.name); });
  if (Interrupted() || IsOutage(queue.status())) return Status();
  if (queue.ok() && !queue->auto_delete) return Consume();
  if (queue.ok())
    Note(global_, "note: queue " + QuoteText(options_.name) +
                      " is auto-delete, but this command does not count as its consumer; remove "
                      "it with 'varve queue delete' if no program uses it");
  return ReceiveBatches();
}

Status QueuePrinter::Consume() {
  Result<QueueConsumer> consumer = Interruptibly([&] {
    return QueueConsumer::Create(
        client_,
        {.queue = options_.name, .prefetch = prefetch(), .virtual_host = global_.virtual_host});
  });
  if (Interrupted()) return Status();
  if (!consumer.ok()) return consumer.status();
  while (!unread_ && !Interrupted() && !OutputClosed()) {
    Result<Deliveries> batch = consumer->Poll(kReceivePollInterval, prefetch());
    Status status = batch.status();
    const Settle settle = [&](const Deliveries& deliveries, const QueueSettlement& how) {
      if (Status settled = consumer->Settle(deliveries, how); status.ok()) status = settled;
    };
    if (batch.ok())
      if (Status printed = Print(*std::move(batch), settle); !printed.ok()) return printed;
    if (Status lasting = TolerateOutage(status); !lasting.ok()) return lasting;
  }
  return Status();
}

}  // namespace

CommandEnd PrintQueueMessages(const GlobalOptions& global, const Client& client,
                              const QueueReceiveOptions& options) {
  QueuePrinter printer(global, client, options);
  const Status status = options.follow ? printer.Follow() : printer.ReceiveBatches();
  const uint64_t received = printer.received();
  if (!status.ok()) return received > 0 ? CommandEnd(kExitPartial, status) : CommandEnd(status);
  const char* verb = options.release ? "released " : options.reject ? "rejected " : "acknowledged ";
  if (received == 0 && printer.finished()) {
    Note(global, "queue " + QuoteText(options.name) + " has no ready message");
  } else if (Interrupted() || IsTerminal(STDERR_FILENO)) {
    Note(global, verb + CountText(received, "message"));
  }
  return EndOfOutput(options.follow || printer.finished());
}

}  // namespace varve::cli
