// FrameReader: cuts the bytes of a connection into the protocol header and frames.
#ifndef VARVE_COMMON_AMQP_FRAME_READER_H_
#define VARVE_COMMON_AMQP_FRAME_READER_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "common/amqp/protocol.h"

namespace varve::amqp {

struct Frame {
  FrameType type = FrameType::kHeartbeat;
  uint16_t channel = 0;
  std::string_view payload;
};

// One read may bring many frames. The buffer starts small and grows when a read fills it, so its
// size follows the bytes that arrive and never a size that the client announces. Not thread-safe.
class FrameReader {
 public:
  static constexpr size_t kMinBufferBytes = 4096;
  static constexpr size_t kMaxBufferBytes = size_t{2} * kMaxFrameBytes;

  // Where to put more bytes once Next has returned nothing. Never empty. It invalidates the views
  // that were returned before.
  std::span<char> Space(size_t most = SIZE_MAX);
  void Commit(size_t bytes);
  // Frees the unused part of the buffer, unless a read is in flight. It invalidates views too.
  void Shrink();
  // The bytes that the next frame lacks, as far as they are known. At least 1.
  [[nodiscard]] size_t missing() const;

  // The bytes that have arrived and were not consumed.
  [[nodiscard]] std::string_view unread() const { return {buffer_.data() + begin_, end_ - begin_}; }
  void Skip(size_t bytes) { begin_ += bytes; }

  // Returns the next frame, or nothing if more bytes are needed or failure() is set. `max_bytes`
  // includes the frame's overhead.
  std::optional<Frame> Next(uint32_t max_bytes);
  // Set once the input has lost its framing. No further frames are returned.
  [[nodiscard]] const MaybeFailure& failure() const { return failure_; }

 private:
  void MoveTo(size_t size);

  std::vector<char> buffer_;
  size_t begin_ = 0;
  size_t end_ = 0;
  size_t offered_ = 0;  // To the read in flight.
  size_t next_read_ = kMinBufferBytes;
  MaybeFailure failure_;
};

}  // namespace varve::amqp

#endif  // VARVE_COMMON_AMQP_FRAME_READER_H_
