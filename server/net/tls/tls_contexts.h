// TlsContexts: what one valid set of certificate, key and CA gives the listeners.
#ifndef VARVE_SERVER_NET_TLS_TLS_CONTEXTS_H_
#define VARVE_SERVER_NET_TLS_TLS_CONTEXTS_H_

#include <array>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "server/net/tls/certificate_store.h"
#include "server/net/tls/user_rules.h"

namespace varve::server {

struct TlsContexts {
  std::array<std::shared_ptr<SSL_CTX>, 4> by_port;  // indexed by TlsPort
  std::shared_ptr<const TlsPem> pem;                // written anew, without the files' other text
  int64_t certificate_expiry = 0;
  int64_t ca_expiry = 0;
  ExpiringCertificate first_to_expire;
  absl::Status validity;  // an error if the certificate has expired or is not valid yet
};

// `files` holds the contents of the files that `options` names. Fails with CONFIG_FILE_INVALID.
absl::StatusOr<TlsContexts> MakeTlsContexts(const TlsOptions& options, const TlsPem& files);

// How the certificate of a connection's other end is read.
struct NamingPolicy {
  std::string broker_unit;
  UserRules user_rules;
  bool login_required = false;
  std::string ca_setting;
};
// `session` must have one of the contexts above.
const NamingPolicy& NamingPolicyOf(const SSL* session);
std::string_view BrokerUnitOf(const SSL* session);

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_TLS_TLS_CONTEXTS_H_
