// TokenOptions: how a Client logs in with OAuth 2 tokens.
#ifndef VARVE_TOKEN_OPTIONS_H_
#define VARVE_TOKEN_OPTIONS_H_

#include <string>

#include "varve/api.h"

namespace varve {
inline namespace v0 {

// Set either `token_file`, or the client credentials. The Client renews its token on a thread of
// its own, and open streams go on. Without TLS it sends a token only to loopback addresses.
struct VARVE_API TokenOptions {
  // A file with a JWT, which another program keeps fresh. The client reads it every second.
  std::string token_file = {};

  // The provider's issuer URL, through which the client finds the token endpoint.
  std::string issuer = {};
  // The token endpoint, for a provider without OpenID Connect discovery.
  std::string token_url = {};
  std::string client_id = {};
  // One of these two. The client reads the file again for each token.
  std::string client_secret = {};
  std::string client_secret_file = {};
  // Parameters of the token request, for providers that need them.
  std::string scope = {};
  std::string audience = {};
  // PEM file with the provider's certificate authorities. Default: those of the operating system.
  std::string ca = {};

  bool operator==(const TokenOptions&) const = default;
  [[nodiscard]] bool empty() const { return *this == TokenOptions(); }
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_TOKEN_OPTIONS_H_
