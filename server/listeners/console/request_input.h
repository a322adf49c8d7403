// The query and the body of a request to the console or the JSON API.
#ifndef VARVE_SERVER_LISTENERS_CONSOLE_REQUEST_INPUT_H_
#define VARVE_SERVER_LISTENERS_CONSOLE_REQUEST_INPUT_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "server/listeners/http/http_application.h"

namespace varve::server {

// Empty if the parameter is absent.
std::string_view QueryParameter(const HttpRequest& request, const std::string& name);
// INVALID_REQUEST unless the parameter is absent, or a number up to `most`.
absl::StatusOr<uint64_t> NumberParameter(const HttpRequest& request, const std::string& name,
                                         uint64_t absent, uint64_t most);
// Call it only for a caller that has been admitted. INVALID_REQUEST, REQUEST_TOO_LARGE.
absl::StatusOr<std::string> ReadRequestBody(const HttpRequest& request);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_CONSOLE_REQUEST_INPUT_H_
