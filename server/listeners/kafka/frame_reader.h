// FrameReader: cuts the bytes of a connection into request frames.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_FRAME_READER_H_
#define VARVE_SERVER_LISTENERS_KAFKA_FRAME_READER_H_

#include <array>
#include <atomic>
#include <cstddef>
#include <memory>
#include <optional>
#include <span>

#include "absl/status/statusor.h"
#include "common/base/bytes.h"
#include "common/base/limits.h"
#include "server/api/input_pool.h"

namespace varve::server::kafka {

// Kafka's default limit for a request. A producer learns that a record is too large only from a
// response, and repeats a request that closes the connection.
inline constexpr size_t kMaxProduceRequestBytes = 100 * limits::kMiB;

// Small frames pass through a fixed buffer, and the rest of a larger one is read into its own
// memory. That memory grows with the bytes that arrive, not with the length that the client
// announces. Not thread-safe.
class FrameReader {
 public:
  static constexpr size_t kBufferBytes = 4096;

  // `used` counts the bytes received for frames until the frames are destroyed.
  explicit FrameReader(std::shared_ptr<std::atomic<size_t>> used);

  // Returns the next whole frame without its length prefix, or nothing if more bytes are needed.
  // Fails for a length beyond `max_bytes`, naming HTTP, gRPC or TLS if the first bytes are theirs.
  // With the default limit, a Produce request may have kMaxProduceRequestBytes.
  absl::StatusOr<std::optional<SharedBytes>> Next(size_t max_bytes = limits::kMaxRequestBytes);
  // Where to put more bytes after Next returned nothing. Never empty.
  std::span<char> Space();
  void Commit(size_t bytes);

  // Whether a part of a frame has arrived.
  [[nodiscard]] bool has_partial_frame() const { return frame_ != nullptr || begin_ < end_; }
  // Whether Space() is in a frame that is too large for the fixed buffer.
  [[nodiscard]] bool in_large_frame() const { return frame_ != nullptr; }
  // The frames of this reader that still exist.
  [[nodiscard]] InputLevel level() const;
  [[nodiscard]] bool saw_http() const { return saw_http_; }

 private:
  class Frame;
  absl::Status RefuseLength(size_t max_bytes);

  const std::shared_ptr<std::atomic<size_t>> used_;
  const std::shared_ptr<std::atomic<size_t>> own_ = std::make_shared<std::atomic<size_t>>(0);
  uint64_t finished_ = 0;
  std::array<char, kBufferBytes> buffer_{};
  size_t begin_ = 0;
  size_t end_ = 0;
  std::shared_ptr<Frame> frame_;
  bool first_ = true;
  bool saw_http_ = false;
};

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_FRAME_READER_H_
