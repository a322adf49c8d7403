// Handshake: negotiates a connection, from connection.start to connection.open.
#ifndef VARVE_SERVER_LISTENERS_AMQP_HANDSHAKE_H_
#define VARVE_SERVER_LISTENERS_AMQP_HANDSHAKE_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "common/amqp/frame_writer.h"
#include "server/listeners/amqp/login.h"
#include "server/listeners/amqp/protocol.h"

namespace varve::server::amqp {

// What the client has said about itself, and what the two sides have agreed on.
struct Negotiated {
  std::string client_name;  // Its connection_name or its product, as UTF-8.
  bool takes_cancel = false;
  bool takes_blocked = false;
  // py-amqp sends basic.qos with global=false for either kind of limit, because Celery sets the
  // flag only for RabbitMQ 3.
  bool ambiguous_prefetch = false;
  uint16_t max_channel = kMaxChannels;
  uint32_t max_frame_bytes = kMaxFrameBytes;
  Nanos heartbeat = 0;  // 0: no heartbeats
  std::string virtual_host;
};

// It checks the order and the values of the client's methods. The session checks the credentials
// and answers connection.open. Not thread-safe.
class Handshake {
 public:
  // What the handshake waits for. In kLogin it waits for AcceptLogin.
  enum class Step : uint8_t { kProtocolHeader, kStartOk, kLogin, kTuneOk, kOpen, kDone };

  explicit Handshake(FrameWriter& writer) : writer_(writer) {}

  [[nodiscard]] Step step() const { return step_; }
  [[nodiscard]] const Negotiated& negotiated() const { return negotiated_; }

  void Start(bool offer_external);
  [[nodiscard]] MaybeFailure OnMethod(std::string_view payload);
  SaslResponse TakeSaslResponse() { return std::exchange(sasl_, {}); }
  void AcceptLogin();

 private:
  MaybeFailure OnStartOk(std::string_view payload);
  MaybeFailure OnTuneOk(std::string_view payload);
  MaybeFailure OnOpen(std::string_view payload);

  FrameWriter& writer_;
  Step step_ = Step::kProtocolHeader;
  Negotiated negotiated_;
  SaslResponse sasl_;
};

}  // namespace varve::server::amqp

#endif  // VARVE_SERVER_LISTENERS_AMQP_HANDSHAKE_H_
