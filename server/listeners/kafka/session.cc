#include "server/listeners/kafka/session.h"

#include <algorithm>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"
#include "server/api/connection_memory.h"
#include "server/api/connection_registry.h"
#include "server/kafka_protocol/wire/api_versions.h"
#include "server/kafka_protocol/wire/fetch.h"
#include "server/listeners/kafka/share_sessions.h"

namespace varve::server::kafka {
namespace {

// Fetch, JoinGroup, SyncGroup and ShareFetch wait for other clients, possibly for minutes.
bool IsLongPoll(int16_t api_key) {
  return api_key == 1 || api_key == 11 || api_key == 14 || api_key == 78;
}

// For the requests in flight on a connection that has lost a right.
constexpr Nanos kLostRightGrace = 2 * kSecond;

}  // namespace

SessionShared::SessionShared(const ApiTable& table, Services all_services, const Clock& time,
                             HandlerOptions handler_options)
    : apis(table),
      services(all_services),
      clock(time),
      options(handler_options),
      produce_window(services.gate.memory_limit() / 2),
      share_sessions(std::make_shared<ShareSessions>()) {
  for (const auto& [key, row] : apis.rows()) metrics.apis[key].name = row.api->name;
}

Session::Session(std::shared_ptr<SessionShared> shared, std::shared_ptr<Executor> executor,
                 SessionPeer peer, SessionOutput& output)
    : shared_(std::move(shared)),
      executor_(std::move(executor)),
      advertised_address_(std::move(peer.advertised_address)),
      address_(std::move(peer.address)),
      login_(shared_->services, shared_->clock, executor_, std::move(peer.client),
             shared_->options.session_lifetime),
      output_(&output) {}

void Session::Receive(SharedBytes frame) {
  VARVE_CHECK(ready());
  if (login_.expects_raw_token()) return ReceiveRawToken(frame.view());
  absl::StatusOr<RequestHeader> header = DecodeRequestHeader(frame.view());
  if (!header.ok()) return Close(header.status());
  waiting_ = Waiting{*std::move(header), std::move(frame)};
  StartWaiting();
}

// This form of SASL has no way to report an error.
void Session::ReceiveRawToken(std::string_view token) {
  checking_token_ = true;
  login_.Step(token, [self = shared_from_this()](absl::StatusOr<std::string> reply) {
    if (!reply.ok()) return self->Close(reply.status());
    std::string frame(sizeof(int32_t), '\0');
    StoreBig(frame.data(), static_cast<int32_t>(reply->size()));
    self->output_->Send({SharedBytes::Take(frame + *reply)}, {});
    self->checking_token_ = false;
    self->ScheduleProgress();
  });
}

void Session::CheckLogin(MonoTime now) {
  if (closed()) return;
  if (const absl::Status valid = login_.Check(now); !valid.ok()) return Close(valid);
  Identify(client_id_);
  if (close_at_) return now < *close_at_ ? void() : Close(absl::Status(refusal_));
  absl::Status rights = login_.CheckUsedRights();
  if (rights.ok()) return;
  // Requests in flight may rely on other rights, and the client must learn their outcome.
  refusal_ = std::move(rights);
  waiting_.reset();
  close_at_ = now + kLostRightGrace;
  EndLongPolls();
  ScheduleProgress();
}

void Session::Identify(const std::string& client_id) {
  const Identity& identity = login_.context().identity;
  Security* security = shared_->services.security;
  if (security == nullptr || (identified_ == identity && client_id_ == client_id)) return;
  identified_ = identity;
  client_id_ = client_id;
  RequestContext context = login_.context();
  context.client = client_;
  context.client_id = client_id;
  if (identity.method == LoginMethod::kAnonymous && security->RequiresLogin(context.origin))
    context.identity.user.clear();
  security->connections().Identify(context.origin.external ? "external_kafka" : "kafka", address_,
                                   context, client_id);
}

Throttle Session::ThrottleOf(const RequestHeader& header, Traffic traffic) const {
  Requester client(login_.context());
  client.client_id = header.client_id;
  return {shared_->services.gate, std::move(client), traffic};
}

void Session::Pause(Nanos pause) {
  if (pause <= 0 || closed() || long_polls_ended_) return;
  const bool was_paused = paused_until_.has_value();
  const MonoTime until = shared_->clock.Now() + pause;
  paused_until_ = std::max(paused_until_.value_or(until), until);
  if (!was_paused) ResumeIfDue();
}

void Session::ResumeIfDue() {
  if (!paused_until_ || shared_->clock.Now() >= *paused_until_) {
    paused_until_.reset();
    return ScheduleProgress();
  }
  executor_->RunAt(*paused_until_, [weak = weak_from_this()] {
    if (const std::shared_ptr<Session> self = weak.lock()) self->ResumeIfDue();
  });
}

bool Session::holds_back() const {
  return paused_until_ || awaits_quota_ ||
         (!in_flight_.empty() && IsLongPoll(in_flight_.back().api_key));
}

std::string Session::tenant() const { return TenantOf(login_.context()); }

bool Session::MayStart(int16_t api_key) const {
  if (paused_until_ || awaits_quota_ || !refusal_.ok()) return false;
  if (in_flight_.empty()) return true;
  const InFlight& last = in_flight_.back();
  return last.allows_next && last.api_key == api_key && in_flight_.size() < kMaxRequestsInFlight;
}

void Session::StartWaiting() {
  if (!waiting_ || !MayStart(waiting_->header.api_key)) return;
  Waiting request = *std::move(waiting_);
  waiting_.reset();
  if (const absl::Status started = Start(std::move(request)); !started.ok()) Close(started);
}

void Session::AwaitProduceQuota(const RequestHeader& header, Nanos patience, Task start) {
  if (patience == 0) return start();
  const Throttle throttle = ThrottleOf(header, Traffic::kProduceAhead);
  if (throttle.Pause() == 0) return start();
  awaits_quota_ = true;
  throttle.WhenPaid(
      shared_->clock, *executor_,
      [self = shared_from_this(), start = std::move(start)]() mutable {
        self->awaits_quota_ = false;
        if (self->closed()) return;
        start();
        self->ScheduleProgress();
      },
      [this] { return closed() || long_polls_ended_; }, shared_->clock.Now() + patience);
}

absl::Status Session::Start(Waiting request) {
  // A new connection thus ends before its SASL exchange, and the client tries another broker.
  VARVE_RETURN_IF_ERROR(shared_->services.gate.CheckCurrent());
  const RequestHeader& header = request.header;
  const auto found = shared_->apis.rows().find(header.api_key);
  if (found == shared_->apis.rows().end())
    return MakeError(Reason::UNSUPPORTED_FEATURE, "API key ", header.api_key, " is not supported");
  const ApiTable::Row& row = found->second;
  if (!row.rights->before_login) VARVE_RETURN_IF_ERROR(login_.AdmitRequest());
  Identify(header.client_id);
  if (header.version < row.min_version || header.version > row.max_version) {
    if (header.api_key != kApiVersionsKey)
      return MakeError(Reason::UNSUPPORTED_FEATURE, row.api->name, " version ", header.version,
                       " is not supported, only versions ", row.min_version, " to ",
                       row.max_version);
    RefuseApiVersions(row, header.correlation_id);
    return absl::OkStatus();
  }
  Decoder decoder(*row.api, header.version,
                  request.frame.Slice(header.bytes, request.frame.size() - header.bytes));
  decoder.EndStruct();  // The tagged fields of the header.
  ApiTable::Start start = row.decode(decoder);
  if (!decoder.status().ok())
    return AddContext(decoder.status(),
                      StrCat("cannot decode ", row.api->name, " version ", header.version));
  // A decoded request may be far larger than its frame, and may wait for long.
  MemoryPermit memory;
  if (const size_t bytes = decoder.allocated_bytes(); bytes > limits::kUncountedCallBytes) {
    VARVE_ASSIGN_OR_RETURN(memory,
                           shared_->services.gate.Reserve(client_, MemoryUse::kStreams, bytes));
  }
  const auto call = std::make_shared<Call>(shared_from_this(), first_number_ + in_flight_.size(),
                                           *row.api, row.rights->rights, std::move(request.header));
  InFlight& entry = in_flight_.emplace_back();
  entry.api_key = row.api->key;
  entry.began = shared_->clock.Now();
  entry.cancellation = call->cancellation_;
  entry.memory = std::move(memory);
  if (long_polls_ended_ && IsLongPoll(entry.api_key)) entry.cancellation->Cancel();
  start(call);
  return absl::OkStatus();
}

// KIP-511: the answer has the layout of version 0 and tells the client which version to try next.
void Session::RefuseApiVersions(const ApiTable::Row& row, int32_t correlation_id) {
  wire::ApiVersionsResponse response;
  response.error_code = ErrorCode::UNSUPPORTED_VERSION;
  response.api_keys.push_back({kApiVersionsKey, row.min_version, row.max_version});
  Encoder encoder = BeginResponse(*row.api, 0, correlation_id);
  Visit(encoder, response);
  output_->Send(std::move(encoder).Finish(), {});
}

void Session::AllowNext(uint64_t number) {
  if (closed() || number < first_number_) return;
  in_flight_[number - first_number_].allows_next = true;
  if (waiting_) ScheduleProgress();
}

void Session::Finish(uint64_t number, std::vector<SharedBytes> response) {
  if (closed()) return;
  Identify(client_id_);  // The request may have been a login.
  InFlight& entry = in_flight_[number - first_number_];
  shared_->metrics.apis.at(entry.api_key).latency.Observe(shared_->clock.Now() - entry.began);
  size_t bytes = 0;
  for (const SharedBytes& piece : response) bytes += piece.size();
  entry.memory = shared_->services.gate.Charge(client_, MemoryUse::kReplies, bytes);
  entry.response = std::move(response);
  entry.ended = true;
  entry.allows_next = true;
  while (!in_flight_.empty() && in_flight_.front().ended) {
    InFlight first = std::move(in_flight_.front());
    in_flight_.pop_front();
    ++first_number_;
    if (!first.response.empty()) output_->Send(std::move(first.response), std::move(first.memory));
  }
  ScheduleProgress();
}

// The next handler starts in a task of its own, so that no handler runs inside another.
void Session::ScheduleProgress() {
  if (std::exchange(progress_scheduled_, true)) return;
  executor_->Post([self = shared_from_this()] {
    self->progress_scheduled_ = false;
    self->StartWaiting();
    if (!self->closed()) self->output_->OnProgress();
  });
}

void Session::EndLongPolls() {
  long_polls_ended_ = true;
  if (std::exchange(paused_until_, std::nullopt)) ScheduleProgress();
  std::vector<std::shared_ptr<Cancellation>> polls;
  for (const InFlight& entry : in_flight_)
    if (IsLongPoll(entry.api_key)) polls.push_back(entry.cancellation);
  for (const auto& poll : polls) poll->Cancel();
}

void Session::Close(const absl::Status& why) {
  if (closed()) return;
  const std::shared_ptr<Session> self = shared_from_this();
  SessionOutput* output = std::exchange(output_, nullptr);
  waiting_.reset();
  login_.End();
  for (const InFlight& entry : std::exchange(in_flight_, {})) entry.cancellation->Cancel();
  // A handler may be closing the connection from inside its state, so the state dies later.
  executor_->Post([state = std::exchange(handler_state_, {})] {});
  output->OnClosed(why);
}

}  // namespace varve::server::kafka
