// The frames with which brokers find and use a relay. docs/internals/relaying.md.
#ifndef VARVE_SERVER_CLUSTER_RELAY_RELAY_FRAME_H_
#define VARVE_SERVER_CLUSTER_RELAY_RELAY_FRAME_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/limits.h"
#include "common/base/types.h"

namespace varve::server {

inline constexpr size_t kMaxReportedLinks = 1000;
inline constexpr size_t kMaxRelayedMessageBytes = 48 * limits::kMiB;
inline constexpr size_t kRelayChunkBytes = 256 * limits::kKiB;

// The values are sent.
enum class RelayKind : uint8_t {
  kReport = 1,  // a LinkReport, and possibly a Raft packet; never forwarded
  kPacket = 2,  // a Raft packet
  kQueue = 3,   // this and the following: a chunk of a message
  kCall = 4,
  kReply = 5,
};

struct LinkReport {
  bool sees_receiver = false;  // the sender is connected to the receiver and hears it
  std::vector<NodeId> links;   // the brokers to which the sender has a working link
};

// The payload follows it.
struct RelayHeader {
  RelayKind kind = RelayKind::kReport;
  NodeId from;
  NodeId to;
  uint32_t generation = 0;  // of the sender's route to the receiver
  // Of a chunk: its message's number and size, and its position in it.
  uint32_t message = 0;
  uint32_t size = 0;
  uint32_t position = 0;
  LinkReport report = {};
};

[[nodiscard]] bool IsRelayFrame(std::string_view bytes);
std::string EncodeRelayHeader(const RelayHeader& header);
// Takes untrusted bytes. Returns nothing for a malformed frame or an unknown kind.
std::optional<RelayHeader> DecodeRelayFrame(const SharedBytes& frame, SharedBytes* payload);

// Joins the chunks from one sender, and drops a message that has lost one. Not thread-safe.
class RelayedMessageReader {
 public:
  // Returns the message that the chunk completes.
  std::optional<std::string> Take(const RelayHeader& header, std::string_view chunk);

 private:
  uint32_t message_ = 0;
  std::string bytes_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_RELAY_RELAY_FRAME_H_
