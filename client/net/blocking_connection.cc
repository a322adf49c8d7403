#include "client/net/blocking_connection.h"

#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <system_error>

#include "client/net/handshake_failure.h"
#include "common/base/error.h"

namespace varve::client {
namespace {

constexpr size_t kSocketChunkBytes = 16 << 10;

absl::Status SocketError(int number) {
  return MakeErrorText(Reason::UNAVAILABLE, std::generic_category().message(number));
}

}  // namespace

BlockingConnection::~BlockingConnection() {
  SSL_free(session_);
  ERR_clear_error();
  if (socket_ >= 0) ::close(socket_);
}

absl::Status BlockingConnection::Connect(const HostPort& address) {
  server_name_ = address.host;
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  const std::string port = std::to_string(address.port);
  if (const int error = ::getaddrinfo(address.host.c_str(), port.c_str(), &hints, &found))
    return MakeError(Reason::UNAVAILABLE, "the name does not resolve: ", ::gai_strerror(error));
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> owner(found, ::freeaddrinfo);
  absl::Status status = ConnectTo(*found);
  for (const addrinfo* next = found->ai_next; next != nullptr && !status.ok(); next = next->ai_next)
    status = ConnectTo(*next);
  return status;
}

absl::Status BlockingConnection::ConnectTo(const addrinfo& address) {
  if (socket_ >= 0) ::close(socket_);
  socket_ = ::socket(address.ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (socket_ < 0) return SocketError(errno);
  const int on = 1;
  ::setsockopt(socket_, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  if (::connect(socket_, address.ai_addr, address.ai_addrlen) != 0 && errno != EINPROGRESS)
    return SocketError(errno);
  if (!Await(POLLOUT).ok()) return MakeError(Reason::DEADLINE_EXCEEDED, "the connection timed out");
  int error = 0;
  socklen_t size = sizeof error;
  ::getsockopt(socket_, SOL_SOCKET, SO_ERROR, &error, &size);
  return error == 0 ? absl::OkStatus() : SocketError(error);
}

absl::Status BlockingConnection::Await(int16_t events) const {
  while (true) {
    const auto left =
        std::chrono::ceil<std::chrono::milliseconds>(deadline_ - std::chrono::steady_clock::now());
    if (left.count() <= 0)
      return MakeError(Reason::DEADLINE_EXCEEDED, "it accepts connections but does not answer");
    pollfd wanted{socket_, events, 0};
    const int ready = ::poll(&wanted, 1, static_cast<int>(left.count()));
    if (ready > 0) return absl::OkStatus();
    if (ready < 0 && errno != EINTR) return SocketError(errno);
  }
}

absl::Status BlockingConnection::Send(std::string_view bytes) {
  while (!bytes.empty()) {
    VARVE_RETURN_IF_ERROR(Await(POLLOUT));
    const ssize_t sent = ::send(socket_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
    // A server that has closed may have said why, and the next read gets that.
    if (sent < 0 && (errno == EPIPE || errno == ECONNRESET)) break;
    if (sent < 0 && errno != EAGAIN && errno != EINTR) return SocketError(errno);
    if (sent > 0) bytes.remove_prefix(static_cast<size_t>(sent));
  }
  return absl::OkStatus();
}

absl::StatusOr<size_t> BlockingConnection::Receive(char* buffer, size_t size) {
  while (true) {
    VARVE_RETURN_IF_ERROR(Await(POLLIN));
    const ssize_t got = ::recv(socket_, buffer, size, 0);
    if (got > 0 && first_byte_ < 0) first_byte_ = static_cast<unsigned char>(buffer[0]);
    if (got >= 0) return static_cast<size_t>(got);
    if (errno == ECONNRESET) return size_t{0};
    if (errno != EAGAIN && errno != EINTR) return SocketError(errno);
  }
}

absl::Status BlockingConnection::FlushTls() {
  char chunk[kSocketChunkBytes];
  while (true) {
    const int got = BIO_read(SSL_get_wbio(session_), chunk, static_cast<int>(sizeof chunk));
    if (got <= 0) return absl::OkStatus();
    VARVE_RETURN_IF_ERROR(Send({chunk, static_cast<size_t>(got)}));
  }
}

absl::StatusOr<bool> BlockingConnection::ExchangeTls() {
  VARVE_RETURN_IF_ERROR(FlushTls());
  char chunk[kSocketChunkBytes];
  VARVE_ASSIGN_OR_RETURN(const size_t got, Receive(chunk, sizeof chunk));
  if (got > 0) BIO_write(SSL_get_rbio(session_), chunk, static_cast<int>(got));
  return got > 0;
}

absl::Status BlockingConnection::TlsFailure() const {
  if (!answered_with_tls()) return MakeErrorText(Reason::TLS_FAILED, kPortWithoutTls);
  return HandshakeFailure(session_, ERR_peek_error(), *tls_, server_name_);
}

absl::Status BlockingConnection::StartTls(const ClientTls& tls, bool offer_http2) {
  tls_ = &tls;
  if (!tls.server_name.empty()) server_name_ = tls.server_name;
  session_ = SSL_new(tls.context.get());
  if (session_ == nullptr) return MakeError(Reason::UNAVAILABLE, "OpenSSL is out of memory");
  // Memory buffers, because OpenSSL's own writes to a socket would raise SIGPIPE.
  SSL_set_bio(session_, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
  if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(session_), server_name_.c_str()) != 1) {
    SSL_set1_host(session_, server_name_.c_str());
    SSL_ctrl(session_, SSL_CTRL_SET_TLSEXT_HOSTNAME, TLSEXT_NAMETYPE_host_name,
             server_name_.data());
  }
  static constexpr unsigned char kHttp2[] = {2, 'h', '2'};
  if (offer_http2) SSL_set_alpn_protos(session_, kHttp2, sizeof kHttp2);
  while (true) {
    ERR_clear_error();
    const int result = SSL_connect(session_);
    if (result == 1) return FlushTls();
    if (SSL_get_error(session_, result) != SSL_ERROR_WANT_READ) {
      absl::Status failure = TlsFailure();
      FlushTls().IgnoreError();  // the alert puts the cause into the server's log
      return failure;
    }
    VARVE_ASSIGN_OR_RETURN(const bool open, ExchangeTls());
    if (open) continue;
    if (first_byte_ >= 0 && !answered_with_tls()) return TlsFailure();
    return MakeError(Reason::UNAVAILABLE, "it closed the connection during the TLS handshake");
  }
}

absl::Status BlockingConnection::Write(std::string_view bytes) {
  if (session_ == nullptr) return Send(bytes);
  ERR_clear_error();
  if (SSL_write(session_, bytes.data(), static_cast<int>(bytes.size())) <= 0) return TlsFailure();
  return FlushTls();
}

absl::StatusOr<std::string> BlockingConnection::Read(size_t count) {
  std::string bytes;
  char chunk[kSocketChunkBytes];
  while (bytes.size() < count) {
    const size_t wanted = std::min(sizeof chunk, count - bytes.size());
    VARVE_ASSIGN_OR_RETURN(const size_t got, ReadSome(chunk, wanted));
    if (got == 0) break;
    bytes.append(chunk, got);
  }
  return bytes;
}

absl::StatusOr<size_t> BlockingConnection::ReadSome(char* buffer, size_t size) {
  if (session_ == nullptr) return Receive(buffer, size);
  while (true) {
    ERR_clear_error();
    if (size_t got = 0; SSL_read_ex(session_, buffer, size, &got) == 1) return got;
    const int error = SSL_get_error(session_, 0);
    if (error == SSL_ERROR_ZERO_RETURN) return size_t{0};
    if (error != SSL_ERROR_WANT_READ) return TlsFailure();
    VARVE_ASSIGN_OR_RETURN(const bool open, ExchangeTls());
    if (!open) return size_t{0};
  }
}

bool BlockingConnection::negotiated_http2() const {
  const unsigned char* name = nullptr;
  unsigned int size = 0;
  if (session_ != nullptr) SSL_get0_alpn_selected(session_, &name, &size);
  return size > 0;
}

}  // namespace varve::client
