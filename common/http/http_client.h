// HttpClient: the interface through which varve calls other services.
#ifndef VARVE_COMMON_HTTP_HTTP_CLIENT_H_
#define VARVE_COMMON_HTTP_HTTP_CLIENT_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include "absl/status/statusor.h"
#include "common/env/clock.h"

namespace varve {

struct HttpClientRequest {
  std::string method = "GET";
  std::string url = {};
  std::map<std::string, std::string> headers = {};
  std::string body = {};
  Nanos timeout = 5 * kSecond;          // for the whole exchange
  size_t max_response_bytes = 1 << 20;  // headers and body
  // For many and large transfers: the connection stays open for later requests, and `timeout`
  // limits only connecting and the time in which less than 1 KiB per second moves.
  bool bulk = false;
  // In place of `body`, this reads a part of `upload_bytes` bytes. False ends the request.
  std::function<bool(uint64_t position, size_t length, char* out)> upload = {};
  uint64_t upload_bytes = 0;
  // PEM files for a server that asks for a client certificate.
  std::string certificate_file = {};
  std::string key_file = {};
  // The HOST:PORT to dial in place of the URL's, which the certificate must still name.
  std::string connect_to = {};
};

struct HttpClientResponse {
  int status = 0;
  std::map<std::string, std::string> headers = {};  // with names in lower case
  std::string body = {};
};

// Thread-safe.
class HttpClient {
 public:
  virtual ~HttpClient() = default;
  // Blocks, so give it an executor of its own. It follows no redirect, and any HTTP status is a
  // success. UNAVAILABLE names the URL and the cause.
  virtual absl::StatusOr<HttpClientResponse> Send(const HttpClientRequest& request) = 0;
  // Fails the requests under way within about a second, and all later ones.
  virtual void Cancel() = 0;
};

// Whether Send failed because the server's certificate is not trusted or names another host.
bool IsCertificateFailure(const absl::Status& status);

// A client on libcurl. It verifies servers against the PEM file `ca_file` or, if that is empty, the
// operating system's authorities. For https, it obeys the variables https_proxy and no_proxy.
std::unique_ptr<HttpClient> CurlHttpClient(std::string ca_file);

}  // namespace varve

#endif  // VARVE_COMMON_HTTP_HTTP_CLIENT_H_
