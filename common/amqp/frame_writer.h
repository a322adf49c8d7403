// FrameWriter: encodes frames and collects them until the socket takes them.
#ifndef VARVE_COMMON_AMQP_FRAME_WRITER_H_
#define VARVE_COMMON_AMQP_FRAME_WRITER_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "common/amqp/field_io.h"
#include "common/amqp/protocol.h"
#include "common/base/bytes.h"

namespace varve::amqp {

// Small frames are encoded next to each other, so that one system call sends many. Large bodies
// are shared instead of copied. Not thread-safe.
class FrameWriter {
 public:
  void set_max_frame_bytes(uint32_t bytes) { max_frame_bytes_ = bytes; }

  template <class AnyMethod>
  void WriteMethod(uint16_t channel, AnyMethod method) {
    Write(FrameType::kMethod, channel, [&method](FieldWriter& fields) {
      fields(AnyMethod::kId);
      method.Fields(fields);
    });
  }
  // Writes one frame, whose payload `fill` produces.
  template <class Fill>
  void Write(FrameType type, uint16_t channel, const Fill& fill) {
    const size_t start = BeginFrame(type, channel, 0);
    FieldWriter fields(tail_);
    fill(fields);
    EndFrame(start);
  }
  // Writes as many body frames as the frame size requires, and none for an empty body.
  void WriteBody(uint16_t channel, std::string body);
  void WriteRaw(std::string_view bytes) { tail_.append(bytes); }

  // All bytes ever written, including those that were taken.
  [[nodiscard]] uint64_t total_bytes() const { return sealed_bytes_ + tail_.size(); }
  std::vector<SharedBytes> Take();

 private:
  size_t BeginFrame(FrameType type, uint16_t channel, size_t payload_bytes);
  void EndFrame(size_t start);
  void SealTail();

  uint32_t max_frame_bytes_ = kMinFrameBytes;
  std::vector<SharedBytes> sealed_;
  uint64_t sealed_bytes_ = 0;
  std::string tail_;
};

}  // namespace varve::amqp

#endif  // VARVE_COMMON_AMQP_FRAME_WRITER_H_
