#include "server/queues/core/property_codec.h"

#include <algorithm>
#include <cstdint>
#include <string_view>

#include "server/queues/core/field_codec.h"

namespace varve::server::queues {
namespace {

// The basic properties in wire order, with their kinds. The first has the highest flag bit.
#define VARVE_AMQP_PROPERTIES(X) \
  X(Text, content_type)          \
  X(Text, content_encoding)      \
  X(Table, headers)              \
  X(Octet, delivery_mode)        \
  X(Octet, priority)             \
  X(Text, correlation_id)        \
  X(Text, reply_to)              \
  X(Text, expiration)            \
  X(Text, message_id)            \
  X(Time, timestamp)             \
  X(Text, type)                  \
  X(Text, user_id)               \
  X(Text, app_id)                \
  X(Text, cluster_id)

constexpr uint16_t kFirstPropertyFlag = 0x8000;
constexpr uint16_t kUnusedPropertyFlags = 0x0003;

void WriteText(FieldWriter& out, std::string_view text) { out(text); }
void WriteOctet(FieldWriter& out, uint32_t value) {
  out(static_cast<uint8_t>(std::min(value, 255U)));
}
void WriteTable(FieldWriter& out, const state::v1::FieldTable& table) {
  WriteFieldTable(out, table);
}
void WriteTime(FieldWriter& out, uint64_t seconds) { out(seconds); }

uint16_t PropertyFlagsOf(const state::v1::QueueMessage& message) {
  uint16_t flags = 0;
  uint16_t flag = kFirstPropertyFlag;
#define VARVE_SET_FLAG(Kind, name)         \
  if (message.has_##name()) flags |= flag; \
  flag >>= 1;
  VARVE_AMQP_PROPERTIES(VARVE_SET_FLAG)
#undef VARVE_SET_FLAG
  return flags;
}

}  // namespace

bool ReadProperties(FieldReader& in, state::v1::QueueMessage& out, TableBytes& headers) {
  const auto flags = in.Next<uint16_t>();
  uint16_t flag = kFirstPropertyFlag;
#define VARVE_READ_Text(name) out.mutable_##name()->assign(in.Next<std::string_view>())
#define VARVE_READ_Octet(name) out.set_##name(in.Next<uint8_t>())
#define VARVE_READ_Time(name) out.set_##name(in.Next<uint64_t>())
#define VARVE_READ_Table(name) (out.mutable_##name(), in(name))
#define VARVE_READ(Kind, name)                      \
  if ((flags & flag) != 0) VARVE_READ_##Kind(name); \
  flag >>= 1;
  VARVE_AMQP_PROPERTIES(VARVE_READ)
#undef VARVE_READ
#undef VARVE_READ_Table
#undef VARVE_READ_Time
#undef VARVE_READ_Octet
#undef VARVE_READ_Text
  return in.done() && (flags & kUnusedPropertyFlags) == 0;
}

void WriteProperties(FieldWriter& out, const state::v1::QueueMessage& message) {
  out(PropertyFlagsOf(message));
#define VARVE_WRITE(Kind, name) \
  if (message.has_##name()) Write##Kind(out, message.name());
  VARVE_AMQP_PROPERTIES(VARVE_WRITE)
#undef VARVE_WRITE
}

#undef VARVE_AMQP_PROPERTIES

}  // namespace varve::server::queues
