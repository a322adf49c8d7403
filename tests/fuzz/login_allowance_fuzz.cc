// Any bytes as the start of an HTTP/2 connection: no more than the allowance is held, gRPC gets
// whole frames, and each byte of DATA either reaches gRPC or returns to the client's window.
#include <algorithm>
#include <atomic>
#include <cstdint>
#include <string>
#include <string_view>

#include "common/base/check.h"
#include "server/listeners/grpc/transport/header_limit.h"
#include "server/listeners/grpc/transport/http2_frames.h"
#include "server/listeners/grpc/transport/login_allowance.h"

namespace {

using varve::server::Http2Cursor;
using varve::server::LoginAllowance;
namespace http2 = varve::server::http2;

// Follows the frames that a client sends, or that gRPC gets.
struct FrameReader {
  void Read(std::string_view bytes) {
    cursor.Advance(
        bytes,
        [this] {
          if (cursor.is(Http2Cursor::kHeaders)) last_call = cursor.stream();
        },
        [this](std::string_view payload) {
          if (cursor.is(Http2Cursor::kData)) data_bytes += payload.size();
        });
  }
  Http2Cursor cursor{http2::kPrefaceBytes};
  uint32_t last_call = 0;
  size_t data_bytes = 0;
};

// gRPC refuses each call, until the input ends and the connection logs in.
void CheckAllowance(std::string_view bytes, size_t piece) {
  constexpr size_t kMostHeld = LoginAllowance::kBytes + varve::limits::kMaxMetadataBytes;
  std::atomic<size_t> large_calls = 0;
  LoginAllowance allowance(large_calls);
  FrameReader sent, passed;
  size_t returned = 0;
  varve::MonoTime now;
  for (size_t rounds = 0; rounds < 2000 && !bytes.empty() && !allowance.Spent(); ++rounds) {
    const std::string_view read = bytes.substr(0, std::min(allowance.Next(), piece));
    bytes.remove_prefix(read.size());
    sent.Read(read);
    now = now + 20 * varve::kMillisecond;
    const auto step = allowance.Pass(read, now, /*handler_runs=*/false);
    passed.Read(step.to_library);
    VARVE_CHECK(!passed.cursor.started() || passed.cursor.between_frames());
    for (std::string_view rest = step.to_client; !rest.empty();
         rest.remove_prefix(http2::FrameSize(rest)))
      returned += varve::LoadBig<uint32_t>(rest.data() + http2::kFrameHeaderBytes);
    allowance.OnReply(http2::ResetFrame(passed.last_call, 0));
  }
  VARVE_CHECK(!allowance.Farewell().empty());
  const size_t most = large_calls > 0 ? kMostHeld : LoginAllowance::kBytes;
  const std::string held = allowance.PassAll();
  passed.Read(held);
  VARVE_CHECK(held.size() <= most && large_calls == 0);
  VARVE_CHECK(sent.data_bytes == passed.data_bytes + returned);
  VARVE_CHECK(sent.cursor.left() == passed.cursor.left());
}

// Takes the bytes as the fields of one HEADERS frame.
bool ExceedsHeaderLimit(std::string_view block, size_t piece) {
  std::string header(varve::server::http2::kFrameHeaderBytes, '\4');
  varve::StoreBig(header.data(), static_cast<uint32_t>(block.size() << 8 | 1));
  varve::server::HeaderLimit limit;
  limit.OnFrame(header);
  for (size_t at = 0; at < block.size(); at += piece) limit.OnPayload(block.substr(at, piece));
  return limit.exceeded();
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  for (const size_t piece : {size, size_t{1}, size_t{7}}) CheckAllowance(bytes, piece);
  VARVE_CHECK(ExceedsHeaderLimit(bytes, size) == ExceedsHeaderLimit(bytes, 7));
  return 0;
}
