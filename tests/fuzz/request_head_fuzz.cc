// Any bytes as the head of an HTTP request. An accepted head is bounded and unambiguous.
#include <cstdint>
#include <string_view>

#include "common/base/check.h"
#include "server/listeners/http/request_parser.h"
#include "server/listeners/http/request_target.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace varve::server;  // NOLINT(google-build-using-namespace)
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  VARVE_CHECK(HeadSize(bytes) <= size);
  const RequestHead head =
      ParseRequestHead(bytes.substr(0, HeadSize(bytes) > 0 ? HeadSize(bytes) : size));
  VARVE_CHECK(head.refusal ? !head.persistent : HeadSize(bytes.substr(0, kMaxHeadBytes)) > 0);
  VARVE_CHECK(head.headers.size() <= kMaxHeaderLines + 1);  // The target may name the host.
  for (const auto& [name, value] : head.headers)
    VARVE_CHECK((name + value).find_first_of("\r\n") == std::string::npos);
  VARVE_CHECK(head.chunked == head.headers.contains("transfer-encoding"));
  VARVE_CHECK(!head.chunked || !head.headers.contains("content-length"));
  VARVE_CHECK(DecodedPath(head.target).size() <= head.target.size());
  for (const auto& [name, value] : DecodedQuery(head.target))
    VARVE_CHECK(name.size() + value.size() < head.target.size());
  return 0;
}
