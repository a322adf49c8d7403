// Connection: moves the bytes of one Kafka session to and from its socket. Only this folder may
// include it.
#ifndef VARVE_SERVER_KAFKA_NET_CONNECTION_H_
#define VARVE_SERVER_KAFKA_NET_CONNECTION_H_

#include <asio/ip/tcp.hpp>
#include <atomic>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/kafka/frame_reader.h"
#include "server/kafka/net/listener.h"
#include "server/kafka/session.h"

namespace varve::server::kafka {

// What the connections of a listener share. It outlives them.
struct ConnectionShared {
  const ListenerOptions options;
  const std::shared_ptr<SessionShared> sessions;
  // Set by the one connection that may finish its request while the memory is used up. Without
  // it, half-read requests could wait for each other for ever.
  std::atomic<bool> overdraft{false};
};

// It reads only while the session takes requests and the client reads its responses, so TCP slows
// a client down that gets ahead. It must be owned by a shared_ptr and used on its executor only.
class Connection final : public std::enable_shared_from_this<Connection>, private SessionOutput {
 public:
  // `on_closed` is called once, with OK if the client closed the connection.
  using OnClosedHandler = std::function<void(Connection&, const absl::Status& why)>;
  Connection(asio::ip::tcp::socket socket, std::shared_ptr<Executor> executor,
             ConnectionShared& shared, OnClosedHandler on_closed);

  void Start() { Pump(); }
  // Closes the connection if it has been idle or stalled for too long.
  void CheckTimeouts(MonoTime now);
  // Takes no more requests, and closes the connection when the others are answered.
  void Drain();
  void Close(const absl::Status& why) { session_->Close(why); }
  [[nodiscard]] const std::string& client() const { return client_; }

 private:
  struct Unsent {
    SharedBytes bytes;
    MemoryPermit memory;
  };

  void Send(std::vector<SharedBytes> frame, MemoryPermit memory) override;
  void OnProgress() override { Pump(); }
  void OnClosed(const absl::Status& why) override;

  void Pump();
  [[nodiscard]] bool TakesRequests() const;
  bool HasMemoryToRead();
  void ReturnOverdraft();
  void Read();
  void Write();
  void OnWritten(size_t bytes);

  asio::ip::tcp::socket socket_;
  const std::shared_ptr<Executor> executor_;
  ConnectionShared& shared_;
  const OnClosedHandler on_closed_;
  std::string client_;  // host:port
  std::shared_ptr<Session> session_;
  FrameReader reader_;
  std::deque<Unsent> unsent_;
  size_t unsent_bytes_ = 0;
  MonoTime last_active_;  // When a request last arrived, or a response last moved.
  MonoTime last_written_;
  std::optional<MonoTime> awaiting_rest_;  // Since when a read waits for the rest of a request.
  bool reading_ = false;
  bool writing_ = false;
  bool input_ended_ = false;
  bool has_overdraft_ = false;
};

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_KAFKA_NET_CONNECTION_H_
