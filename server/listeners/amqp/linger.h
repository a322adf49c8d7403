// Linger: how long the socket of an ended session stays open.
#ifndef VARVE_SERVER_LISTENERS_AMQP_LINGER_H_
#define VARVE_SERVER_LISTENERS_AMQP_LINGER_H_

#include <utility>

namespace varve::server::amqp {

// Closing a socket to which the client still writes resets the connection. The client then gets an
// error from its write, and may lose the broker's last frames. So the owner discards input until
// `over`, or until the session gives up after kCloseTimeout. Pure.
class Linger {
 public:
  // A client that has asked to close hangs up itself. Any other may be waiting for the broker to do
  // so, and is given only as long as it keeps writing.
  explicit Linger(bool client_hangs_up) : client_hangs_up_(client_hangs_up) {}

  void OnInput() { heard_ = true; }
  void OnTick() {
    if (!std::exchange(heard_, false) && !client_hangs_up_) over_ = true;
  }
  void End() { over_ = true; }
  [[nodiscard]] bool over() const { return over_; }

 private:
  const bool client_hangs_up_;
  bool heard_ = true;  // since the last tick; the first one may come at once
  bool over_ = false;
};

}  // namespace varve::server::amqp

#endif  // VARVE_SERVER_LISTENERS_AMQP_LINGER_H_
