// Any bytes as a chunked body. The outcome does not depend on how the network splits them.
#include <cstdint>
#include <string>
#include <string_view>

#include "common/base/check.h"
#include "server/listeners/http/request_parser.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  constexpr size_t kLimit = 300;
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  varve::server::ChunkedBody whole(kLimit), split(kLimit);
  std::string of_whole, of_split;
  const std::string rest = whole.Decode(bytes, of_whole);
  std::string split_rest;
  for (size_t i = 0; i < size; ++i) split_rest += split.Decode(bytes.substr(i, 1), of_split);
  VARVE_CHECK(of_whole.size() <= kLimit, "the body exceeds its limit");
  // The parser may notice an error a few bytes sooner in one of them.
  const bool accepted = whole.ended() && whole.status().ok();
  VARVE_CHECK(of_whole == of_split && accepted == (split.ended() && split.status().ok()),
              "the outcome depends on the reads");
  VARVE_CHECK(!accepted || rest == split_rest, "the body's end depends on the reads");
  return 0;
}
