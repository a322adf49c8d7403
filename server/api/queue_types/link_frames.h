// LinkFrameReader: cuts the byte stream between two brokers' queue services into packets.
#ifndef VARVE_SERVER_API_QUEUE_TYPES_LINK_FRAMES_H_
#define VARVE_SERVER_API_QUEUE_TYPES_LINK_FRAMES_H_

#include <cstddef>
#include <functional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "common/base/limits.h"

namespace varve::state::v1 {
class LinkPacket;
}

namespace varve::server::queues {

// The largest packet is a whole route table.
inline constexpr size_t kMaxLinkPacketBytes = 48 * limits::kMiB;

// Each packet is a little-endian u32 length and a serialized LinkPacket. The reader keeps only
// bytes that have arrived, whatever a length announces. Not thread-safe.
class LinkFrameReader {
 public:
  using Deliver = std::function<absl::Status(state::v1::LinkPacket& packet)>;

  // Calls `deliver` for each packet that the chunk completes. Returns its first error, or
  // REQUEST_TOO_LARGE or INVALID_REQUEST for a bad packet. The stream must be closed after an
  // error.
  absl::Status Take(std::string_view chunk, const Deliver& deliver);
  [[nodiscard]] size_t buffered_bytes() const { return partial_.size(); }

 private:
  std::string partial_;  // the beginning of the next packet
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_API_QUEUE_TYPES_LINK_FRAMES_H_
