#include "server/listeners/amqp/content.h"

#include <utility>

#include "server/queues/core/property_codec.h"

namespace varve::server::amqp {

uint64_t BodySizeOf(std::string_view header) {
  FieldReader in(header);
  in.Next<uint32_t>();  // The class and the weight.
  return in.Next<uint64_t>();
}

MaybeFailure DecodeContentHeader(std::string_view header, pb::QueueMessage& out) {
  FieldReader in(header);
  uint16_t class_id = 0, weight = 0;
  uint64_t body_size = 0;
  in(class_id, weight, body_size);
  if (class_id != kBasicClass)
    return Failure{ReplyCode::kUnexpectedFrame, "expected content header for class 60"};
  TableBytes headers;
  if (!queues::ReadProperties(in, out, headers))
    return Failure{ReplyCode::kFrameError,
                   "the properties of the message do not match their flags"};
  return out.has_headers() ? DecodeTable(headers, *out.mutable_headers()) : std::nullopt;
}

void WriteContent(FrameWriter& writer, uint16_t channel, pb::QueueMessage& message) {
  writer.Write(FrameType::kHeader, channel, [&message](FieldWriter& out) {
    out(kBasicClass, uint16_t{0}, uint64_t{message.body().size()});
    queues::WriteProperties(out, message);
  });
  if (!message.body().empty()) writer.WriteBody(channel, std::move(*message.mutable_body()));
}

}  // namespace varve::server::amqp
