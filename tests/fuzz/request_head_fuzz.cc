// Any bytes as the head of an HTTP request. The library must never get a login or a long head.
#include <cstdint>
#include <string_view>

#include "absl/strings/ascii.h"
#include "common/base/check.h"
#include "server/listeners/http/request_head.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace varve::server;  // NOLINT(google-build-using-namespace)
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  VARVE_CHECK(HeadSize(bytes) <= size);
  const RequestHead head = SplitRequestHead(bytes);
  VARVE_CHECK(head.text.size() <= kMaxHeadBytesWithoutLogin);
  VARVE_CHECK(absl::AsciiStrToLower(head.text).find("\nauthorization:") == std::string::npos);
  VARVE_CHECK(head.authorization.value_or("").find('\n') == std::string::npos);
  VARVE_CHECK(!head.persistent || (HeadSize(bytes) == size && !head.too_large));
  return 0;
}
