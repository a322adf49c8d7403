// ChannelError: what the log says about a channel that the broker has closed.
#ifndef VARVE_SERVER_LISTENERS_AMQP_CHANNEL_ERROR_H_
#define VARVE_SERVER_LISTENERS_AMQP_CHANNEL_ERROR_H_

#include <cstdint>
#include <functional>
#include <string_view>

namespace varve::server::amqp {

struct ChannelError {
  std::string_view client;  // its address
  std::string_view user;
  uint16_t channel = 0;
  std::string_view text;        // as the client gets it
  bool drops_messages = false;  // A publish or a commit has failed.
};

// The listener's threads call it for every error, so it must be thread-safe and limit its rate.
using ChannelErrorReporter = std::function<void(const ChannelError&)>;

}  // namespace varve::server::amqp

#endif  // VARVE_SERVER_LISTENERS_AMQP_CHANNEL_ERROR_H_
