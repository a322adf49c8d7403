#include "server/listeners/amqp/content.h"

#include <algorithm>
#include <utility>

namespace varve::server::amqp {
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
void WriteTable(FieldWriter& out, const pb::FieldTable& table) {
  queues::WriteFieldTable(out, table);
}
void WriteTime(FieldWriter& out, uint64_t seconds) { out(seconds); }

uint16_t PropertyFlagsOf(const pb::QueueMessage& message) {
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

uint64_t BodySizeOf(std::string_view header) {
  FieldReader in(header);
  in.Next<uint32_t>();  // The class and the weight.
  return in.Next<uint64_t>();
}

MaybeFailure DecodeContentHeader(std::string_view header, pb::QueueMessage& out) {
  FieldReader in(header);
  uint16_t class_id = 0, weight = 0, flags = 0;
  uint64_t body_size = 0;
  in(class_id, weight, body_size, flags);
  if (class_id != kBasicClass)
    return Failure{ReplyCode::kUnexpectedFrame, "expected content header for class 60"};
  TableBytes headers;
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
  if (!in.done() || (flags & kUnusedPropertyFlags) != 0)
    return Failure{ReplyCode::kFrameError,
                   "the properties of the message do not match their flags"};
  return out.has_headers() ? DecodeTable(headers, *out.mutable_headers()) : std::nullopt;
}

void WriteContent(FrameWriter& writer, uint16_t channel, pb::QueueMessage& message) {
  writer.Write(FrameType::kHeader, channel, [&message](FieldWriter& out) {
    out(kBasicClass, uint16_t{0}, uint64_t{message.body().size()}, PropertyFlagsOf(message));
#define VARVE_WRITE(Kind, name) \
  if (message.has_##name()) Write##Kind(out, message.name());
    VARVE_AMQP_PROPERTIES(VARVE_WRITE)
#undef VARVE_WRITE
  });
  if (!message.body().empty()) writer.WriteBody(channel, std::move(*message.mutable_body()));
}

#undef VARVE_AMQP_PROPERTIES

}  // namespace varve::server::amqp
