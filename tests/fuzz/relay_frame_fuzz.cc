// Any bytes as relay frames from one broker, each after its size as a u16. A frame that decodes
// encodes to the same bytes, chunks join to the announced size, and no message upsets a decoder.
#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "common/base/bytes.h"
#include "common/base/check.h"
#include "server/cluster/relay/relay_frame.h"
#include "server/listeners/peer/relayed_call_codec.h"

namespace varve::server {
namespace {

void CheckCallCodec(std::string_view message) {
  PeerCallCodec& codec = ProtoPeerCallCodec();
  if (const auto request = codec.DecodeRequest(message); request.ok())
    VARVE_CHECK(codec.EncodeRequest(*request).front() == message.front(), "the method changed");
  const auto answer = codec.DecodeAnswer(message);
  const std::string again = codec.EncodeAnswer(answer);
  if (answer.ok()) {
    VARVE_CHECK(again.front() == message.front(), "the method changed");
  } else {
    VARVE_CHECK(!codec.DecodeAnswer(again).ok(), "an error became an answer");
  }
}

void CheckRelayFrame(std::string frame, RelayedMessageReader& reader) {
  SharedBytes payload;
  const auto header = DecodeRelayFrame(SharedBytes::Copy(frame), &payload);
  if (!header) return;
  VARVE_CHECK(IsRelayFrame(frame) && header->from != header->to);
  VARVE_CHECK(header->report.links.size() <= kMaxReportedLinks &&
              header->size <= kMaxRelayedMessageBytes);
  constexpr size_t kSeesReceiverAt = 17;  // Any value but 0 is true, and is written as 1.
  if (header->report.sees_receiver) frame[kSeesReceiverAt] = 1;
  VARVE_CHECK(EncodeRelayHeader(*header).append(payload.view()) == frame,
              "decoding and encoding changed a frame");
  if (header->kind == RelayKind::kReport || header->kind == RelayKind::kPacket) return;
  const std::optional<std::string> message = reader.Take(*header, payload.view());
  if (!message) return;
  VARVE_CHECK(message->size() == header->size && message->ends_with(payload.view()));
  constexpr size_t kCallIdBytes = 8;
  if (header->kind != RelayKind::kQueue && message->size() >= kCallIdBytes)
    CheckCallCodec(std::string_view(*message).substr(kCallIdBytes));
}

}  // namespace
}  // namespace varve::server

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  varve::ByteReader in(std::string_view(reinterpret_cast<const char*>(data), size));
  varve::server::RelayedMessageReader reader;
  while (in.remaining() >= sizeof(uint16_t)) {
    const size_t announced = in.Get<uint16_t>();
    const std::string_view frame = in.GetBytes(std::min(announced, in.remaining()));
    varve::server::CheckRelayFrame(std::string(frame), reader);
  }
  return 0;
}
