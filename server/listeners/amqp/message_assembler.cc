#include "server/listeners/amqp/message_assembler.h"

#include <algorithm>
#include <string>
#include <utility>

#include "common/base/strings.h"
#include "server/listeners/amqp/content.h"

namespace varve::server::amqp {

void MessageAssembler::Begin(const BasicPublish& publish) {
  expected_ = FrameType::kHeader;
  request_.mandatory = publish.mandatory;
  if (!publish.exchange.empty()) request_.message.mutable_exchange()->assign(publish.exchange);
  request_.message.mutable_routing_key()->assign(publish.routing_key);
}

MaybeFailure MessageAssembler::Add(const Frame& frame) {
  if (frame.type != expected_)
    return Failure{ReplyCode::kUnexpectedFrame,
                   StrCat("expected content ", expected_ == FrameType::kHeader ? "header" : "body",
                          ", got a frame of type ", static_cast<int>(frame.type), " instead")};
  if (frame.type == FrameType::kHeader) return AddHeader(frame.payload);
  std::string& body = *request_.message.mutable_body();
  if (frame.payload.size() > body_bytes_ - body.size())
    return Failure{ReplyCode::kFrameError, StrCat("the body is longer than the ", body_bytes_,
                                                  " bytes that its header announced")};
  if (const size_t size = body.size() + frame.payload.size(); size > body.capacity())
    body.reserve(std::min(body_bytes_, 16 * size));
  body.append(frame.payload);
  Recount(held_ + frame.payload.size(), body_bytes_ - body.size());
  return std::nullopt;
}

MaybeFailure MessageAssembler::AddHeader(std::string_view header) {
  if (MaybeFailure failure = DecodeContentHeader(header, request_.message)) return failure;
  const uint64_t bytes = BodySizeOf(header);
  if (bytes > max_body_bytes_)
    return Failure{ReplyCode::kPreconditionFailed,
                   StrCat("message size ", bytes, " is larger than max size ", max_body_bytes_,
                          " (amqp.max_message_bytes)")};
  if (!flow_.BeginBody(bytes))
    return Failure{ReplyCode::kResourceError,
                   StrCat("the unfinished messages of this connection exceed ",
                          kMaxArrivingBytesPerConnection, " bytes")};
  body_bytes_ = bytes;
  expected_ = FrameType::kBody;
  // A table of tiny fields takes many times its encoded size. Measuring it is slow.
  constexpr size_t kMeasuredHeaderBytes = 512;
  Recount(
      header.size() > kMeasuredHeaderBytes ? request_.message.SpaceUsedLong() : 8 * header.size(),
      bytes);
  return std::nullopt;
}

void MessageAssembler::Recount(size_t held, size_t missing) {
  flow_.RemoveUnfinished(std::exchange(held_, held), std::exchange(missing_, missing));
  flow_.AddUnfinished(held, missing);
}

PublishRequest MessageAssembler::Take() {
  Recount(0, 0);
  flow_.CountMessage();
  flow_.EndBody(std::exchange(body_bytes_, 0));
  expected_ = FrameType::kMethod;
  return std::exchange(request_, {});
}

}  // namespace varve::server::amqp
