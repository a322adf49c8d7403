// Any bytes as the input of a Kafka connection, through the frame reader and the decoder of every
// request. What decodes must encode to bytes that decode to the same request.
#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>

#include "common/base/check.h"
#include "server/kafka_protocol/codec.h"
#include "server/kafka_protocol/wire/all.h"
#include "server/listeners/kafka/frame_reader.h"
#include "server/listeners/kafka/tls_advice.h"

namespace varve::server::kafka {
namespace {

template <class Request>
std::string Encoded(int16_t version, Request request) {
  Encoder encoder(Request::kApi, version);
  Visit(encoder, request);
  std::string bytes;
  for (const SharedBytes& piece : std::move(encoder).Finish()) bytes += piece.view();
  return bytes.substr(4);
}

template <class Request>
void DecodeAs(const RequestHeader& header, const SharedBytes& body) {
  const ApiInfo& api = Request::kApi;
  if (header.api_key != api.key) return;
  if (header.version < api.min_version || header.version > api.max_version) return;
  Decoder decoder(api, header.version, body);
  decoder.EndStruct();
  Request request;
  Visit(decoder, request);
  VARVE_CHECK(decoder.allocated_bytes() <= kMaxDecodedBytes);
  if (!decoder.status().ok()) return;

  const std::string encoded = Encoded(header.version, std::move(request));
  Decoder again(api, header.version, SharedBytes::Copy(encoded));
  Request same;
  Visit(again, same);
  VARVE_CHECK(again.status().ok() && again.remaining() == 0, api.name);
  VARVE_CHECK(Encoded(header.version, std::move(same)) == encoded, api.name);
}

void DecodeFrame(const SharedBytes& frame) {
  const absl::StatusOr<RequestHeader> header = DecodeRequestHeader(frame.view());
  if (!header.ok()) return;
  const SharedBytes body = frame.Slice(header->bytes, frame.size() - header->bytes);
#define VARVE_DECODE_AS(Request) DecodeAs<wire::Request>(*header, body);
  VARVE_KAFKA_REQUESTS(VARVE_DECODE_AS)
#undef VARVE_DECODE_AS
}

void ReadFrames(FrameReader& reader, std::string_view input) {
  const size_t step = input.size() % 2 == 0 ? input.size() : 7;
  for (;;) {
    const auto frame = reader.Next();
    if (!frame.ok()) return;
    if (frame->has_value()) {
      DecodeFrame(**frame);
      continue;
    }
    if (input.empty()) return;
    const std::span<char> space = reader.Space();
    VARVE_CHECK(!space.empty());
    const size_t copied = input.copy(space.data(), std::min(space.size(), step));
    reader.Commit(copied);
    input.remove_prefix(copied);
  }
}

}  // namespace
}  // namespace varve::server::kafka

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const auto used = std::make_shared<std::atomic<size_t>>(0);
  {
    varve::server::kafka::FrameReader reader(used);
    varve::server::kafka::ReadFrames(reader, {reinterpret_cast<const char*>(data), size});
  }
  VARVE_CHECK(used->load() == 0);
  std::string_view plaintext(reinterpret_cast<const char*>(data), size);
  std::string advice;
  varve::server::kafka::AdviseTls(&plaintext, &advice);
  VARVE_CHECK(advice.size() <= 256 + 10 * size);
  return 0;
}
