#include "server/net/streams/connector.h"

#include <openssl/err.h>

#include <utility>

#include "common/base/error.h"
#include "common/credentials/system_authorities.h"
#include "server/net/streams/dialer.h"
#include "server/net/streams/tls_stream.h"
#include "server/net/tls/certificates.h"
#include "server/net/tls/handshake.h"

namespace varve::server {
namespace {

absl::StatusOr<std::shared_ptr<SSL_CTX>> MakeClientContext(const ClientTls& tls) {
  const auto unusable = [](const std::string& file) {
    return MakeError(Reason::CONFIG_FILE_INVALID, "cannot use ", file, ": ", TakeOpenSslError());
  };
  ERR_clear_error();
  std::shared_ptr<SSL_CTX> context(SSL_CTX_new(TLS_client_method()), SSL_CTX_free);
  SSL_CTX* const raw = context.get();
  if (raw == nullptr) return unusable("TLS");
  SSL_CTX_set_min_proto_version(raw, TLS1_2_VERSION);
  SSL_CTX_set_verify(raw, SSL_VERIFY_PEER, nullptr);
  // OpenSSL would ask for the password of an encrypted key on the terminal.
  SSL_CTX_set_default_passwd_cb(raw, [](char*, int, int, void*) { return 0; });
  if (tls.ca_file.empty()) {
    SystemAuthorities::Find().AddTo(SSL_CTX_get_cert_store(raw));
  } else if (SSL_CTX_load_verify_locations(raw, tls.ca_file.c_str(), nullptr) != 1) {
    return unusable(tls.ca_file);
  }
  if (tls.certificate_file.empty()) return context;
  if (SSL_CTX_use_certificate_chain_file(raw, tls.certificate_file.c_str()) != 1)
    return unusable(tls.certificate_file);
  if (SSL_CTX_use_PrivateKey_file(raw, tls.key_file.c_str(), SSL_FILETYPE_PEM) != 1)
    return unusable(tls.key_file);
  return context;
}

// Neither a cancelled dialer nor a closed stream calls back, so the callbacks may hold `this`.
class SocketConnection final : public OutboundConnection {
 public:
  explicit SocketConnection(absl::AnyInvocable<void(absl::Status)> done) : done_(std::move(done)) {}
  ~SocketConnection() override {
    if (dialer_ != nullptr) dialer_->Cancel();
    if (stream_ != nullptr) stream_->Close({});
  }

  void Start(std::shared_ptr<IoThread> thread, const HostPort& address,
             const std::optional<ClientTls>& tls) {
    host_ = address.host;
    if (tls) {
      auto context = MakeClientContext(*tls);
      if (!context.ok()) return done_(context.status());
      context_ = *std::move(context);
    }
    dialer_ = std::make_shared<Dialer>(
        std::move(thread), address,
        [this](const absl::StatusOr<std::shared_ptr<TcpStream>>& tcp, bool /*refused*/) {
          if (!tcp.ok()) return done_(tcp.status());
          OnConnected(*tcp);
        });
    dialer_->Start();
  }

  Stream& stream() override { return *stream_; }

 private:
  void OnConnected(const std::shared_ptr<TcpStream>& tcp) {
    tcp->NeverBorrow();
    stream_ = tcp;
    if (context_ == nullptr) return done_(absl::OkStatus());
    const auto tls = std::make_shared<TlsStream>(tcp, context_);
    stream_ = tls;
    tls->DialServer(host_);
    tls->Handshake([this](const absl::StatusOr<size_t>& result) {
      if (result.value_or(1) != 0) return done_(result.status());
      done_(MakeError(Reason::UNAVAILABLE,
                      "the connection was closed during the TLS handshake; "
                      "the port may not use TLS"));
    });
  }

  absl::AnyInvocable<void(absl::Status)> done_;
  std::string host_;
  std::shared_ptr<SSL_CTX> context_;
  std::shared_ptr<Dialer> dialer_;
  std::shared_ptr<Stream> stream_;
};

class ThreadConnector final : public Connector {
 public:
  explicit ThreadConnector(std::string name)
      : thread_(std::make_shared<IoThread>(std::move(name))) {}
  ~ThreadConnector() override { thread_->Stop(); }

  std::shared_ptr<Executor> executor() override { return thread_; }
  std::unique_ptr<OutboundConnection> Connect(
      const HostPort& address, const std::optional<ClientTls>& tls,
      absl::AnyInvocable<void(absl::Status)> done) override {
    auto connection = std::make_unique<SocketConnection>(std::move(done));
    connection->Start(thread_, address, tls);
    return connection;
  }

 private:
  const std::shared_ptr<IoThread> thread_;
};

}  // namespace

std::unique_ptr<Connector> SocketConnector(std::string thread_name) {
  return std::make_unique<ThreadConnector>(std::move(thread_name));
}

}  // namespace varve::server
