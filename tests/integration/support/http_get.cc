#include "tests/integration/support/http_get.h"

#include "common/http/http_client.h"

namespace varve::testing {
namespace {

std::string BodyOf(const std::string& method, const std::string& address, const std::string& path) {
  const auto answer = CurlHttpClient("")->Send({.method = method,
                                                .url = "http://" + address + path,
                                                .timeout = 15 * kSecond,
                                                .max_response_bytes = 64 << 20});
  return answer.ok() && answer->status == 200 ? answer->body : "";
}

}  // namespace

std::string HttpGet(const std::string& address, const std::string& path) {
  return BodyOf("GET", address, path);
}

std::string HttpPost(const std::string& address, const std::string& path) {
  return BodyOf("POST", address, path);
}

}  // namespace varve::testing
