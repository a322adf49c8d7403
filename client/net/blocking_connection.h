// BlockingConnection: one TCP or TLS conversation, for probes, diagnosis and `varve queue move`.
#ifndef VARVE_CLIENT_NET_BLOCKING_CONNECTION_H_
#define VARVE_CLIENT_NET_BLOCKING_CONNECTION_H_

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "client/net/client_tls.h"
#include "common/base/host_port.h"

struct addrinfo;
struct ssl_st;

namespace varve::client {

// Not thread-safe. Every call returns by the deadline, except for the name look-up, and none raises
// SIGPIPE. Errors are phrases about the server: TLS_FAILED if a retry cannot help,
// DEADLINE_EXCEEDED if it stayed silent, and otherwise UNAVAILABLE.
class BlockingConnection {
 public:
  using Deadline = std::chrono::steady_clock::time_point;

  explicit BlockingConnection(Deadline deadline) : deadline_(deadline) {}
  ~BlockingConnection();
  BlockingConnection(const BlockingConnection&) = delete;
  BlockingConnection& operator=(const BlockingConnection&) = delete;

  void set_deadline(Deadline deadline) { deadline_ = deadline; }

  absl::Status Connect(const HostPort& address);
  // `tls` must outlive the connection. With TLS 1.3, a server's refusal of the client's certificate
  // shows only in the next Read.
  absl::Status StartTls(const ClientTls& tls, bool offer_http2);
  absl::Status Write(std::string_view bytes);
  // Returns `count` bytes, or fewer if the server closes the connection first.
  absl::StatusOr<std::string> Read(size_t count);
  // Waits for at least one byte, and returns 0 if the server has closed the connection. It may be
  // called again after DEADLINE_EXCEEDED, which loses no input.
  absl::StatusOr<size_t> ReadSome(char* buffer, size_t size);

  // Whether the first byte from the server began a TLS record.
  [[nodiscard]] bool answered_with_tls() const { return first_byte_ == 21 || first_byte_ == 22; }
  [[nodiscard]] bool negotiated_http2() const;

 private:
  absl::Status ConnectTo(const addrinfo& address);
  absl::Status Await(int16_t events) const;
  absl::Status Send(std::string_view bytes);
  absl::StatusOr<size_t> Receive(char* buffer, size_t size);  // 0: closed
  absl::Status FlushTls();
  absl::StatusOr<bool> ExchangeTls();  // false: closed
  [[nodiscard]] absl::Status TlsFailure() const;

  Deadline deadline_;
  int socket_ = -1;
  int first_byte_ = -1;
  std::string server_name_;
  const ClientTls* tls_ = nullptr;
  ssl_st* session_ = nullptr;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_NET_BLOCKING_CONNECTION_H_
