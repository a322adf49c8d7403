// Any bytes as the queue stream of another broker: the packets and the error do not depend on how
// the bytes are split, and the reader keeps no more than has arrived.
#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/check.h"
#include "server/api/queue_types/link_frames.h"
#include "varve/state/v1/queue_link.pb.h"

namespace {

struct StreamResult {
  std::vector<std::string> packets;
  absl::Status status;
  bool operator==(const StreamResult&) const = default;
};

StreamResult ReadStream(std::string_view bytes, size_t piece) {
  varve::server::queues::LinkFrameReader reader;
  StreamResult result;
  for (size_t at = 0; at < bytes.size() && result.status.ok(); at += piece) {
    // The copy lets AddressSanitizer see a reader that keeps a view of its chunk.
    const std::string chunk(bytes.substr(at, piece));
    result.status = reader.Take(chunk, [&result](varve::state::v1::LinkPacket& packet) {
      result.packets.push_back(packet.SerializeAsString());
      return absl::OkStatus();
    });
    VARVE_CHECK(reader.buffered_bytes() <= at + chunk.size());
  }
  return result;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  const StreamResult whole = ReadStream(bytes, std::max<size_t>(size, 1));
  VARVE_CHECK(whole == ReadStream(bytes, 1) && whole == ReadStream(bytes, 7));
  return 0;
}
