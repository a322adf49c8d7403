#include "server/queues/routes/exchange_type.h"

#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/queues/core/message.h"
#include "server/queues/routes/consistent_hash.h"

namespace varve::server::routes {
namespace {

constexpr std::string_view kDelayedTypeName = "x-delayed-message";
constexpr std::pair<std::string_view, pb::RouteExchange::Type> kRoutingTypes[] = {
    {"direct", pb::RouteExchange::DIRECT},
    {"fanout", pb::RouteExchange::FANOUT},
    {"topic", pb::RouteExchange::TOPIC},
    {"headers", pb::RouteExchange::HEADERS},
    {"x-consistent-hash", pb::RouteExchange::CONSISTENT_HASH}};

absl::StatusOr<pb::RouteExchange::Type> RoutingTypeNamed(std::string_view name) {
  for (const auto& [known, type] : kRoutingTypes)
    if (known == name) return type;
  return MakeError(Reason::INVALID_EXCHANGE_TYPE, "invalid exchange type '", EscapeText(name, 255),
                   "'");
}

absl::StatusOr<pb::RouteExchange::Type> DelayedTypeIn(const pb::FieldTable& arguments) {
  const pb::FieldValue* const name = queues::FindField(arguments, "x-delayed-type");
  if (name != nullptr && name->has_text() && name->text() != kDelayedTypeName)
    return RoutingTypeNamed(name->text());
  return MakeError(Reason::QUEUE_PRECONDITION_FAILED,
                   "invalid arg 'x-delayed-type': it must name the type by which the exchange "
                   "routes, such as direct");
}

}  // namespace

std::string_view ExchangeTypeName(const pb::RouteExchange& exchange) {
  if (exchange.delayed()) return kDelayedTypeName;
  for (const auto& [name, type] : kRoutingTypes)
    if (type == exchange.type()) return name;
  return "unknown";
}

pb::FieldTable ArgumentsOf(const pb::RouteExchange& exchange) {
  pb::FieldTable arguments = exchange.arguments();
  if (exchange.has_alternate())
    queues::SetField(&arguments, "alternate-exchange")->set_text(exchange.alternate());
  return arguments;
}

absl::Status SetExchangeType(std::string_view type, const pb::FieldTable& arguments,
                             pb::RouteExchange* exchange) {
  const bool delayed = type == kDelayedTypeName;
  VARVE_ASSIGN_OR_RETURN(const pb::RouteExchange::Type routing,
                         delayed ? DelayedTypeIn(arguments) : RoutingTypeNamed(type));
  const bool hashes = routing == pb::RouteExchange::CONSISTENT_HASH;
  if (hashes) VARVE_RETURN_IF_ERROR(CheckHashArguments(arguments));
  exchange->set_type(routing);
  exchange->set_delayed(delayed);
  if (arguments.ByteSizeLong() > kMaxExchangeArgumentBytes ||
      !queues::IsWithinFieldDepth(arguments)) {
    // The other types keep their arguments only for listings, and release 0.1.0 took any.
    if (!delayed && !hashes) return absl::OkStatus();
    return MakeError(Reason::QUEUE_PRECONDITION_FAILED,
                     "the exchange's arguments nest too deeply or have more than ",
                     kMaxExchangeArgumentBytes, " bytes");
  }
  if (!arguments.entries().empty()) *exchange->mutable_arguments() = arguments;
  return absl::OkStatus();
}

}  // namespace varve::server::routes
