#include "server/listeners/console/request_input.h"

#include <optional>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/base/units.h"

namespace varve::server {
namespace {

// A record of the default maximum size fits, in base64.
constexpr size_t kMaxConsoleBodyBytes = 2 * limits::kMiB;

}  // namespace

std::string_view QueryParameter(const HttpRequest& request, const std::string& name) {
  const auto found = request.query.find(name);
  return found == request.query.end() ? std::string_view() : std::string_view(found->second);
}

absl::StatusOr<uint64_t> NumberParameter(const HttpRequest& request, const std::string& name,
                                         uint64_t absent, uint64_t most) {
  if (!request.query.contains(name)) return absent;
  const std::optional<uint64_t> number = units::ParseCount(QueryParameter(request, name));
  if (number && *number <= most) return *number;
  return MakeError(Reason::INVALID_REQUEST, name, " must be a number from 0 to ", most);
}

absl::StatusOr<std::string> ReadRequestBody(const HttpRequest& request) {
  if (request.caller.headers.contains("transfer-encoding"))
    return request.read_chunked_body(kMaxConsoleBodyBytes);
  const std::optional<uint64_t> length = units::ParseCount(request.caller.Header("content-length"));
  if (!length) return MakeError(Reason::INVALID_REQUEST, "the request needs a Content-Length");
  if (*length > kMaxConsoleBodyBytes)
    return MakeError(Reason::REQUEST_TOO_LARGE, "the request has ", *length,
                     " bytes, and the HTTP port's limit is ", kMaxConsoleBodyBytes);
  std::optional<std::string> body = request.read_body(*length);
  if (!body) return MakeError(Reason::INVALID_REQUEST, "the request's body did not arrive in time");
  return *std::move(body);
}

}  // namespace varve::server
