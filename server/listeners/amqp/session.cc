#include "server/listeners/amqp/session.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/api/connection_registry.h"
#include "server/api/token_login.h"
#include "server/api/used_rights.h"

namespace varve::server::amqp {

// Carries the events of the service and the outcome of the login to the session's thread, and drops
// them once the session closes. Thread-safe.
class Session::Events final : public QueueConnectionEvents {
 public:
  Events(std::shared_ptr<Executor> executor, std::weak_ptr<Session> session)
      : executor_(std::move(executor)), session_(std::move(session)) {}

  void Post(absl::AnyInvocable<void(Session&)> handle) {
    executor_->Post([weak = session_, handle = std::move(handle)]() mutable {
      const std::shared_ptr<Session> session = weak.lock();
      if (session == nullptr || session->state_ >= State::kAwaitingOk) return;
      handle(*session);
      session->Advance();
    });
  }

  void OnResume() override {
    Post([](Session& session) {
      session.flow_.set_service_full(false);
      session.flow_.ClearOverflow();
    });
  }
  void OnBlocked(const std::string& reason) override {
    Post([reason](Session& session) { session.SetBlocked(&reason); });
  }
  void OnUnblocked() override {
    Post([](Session& session) { session.SetBlocked(nullptr); });
  }
  void OnLost(const absl::Status& why) override {
    Post([why](Session& session) {
      session.CheckLease();
      session.Fail({ReplyCode::kConnectionForced, std::string(MessageOf(why))}, why);
    });
  }

 private:
  const std::shared_ptr<Executor> executor_;
  const std::weak_ptr<Session> session_;
};

Session::Session(SessionShared& shared, std::shared_ptr<Executor> executor, SessionPeer peer,
                 std::function<void()> on_change)
    : shared_(shared),
      peer_(std::move(peer)),
      on_change_(std::move(on_change)),
      handshake_(writer_),
      liveness_(peer_.accepted_at),
      host_{std::move(executor),     shared.metrics,       writer_, flow_,
            handshake_.negotiated(), shared.max_body_bytes},
      memory_(
          shared.gate, [this] { return TenantOf(context_); },
          [this] { events_->Post([](Session& /*advances*/) {}); }) {
  host_.after_event = [this] { Advance(); };
  host_.on_channel_error = [this](uint16_t channel, const Failure& failure) {
    if (!shared_.report_channel_error) return;
    const bool drops = failure.method == BasicPublish::kId || failure.method == TxCommit::kId;
    shared_.report_channel_error(
        {peer_.origin.address, host_.user, channel, failure.ReplyText(), drops});
  };
  context_.origin = peer_.origin;
  context_.listener = "amqp";
  context_.deadline = peer_.accepted_at + kHandshakeTimeout;
  context_.cancellation = std::make_shared<Cancellation>();
  context_.client = std::make_shared<ClientShare>();
  memory_.ShowIn(context_.client);
  host_.charge_output = [gate = shared.gate, client = context_.client](size_t bytes) {
    return gate == nullptr ? MemoryPermit() : gate->Charge(client, MemoryUse::kReplies, bytes);
  };
}

Session::~Session() {
  if (blocked_) --shared_.metrics.blocked_connections;
}

void Session::OnInput(size_t bytes) {
  reader_.Commit(bytes);
  received_bytes_ += bytes;
  shared_.metrics.bytes_received.Add(bytes);
  if (bytes == 0) {
    input_ended_ = true;
    OnClientGone();
    Finish();
  }
  Advance();
}

void Session::OnClientGone() {
  if (!gone_since_) gone_since_ = shared_.clock.Now();
  flow_.StopDeliveries();
}

void Session::OnSent(size_t bytes) {
  sent_bytes_ += bytes;
  shared_.metrics.bytes_sent.Add(bytes);
  Advance();
}

void Session::Drain() {
  if (state_ <= State::kOpen)
    why_ =
        MakeError(Reason::SHUTTING_DOWN, "broker forced connection closure with reason 'shutdown'");
  // A client that has begun to log in gets the refusal when it opens the connection.
  if (state_ == State::kHandshake && events_ != nullptr) {
    context_.deadline = std::min(context_.deadline, shared_.clock.Now() + kSecond);
  } else {
    Finish();
  }
  Advance();
}

void Session::Abort(const absl::Status& why) {
  if (why_.ok()) why_ = why;
  aborted_ = true;
  Release(State::kEnded);
  on_change_();
}

void Session::OnTick(MonoTime now) {
  if (state_ >= State::kAwaitingOk) {
    if (now > close_deadline_) Abort(absl::OkStatus());
    return;
  }
  if (state_ == State::kHandshake && now > context_.deadline)
    return Abort(MakeError(Reason::DEADLINE_EXCEEDED,
                           "the client did not open its connection within ",
                           kHandshakeTimeout / kSecond, " s"));
  if (gone_since_ && now - *gone_since_ > kLingerTimeout)
    return Abort(MakeError(
        Reason::DEADLINE_EXCEEDED,
        "the client has gone, and the broker dropped the unconfirmed frames that still waited"));
  const Nanos heartbeat = handshake_.negotiated().heartbeat;
  const TrafficSample sample{received_bytes_,
                             writer_.total_bytes(),
                             sent_bytes_,
                             flow_.large_bodies_ended(),
                             flow_.receives_large_body(),
                             wants_input_ && state_ <= State::kOpen};
  if (const absl::Status alive = liveness_.Check(now, sample, heartbeat); !alive.ok())
    return Abort(alive);
  const bool unfinished = flow_.Level(0, 1).missing > 0;
  if (const absl::Status fair = memory_.Check(
          now, {received_bytes_, sent_bytes_, charged_output_, wants_input_ && unfinished});
      !fair.ok()) {
    if (charged_output_ > 0) return Abort(fair);
    Fail({ReplyCode::kResourceError, std::string(MessageOf(fair))}, fair);
  }
  if (liveness_.HeartbeatDue(now, heartbeat))
    writer_.Write(FrameType::kHeartbeat, 0, [](FieldWriter& /*empty*/) {});
  Advance();
}

// Every input, event and tick ends here.
void Session::Advance() {
  CheckLease();
  CheckRevocation();
  UpdateOutput();
  ResumeChannels();
  ReadInput();
  ResumeChannels();
  if (state_ == State::kAwaitingOk) ReadInput();  // A channel has closed the connection.
  UpdateOutput();
  if (state_ == State::kFinishing &&
      std::ranges::all_of(channels_, [](const auto& entry) { return entry.second->idle(); })) {
    state_ = State::kReleasing;
    service_->Close([events = events_](const absl::Status& status) {
      events->Post([status](Session& session) { session.OnReleased(status); });
    });
  }
  if (input_ended_ && state_ > State::kFinishing) Release(State::kEnded);
  UpdateMemory();
  on_change_();
}

void Session::UpdateMemory() {
  if (const size_t unsent = writer_.total_bytes() - sent_bytes_; unsent != charged_output_) {
    output_memory_ = MemoryPermit();
    output_memory_ = host_.charge_output(unsent);
    charged_output_ = unsent;
  }
  if (!opened_) return;
  // A full disk may last, and must not take the memory that other listeners read into.
  if (blocked_) flow_.ClearOverflow();
  InputLevel level = flow_.Level(reader_.unread().size(), reader_.missing());
  if (!wants_input_) level.missing = 0;
  allowance_ = memory_.Allowance(level);
  if (hung_up_) allowance_ = SIZE_MAX;
  if (allowance_ == 0) wants_input_ = false;
  if (!wants_input_) reader_.Shrink();
}

void Session::UpdateOutput() {
  if (const Gate* gate = shared_.gate)
    flow_.set_memory_short(gate->memory_used(MemoryUse::kReplies) >
                           gate->memory_limit(MemoryUse::kReplies));
  if (!flow_.UpdateOutput(writer_.total_bytes(), sent_bytes_)) return;
  for (const auto& [number, channel] : channels_) channel->SetPaused(flow_.deliveries_paused());
}

void Session::ResumeChannels() {
  for (const uint16_t number : std::exchange(host_.touched, {})) {
    const auto found = channels_.find(number);
    if (found == channels_.end()) continue;
    found->second->Resume();
    if (!found->second->closed()) continue;
    channels_.erase(found);
    channel_permits_.erase(number);
  }
  if (const MaybeFailure failure = std::exchange(host_.failure, std::nullopt)) Fail(*failure);
}

void Session::ReadInput() {
  wants_input_ = false;
  if (ended() || input_ended_) return;
  if (!opened_ && received_bytes_ > kMaxHandshakeBytes)
    return Abort(MakeError(Reason::REQUEST_TOO_LARGE, "the client sent more than ",
                           kMaxHandshakeBytes, " bytes before its connection was open"));
  if (handshake_.step() == Handshake::Step::kProtocolHeader && !ReadProtocolHeader()) {
    wants_input_ = !ended();
    return;
  }
  while (!ended() && !host_.failure && flow_.MayTakeFrame()) {
    if (state_ == State::kHandshake && handshake_.step() == Handshake::Step::kLogin) return;
    if (state_ == State::kOpen && checks_secret_) return;
    const std::optional<Frame> frame =
        reader_.Next(opened_ ? handshake_.negotiated().max_frame_bytes : kMaxHandshakeFrameBytes);
    if (frame) {
      Dispatch(*frame);
    } else if (reader_.failure()) {
      // Without framing, the client's connection.close-ok could not be recognised.
      Fail(*reader_.failure());
      Release(State::kEnded);
    } else {
      wants_input_ = true;
      return;
    }
  }
}

bool Session::ReadProtocolHeader() {
  const std::string_view first = reader_.unread();
  if (first.size() < kProtocolHeader.size()) return false;
  if (!first.starts_with(kProtocolHeader)) {
    const WrongProtocol wrong = IdentifyProtocol(first);
    writer_.WriteRaw(wrong.reply);
    why_ = MakeErrorText(Reason::INVALID_REQUEST, wrong.explanation);
    Release(State::kEnded);
    return false;
  }
  reader_.Skip(kProtocolHeader.size());
  events_ = std::make_shared<Events>(host_.executor, weak_from_this());
  handshake_.Start(AcceptsCertificate(shared_.security, peer_.certificate_name));
  return true;
}

void Session::Dispatch(const Frame& frame) {
  const bool for_connection = frame.type == FrameType::kMethod && frame.channel == 0;
  if (state_ == State::kAwaitingOk && for_connection) {
    const MethodId id = MethodIdOf(frame.payload);
    if (id == ConnectionClose::kId) writer_.WriteMethod(0, ConnectionCloseOk{});
    if (id == ConnectionClose::kId || id == ConnectionCloseOk::kId) Release(State::kEnded);
  }
  if (state_ > State::kOpen) return;
  MaybeFailure failure;
  if (frame.type == FrameType::kHeartbeat) {
    if (frame.channel != 0)
      failure = {ReplyCode::kUnexpectedFrame, "a heartbeat frame must be on channel 0"};
  } else if (frame.channel == 0 && !for_connection) {
    failure = {ReplyCode::kUnexpectedFrame, "content frames are not allowed on channel 0"};
  } else {
    failure = for_connection ? OnConnectionMethod(frame.payload) : OnChannelFrame(frame);
  }
  if (failure) Fail(*failure);
}

MaybeFailure Session::OnConnectionMethod(std::string_view payload) {
  const MethodId id = MethodIdOf(payload);
  if (id == ConnectionClose::kId) {
    client_closes_ = true;
    Finish();
    return std::nullopt;
  }
  // A client may announce that it is blocked itself, which needs no action.
  if (opened_ && (id == ConnectionBlocked::kId || id == ConnectionUnblocked::kId))
    return std::nullopt;
  if (opened_ && id == ConnectionUpdateSecret::kId) return UpdateSecret(payload);
  if (MaybeFailure failure = handshake_.OnMethod(payload)) return failure;
  if (handshake_.step() == Handshake::Step::kLogin) StartLogin();
  if (handshake_.step() == Handshake::Step::kDone) OpenService();
  return std::nullopt;
}

MaybeFailure Session::OnChannelFrame(const Frame& frame) {
  if (const auto found = channels_.find(frame.channel);
      found != channels_.end() && !found->second->closed()) {
    found->second->Receive(frame);
    return std::nullopt;
  }
  if (!opened_)
    return Failure{ReplyCode::kChannelError,
                   "a channel cannot be used before the connection is open"};
  const MethodId id = frame.type == FrameType::kMethod ? MethodIdOf(frame.payload) : 0;
  if (id == ChannelCloseOk::kId) return std::nullopt;  // Both sides closed the channel at once.
  if (id != ChannelOpen::kId)
    return Failure{ReplyCode::kChannelError, "expected 'channel.open'", id};
  if (ChannelOpen method; !DecodeMethod(frame.payload, method)) return MalformedMethod(id);
  if (const uint16_t limit = handshake_.negotiated().max_channel; frame.channel > limit)
    return Failure{
        ReplyCode::kNotAllowed,
        StrCat("channel ", frame.channel, " is above the negotiated channel_max (", limit, ")"),
        id};
  return OpenChannel(frame.channel);
}

MaybeFailure Session::OpenChannel(uint16_t number) {
  constexpr MethodId id = ChannelOpen::kId;
  // A client may open its next channel before the session has removed the closed ones.
  for (const uint16_t touched : host_.touched)
    if (const auto found = channels_.find(touched);
        found != channels_.end() && found->second->closed())
      channel_permits_.erase(touched);
  channel_permits_.erase(number);
  if (shared_.security != nullptr) {
    auto permit = shared_.security->OpenChannel(context_, number);
    if (!permit.ok()) return FailureOf(permit.status(), id);
    channel_permits_[number] = *std::move(permit);
  }
  constexpr size_t kChannelBytes = 6 * limits::kKiB;  // In the listener and in the service.
  absl::StatusOr<MemoryPermit> memory = MemoryPermit();
  if (shared_.gate != nullptr && !channels_.empty())
    memory = shared_.gate->Reserve(context_.client, MemoryUse::kStreams, kChannelBytes);
  if (!memory.ok())
    return Failure{ReplyCode::kResourceError,
                   StrCat("there is no memory for another channel: ", MessageOf(memory.status())),
                   id};
  std::shared_ptr<Channel>& channel = channels_[number];
  channel = std::make_shared<Channel>(host_, number);
  channel->Open(*service_, *std::move(memory));
  return std::nullopt;
}

void Session::StartLogin() {
  context_.client_id = handshake_.negotiated().client_name;
  // A change after this point makes CheckRevocation look at the identity again.
  if (shared_.security != nullptr) security_revision_ = shared_.security->revision();
  CheckLogin(shared_.security, context_, peer_.certificate_name, handshake_.TakeSaslResponse(),
             [events = events_](absl::StatusOr<Identity> result) {
               events->Post(
                   [identity = std::move(result)](Session& session) { session.OnLogin(identity); });
             });
}

void Session::OnLogin(const absl::StatusOr<Identity>& identity) {
  // Clients take any close before connection.tune for a wrong password, and some then give up. So
  // if the password could not be checked, the refusal is the answer to connection.open.
  absl::Status status = shared_.gate != nullptr ? shared_.gate->CheckCurrent() : absl::OkStatus();
  status.Update(identity.status());
  const Reason reason = ReasonOf(status);
  if (reason == Reason::STARTING || reason == Reason::OVERLOADED || reason == Reason::UNAVAILABLE) {
    why_.Update(status);
    return handshake_.AcceptLogin();
  }
  if (!identity.ok()) {
    Failure failure = FailureOf(identity.status());
    failure.text = StrCat("Login was refused: ", failure.text);
    // Unlike RabbitMQ, this also answers a client that lacks authentication_failure_close.
    return Fail(failure, AddContext(identity.status(), "the login was refused"));
  }
  context_.identity = *identity;
  UsedRights::Track(shared_.security, &context_);
  host_.user = identity->method == LoginMethod::kAnonymous ? std::string(kGuest) : identity->user;
  host_.anonymous = identity->method == LoginMethod::kAnonymous;
  handshake_.AcceptLogin();
  if (shared_.security != nullptr)
    shared_.security->connections().Identify("amqp", peer_.address, context_, context_.client_id);
}

MaybeFailure Session::UpdateSecret(std::string_view payload) {
  ConnectionUpdateSecret method;
  if (!DecodeMethod(payload, method)) return MalformedMethod(ConnectionUpdateSecret::kId);
  // A password or a certificate needs no renewal. As in RabbitMQ, the connection keeps its user.
  if (context_.identity.token == nullptr) {
    writer_.WriteMethod(0, ConnectionUpdateSecretOk{});
    return std::nullopt;
  }
  checks_secret_ = true;
  shared_.security->authenticator().CheckToken(
      context_, method.secret.bytes, [events = events_](absl::StatusOr<Identity> result) {
        events->Post([identity = std::move(result)](Session& session) {
          session.OnSecretChecked(identity);
        });
      });
  return std::nullopt;
}

void Session::OnSecretChecked(const absl::StatusOr<Identity>& identity) {
  checks_secret_ = false;
  const absl::Status renewed = identity.ok() ? RenewToken(context_, *identity) : identity.status();
  if (renewed.ok()) return writer_.WriteMethod(0, ConnectionUpdateSecretOk{});
  if (identity.ok())
    shared_.security->Audit(AuditKind::kLoginFailed, context_, "token", MessageOf(renewed));
  Fail({ReplyCode::kNotAllowed, StrCat("New secret was refused: ", MessageOf(renewed)),
        ConnectionUpdateSecret::kId},
       renewed);
}

void Session::OpenService() {
  const auto refuse = [this](const absl::Status& why) {
    Fail(FailureOf(why, ConnectionOpen::kId), why);
  };
  if (!why_.ok())
    return Fail({ReplyCode::kConnectionForced, std::string(MessageOf(why_)), ConnectionOpen::kId});
  if (shared_.security != nullptr && shared_.gate != nullptr &&
      !shared_.security->authenticator().ready())
    return refuse(MakeError(Reason::STARTING, "the broker is not ready"));
  context_.virtual_host = handshake_.negotiated().virtual_host;
  if (const absl::Status access = CheckVirtualHost(shared_.security, context_); !access.ok())
    return Fail({ReplyCode::kNotAllowed, std::string(MessageOf(access)), ConnectionOpen::kId},
                access);
  if (shared_.security != nullptr) {
    shared_.security->connections().Identify("amqp", peer_.address, context_, context_.client_id);
    auto quota = shared_.security->quotas().OpenConnection(context_);
    if (!quota.ok()) return refuse(quota.status());
    connection_quota_ = *std::move(quota);
    auto permit = shared_.security->OpenVirtualHost(context_);
    if (!permit.ok()) return refuse(permit.status());
    connection_permit_ = *std::move(permit);
  }
  auto connection = shared_.queues.Connect(context_, events_);
  if (!connection.ok()) return refuse(connection.status());
  service_ = *std::move(connection);
  lease_ = service_->lease();
  opened_ = true;
  state_ = State::kOpen;
  writer_.WriteMethod(0, ConnectionOpenOk{});
}

void Session::CheckRevocation() {
  if (state_ != State::kOpen || shared_.security == nullptr) return;
  absl::Status valid;
  const uint64_t revision = shared_.security->revision();
  if (std::exchange(security_revision_, revision) != revision || context_.identity.token != nullptr)
    valid = shared_.security->CheckIdentity(context_.identity);
  if (valid.ok() && shared_.gate != nullptr) valid = UsedRights::Check(*shared_.gate, context_);
  if (!valid.ok()) Fail({ReplyCode::kConnectionForced, std::string(MessageOf(valid))}, valid);
}

// The writer has whole messages, so connection.close can take their place.
void Session::CheckLease() {
  if (MayWrite()) return;
  revoked_ = true;
  for (const SharedBytes& dropped : writer_.Take()) sent_bytes_ += dropped.size();
  const absl::Status why = DeliveryLeaseExpired();
  Fail({ReplyCode::kConnectionForced, std::string(MessageOf(why))}, why);
}

void Session::SetBlocked(const std::string* reason) {
  const bool blocked = reason != nullptr;
  if (std::exchange(blocked_, blocked) == blocked) return;
  shared_.metrics.blocked_connections += blocked ? 1 : -1;
  if (!handshake_.negotiated().takes_blocked) return;
  if (blocked)
    writer_.WriteMethod(0, ConnectionBlocked{{}, *reason});
  else
    writer_.WriteMethod(0, ConnectionUnblocked{});
}

void Session::Finish() {
  if (state_ == State::kOpen) state_ = State::kFinishing;
  if (state_ != State::kHandshake) return;
  if (client_closes_) writer_.WriteMethod(0, ConnectionCloseOk{});
  Release(State::kEnded);
}

void Session::OnReleased(const absl::Status& status) {
  // connection.close-ok tells the client that its publishes and acknowledgements are stored.
  if (!status.ok()) return Fail(FailureOf(status), status);
  if (!client_closes_) return Fail(FailureOf(why_));
  writer_.WriteMethod(0, ConnectionCloseOk{});
  Release(State::kEnded);
}

void Session::Fail(const Failure& failure, absl::Status why) {
  if (state_ >= State::kAwaitingOk) return;
  const std::string text = failure.ReplyText();
  if (why_.ok()) why_ = why.ok() ? MakeErrorText(Reason::INVALID_REQUEST, text) : std::move(why);
  writer_.WriteMethod(
      0, ConnectionClose{{}, static_cast<uint16_t>(failure.code), text, failure.method});
  Release(State::kAwaitingOk);
}

// Destroying the handles makes the service complete what was submitted, requeue the unsettled
// deliveries and delete the exclusive queues.
void Session::Release(State next) {
  if (state_ < State::kAwaitingOk) close_deadline_ = shared_.clock.Now() + kCloseTimeout;
  state_ = next;
  if (ended()) wants_input_ = false;
  for (const auto& [number, channel] : channels_) channel->Submit();
  channels_.clear();
  channel_permits_.clear();
  host_.touched.clear();
  memory_.Close();
  service_.reset();
  connection_quota_.reset();
  connection_permit_.reset();
}

}  // namespace varve::server::amqp
