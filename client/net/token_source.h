// TokenSource: gets tokens from a file, or from a provider by the client credentials grant.
#ifndef VARVE_CLIENT_NET_TOKEN_SOURCE_H_
#define VARVE_CLIENT_NET_TOKEN_SOURCE_H_

#include <memory>
#include <string>
#include "absl/status/statusor.h"
#include "common/http/http_client.h"
#include "varve/token_options.h"

namespace varve::client {

struct AccessToken {
  std::string text;
  Nanos renew_after = 0;
};

// Fetch is for one thread at a time, and Cancel for any.
class TokenSource {
 public:
  explicit TokenSource(TokenOptions options);

  // Blocks. INVALID_CONFIG for wrong options and files, UNAUTHENTICATED if the provider refuses the
  // client, and otherwise UNAVAILABLE. No error quotes a token or a secret.
  absl::StatusOr<AccessToken> Fetch();
  void Cancel();

 private:
  absl::StatusOr<HttpClientResponse> Request(const std::string& secret, bool secret_in_body);

  const TokenOptions options_;
  const std::unique_ptr<HttpClient> http_;  // null for a token file
  std::string token_url_;
  bool secret_in_body_ = false;  // The provider does not take it in the header.
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_NET_TOKEN_SOURCE_H_
