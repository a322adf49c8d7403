// ClientTls: the CA, certificate and key of a client, read from their files and checked.
#ifndef VARVE_CLIENT_NET_CLIENT_TLS_H_
#define VARVE_CLIENT_NET_CLIENT_TLS_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "varve/security_options.h"

struct ssl_ctx_st;

namespace varve::client {

class TlsFileWatch;

// Immutable, and therefore thread-safe.
struct ClientTls {
  // Null if `options` do not use TLS. INVALID_CONFIG names the file and the cause.
  static absl::StatusOr<std::shared_ptr<const ClientTls>> Load(const SecurityOptions& options);
  // Accepts any server. It serves only to find out whether a port speaks TLS.
  static std::shared_ptr<const ClientTls> Unverified();
  // Reads the files again, for a new connection. Returns the latest valid set that has replaced the
  // one from Load, or null if there is none. The pointer changes only when the files do.
  [[nodiscard]] std::shared_ptr<const ClientTls> Renewed() const;

  std::string ca_file;  // empty: the operating system's authorities
  std::string ca_pem;
  std::string certificate_pem;
  std::string key_pem;
  std::string server_name;
  std::shared_ptr<ssl_ctx_st> context;
  std::shared_ptr<TlsFileWatch> watch;  // set by Load
};

// Returns the bytes of a file of up to 4 MiB. INVALID_CONFIG calls the file `what`.
absl::StatusOr<std::string> ReadPemFile(const std::string& what, const std::string& path);

}  // namespace varve::client

#endif  // VARVE_CLIENT_NET_CLIENT_TLS_H_
