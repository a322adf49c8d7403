// Converts a message's content header and body between frames and the broker's messages.
#ifndef VARVE_SERVER_LISTENERS_AMQP_CONTENT_H_
#define VARVE_SERVER_LISTENERS_AMQP_CONTENT_H_

#include <cstdint>
#include <string_view>

#include "common/amqp/frame_writer.h"
#include "server/listeners/amqp/codec.h"
#include "server/listeners/amqp/protocol.h"

namespace varve::server::amqp {

// The size that a content header announces, or 0 if the header is too short to have one.
uint64_t BodySizeOf(std::string_view header);

// Sets the properties that the header has, and leaves the others absent.
[[nodiscard]] MaybeFailure DecodeContentHeader(std::string_view header, pb::QueueMessage& out);

// Writes the header frame and the body frames. It takes the body out of `message`. AMQP cannot
// split a header, so a large one exceeds the client's frame size, as it does with RabbitMQ.
void WriteContent(FrameWriter& writer, uint16_t channel, pb::QueueMessage& message);

}  // namespace varve::server::amqp

#endif  // VARVE_SERVER_LISTENERS_AMQP_CONTENT_H_
