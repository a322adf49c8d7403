#include "server/net/streams/tls_stream.h"

#include <openssl/err.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <utility>

#include "common/base/error.h"
#include "server/net/tls/certificates.h"
#include "server/net/tls/handshake.h"
#include "server/net/tls/tls_contexts.h"

namespace varve::server {
namespace {

constexpr size_t kRecordBytes = SSL3_RT_MAX_PLAIN_LENGTH;
constexpr size_t kMaxBytesPerWrite = 16 * kRecordBytes;
// Encrypting this much costs about as much as waking the thread of the stream.
constexpr size_t kMaxBytesAtOnce = 2 * kRecordBytes;
constexpr size_t kReadAheadBytes = 4 * kRecordBytes;
// Reached only by a client that provokes alerts or key updates and does not read them.
constexpr size_t kMaxQueuedBytes = 2 * kMaxBytesPerWrite;

}  // namespace

const BIO_METHOD* TlsStream::SocketMethod() {
  static const BIO_METHOD* const kMethod = [] {
    BIO_METHOD* method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "varve stream");
    BIO_meth_set_read(method, ReceiveRecords);
    BIO_meth_set_write(method, QueueRecords);
    BIO_meth_set_ctrl(method, [](BIO*, int command, long, void*) -> long {
      return command == BIO_CTRL_FLUSH ? 1 : 0;
    });
    return method;
  }();
  return kMethod;
}

int TlsStream::ReceiveRecords(BIO* bio, char* space, int size) {
  auto& self = *static_cast<TlsStream*>(BIO_get_data(bio));
  BIO_clear_retry_flags(bio);
  if (!self.socket_drained_) {
    const ssize_t bytes =
        ::recv(self.tcp_->descriptor(), space, static_cast<size_t>(size), MSG_DONTWAIT);
    self.socket_drained_ = bytes < size;
    if (bytes >= 0 || (errno != EAGAIN && errno != EINTR)) return static_cast<int>(bytes);
  }
  BIO_set_retry_read(bio);
  return -1;
}

int TlsStream::QueueRecords(BIO* bio, const char* bytes, int size) {
  auto& self = *static_cast<TlsStream*>(BIO_get_data(bio));
  if (self.queued_.size() > kMaxQueuedBytes) return -1;
  self.queued_.append(bytes, static_cast<size_t>(size));
  return size;
}

TlsStream::TlsStream(std::shared_ptr<TcpStream> tcp, std::shared_ptr<SSL_CTX> context)
    : tcp_(std::move(tcp)),
      context_(std::move(context)),
      ssl_(SSL_new(context_.get()), SSL_free),
      peer_(tcp_->peer()) {
  peer_.tls = true;
  BIO* bio = ssl_ != nullptr ? BIO_new(SocketMethod()) : nullptr;
  if (bio == nullptr) {
    ended_ = true;
    end_ = MakeError(Reason::OVERLOADED, "OpenSSL cannot create a connection");
    return;
  }
  BIO_set_data(bio, this);
  BIO_set_init(bio, 1);
  SSL_set_bio(ssl_.get(), bio, bio);
  SSL_set_accept_state(ssl_.get());
  // A renegotiation could change the certificate that names the user.
  SSL_set_options(ssl_.get(), SSL_OP_NO_RENEGOTIATION);
  SSL_set_mode(ssl_.get(), SSL_MODE_RELEASE_BUFFERS);
  SSL_set_read_ahead(ssl_.get(), 1);
}

void TlsStream::DialBroker(std::string host, std::string_view protocols) {
  dialled_host_ = std::move(host);
  if (ended_) return;
  SSL_set_ssl_method(ssl_.get(), TLS_client_method());
  SSL_set_connect_state(ssl_.get());
  SSL_set_alpn_protos(ssl_.get(), reinterpret_cast<const unsigned char*>(protocols.data()),
                      static_cast<unsigned>(protocols.size()));
  // Server name indication, for proxies that route by it. It must not name an IP address.
  asio::error_code not_an_address;
  asio::ip::make_address(dialled_host_, not_an_address);
  if (not_an_address)
    SSL_ctrl(ssl_.get(), SSL_CTRL_SET_TLSEXT_HOSTNAME, TLSEXT_NAMETYPE_host_name,
             dialled_host_.data());
}

void TlsStream::DialServer(std::string host) {
  foreign_ = true;
  DialBroker(std::move(host), {});
  if (ended_ || SSL_set1_host(ssl_.get(), dialled_host_.c_str()) == 1) return;
  ended_ = true;
  end_ = MakeError(Reason::INVALID_REQUEST, "no certificate can name the host ", dialled_host_);
}

std::string TlsStream::DescribeFailure(uint64_t error) const {
  if (dialled_host_.empty()) return DescribeHandshakeFailure(ssl_.get(), error);
  const long verdict = SSL_get_verify_result(ssl_.get());
  if (verdict == X509_V_ERR_APPLICATION_VERIFICATION)
    return StrCat("the certificate of ", dialled_host_,
                  " is not a broker's: its subject lacks the unit ", BrokerUnitOf(ssl_.get()));
  if (verdict != X509_V_OK)
    return StrCat("the certificate of ", dialled_host_,
                  " is not trusted: ", std::string_view(X509_verify_cert_error_string(verdict)));
  return StrCat("TLS with ", dialled_host_, " failed: ", TakeOpenSslError());
}

bool TlsStream::NeedsInput(int result) {
  const int kind = SSL_get_error(ssl_.get(), result);
  if (kind == SSL_ERROR_WANT_READ) return true;
  ended_ = true;
  // The protocols frame their messages, so a missing close_notify hides no truncation.
  const unsigned long error = ERR_peek_error();
  if (kind == SSL_ERROR_SSL && ERR_GET_REASON(error) != SSL_R_UNEXPECTED_EOF_WHILE_READING)
    end_ = MakeErrorText(Reason::INVALID_REQUEST, DescribeFailure(error));
  ERR_clear_error();
  return false;
}

absl::StatusOr<size_t> TlsStream::ResultOf(size_t bytes) const {
  if (bytes == 0 && !end_.ok()) return end_;
  return bytes;
}

void TlsStream::WhenReadable(absl::AnyInvocable<void()> then) {
  tcp_->WhenReadable([self = shared_from_this(), then = std::move(then)]() mutable {
    self->socket_drained_ = false;
    then();
  });
}

void TlsStream::Handshake(Done done) {
  if (ended_) return done(ResultOf(0));
  ERR_clear_error();
  const int result = SSL_do_handshake(ssl_.get());
  if (result != 1 && !NeedsInput(result)) return done(ResultOf(0));  // Close sends the alert.
  Flush();
  if (result != 1)
    return WhenReadable([this, done = std::move(done)]() mutable { Handshake(std::move(done)); });
  if (!dialled_host_.empty() && !foreign_) {
    X509* certificate = SSL_get0_peer_certificate(ssl_.get());
    const absl::Status fits =
        certificate != nullptr
            ? CheckBrokerCertificate(*certificate, BrokerUnitOf(ssl_.get()), dialled_host_)
            : MakeError(Reason::PEER_REFUSED, "is missing");
    if (!fits.ok()) return done(MakeError(ReasonOf(fits), "the certificate ", MessageOf(fits)));
  }
  if (!foreign_) peer_.certificate_name = CertificateUser(ssl_.get());
  SSL_set_default_read_buffer_len(ssl_.get(), kReadAheadBytes);
  done(size_t{1});
}

size_t TlsStream::Decrypt(std::span<char> space) {
  std::unique_lock lock(mutex_);
  size_t filled = 0;
  // A read that can only fail would still allocate and free OpenSSL's buffer.
  while (filled < space.size() && !ended_ &&
         (!socket_drained_ || SSL_has_pending(ssl_.get()) != 0)) {
    if (ERR_peek_error() != 0) ERR_clear_error();
    size_t bytes = 0;
    if (SSL_read_ex(ssl_.get(), space.data() + filled, space.size() - filled, &bytes) != 1) {
      NeedsInput(0);
      break;
    }
    filled += bytes;
  }
  lock.unlock();
  if (!ended_) Flush();
  return filled;
}

void TlsStream::Read(std::span<char> space, Done done) {
  if (tcp_->closed()) return;
  const size_t bytes = Decrypt(space);
  if (bytes == 0 && !ended_) return ReadWhenReadable(space, std::move(done));
  tcp_->Defer([result = ResultOf(bytes), done = std::move(done)]() mutable { done(result); });
}

void TlsStream::ReadWhenReadable(std::span<char> space, Done done) {
  WhenReadable([this, space, done = std::move(done)]() mutable {
    const size_t bytes = Decrypt(space);
    if (bytes == 0 && !ended_) return ReadWhenReadable(space, std::move(done));
    const WakeBatch batch(tcp_->AfterReading(bytes));
    done(ResultOf(bytes));
  });
}

size_t TlsStream::Encrypt(std::span<const std::string_view> pieces) {
  size_t total = 0;
  for (const std::string_view piece : pieces) total += piece.size();
  total = std::min(total, kMaxBytesPerWrite);
  queued_.reserve(queued_.size() + total + total / 128 + 128);
  const auto encrypt = [this](const char* bytes, size_t size) {
    size_t written = 0;
    return SSL_write_ex(ssl_.get(), bytes, size, &written) == 1 && written == size;
  };
  std::array<char, kRecordBytes> record;
  size_t filled = 0;
  size_t left = total;
  for (std::string_view piece : pieces) {
    piece = piece.substr(0, left);
    left -= piece.size();
    while (!piece.empty()) {
      const size_t size = std::min(piece.size(), kRecordBytes - filled);
      const bool whole_record = size == kRecordBytes;  // It needs no copy.
      if (!whole_record) std::copy_n(piece.data(), size, record.data() + filled);
      filled = (filled + size) % kRecordBytes;
      if (filled == 0 && !encrypt(whole_record ? piece.data() : record.data(), kRecordBytes))
        return 0;
      piece.remove_prefix(size);
    }
  }
  return filled == 0 || encrypt(record.data(), filled) ? total : 0;
}

void TlsStream::Write(std::span<const std::string_view> pieces, Done done) {
  if (tcp_->closed()) return;
  write_bytes_ = Encrypt(pieces.first(std::min(pieces.size(), kMaxPiecesPerWrite)));
  if (write_bytes_ == 0) {
    ERR_clear_error();
    return tcp_->Defer([result = ResultOf(0), done = std::move(done)]() mutable { done(result); });
  }
  write_done_ = std::move(done);
  Flush();
}

size_t TlsStream::WriteAtOnce(std::span<const std::string_view> pieces) {
  size_t total = 0;
  for (const std::string_view piece : pieces) total += piece.size();
  const std::unique_lock lock(mutex_, std::try_to_lock);
  if (!lock || total > kMaxBytesAtOnce || ended_ || flushing_ || !queued_.empty()) return 0;
  if (Encrypt(pieces) == 0) {
    ERR_clear_error();
    return 0;
  }
  const ssize_t sent =
      ::send(tcp_->descriptor(), queued_.data(), queued_.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
  queued_.erase(0, static_cast<size_t>(std::max<ssize_t>(sent, 0)));
  queued_.shrink_to_fit();
  if (!queued_.empty()) tcp_->Defer([self = shared_from_this()] { self->Flush(); });
  return total;
}

void TlsStream::Flush() {
  {
    const std::lock_guard lock(mutex_);
    if (queued_.empty() || std::exchange(flushing_, true)) return;
    sending_.swap(queued_);
  }
  sent_ = 0;
  OnSent(0);
}

void TlsStream::OnSent(size_t bytes) {
  sent_ += bytes;
  if (sent_ < sending_.size()) {
    const std::array<std::string_view, 1> rest = {std::string_view(sending_).substr(sent_)};
    return tcp_->Write(rest, [self = shared_from_this()](absl::StatusOr<size_t> written) {
      if (*written > 0) return self->OnSent(*written);
      self->sending_.clear();
      {
        const std::lock_guard lock(self->mutex_);
        self->queued_.clear();
        self->flushing_ = false;
      }
      if (self->write_done_) std::exchange(self->write_done_, nullptr)(size_t{0});
    });
  }
  std::string().swap(sending_);
  std::unique_lock lock(mutex_);
  flushing_ = false;
  const bool more = !queued_.empty();
  lock.unlock();
  if (more) return Flush();
  if (write_done_) std::exchange(write_done_, nullptr)(write_bytes_);
}

void TlsStream::Close(std::string_view last_bytes) {
  if (tcp_->closed()) return;
  if (!ended_ && SSL_is_init_finished(ssl_.get())) {
    Encrypt({&last_bytes, 1});
    SSL_shutdown(ssl_.get());
    ERR_clear_error();
  }
  // The handler may own our owner, so it dies in a later task.
  if (write_done_) tcp_->Defer([done = std::exchange(write_done_, nullptr)] {});
  tcp_->Close(queued_);
}

}  // namespace varve::server
