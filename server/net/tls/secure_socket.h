// SecureSocket: the server's side of a non-blocking connection, with or without TLS.
#ifndef VARVE_SERVER_NET_TLS_SECURE_SOCKET_H_
#define VARVE_SERVER_NET_TLS_SECURE_SOCKET_H_

#include <openssl/bio.h>
#include <openssl/types.h>

#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "server/net/listening_socket.h"

namespace varve::server {

// It suits edge-triggered polling: it remembers whether the socket may have bytes, and makes no
// system call to find out that it has none. For one thread at a time.
class SecureSocket {
 public:
  // With a null `context`, bytes pass unchanged.
  SecureSocket(UniqueFd socket, SSL_CTX* context);
  SecureSocket(const SecureSocket&) = delete;
  SecureSocket& operator=(const SecureSocket&) = delete;
  ~SecureSocket();

  [[nodiscard]] int descriptor() const { return socket_.get(); }
  [[nodiscard]] const SSL* session() const { return session_; }

  // Call it when the poller reports input. `hung_up`: the other side has closed or failed.
  void NoteReadable(bool hung_up);
  // Whether Handshake or Read may make progress before the next NoteReadable.
  [[nodiscard]] bool readable() const { return !ended_ && (socket_readable_ || buffered_); }
  [[nodiscard]] bool hung_up() const { return hung_up_; }
  // Whether nothing more will be read.
  [[nodiscard]] bool ended() const { return ended_; }
  // Whether nothing more can be sent.
  [[nodiscard]] bool broken() const { return broken_; }
  [[nodiscard]] bool has_unsent() const { return sent_ < unsent_.size(); }

  // Continues the handshake; true when it is complete. The error's message is the cause.
  absl::StatusOr<bool> Handshake();
  // Returns how many bytes it has put into `buffer`, which is not empty.
  size_t Read(std::span<char> buffer);
  // For a Unix socket without TLS. Each read of it wakes a writer that always polls for room, as
  // gRPC does. From now on, Read leaves fewer than `bytes` that it has returned in the socket, and
  // removes them together later. Its buffer must be larger than that.
  void RemoveLazily(size_t bytes) { lazy_bytes_ = bytes; }
  // Sends what the socket takes, and keeps the rest for Flush.
  void Write(std::string_view bytes);
  void Flush();
  // Writes TLS's closing alert, if the handshake has succeeded.
  void WriteCloseNotify();
  // Reads and drops some input without decrypting it.
  void Discard(std::span<char> scratch);

 private:
  static int ReadForOpenSsl(BIO* bio, char* to, int size);
  static int WriteForOpenSsl(BIO* bio, const char* from, int size);
  static const BIO_METHOD* Method();
  size_t Receive(std::span<char> buffer);
  // Copies all that the socket holds without removing it, or returns 0 if it should be removed.
  size_t PeekAtFewBytes(std::span<char> buffer);
  size_t ReceiveLazily(std::span<char> buffer);
  size_t Send(std::string_view bytes);

  UniqueFd socket_;
  SSL* session_ = nullptr;
  std::string unsent_;
  size_t sent_ = 0;  // of unsent_
  // What OpenSSL may still receive in this call. Records without data cannot hold the thread.
  size_t allowance_ = 0;
  size_t replies_ = 0;  // bytes that OpenSSL wrote while it was reading
  size_t lazy_bytes_ = 0;
  size_t peeked_ = 0;         // bytes in the socket that Read has returned
  bool has_backlog_ = false;  // the last Read did not reach the end of the socket
  bool socket_readable_ = true;
  bool hung_up_ = false;
  bool at_eof_ = false;    // of the socket; OpenSSL may still hold bytes
  bool buffered_ = false;  // the last Read stopped because its buffer was full
  bool ended_ = false;
  bool failed_ = false;  // the session had a fatal error
  bool broken_ = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_TLS_SECURE_SOCKET_H_
