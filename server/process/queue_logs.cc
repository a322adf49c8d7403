#include "server/process/queue_logs.h"

#include <algorithm>
#include <array>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "common/base/text.h"
#include "common/env/clock.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/api/share_delivery_service.h"
#include "server/process/logging.h"
#include "server/security/rate_limit.h"

namespace varve::server {
namespace {

// Thread-safe.
class LineBudget {
 public:
  // If a line may be written now, returns how many were omitted before it.
  std::optional<uint64_t> Take() {
    constexpr RateLimit kRate = {.burst = 20, .interval = kSecond};
    const MonoTime now = RealClock().Now();
    std::lock_guard lock(mutex_);
    if (kRate.Exhausted(full_at_, now)) {
      ++omitted_;
      return std::nullopt;
    }
    kRate.Take(&full_at_, now);
    return std::exchange(omitted_, 0);
  }

 private:
  std::mutex mutex_;
  MonoTime full_at_;
  uint64_t omitted_ = 0;
};

}  // namespace

void LogQueueDrop(const queues::Drop& drop) {
  const queues::DropReasonInfo& reason = queues::DescribeDrop(drop.reason);
  Log(reason.expected ? LogLevel::kInfo : LogLevel::kWarn, "queues",
      StrCat(reason.log_message, drop.cause.empty() ? "" : ": ", EscapeText(drop.cause)),
      {{"reason", reason.name},
       {drop.place.is_exchange ? "exchange" : "queue",
        EscapeText(queues::PlainName(drop.place.name))},
       {"messages", drop.messages},
       {"vhost", EscapeText(queues::VirtualHostNameOf(drop.place.name))}});
}

void LogShareDrop(const ShareDrop& drop) {
  constexpr std::array kMessages = {
      // in the order of ShareDrop::Cause
      "records reached share.delivery.count.limit, and the share group will not get them again",
      "a member rejected records, and the share group will not get them again",
      "retention or a trim deleted records that the share group had not finished"};
  std::string offsets;
  for (const auto& [first, last] : drop.ranges)
    offsets += StrCat(offsets.empty() ? "" : ",", first, first == last ? "" : StrCat("-", last));
  Log(drop.cause == ShareDrop::Cause::kRejected ? LogLevel::kInfo : LogLevel::kWarn, "groups",
      kMessages.at(static_cast<size_t>(drop.cause)),
      {{"group", EscapeText(drop.group)},
       {"topic", drop.topic},
       {"partition", drop.partition.value()},
       {"first_offset", std::ranges::min(drop.ranges).first.value()},
       {"last_offset", std::ranges::max(drop.ranges).second.value()},
       {"records", drop.records},
       {"offsets", offsets}});
}

amqp::ChannelErrorReporter MakeChannelErrorLog() {
  const auto budgets = std::make_shared<std::array<LineBudget, 2>>();
  return [budgets](const amqp::ChannelError& error) {
    const std::optional<uint64_t> omitted = (*budgets)[error.drops_messages ? 1 : 0].Take();
    if (!omitted) return;
    Log(LogLevel::kWarn, "amqp", StrCat("closed a channel: ", error.text),
        {{"client", error.client},
         {"user", error.user},
         {"channel", error.channel},
         {"omitted", *omitted}});
  };
}

}  // namespace varve::server
