// RelayPipe: one connection of a Relay, from the handshake to the close.
#ifndef VARVE_SERVER_NET_TLS_RELAY_PIPE_H_
#define VARVE_SERVER_NET_TLS_RELAY_PIPE_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>

#include "server/net/tls/relay.h"
#include "server/net/tls/secure_socket.h"

namespace varve::server {

// It belongs to one thread of the relay, and registers its sockets with that thread's epoll
// instance: the client's under `key`, which is even, and the library's under `key + 1`.
class RelayPipe {
 public:
  using Time = std::chrono::steady_clock::time_point;
  enum class Next : uint8_t { kWait, kAgain, kDestroy };

  RelayPipe(const RelayOptions& options, UniqueFd socket, int epoll, uint64_t key,
            std::function<void()> wake);
  ~RelayPipe();

  void NoteEvent(uint64_t key, uint32_t events);
  // Moves at most one `buffer` of bytes in each direction.
  Next Pump(std::span<char> buffer);
  // Pump must be called at this time, or Time::max().
  [[nodiscard]] Time deadline() const;

 private:
  // A socket and the events that epoll watches on it.
  struct Side {
    Side(UniqueFd descriptor, SSL_CTX* context) : socket(std::move(descriptor), context) {}
    // Writes the bytes after those that wait, or lets them wait too.
    void Send(std::string_view bytes, bool may_wait);

    SecureSocket socket;
    std::string waiting;
    uint32_t watched = 0;
  };

  [[nodiscard]] Time end_time() const;
  void TickMeter();
  Next Step(std::span<char> buffer);
  Next Handshake();
  bool ConnectLibrary();
  void Forward(std::string_view bytes);
  // These return whether more can be moved at once.
  bool MoveBeforeLogin(std::span<char> buffer);
  bool MoveFromClient(std::span<char> buffer);
  bool MoveToClient(std::span<char> buffer);
  Next BeginClosing(std::string_view farewell = {});
  // Ends a connection that the listener has closed, or whose time is up.
  Next Dismiss();
  Next ContinueClosing(std::span<char> buffer);
  void EndConnection();
  void CloseWithin(std::chrono::milliseconds time);
  bool Watch(Side& side, uint64_t key) const;
  void NoteRefusal(std::string_view cause) const;

  const RelayOptions& options_;
  const int epoll_;
  const uint64_t key_;
  const std::function<void()> wake_;
  const HostPort address_;
  const std::shared_ptr<SSL_CTX> context_;  // null for plaintext
  Side client_;
  std::optional<Side> library_;
  std::shared_ptr<RelayedConnection> connection_;  // from the handshake until closing begins
  std::string opening_;                            // what was read before there was a library_
  std::unique_ptr<RelayMeter> meter_;              // may be null
  Time next_tick_ = Time::max();
  Time retry_at_ = Time::max();
  Time login_deadline_;
  Time close_deadline_ = Time::max();
  bool admitted_ = false;  // and the library has got all that waited
  bool closing_ = false;
  bool told_library_of_end_ = false;
  bool told_client_of_end_ = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_TLS_RELAY_PIPE_H_
