// Finds the queues and topics that a message reaches.
#ifndef VARVE_SERVER_QUEUES_ROUTES_ROUTER_H_
#define VARVE_SERVER_QUEUES_ROUTES_ROUTER_H_

#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "server/queues/routes/route_table.h"

namespace varve::server::routes {

// The routing keys of one message, with those of its headers CC and BCC.
inline constexpr size_t kMaxRoutingKeys = 256;

struct QueueTarget {
  std::string name;
  uint64_t id = 0;  // 0: whichever queue has the name
  auto operator<=>(const QueueTarget&) const = default;
};
// Sorted, with each queue and topic once.
struct Targets {
  std::vector<QueueTarget> queues;
  std::vector<std::string> topics;
  // Whether the message may go elsewhere if one of the bound queues is gone: to an alternate
  // exchange, or to another queue of a consistent-hash exchange.
  bool has_fallback = false;
  bool has_delay_queue = false;  // An exchange holds the message.
};

// A binding or an alternate exchange whose creator is known.
struct Hop {
  std::string_view creator;
  std::string_view destination;
  bool to_queue = false;
};
// Whether the message must not take a hop. Such a binding still counts as a match.
using HopBarrier = std::function<bool(const Hop&)>;

// What x-delayed-message exchanges do with a message.
struct Delaying {
  // The message stops at each of them, and has its delay queue as a target.
  bool holds = false;
  // The plain name of the one that has held the message. The route begins there.
  std::string_view released_by = {};
};

// Routes by the message's exchange, routing key and headers. Each exchange is visited once, so
// cycles of bindings end. The table is not read for the default exchange or for varve.topic.*.
// The names in the message are those of `host`. Targets and hops have stored names.
// UNKNOWN_EXCHANGE, or INVALID_MESSAGE for a header CC or BCC that is not an array or is too long.
absl::StatusOr<Targets> Route(const RouteTable& table, const pb::QueueMessage& message,
                              const HopBarrier& barrier = {}, const queues::VirtualHost& host = {},
                              const Delaying& delaying = {});

// Whether Route reads the table for a message to this exchange.
inline bool NeedsTable(std::string_view exchange) {
  return !exchange.empty() && !TopicOfExchange(exchange);
}

// QUEUE_PRECONDITION_FAILED if x-match is not all, any, all-with-x or any-with-x.
absl::Status CheckHeadersBinding(const pb::FieldTable& arguments);

// The routing key, and those in the headers CC and BCC. They point into the message.
absl::StatusOr<std::vector<std::string_view>> RoutingKeysOf(const pb::QueueMessage& message);

}  // namespace varve::server::routes

#endif  // VARVE_SERVER_QUEUES_ROUTES_ROUTER_H_
