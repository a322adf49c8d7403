// The names of delay queues. Each holds the messages of one x-delayed-message exchange until they
// are due (docs/internals/queue_routing.md).
#ifndef VARVE_SERVER_API_QUEUE_TYPES_DELAY_QUEUE_H_
#define VARVE_SERVER_API_QUEUE_TYPES_DELAY_QUEUE_H_

#include <string>
#include <string_view>

#include "common/base/strings.h"
#include "server/api/queue_types/virtual_host.h"

namespace varve::server::queues {

// The result is a stored name, as is the argument of each function.
inline std::string DelayQueueOf(std::string_view exchange) {
  return VirtualHost::Of(exchange).Qualify(StrCat(kDelayQueuePrefix, PlainName(exchange)));
}

// The plain name of the queue's exchange, or an empty one if it is no delay queue.
inline std::string_view ExchangeOfDelayQueue(std::string_view queue) {
  const std::string_view name = PlainName(queue);
  return name.starts_with(kDelayQueuePrefix) ? name.substr(kDelayQueuePrefix.size())
                                             : std::string_view();
}

inline bool IsDelayQueue(std::string_view queue) { return !ExchangeOfDelayQueue(queue).empty(); }

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_API_QUEUE_TYPES_DELAY_QUEUE_H_
