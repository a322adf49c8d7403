// The types and arguments of exchanges, in the names that AMQP uses.
#ifndef VARVE_SERVER_QUEUES_ROUTES_EXCHANGE_TYPE_H_
#define VARVE_SERVER_QUEUES_ROUTES_EXCHANGE_TYPE_H_

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "absl/status/status.h"
#include "common/base/limits.h"
#include "varve/state/v1/route.pb.h"

namespace varve::server::routes {

namespace pb = ::varve::state::v1;

// The arguments of one exchange, serialized.
inline constexpr size_t kMaxExchangeArgumentBytes = 64 * limits::kKiB;

// Such as "topic" or "x-delayed-message".
std::string_view ExchangeTypeName(const pb::RouteExchange& exchange);

// For listings. Of an exchange from before feature level 7, only alternate-exchange is known.
pb::FieldTable ArgumentsOf(const pb::RouteExchange& exchange);

// Sets the type and the arguments. INVALID_EXCHANGE_TYPE, or QUEUE_PRECONDITION_FAILED if the
// arguments do not fit the type.
absl::Status SetExchangeType(std::string_view type, const pb::FieldTable& arguments,
                             pb::RouteExchange* exchange);

}  // namespace varve::server::routes

#endif  // VARVE_SERVER_QUEUES_ROUTES_EXCHANGE_TYPE_H_
