// The OpenAPI document of the JSON API.
#ifndef VARVE_SERVER_LISTENERS_CONSOLE_OPENAPI_H_
#define VARVE_SERVER_LISTENERS_CONSOLE_OPENAPI_H_

#include <string>
#include <string_view>

namespace varve::server {

// The first call derives it from ApiDescriptorSet and the methods that are served. Thread-safe.
const std::string& OpenApiDocument();

// A FileDescriptorSet of varve.v1 with the comments, which generated code lacks. The build
// generates the definition with cmake/EmbedDescriptors.cmake.
std::string_view ApiDescriptorSet();

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_CONSOLE_OPENAPI_H_
