#include "common/amqp/frame_writer.h"

#include <algorithm>
#include <utility>

namespace varve::amqp {
namespace {

// Below this size, a copy is cheaper than two more buffers in the system call.
constexpr size_t kMinSharedBodyBytes = 8 * 1024;
// A larger tail is sealed, so that growing it never copies much.
constexpr size_t kMaxTailBytes = 60 * 1024;

}  // namespace

size_t FrameWriter::BeginFrame(FrameType type, uint16_t channel, size_t payload_bytes) {
  if (tail_.size() > kMaxTailBytes) SealTail();
  const size_t start = tail_.size();
  FieldWriter fields(tail_);
  fields(static_cast<uint8_t>(type), channel, static_cast<uint32_t>(payload_bytes));
  return start;
}

void FrameWriter::EndFrame(size_t start) {
  StoreBig(&tail_[start + 3], static_cast<uint32_t>(tail_.size() - start - kFrameHeaderBytes));
  tail_.push_back(kFrameEnd);
}

void FrameWriter::WriteBody(uint16_t channel, std::string body) {
  std::string_view bytes = body;
  SharedBytes shared;
  if (bytes.size() >= kMinSharedBodyBytes) {
    shared = SharedBytes::Take(std::move(body));
    bytes = shared.view();
  }
  for (size_t at = 0; at < bytes.size();) {
    const size_t size = std::min(bytes.size() - at, max_frame_bytes_ - kFrameOverhead);
    BeginFrame(FrameType::kBody, channel, size);
    if (size < kMinSharedBodyBytes) {
      tail_.append(bytes.substr(at, size));
    } else {
      SealTail();
      sealed_.push_back(shared.Slice(at, size));
      sealed_bytes_ += size;
    }
    tail_.push_back(kFrameEnd);
    at += size;
  }
}

void FrameWriter::SealTail() {
  if (tail_.empty()) return;
  sealed_bytes_ += tail_.size();
  sealed_.push_back(SharedBytes::Take(std::exchange(tail_, {})));
}

std::vector<SharedBytes> FrameWriter::Take() {
  SealTail();
  return std::exchange(sealed_, {});
}

}  // namespace varve::amqp
