#include "server/api/queue_types/link_frames.h"

#include <cstdint>

#include "common/base/bytes.h"
#include "common/base/error.h"
#include "varve/state/v1/queue_link.pb.h"

namespace varve::server::queues {

absl::Status LinkFrameReader::Take(std::string_view chunk, const Deliver& deliver) {
  const bool continues = !partial_.empty();
  if (continues) partial_.append(chunk);
  std::string_view rest = continues ? std::string_view(partial_) : chunk;
  while (rest.size() >= sizeof(uint32_t)) {
    const size_t size = LoadLittle<uint32_t>(rest.data());
    if (size > kMaxLinkPacketBytes)
      return MakeError(Reason::REQUEST_TOO_LARGE, "a queue packet has ", size, " bytes");
    if (rest.size() - sizeof(uint32_t) < size) break;
    state::v1::LinkPacket packet;
    if (!packet.ParseFromArray(rest.data() + sizeof(uint32_t), static_cast<int>(size)))
      return MakeError(Reason::INVALID_REQUEST, "a queue packet does not parse");
    VARVE_RETURN_IF_ERROR(deliver(packet));
    rest.remove_prefix(sizeof(uint32_t) + size);
  }
  if (!continues || rest.size() < partial_.size()) std::string(rest).swap(partial_);
  return absl::OkStatus();
}

}  // namespace varve::server::queues
