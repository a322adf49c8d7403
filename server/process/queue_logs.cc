#include "server/process/queue_logs.h"

#include <algorithm>
#include <array>
#include <memory>
#include <string>
#include <utility>

#include "common/base/text.h"
#include "common/env/clock.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/api/share_delivery_service.h"
#include "server/process/logging.h"

namespace varve::server {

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
  constexpr RateLimit kRate = {.burst = 20, .interval = kSecond};
  return [dropping = std::make_shared<LineBudget>(kRate),
          others = std::make_shared<LineBudget>(kRate)](const amqp::ChannelError& error) {
    const auto omitted = (error.drops_messages ? dropping : others)->Take(RealClock().Now());
    if (!omitted) return;
    Log(LogLevel::kWarn, "amqp", StrCat("closed a channel: ", error.text),
        {{"client", error.client},
         {"user", error.user},
         {"channel", error.channel},
         {"omitted", *omitted}});
  };
}

}  // namespace varve::server
