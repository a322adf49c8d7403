#include "server/queues/routes/consistent_hash.h"

#include <cmath>
#include <cstdint>

#include "common/base/error.h"
#include "common/base/murmur2.h"
#include "common/base/text.h"
#include "common/base/units.h"
#include "common/env/xoshiro.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/queues/core/message.h"

namespace varve::server::routes {
namespace {

constexpr std::string_view kHashHeader = "hash-header";
constexpr std::string_view kHashProperty = "hash-property";

// 0 if the key is no weight.
uint32_t WeightIn(std::string_view key) {
  if (key.starts_with('+')) key.remove_prefix(1);
  const uint64_t weight = units::ParseCount(key).value_or(0);
  return weight <= UINT32_MAX ? static_cast<uint32_t>(weight) : 0;
}

// Integers are equal whatever their width on the wire.
uint32_t HashOfHeader(const pb::FieldValue* value) {
  if (value == nullptr) return Murmur2("");
  if (value->has_text()) return Murmur2(value->text());
  return Murmur2(value->has_integer() ? StrCat(value->integer()) : value->SerializeAsString());
}

uint32_t HashOfMessage(const pb::FieldTable& arguments, const pb::QueueMessage& message) {
  if (const pb::FieldValue* const header = queues::FindField(arguments, kHashHeader))
    return HashOfHeader(queues::FindField(message.headers(), header->text()));
  const pb::FieldValue* const property = queues::FindField(arguments, kHashProperty);
  if (property == nullptr) return Murmur2(message.routing_key());
  if (property->text() == "message_id") return Murmur2(message.message_id());
  if (property->text() == "correlation_id") return Murmur2(message.correlation_id());
  return Murmur2(StrCat(message.timestamp()));
}

// Weighted rendezvous hashing: each destination draws from an exponential distribution whose rate
// is its weight, and so has the lowest draw in proportion to that weight.
double DrawOf(uint32_t hash, std::string_view destination, uint32_t weight) {
  const uint64_t bits = SplitMix64(uint64_t{hash} << 32 | Murmur2(destination)).Next();
  return -std::log(static_cast<double>((bits >> 11) + 1) * 0x1p-53) / weight;
}

}  // namespace

absl::Status CheckHashArguments(const pb::FieldTable& arguments) {
  const pb::FieldValue* const header = queues::FindField(arguments, kHashHeader);
  const pb::FieldValue* const property = queues::FindField(arguments, kHashProperty);
  if (header != nullptr && property != nullptr)
    return MakeError(Reason::QUEUE_PRECONDITION_FAILED,
                     "the arguments hash-header and hash-property exclude each other");
  if (header != nullptr && !header->has_text())
    return MakeError(Reason::QUEUE_PRECONDITION_FAILED,
                     "invalid arg 'hash-header': it must be the name of a header");
  if (property != nullptr && property->text() != "message_id" &&
      property->text() != "correlation_id" && property->text() != "timestamp")
    return MakeError(
        Reason::QUEUE_PRECONDITION_FAILED,
        "invalid arg 'hash-property': it must be message_id, correlation_id or timestamp");
  return absl::OkStatus();
}

absl::Status CheckHashBinding(std::string_view binding_key) {
  if (WeightIn(binding_key) > 0) return absl::OkStatus();
  return MakeError(Reason::QUEUE_PRECONDITION_FAILED, "the binding key ", QuoteText(binding_key),
                   " of an x-consistent-hash exchange must be a weight from 1 to ", UINT32_MAX);
}

const pb::RouteBinding* PickByHash(const RouteTable::Exchange& exchange,
                                   const pb::QueueMessage& message) {
  const uint32_t hash = HashOfMessage(exchange.definition.arguments(), message);
  const pb::RouteBinding* picked = nullptr;
  double lowest = 0;
  for (const auto& [binding_key, bindings] : exchange.by_routing_key) {
    const uint32_t weight = WeightIn(binding_key);
    for (const auto& [key, binding] : bindings) {
      const double draw = DrawOf(hash, queues::PlainName(binding->destination()), weight);
      // The binding of a deleted queue may still be there, and ties with that of its successor.
      if (picked != nullptr &&
          (draw > lowest || (draw == lowest && binding->queue_id() <= picked->queue_id())))
        continue;
      picked = binding;
      lowest = draw;
    }
  }
  return picked;
}

}  // namespace varve::server::routes
