// CertificateStore: the broker's certificate, key and CA, reloaded when their files change.
#ifndef VARVE_SERVER_NET_TLS_CERTIFICATE_STORE_H_
#define VARVE_SERVER_NET_TLS_CERTIFICATE_STORE_H_

#include <openssl/types.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "server/net/tls/tls_options.h"

namespace varve::server {

// What a handshake negotiates and demands. All ports speak TLS 1.2 and 1.3.
enum class TlsPort : uint8_t {
  kClient,  // Kafka and AMQP: client certificates as configured
  kGrpc,    // the same, with ALPN "h2"
  kHttp,    // a client certificate is at most optional, so that probes get in
  kPeer,    // ALPN "h2"; the caller must present a broker's certificate
};

// One consistent set of the three files, in PEM.
struct TlsPem {
  std::string certificate_chain;
  std::string private_key;
  std::string ca;

  bool operator==(const TlsPem&) const = default;
};

struct TlsReport {
  int64_t certificate_expiry = 0;  // Unix seconds; the earliest in the chain
  int64_t ca_expiry = 0;           // the earliest of the watched CAs in tls.ca, or 0
  std::string reload_error;        // why the files on disk are not in use; empty if they are
  uint64_t reloads = 0;
  uint64_t refused_connections = 0;
};

struct ExpiringCertificate {
  std::string description;  // the setting, the file and the subject
  int64_t expiry = 0;       // Unix seconds
};

// Thread-safe. Connections keep the certificate with which they began. A listener gets a null
// pointer in place of a store when TLS is off.
class CertificateStore {
 public:
  // Writes one line to the broker's log. Called on any thread.
  using Logger = std::function<void(bool warning, std::string_view message)>;

  // Fails with CONFIG_FILE_INVALID, which names the setting, the file and the cause.
  static absl::StatusOr<std::unique_ptr<CertificateStore>> Open(TlsOptions options, Logger log);
  virtual ~CertificateStore() = default;

  [[nodiscard]] virtual const TlsOptions& options() const = 0;
  // Whether a connection that does not begin with a TLS handshake is served (see BeginsWithTls).
  [[nodiscard]] bool accepts_plaintext() const { return options().mode != TlsMode::kRequired; }

  // The server context for a new connection; ask again for each one. It has no app data and no
  // password callback data, so after SSL_CTX_up_ref an asio::ssl::context may own it. Do not
  // change it, and set no verify mode or callback on its sessions.
  [[nodiscard]] virtual std::shared_ptr<SSL_CTX> Context(TlsPort port) const = 0;
  // For gRPC channels to other brokers. The pointer changes with each reload.
  [[nodiscard]] virtual std::shared_ptr<const TlsPem> Pem() const = 0;

  // Counts a failed handshake, or plaintext on a TLS port, and logs a few of them each second.
  // `listener` is "kafka", `client` is host:port, and `cause` comes from handshake.h.
  virtual void NoteRefusal(std::string_view listener, std::string_view client,
                           std::string_view cause) = 0;

  // Reads the files. Changed ones are used once two calls in a row have seen the same valid
  // contents; until then the old ones stay in use. The owner calls it every second, from one thread
  // at a time.
  virtual void Reload() = 0;
  [[nodiscard]] virtual TlsReport Report() const = 0;
  // Like Reload, for an operator who says that the files are complete. It uses or rejects them at
  // once, and always logs the outcome.
  virtual void ReloadNow() = 0;
  // Of the certificates whose expiry the report covers.
  [[nodiscard]] virtual ExpiringCertificate FirstToExpire() const = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_TLS_CERTIFICATE_STORE_H_
