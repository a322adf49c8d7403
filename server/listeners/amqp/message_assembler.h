// MessageAssembler: joins basic.publish, its content header and its body frames.
#ifndef VARVE_SERVER_LISTENERS_AMQP_MESSAGE_ASSEMBLER_H_
#define VARVE_SERVER_LISTENERS_AMQP_MESSAGE_ASSEMBLER_H_

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "common/amqp/frame_reader.h"
#include "common/amqp/methods.h"
#include "server/api/queue_requests.h"
#include "server/listeners/amqp/flow_control.h"
#include "server/listeners/amqp/protocol.h"

namespace varve::server::amqp {

// Each channel has one, because the frames of channels interleave. It counts the message in `flow`,
// which must outlive it. Not thread-safe.
class MessageAssembler {
 public:
  MessageAssembler(FlowControl& flow, size_t max_body_bytes)
      : flow_(flow), max_body_bytes_(max_body_bytes) {}
  ~MessageAssembler() { Take(); }
  MessageAssembler(const MessageAssembler&) = delete;
  MessageAssembler& operator=(const MessageAssembler&) = delete;

  [[nodiscard]] bool active() const { return expected_ != FrameType::kMethod; }
  void Begin(const BasicPublish& publish);
  // Takes the next frame of an active message.
  [[nodiscard]] MaybeFailure Add(const Frame& frame);
  [[nodiscard]] bool complete() const {
    return expected_ == FrameType::kBody && request_.message.body().size() == body_bytes_;
  }
  // The memory of the message so far.
  [[nodiscard]] size_t held() const { return held_; }
  // Returns the message, complete or not, and becomes inactive.
  PublishRequest Take();

 private:
  MaybeFailure AddHeader(std::string_view header);
  void Recount(size_t held, size_t missing);

  FlowControl& flow_;
  const size_t max_body_bytes_;
  FrameType expected_ = FrameType::kMethod;
  size_t body_bytes_ = 0;  // As announced.
  size_t held_ = 0;
  size_t missing_ = 0;
  PublishRequest request_;
};

}  // namespace varve::server::amqp

#endif  // VARVE_SERVER_LISTENERS_AMQP_MESSAGE_ASSEMBLER_H_
