// The payloads and limits of direct connections. docs/internals/peer_protocol.md, "Frames".
#ifndef VARVE_SERVER_LISTENERS_PEER_DIRECT_CODEC_H_
#define VARVE_SERVER_LISTENERS_PEER_DIRECT_CODEC_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "server/listeners/peer/peer_channel.h"
#include "server/listeners/peer/peer_handshake.h"
#include "server/net/streams/link_connection.h"

namespace varve::server {

// The limit of a kCall or kReply frame.
inline constexpr size_t kMaxDirectCallBytes = 64 << 10;
// The calling side closes a connection for calls that it has not used for half of this time, and
// the accepting side after all of it.
inline constexpr Nanos kDirectCallsIdleTime = 60 * kSecond;

LinkOptions DirectLinkOptions(LinkClass link_class, Nanos opening_timeout,
                              const PeerKeepalive& keepalive);
LinkLimits PacketLinkLimits();
LinkLimits CallLinkLimits();

// All decoders take untrusted bytes, and fail with INVALID_REQUEST. The two for openings fail with
// UNSUPPORTED_FEATURE for another protocol version, and ignore trailing bytes.
std::vector<SharedBytes> EncodePacketOpening(const PeerHandshake& handshake);
std::vector<SharedBytes> EncodeQueuesOpening(const PeerHandshake& handshake);
// Decodes both of the above.
absl::StatusOr<PeerHandshake> DecodePacketOpening(const LinkFrame& frame);
std::vector<SharedBytes> EncodeCallsOpening();
absl::Status DecodeCallsOpening(const LinkFrame& frame);

// An error with its reason, text and details, in less than kMaxOpeningFrameBytes.
std::string EncodeDirectError(const absl::Status& error);
// Never OK.
absl::Status DecodeDirectError(std::string_view payload);

enum class DirectMethod : uint8_t { kEnlist = 1, kMark = 2, kGroup = 3 };

struct DirectCall {
  uint64_t id = 0;
  DirectMethod method = DirectMethod::kEnlist;  // May be one that this version does not know.
  ClusterId cluster;                            // Of the caller; empty if it has none yet.
  std::string_view request;                     // A message of peer.proto.
};
std::vector<SharedBytes> EncodeDirectCall(const DirectCall& call);
absl::StatusOr<DirectCall> DecodeDirectCall(std::string_view payload);

struct DirectReply {
  uint64_t id = 0;
  absl::Status status;
  std::string_view reply;  // A message of peer.proto, if the status is OK.
};
std::vector<SharedBytes> EncodeDirectReply(const DirectReply& reply);
absl::StatusOr<DirectReply> DecodeDirectReply(std::string_view payload);

// Why a connection ends on a frame that its state does not allow. For kClose it is the sent error.
absl::Status UnexpectedFrame(const LinkFrame& frame);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_PEER_DIRECT_CODEC_H_
