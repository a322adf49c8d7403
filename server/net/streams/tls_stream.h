// TlsStream: a Stream that OpenSSL encrypts. Only this folder may include it.
#ifndef VARVE_SERVER_NET_STREAMS_TLS_STREAM_H_
#define VARVE_SERVER_NET_STREAMS_TLS_STREAM_H_

#include <openssl/ssl.h>

#include <memory>
#include <mutex>
#include <string>
#include <utility>

#include "server/net/streams/tcp_stream.h"

namespace varve::server {

// OpenSSL reads from the socket itself and writes its records into a buffer, so that one system
// call sends many. An idle stream holds no buffers.
class TlsStream final : public Stream, public std::enable_shared_from_this<TlsStream> {
 public:
  TlsStream(std::shared_ptr<TcpStream> tcp, std::shared_ptr<SSL_CTX> context);

  // Makes this the calling side; call it before Handshake. The context must be that of the peer
  // port, and the other side must present the certificate of a broker at `host`. `protocols` is the
  // ALPN list in its wire form.
  void DialBroker(std::string host, std::string_view protocols);
  // The same for another system's server, which the context verifies as `host`.
  void DialServer(std::string host);
  // Must succeed before Read and Write. `done` may be called before this returns. It receives zero
  // if the client has gone, and a positive number on success.
  void Handshake(Done done);

  // Encrypts and sends all pieces on the calling thread, which may be any, unless they are large or
  // the stream is busy. Returns the bytes taken. It must not overlap with Handshake, a Write or
  // Close. An error is left for the next Read or Write to find.
  size_t WriteAtOnce(std::span<const std::string_view> pieces);

  const StreamPeer& peer() const override { return peer_; }
  void Read(std::span<char> space, Done done) override;
  void Write(std::span<const std::string_view> pieces, Done done) override;
  void GuardWrites(absl::AnyInvocable<bool()> may_write) override {
    tcp_->GuardWrites(std::move(may_write));
  }
  bool HungUp() override { return tcp_->HungUp(); }
  bool HasUnsentBytes() override { return tcp_->HasUnsentBytes(); }
  void DropUnsent() override { tcp_->DropUnsent(); }
  void Close(std::string_view last_bytes) override;

 private:
  static const BIO_METHOD* SocketMethod();
  static int ReceiveRecords(BIO* bio, char* space, int size);
  static int QueueRecords(BIO* bio, const char* bytes, int size);

  // Classifies the result of an OpenSSL call that did not succeed, and returns whether it only
  // needs more input. Otherwise `end_` says why the stream has ended.
  bool NeedsInput(int result);
  [[nodiscard]] std::string DescribeFailure(uint64_t error) const;
  void WhenReadable(absl::AnyInvocable<void()> then);
  // Returns the bytes decrypted. Zero means that input is needed, or that the stream has ended.
  size_t Decrypt(std::span<char> space);
  void ReadWhenReadable(std::span<char> space, Done done);
  // Returns the bytes taken, or zero on failure.
  size_t Encrypt(std::span<const std::string_view> pieces);
  void Flush();
  void OnSent(size_t bytes);
  [[nodiscard]] absl::StatusOr<size_t> ResultOf(size_t bytes) const;

  const std::shared_ptr<TcpStream> tcp_;
  const std::shared_ptr<SSL_CTX> context_;
  std::mutex mutex_;  // Guards ssl_, ended_, queued_ and flushing_ against WriteAtOnce.
  const std::unique_ptr<SSL, void (*)(SSL*)> ssl_;
  StreamPeer peer_;
  std::string dialled_host_;     // Empty on the accepting side.
  bool foreign_ = false;         // The dialled server is no broker of this cluster.
  bool socket_drained_ = false;  // The last read emptied the socket, so the next would block.
  bool ended_ = false;
  absl::Status end_;       // OK if the client closed the connection.
  std::string queued_;     // Records that wait for `sending_`.
  std::string sending_;    // Records that the socket is writing.
  size_t sent_ = 0;        // Of `sending_`.
  bool flushing_ = false;  // `sending_` is in use.
  Done write_done_;
  size_t write_bytes_ = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_STREAMS_TLS_STREAM_H_
