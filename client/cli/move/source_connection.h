// SourceConnection: the client's side of an AMQP 0-9-1 connection, with its login, heartbeats and
// channels.
#ifndef VARVE_CLIENT_CLI_MOVE_SOURCE_CONNECTION_H_
#define VARVE_CLIENT_CLI_MOVE_SOURCE_CONNECTION_H_

#include <chrono>
#include <cstdint>
#include <initializer_list>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "client/cli/move/source_address.h"
#include "client/net/blocking_connection.h"
#include "common/amqp/frame_reader.h"
#include "common/amqp/frame_writer.h"
#include "common/amqp/methods.h"
#include "varve/status.h"

namespace varve::cli {

// Fails if AMQP cannot carry the name. The codec would cut it, and so name something else.
Status CheckSourceName(std::string_view kind, std::string_view name);

// Calls block, and heartbeats are sent only during them. A call waits on one channel, and passes
// over the deliveries of others, which the broker takes back when their channel ends. Returned
// views last until the next call that waits. After an error the channel is closed, and unless the
// broker has refused only that channel, so is the connection. Not thread-safe.
class SourceConnection {
 public:
  using Deadline = client::BlockingConnection::Deadline;

  explicit SourceConnection(SourceAddress address) : address_(std::move(address)) {}
  ~SourceConnection();
  SourceConnection(const SourceConnection&) = delete;
  SourceConnection& operator=(const SourceConnection&) = delete;

  // Connects first if necessary. It does nothing if the channel is open.
  Status OpenChannel(uint16_t channel);
  Status CloseChannel(uint16_t channel);
  [[nodiscard]] bool IsOpen(uint16_t channel) const { return open_channels_.contains(channel); }
  // A text from connection.start, or empty.
  [[nodiscard]] std::string_view ServerProperty(std::string_view name) const;

  // The method leaves with the next call that waits.
  void Send(uint16_t channel, const auto& method) { writer_.WriteMethod(channel, method); }
  template <class Reply>
  Result<Reply> Call(uint16_t channel, const auto& request) {
    Send(channel, request);
    return Await<Reply>(channel);
  }
  // The payload of the first of these methods to arrive. It passes over all other frames.
  Result<std::string_view> AwaitMethod(uint16_t channel, std::initializer_list<amqp::MethodId> ids);
  // The payload of the channel's next frame, which must have this type.
  Result<std::string_view> AwaitContent(uint16_t channel, amqp::FrameType type);
  // False if the time is over, which does not harm the connection.
  Result<bool> NextFrame(uint16_t channel, Deadline deadline, amqp::Frame& frame);

  template <class Method>
  Result<Method> Decode(std::string_view payload) {
    if (Method method; amqp::DecodeMethod(payload, method)) return method;
    return Broken("it sent a malformed or unexpected method");
  }
  // Drops the connection, and returns a retryable error.
  Status Broken(std::string_view why);

 private:
  template <class Method>
  Result<Method> Await(uint16_t channel) {
    const Result<std::string_view> payload = AwaitMethod(channel, {Method::kId});
    if (!payload.ok()) return payload.status();
    return Decode<Method>(*payload);
  }

  Status Connect();
  Status LoadTlsFiles();
  Status LogIn();
  void Disconnect();
  Status SocketFailed(const absl::Status& why);
  Status Flush();
  Result<bool> Receive(Deadline deadline);
  Result<amqp::Frame> AwaitFrame(uint16_t channel, Deadline deadline);
  Status OnConnectionClose(const amqp::Frame& frame);
  Status OnChannelClose(const amqp::Frame& frame);
  [[nodiscard]] std::string Name() const { return "the source " + address_.HostAndPort(); }

  const SourceAddress address_;
  std::shared_ptr<const client::ClientTls> tls_;
  std::optional<client::BlockingConnection> socket_;
  amqp::FrameReader reader_;
  amqp::FrameWriter writer_;
  std::string server_properties_;
  std::set<uint16_t> open_channels_;
  std::chrono::seconds patience_{};        // for one answer
  std::chrono::milliseconds heartbeat_{};  // 0 until it is negotiated
  Deadline last_sent_;
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_MOVE_SOURCE_CONNECTION_H_
