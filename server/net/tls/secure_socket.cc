#include "server/net/tls/secure_socket.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"
#include "server/net/tls/handshake.h"

namespace varve::server {
namespace {

constexpr size_t kReceiveAllowance = 256 << 10;
// One system call fetches several records. OpenSSL frees the buffer while it is empty.
constexpr size_t kReadAheadBytes = 64 << 10;
// OpenSSL answers each attempt to renegotiate with an alert, whether or not the client reads it.
constexpr size_t kMaxReplyBytes = 4096;

}  // namespace

// OpenSSL's own socket BIO would raise SIGPIPE, and send each record in a system call of its own.
const BIO_METHOD* SecureSocket::Method() {
  static const BIO_METHOD* const method = [] {
    BIO_METHOD* made = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "varve socket");
    BIO_meth_set_read(made, ReadForOpenSsl);
    BIO_meth_set_write(made, WriteForOpenSsl);
    BIO_meth_set_ctrl(made, [](BIO*, int command, int64_t, void*) -> int64_t {
      return command == BIO_CTRL_FLUSH ? 1 : 0;
    });
    return made;
  }();
  return method;
}

int SecureSocket::ReadForOpenSsl(BIO* bio, char* to, int size) {
  auto& self = *static_cast<SecureSocket*>(BIO_get_data(bio));
  BIO_clear_retry_flags(bio);
  const size_t got = self.allowance_ > 0 ? self.Receive({to, static_cast<size_t>(size)}) : 0;
  self.allowance_ -= std::min(got, self.allowance_);
  if (got > 0 || self.at_eof_) return static_cast<int>(got);
  BIO_set_retry_read(bio);
  return -1;
}

int SecureSocket::WriteForOpenSsl(BIO* bio, const char* from, int size) {
  static_cast<SecureSocket*>(BIO_get_data(bio))->unsent_.append(from, static_cast<size_t>(size));
  return size;
}

SecureSocket::SecureSocket(UniqueFd socket, SSL_CTX* context) : socket_(std::move(socket)) {
  if (context == nullptr) return;
  session_ = SSL_new(context);
  BIO* bio = BIO_new(Method());
  VARVE_CHECK(session_ != nullptr && bio != nullptr, "OpenSSL has no memory for a session");
  BIO_set_data(bio, this);
  BIO_set_init(bio, 1);
  SSL_set_bio(session_, bio, bio);
  SSL_set_accept_state(session_);
  SSL_set_read_ahead(session_, 1);
  SSL_set_default_read_buffer_len(session_, kReadAheadBytes);
}

SecureSocket::~SecureSocket() { SSL_free(session_); }

void SecureSocket::NoteReadable(bool hung_up) {
  socket_readable_ = true;
  hung_up_ = hung_up_ || hung_up;
}

size_t SecureSocket::Receive(std::span<char> buffer) {
  if (!socket_readable_ || at_eof_) return 0;
  const ssize_t got = ::recv(socket_.get(), buffer.data(), buffer.size(), 0);
  if (got > 0) {
    // After a hang-up no further event comes, so reading goes on until the end is seen.
    socket_readable_ = hung_up_ || static_cast<size_t>(got) == buffer.size();
    return static_cast<size_t>(got);
  }
  if (got < 0 && errno == EAGAIN)
    socket_readable_ = false;
  else if (got == 0 || errno != EINTR)
    at_eof_ = true;
  return 0;
}

size_t SecureSocket::PeekAtFewBytes(std::span<char> buffer) {
  // A blocked writer continues only when most of the socket is free, so a backlog is removed whole.
  if (has_backlog_ || hung_up_) return 0;
  int waiting = 0;
  ::ioctl(socket_.get(), FIONREAD, &waiting);
  if (waiting <= 0 || std::cmp_greater_equal(waiting, lazy_bytes_)) return 0;
  // In some sandboxes, a peek sees only the first write.
  if (::recv(socket_.get(), buffer.data(), static_cast<size_t>(waiting), MSG_PEEK) != waiting)
    return 0;
  socket_readable_ = false;
  return static_cast<size_t>(waiting);
}

size_t SecureSocket::ReceiveLazily(std::span<char> buffer) {
  const size_t seen = PeekAtFewBytes(buffer);
  const size_t got = seen > 0 ? seen : Receive(buffer);
  const size_t old = std::min(peeked_, got);
  peeked_ = seen > 0 ? seen : peeked_ - old;
  has_backlog_ = socket_readable_;
  if (old > 0) std::memmove(buffer.data(), buffer.data() + old, got - old);
  return got - old;
}

absl::StatusOr<bool> SecureSocket::Handshake() {
  if (session_ == nullptr) return true;
  allowance_ = kReceiveAllowance;
  ERR_clear_error();
  // After a freeze, the backlog is full of clients that have given up waiting.
  pollfd end{.fd = socket_.get(), .events = POLLRDHUP, .revents = 0};
  const bool gave_up = SSL_get_state(session_) == TLS_ST_BEFORE && ::poll(&end, 1, 0) > 0;
  const int result = SSL_do_handshake(session_);
  failed_ = result != 1 && SSL_get_error(session_, result) != SSL_ERROR_WANT_READ;
  Flush();
  buffered_ = result == 1;  // the first request may have come with the handshake's last message
  if (const OSSL_HANDSHAKE_STATE state = SSL_get_state(session_);
      gave_up && (!failed_ || at_eof_) && state != TLS_ST_BEFORE && state != TLS_ST_SR_CLNT_HELLO)
    return MakeError(Reason::CANCELLED, "the client left before the broker had answered");
  if (!failed_) return result == 1;
  const std::string cause = DescribeHandshakeFailure(session_, ERR_peek_error());
  ERR_clear_error();
  return MakeErrorText(Reason::PERMISSION_DENIED, cause);
}

size_t SecureSocket::Read(std::span<char> buffer) {
  if (session_ == nullptr) {
    const size_t got = lazy_bytes_ > 0 ? ReceiveLazily(buffer) : Receive(buffer);
    ended_ = at_eof_;
    return got;
  }
  allowance_ = kReceiveAllowance;
  const size_t unsent_before = unsent_.size();
  size_t filled = 0;
  size_t got = 0;
  int error = SSL_ERROR_WANT_READ;
  // A read that can only fail would still allocate and free OpenSSL's buffer.
  while (filled < buffer.size() && (socket_readable_ || SSL_has_pending(session_) != 0)) {
    if (SSL_read_ex(session_, buffer.data() + filled, buffer.size() - filled, &got) != 1) {
      error = SSL_get_error(session_, 0);
      break;
    }
    filled += got;
  }
  buffered_ = filled == buffer.size();
  if (error != SSL_ERROR_WANT_READ) {
    ended_ = true;
    failed_ = error != SSL_ERROR_ZERO_RETURN;
    ERR_clear_error();
  }
  replies_ += unsent_.size() - unsent_before;
  if (replies_ > kMaxReplyBytes) ended_ = failed_ = true;
  if (unsent_.size() > unsent_before) Flush();
  return filled;
}

size_t SecureSocket::Send(std::string_view bytes) {
  const ssize_t sent = ::send(socket_.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
  if (sent < 0 && errno != EAGAIN) broken_ = true;
  return sent < 0 ? 0 : static_cast<size_t>(sent);
}

void SecureSocket::Write(std::string_view bytes) {
  if (session_ == nullptr) {
    unsent_.append(bytes.substr(has_unsent() ? 0 : Send(bytes)));
    return;
  }
  unsent_.reserve(unsent_.size() + bytes.size() + bytes.size() / 256 + 64);
  size_t written = 0;
  if (failed_ || SSL_write_ex(session_, bytes.data(), bytes.size(), &written) != 1) {
    broken_ = failed_ = true;
    ERR_clear_error();
  }
  Flush();
}

void SecureSocket::Flush() {
  if (has_unsent()) sent_ += Send(std::string_view(unsent_).substr(sent_));
  if (has_unsent()) return;
  std::string().swap(unsent_);  // an idle connection holds no buffer
  sent_ = 0;
}

void SecureSocket::WriteCloseNotify() {
  if (session_ == nullptr || failed_ || SSL_is_init_finished(session_) != 1) return;
  SSL_shutdown(session_);
  ERR_clear_error();
  Flush();
}

void SecureSocket::Discard(std::span<char> scratch) {
  Receive(scratch);
  buffered_ = false;
  ended_ = at_eof_;
}

}  // namespace varve::server
