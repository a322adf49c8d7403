// Any bytes as the start of an HTTP/2 connection: no more than the allowance is read, no byte is
// lost, and what gRPC gets does not depend on how the bytes are split.
#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>

#include "common/base/check.h"
#include "server/listeners/grpc/header_limit.h"
#include "server/listeners/grpc/login_allowance.h"

namespace {

using varve::server::LoginAllowance;

// What gRPC gets while its first three calls end one after the other, and then after the login.
std::string BytesPassed(std::string_view bytes, size_t piece) {
  LoginAllowance allowance;
  std::string passed;
  while (const size_t size = std::min({allowance.Next(), piece, bytes.size()})) {
    passed += allowance.Pass(bytes.substr(0, size));
    bytes.remove_prefix(size);
  }
  for (int call = 0; call < 3 && allowance.call_waits(); ++call) {
    allowance.NoteCallEnded();
    passed += allowance.Pass("");
  }
  return passed + allowance.PassAll();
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
  const std::string passed = BytesPassed(bytes, size);
  VARVE_CHECK(passed.size() == std::min(size, LoginAllowance::kBytes));
  VARVE_CHECK(passed == BytesPassed(bytes, 1) && passed == BytesPassed(bytes, 7));
  VARVE_CHECK(ExceedsHeaderLimit(bytes, size) == ExceedsHeaderLimit(bytes, 7));
  return 0;
}
