#include "server/process/queue_logs.h"

#include <array>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

#include "common/base/text.h"
#include "common/env/clock.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/process/logging.h"
#include "server/security/rate_limit.h"

namespace varve::server {
namespace {

// Thread-safe.
class ChannelErrorLog {
 public:
  void Write(const amqp::ChannelError& error) {
    constexpr RateLimit kRate = {.burst = 20, .interval = kSecond};
    const MonoTime now = RealClock().Now();
    std::lock_guard lock(mutex_);
    if (kRate.Exhausted(full_at_, now)) {
      ++omitted_;
      return;
    }
    kRate.Take(&full_at_, now);
    Log(LogLevel::kWarn, "amqp", StrCat("closed a channel: ", error.text),
        {{"client", error.client},
         {"user", error.user},
         {"channel", error.channel},
         {"omitted", std::exchange(omitted_, 0)}});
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

amqp::ChannelErrorReporter MakeChannelErrorLog() {
  const auto logs = std::make_shared<std::array<ChannelErrorLog, 2>>();
  return [logs](const amqp::ChannelError& error) {
    (*logs)[error.drops_messages ? 1 : 0].Write(error);
  };
}

}  // namespace varve::server
