// Any bytes as the start of an HTTP/2 connection: no more than the allowance is read, and where
// reading stops does not depend on how the bytes are split.
#include <algorithm>
#include <cstdint>
#include <string_view>

#include "common/base/check.h"
#include "server/grpc/login_allowance.h"

namespace {

size_t BytesRead(std::string_view bytes, size_t piece) {
  varve::server::LoginAllowance allowance;
  size_t read = 0;
  while (const size_t size = std::min({allowance.Next(), piece, bytes.size() - read})) {
    allowance.Count(bytes.substr(read, size));
    read += size;
  }
  return read;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  const size_t read = BytesRead(bytes, size);
  VARVE_CHECK(read <= varve::server::LoginAllowance::kBytes);
  VARVE_CHECK(read == BytesRead(bytes, 1) && read == BytesRead(bytes, 7));
  return 0;
}
