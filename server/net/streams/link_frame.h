// The frames of a direct connection between brokers. docs/internals/peer_protocol.md, "Frames".
#ifndef VARVE_SERVER_NET_STREAMS_LINK_FRAME_H_
#define VARVE_SERVER_NET_STREAMS_LINK_FRAME_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/bytes.h"

namespace varve::server {

enum class LinkFrameType : uint8_t {
  kPing = 0,
  kOpenControl = 1,
  kOpenBulk = 2,
  kOpenCalls = 3,
  kAccept = 4,
  kClose = 5,
  kPacket = 6,
  kCall = 7,
  kReply = 8,
  kOpenQueues = 9,
  kAskChallenge = 10,
  kChallenge = 11,
  kProof = 12,
  kAdmission = 13,
};

// The first byte of every frame. Neither HTTP/2 nor TLS begins with it.
inline constexpr char kLinkMagic = 'V';
inline constexpr size_t kLinkHeaderBytes = 8;

struct LinkFrame {
  LinkFrameType type = LinkFrameType::kPing;
  SharedBytes payload;
};

// The pieces of one frame whose payload is `head` followed by `parts`. Large parts are shared, and
// small ones are copied together, which costs less than a piece for each.
std::vector<SharedBytes> EncodeLinkFrame(LinkFrameType type, std::string_view head,
                                         std::vector<SharedBytes> parts = {});

// Cuts a stream of untrusted bytes into frames. Each payload gets an allocation of its own size, so
// an entry that the log keeps pins no other frame. One read fetches many small frames, and the rest
// of a large frame is read straight into its allocation. Not thread-safe.
class LinkFrameReader {
 public:
  static constexpr size_t kBufferBytes = 16 << 10;

  // The next complete frame, or nothing if more input is needed. It fails with INVALID_REQUEST for
  // a malformed header and with REQUEST_TOO_LARGE for a payload above `max_bytes`, before it
  // allocates anything.
  absl::StatusOr<std::optional<LinkFrame>> Next(size_t max_bytes);
  // Where to read into, after Next has returned nothing. It is never empty.
  std::span<char> Space();
  void Commit(size_t bytes);

 private:
  absl::Status BeginFrame(size_t max_bytes);

  std::vector<char> buffer_ = std::vector<char>(kBufferBytes);
  size_t begin_ = 0;  // The unread part of buffer_.
  size_t end_ = 0;
  std::optional<LinkFrameType> type_;  // Of the frame whose header was read.
  std::shared_ptr<char[]> payload_;
  size_t size_ = 0;
  size_t filled_ = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_STREAMS_LINK_FRAME_H_
