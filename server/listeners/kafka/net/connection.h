// Connection: moves the bytes of one Kafka session to and from its socket. Only this folder may
// include it.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_NET_CONNECTION_H_
#define VARVE_SERVER_LISTENERS_KAFKA_NET_CONNECTION_H_

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/api/connection_memory.h"
#include "server/listeners/kafka/frame_reader.h"
#include "server/listeners/kafka/net/listener.h"
#include "server/listeners/kafka/session.h"

namespace varve::server::kafka {

// What the connections of a listener share. It outlives them.
struct ConnectionShared {
  const ListenerOptions options;
  const std::shared_ptr<SessionShared> sessions;
};

// It reads only while the session takes requests and the client reads its responses, so TCP slows
// a client down that gets ahead. It must be owned by a shared_ptr and used on its executor only.
class Connection final : public StreamConnection,
                         public std::enable_shared_from_this<Connection>,
                         private SessionOutput {
 public:
  // The last two arguments are those of the ListenerPort.
  Connection(AcceptedStream accepted, ConnectionShared& shared,
             const std::string& advertised_address, bool external);

  void Start() override { Pump(); }
  // Closes the connection if it has been idle or stalled for too long.
  void OnTick(MonoTime now) override;
  // Takes no more requests, and closes the connection when the others are answered.
  void Drain() override;
  void Close(const absl::Status& why) override { session_->Close(why); }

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
  // Reports what the connection holds, and returns how much of a large frame it may read.
  size_t UpdateMemory();
  void Read();
  void Write();
  void OnWritten(size_t bytes);

  const AcceptedStream accepted_;
  ConnectionShared& shared_;
  std::shared_ptr<Session> session_;
  FrameReader reader_;
  ConnectionMemory memory_;
  ConnectionMemory::Progress progress_;
  std::deque<Unsent> unsent_;
  size_t unsent_bytes_ = 0;
  MonoTime last_active_;  // When a request last arrived, or a response last moved.
  MonoTime last_written_;
  std::optional<MonoTime> awaiting_rest_;  // Since when a read waits for the rest of a request.
  bool reading_ = false;
  bool writing_ = false;
  bool input_ended_ = false;
  bool hung_up_ = false;
};

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_NET_CONNECTION_H_
