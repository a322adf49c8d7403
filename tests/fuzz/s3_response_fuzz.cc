// Any bytes as an answer of S3 or as a credentials file. The first line also serves as every
// header.
#include <algorithm>
#include <cstdint>
#include <string>

#include "common/base/check.h"
#include "common/base/text.h"
#include "server/object_storage/s3/aws_profile.h"
#include "server/object_storage/s3/s3_responses.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace varve;  // NOLINT(google-build-using-namespace)
  const std::string text(reinterpret_cast<const char*>(data), size);
  const size_t end = std::min(text.find('\n'), size);
  HttpClientResponse response{.status = 200, .body = text.substr(std::min(end + 1, size))};
  for (const char* name : {"content-range", "date", "retry-after", "x-amz-bucket-region"})
    response.headers[name] = text.substr(0, end);

  const server::S3Refusal refusal = server::DecodeRefusal(response);
  const std::string shown = server::DescribeRefusal(refusal) + refusal.region;
  VARVE_CHECK(shown.size() < 600 && EscapeText(shown) == shown && refusal.retry_after >= 0);
  VARVE_CHECK(server::FaultOfRefusal(refusal) != StoreFault::kNone);
  if (const auto listing = server::DecodeListing(response.body))
    VARVE_CHECK(std::is_sorted(listing->objects.begin(), listing->objects.end(),
                               [](const auto& a, const auto& b) { return a.key < b.key; }));
  if (const auto session = server::DecodeRoleSession(response.body))
    VARVE_CHECK(server::IsHeaderWord(session->credentials.session_token));
  if (const auto session = server::DecodeRoleDocument(response.body))
    VARVE_CHECK(server::IsHeaderWord(session->credentials.session_token));
  server::IsTokenForAws(response.body);
  if (const auto part = server::DecodeObjectPart(response, {2, 4}))
    VARVE_CHECK(part->bytes.size() == std::clamp<uint64_t>(part->object_size, 2, 6) - 2);
  server::ParseAwsProfile(text, "default").IgnoreError();
  return 0;
}
