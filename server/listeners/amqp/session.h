// Session: the protocol state of one AMQP connection, without the socket.
#ifndef VARVE_SERVER_LISTENERS_AMQP_SESSION_H_
#define VARVE_SERVER_LISTENERS_AMQP_SESSION_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "server/api/connection_memory.h"
#include "server/api/security.h"
#include "server/listeners/amqp/channel.h"
#include "server/listeners/amqp/channel_error.h"
#include "server/listeners/amqp/liveness.h"

namespace varve::server::amqp {

// What all sessions of a listener share. It outlives them. Thread-safe.
struct SessionShared {
  QueueService& queues;
  Security* security;  // Null: as if authentication were off.
  const Clock& clock;
  AmqpMetrics metrics = {};
  // Null: memory is not limited, and a connection outlives the rights that it has used.
  Gate* gate = nullptr;
  ChannelErrorReporter report_channel_error = nullptr;
  size_t max_body_bytes = 16 * limits::kMiB;  // of a publish
};

struct SessionPeer {
  ClientOrigin origin;
  std::string certificate_name;  // Empty without a verified client certificate.
  MonoTime accepted_at;
  std::string address = {};  // The client's host:port.
};

// It takes the client's bytes and produces the broker's. Its owner moves them whenever `on_change`
// is called. It closes the socket once the session has ended, its output is sent and the Linger is
// over. The session must be owned by a shared_ptr and used on its executor only.
class Session : public std::enable_shared_from_this<Session> {
 public:
  Session(SessionShared& shared, std::shared_ptr<Executor> executor, SessionPeer peer,
          std::function<void()> on_change);
  ~Session();

  // While it is false the owner must not read, so that TCP slows the client down.
  [[nodiscard]] bool wants_input() const { return wants_input_; }
  std::span<char> InputSpace() { return reader_.Space(allowance_); }
  // Zero means that the client has closed its side. What it sent before still takes effect.
  void OnInput(size_t bytes);
  std::vector<SharedBytes> TakeOutput() { return writer_.Take(); }
  void OnSent(size_t bytes);
  // The socket is closed or broken. Deliveries stop, because nobody would receive them.
  void OnClientGone();
  // The client sends nothing more, but some of its bytes may be unread.
  void OnHangUp() { hung_up_ = true; }
  void OnTick(MonoTime now);
  // The owner must ask right before it passes output to the socket. It is false if the output may
  // have deliveries whose lease has run out; the session's next step then revokes its output.
  [[nodiscard]] bool MayWrite() { return revoked_ || lease_ == nullptr || !lease_->Expired(); }
  // Whether the session has dropped its output for that reason, and written connection.close. If
  // output that the owner took before is still unsent, the owner must drop it and call Abort.
  [[nodiscard]] bool revoked() const { return revoked_; }

  // Completes the work received so far, then closes the connection with CONNECTION_FORCED.
  void Drain();
  // Ends the session without waiting for the client or for unsent output.
  void Abort(const absl::Status& why);
  [[nodiscard]] bool ended() const { return state_ == State::kEnded; }
  // Whether the owner should give up on the output that is still unsent.
  [[nodiscard]] bool aborted() const { return aborted_; }
  [[nodiscard]] bool client_closes() const { return client_closes_; }
  [[nodiscard]] bool input_ended() const { return input_ended_; }
  // Why the session ended, for the log. OK if the client closed it.
  [[nodiscard]] const absl::Status& why() const { return why_; }

 private:
  class Events;
  enum class State : uint8_t {
    kHandshake,
    kOpen,
    kFinishing,   // It takes no more frames, and waits until the channels have none left.
    kReleasing,   // It waits for the service to close the connection.
    kAwaitingOk,  // The broker has sent connection.close.
    kEnded,
  };

  void Advance();
  void ReadInput();
  bool ReadProtocolHeader();
  void Dispatch(const Frame& frame);
  MaybeFailure OnConnectionMethod(std::string_view payload);
  MaybeFailure OnChannelFrame(const Frame& frame);
  MaybeFailure OpenChannel(uint16_t number);
  void ResumeChannels();
  void UpdateOutput();
  void UpdateMemory();

  void StartLogin();
  void OnLogin(const absl::StatusOr<Identity>& identity);
  MaybeFailure UpdateSecret(std::string_view payload);
  void OnSecretChecked(const absl::StatusOr<Identity>& identity);
  void OpenService();
  void CheckRevocation();
  void CheckLease();
  void SetBlocked(const std::string* reason);

  void Finish();
  void OnReleased(const absl::Status& status);
  void Fail(const Failure& failure, absl::Status why = absl::OkStatus());
  void Release(State next);

  SessionShared& shared_;
  const SessionPeer peer_;
  const std::function<void()> on_change_;
  RequestContext context_;
  FrameReader reader_;
  FrameWriter writer_;
  FlowControl flow_;
  Handshake handshake_;
  Liveness liveness_;
  ChannelHost host_;
  std::shared_ptr<Events> events_;
  std::unique_ptr<Registration> connection_quota_;
  std::unique_ptr<Registration> connection_permit_;
  std::map<uint16_t, std::unique_ptr<Registration>> channel_permits_;
  std::unique_ptr<QueueConnection> service_;
  std::shared_ptr<DeliveryLease> lease_;
  std::map<uint16_t, std::shared_ptr<Channel>> channels_;

  ConnectionMemory memory_;
  size_t allowance_ = kGuaranteedInputBytes;  // For the next read.
  MemoryPermit output_memory_;
  size_t charged_output_ = 0;

  State state_ = State::kHandshake;
  MonoTime close_deadline_;  // Of kAwaitingOk and kEnded.
  std::optional<MonoTime> gone_since_;
  absl::Status why_;  // If it is set during the handshake, connection.open is refused with it.
  uint64_t received_bytes_ = 0;
  uint64_t sent_bytes_ = 0;
  uint64_t security_revision_ = 0;
  bool opened_ = false;  // Whether it has ever been in kOpen.
  bool wants_input_ = true;
  bool input_ended_ = false;
  bool client_closes_ = false;
  bool checks_secret_ = false;  // Frames wait meanwhile.
  bool blocked_ = false;
  bool aborted_ = false;
  bool revoked_ = false;
  bool hung_up_ = false;
};

}  // namespace varve::server::amqp

#endif  // VARVE_SERVER_LISTENERS_AMQP_SESSION_H_
