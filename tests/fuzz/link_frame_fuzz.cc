// Any bytes on a direct connection between brokers. The frames do not depend on how reads cut the
// bytes, they encode to the same bytes again, and no payload upsets a decoder.
#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/check.h"
#include "server/listeners/peer/direct_codec.h"
#include "server/net/streams/link_frame.h"
#include "server/net/streams/link_opening.h"

namespace varve::server {
namespace {

constexpr size_t kFuzzFrameLimit = 64 << 10;

void DecodePayload(const LinkFrame& frame) {
  (void)DecodePacketOpening(frame);
  (void)DecodeCallsOpening(frame);
  // The frame lies inside the reader's larger buffer, where a sanitizer would miss an overread.
  const std::vector<char> exact(frame.payload.view().begin(), frame.payload.view().end());
  const std::string_view payload(exact.data(), exact.size());
  (void)DecodeDirectCall(payload);
  (void)DecodeDirectReply(payload);
  const absl::Status error = DecodeDirectError(payload);
  VARVE_CHECK(!error.ok() && EncodeDirectError(error).size() < kMaxOpeningFrameBytes);
}

// Returns the frames before the first error, encoded again.
std::string ReadFrames(std::string_view bytes, size_t bytes_per_read) {
  LinkFrameReader reader;
  std::string again;
  for (;;) {
    const auto frame = reader.Next(kFuzzFrameLimit);
    if (!frame.ok()) return again;
    if (frame->has_value()) {
      DecodePayload(**frame);
      for (const SharedBytes& piece : EncodeLinkFrame((*frame)->type, {}, {(*frame)->payload}))
        again.append(piece.view());
      continue;
    }
    if (bytes.empty()) return again;
    const std::span<char> space = reader.Space();
    VARVE_CHECK(!space.empty());
    const size_t count = bytes.copy(space.data(), std::min(space.size(), bytes_per_read));
    reader.Commit(count);
    bytes.remove_prefix(count);
  }
}

}  // namespace
}  // namespace varve::server

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using varve::server::ReadFrames;
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  if (varve::server::IsWholeLinkOpening(bytes)) (void)varve::server::ClassifyLinkOpening(bytes);
  const std::string frames = ReadFrames(bytes, size);
  VARVE_CHECK(bytes.starts_with(frames), "reading and writing changed a frame");
  for (const size_t bytes_per_read : {size_t{1}, size_t{13}})
    VARVE_CHECK(ReadFrames(bytes, bytes_per_read) == frames, "the frames depend on the reads");
  return 0;
}
