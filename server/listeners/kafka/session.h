// Session: the protocol state of one Kafka connection, without the socket.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_SESSION_H_
#define VARVE_SERVER_LISTENERS_KAFKA_SESSION_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <typeindex>
#include <vector>

#include "absl/status/status.h"
#include "server/api/gate.h"
#include "server/api/kafka_metrics.h"
#include "server/api/throttle.h"
#include "server/listeners/kafka/api_table.h"
#include "server/listeners/kafka/login.h"
#include "server/listeners/kafka/produce_window.h"

namespace varve::server::kafka {

// Requests of one connection that have started and whose responses are not yet queued for sending.
inline constexpr size_t kMaxRequestsInFlight = 256;

// What all sessions of a listener share. Thread-safe.
struct SessionShared {
  SessionShared(const ApiTable& table, Services all_services, const Clock& time,
                HandlerOptions handler_options);

  const ApiTable& apis;
  const Services services;
  const Clock& clock;
  const HandlerOptions options;
  KafkaMetrics metrics;
  ProduceWindow produce_window;
  const std::shared_ptr<ShareSessions> share_sessions;
  // When the listener started, or last found this broker cut off. Until then, the silence of
  // another broker said nothing about that broker.
  std::atomic<MonoTime> last_cut_off{clock.Now()};
};

struct SessionPeer {
  LoginPeer client;
  std::string advertised_address;
  std::string address = {};  // The client's host:port.
};

// The socket's side of a session. The session calls it on its executor, and never after OnClosed.
class SessionOutput {
 public:
  virtual ~SessionOutput() = default;
  // One whole response frame. Responses come in the order of their requests. `memory` must be kept
  // until the frame is written.
  virtual void Send(std::vector<SharedBytes> frame, MemoryPermit memory) = 0;
  // A request has ended or allowed the next one, so ready() and idle() may have changed.
  virtual void OnProgress() = 0;
  virtual void OnClosed(const absl::Status& why) = 0;
};

// Decodes request frames, starts their handlers so that the requests take effect in order, and
// puts the responses in order. A request that cannot be decoded closes the session. It must be
// owned by a shared_ptr, used on its executor only, and closed before `output` is destroyed.
class Session : public std::enable_shared_from_this<Session> {
 public:
  Session(std::shared_ptr<SessionShared> shared, std::shared_ptr<Executor> executor,
          SessionPeer peer, SessionOutput& output);

  // Whether Receive may be called. It is false while a request waits for earlier ones.
  [[nodiscard]] bool ready() const {
    return !closed() && !waiting_ && !checking_token_ && refusal_.ok();
  }
  // Whether the next request would wait for a long poll or a quota, and so possibly for minutes.
  [[nodiscard]] bool holds_back() const;
  [[nodiscard]] std::string tenant() const;
  [[nodiscard]] const ClientRef& share() const { return client_; }
  // Whether every request received so far has ended.
  [[nodiscard]] bool idle() const { return !waiting_ && in_flight_.empty(); }
  // See Call::KeepOpenFor.
  [[nodiscard]] MonoTime kept_open_until() const { return kept_open_until_; }
  [[nodiscard]] bool closed() const { return output_ == nullptr; }
  // Whether the limits for clients that have not logged in no longer apply.
  [[nodiscard]] bool trusted() const { return login_.trusted(); }
  // If not OK, the owner must close the session with this error once the responses are sent.
  [[nodiscard]] const absl::Status& refusal() const { return refusal_; }

  // Takes a request without its length prefix.
  void Receive(SharedBytes frame);
  // Call it every second. It closes the session if its login is overdue or has been revoked, or if
  // it has used a right that its user has lost.
  void CheckLogin(MonoTime now);
  // Makes requests that wait for other clients end with a retriable error, from now on.
  void EndLongPolls();
  // Cancels the requests in flight and drops their responses. Later calls do nothing.
  void Close(const absl::Status& why);

 private:
  friend class Call;
  struct Waiting {
    RequestHeader header;
    SharedBytes frame;
  };
  struct InFlight {
    int16_t api_key = 0;
    MonoTime began;
    std::shared_ptr<Cancellation> cancellation;
    MemoryPermit memory;  // For the decoded request, later for the response.
    bool allows_next = false;
    bool ended = false;
    std::vector<SharedBytes> response;
  };

  void ReceiveRawToken(std::string_view token);
  [[nodiscard]] Throttle ThrottleOf(const RequestHeader& header, Traffic traffic) const;
  // Starts no request for that long.
  void Pause(Nanos pause);
  // Tells the connection registry if the user or the client id has changed.
  void Identify(const std::string& client_id);
  void ResumeIfDue();
  [[nodiscard]] bool MayStart(int16_t api_key) const;
  void StartWaiting();
  void AwaitProduceQuota(const RequestHeader& header, Nanos patience, Task start);
  absl::Status Start(Waiting request);
  void RefuseApiVersions(const ApiTable::Row& row, int32_t correlation_id);
  void AllowNext(uint64_t number);
  void Finish(uint64_t number, std::vector<SharedBytes> response);
  void ScheduleProgress();

  const std::shared_ptr<SessionShared> shared_;
  const std::shared_ptr<Executor> executor_;
  const std::string advertised_address_;
  const std::string address_;
  Login login_;
  const ClientRef client_ = std::make_shared<ClientShare>();
  SessionOutput* output_;  // Null once closed.
  std::optional<Waiting> waiting_;
  std::deque<InFlight> in_flight_;
  uint64_t first_number_ = 0;  // The number of in_flight_.front().
  absl::Status refusal_;
  std::optional<MonoTime> close_at_;  // After a lost right, for requests that do not end.
  bool checking_token_ = false;
  std::optional<MonoTime> paused_until_;
  MonoTime kept_open_until_;
  bool awaits_quota_ = false;  // A Produce request waits behind a debt.
  std::optional<Identity> identified_;
  std::string client_id_;  // Of the latest request.
  bool progress_scheduled_ = false;
  bool long_polls_ended_ = false;
  std::map<std::type_index, std::shared_ptr<void>> handler_state_;
};

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_SESSION_H_
