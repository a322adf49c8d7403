#include "client/core/client_core.h"

#include <google/protobuf/message_lite.h>

#include <algorithm>
#include <thread>
#include <utility>

#include "client/core/credentials.h"
#include "client/core/metadata.h"
#include "client/core/renewing_connector.h"
#include "client/core/secure_connector.h"
#include "client/core/status_mapping.h"
#include "client_wire/cluster.pb.h"
#include "common/base/limits.h"

namespace varve {
namespace client {
namespace {

using google::protobuf::MessageLite;

constexpr uint32_t kReadRounds = 5;
// Hints about who leads that one call follows.
constexpr uint32_t kMostRedirects = 5;
// A broker that says nothing for so long is passed over, though the call may last longer. Soon in
// the first round, which may meet one that is frozen; later ones may be about slow brokers.
constexpr Nanos kFirstAttemptTimeout = kSecond;
constexpr Nanos kAttemptTimeout = 5 * kSecond;

Nanos ToNanos(std::chrono::milliseconds span) { return span.count() * kMillisecond; }

}  // namespace

struct ClientCore::CallState {
  CallKind kind;
  std::string method;
  std::shared_ptr<const MessageLite> request;
  std::shared_ptr<MessageLite> reply;
  MonoTime deadline;
  Done done;
  size_t first_broker = 0;
  size_t asked = 0;  // in this round
  uint32_t rounds = 0;
  uint32_t redirects = 0;
  Status tls_failure = {};  // of a broker in this round
};

ClientCore::ClientCore(ClientOptions options, std::shared_ptr<Credentials> credentials)
    : options_(std::move(options)),
      credentials_(credentials ? std::move(credentials) : std::make_shared<Credentials>()),
      connector_(SecureConnector(
          RenewingConnector(GrpcConnector(options_.client_id, ToNanos(options_.retry_backoff),
                                          ToNanos(options_.retry_backoff_max), credentials_),
                            credentials_),
          credentials_)),
      random_(SystemRandom()),
      metadata_(std::make_unique<Metadata>(*this)),
      brokers_(options_.bootstrap.size()),
      executor_(ThreadExecutor("varve-client")),
      mailbox_(std::make_shared<Mailbox>(executor_.get())) {}

ClientCore::~ClientCore() {
  mailbox_->Close();
  executor_.reset();  // waits for the task that runs
}

Nanos ClientCore::BackoffFor(uint32_t failures) {
  return BackoffAfter(
      failures, {ToNanos(options_.retry_backoff), ToNanos(options_.retry_backoff_max)}, *random_);
}

Nanos ClientCore::SeekPauseFor(uint32_t failures) {
  return SeekPauseAfter(
      failures, {ToNanos(options_.retry_backoff), ToNanos(options_.retry_backoff_max)}, *random_);
}

void ClientCore::RunAfter(Nanos delay, Task task) {
  executor_->RunAt(Now() + std::max<Nanos>(delay, 0), std::move(task));
}

void ClientCore::Log(LogLevel level, std::string_view text) {
  if (!options_.log) return;
  std::lock_guard lock(log_mutex_);
  options_.log(level, text);
}

void ClientCore::CallAt(const std::string& address, const std::string& method,
                        const MessageLite& request, std::shared_ptr<MessageLite> reply,
                        Nanos timeout, Done done) {
  connector_->Call(address, method, request, std::move(reply), timeout,
                   [mailbox = mailbox_, address, done = std::move(done)](RpcStatus status) {
                     mailbox->Post([address, done, status = std::move(status)] {
                       done(FromRpc(status, address), address);
                     });
                   });
}

void ClientCore::Call(CallKind kind, const std::string& method,
                      std::shared_ptr<const MessageLite> request,
                      std::shared_ptr<MessageLite> reply, MonoTime deadline, Done done) {
  if (kind == CallKind::kWrite && !somebody_answered_) {
    auto probe = std::make_shared<wire::GetFeaturesReply>();
    Call(CallKind::kRead, "/varve.v1.ClusterService/GetFeatures",
         std::make_shared<wire::GetFeaturesRequest>(), probe, deadline,
         [this, method, request = std::move(request), reply = std::move(reply), deadline,
          done = std::move(done)](const Status& status, const std::string& address) {
           // Nothing was sent, whatever became of the question.
           if (!status.ok()) return done(WithOutcome(status, RequestOutcome::kNotApplied), address);
           Call(CallKind::kWrite, method, request, reply, deadline, done);
         });
    return;
  }
  auto call =
      std::make_shared<CallState>(CallState{kind, method, std::move(request), std::move(reply),
                                            deadline, std::move(done), brokers_.first()});
  Attempt(std::move(call));
}

void ClientCore::AskSomebodyElse(const std::string& than) {
  const std::vector<std::string>& brokers = options_.bootstrap;
  const auto named = std::find(brokers.begin(), brokers.end(), than);
  if (named != brokers.end()) brokers_.OnSilence(static_cast<size_t>(named - brokers.begin()));
  brokers_.TurnToNext();
}

void ClientCore::Attempt(std::shared_ptr<CallState> call) {
  const size_t broker = (call->first_broker + call->asked) % options_.bootstrap.size();
  const Nanos left = std::max<Nanos>(call->deadline - Now(), kMillisecond);
  const bool alone = call->kind == CallKind::kWrite || options_.bootstrap.size() == 1;
  const Nanos patience = call->rounds == 0 ? kFirstAttemptTimeout : kAttemptTimeout;
  CallAt(options_.bootstrap[broker], call->method, *call->request, call->reply,
         alone ? left : std::min(left, patience),
         [this, call, broker](const Status& status, const std::string&) {
           AfterAttempt(call, status, broker);
         });
}

void ClientCore::AfterAttempt(std::shared_ptr<CallState> call, const Status& status,
                              size_t broker) {
  const std::string& address = options_.bootstrap[broker];
  if (status.reason() == "TLS_FAILED") call->tls_failure = status;
  const bool silent = status.reason() == "UNAVAILABLE" || status.reason() == "DEADLINE_EXCEEDED" ||
                      status.reason() == "TLS_FAILED";
  somebody_answered_ = !silent;
  silent ? brokers_.OnSilence(broker) : brokers_.OnAnswer(broker);
  // Decisions are the controller's, and whoever is asked says where that is.
  // Any broker forwards a security change, and a new password must go to no unchecked address.
  const bool forwarded = call->method.starts_with("/varve.v1.SecurityService/");
  const std::string leader(forwarded ? "" : status.Detail("leader_address"));
  if (status.reason() == "NOT_LEADER" && !leader.empty() && call->redirects++ < kMostRedirects &&
      Now() < call->deadline) {
    return CallAt(leader, call->method, *call->request, call->reply,
                  std::max<Nanos>(call->deadline - Now(), kMillisecond),
                  [this, call, broker](const Status& redirected, const std::string&) {
                    AfterAttempt(call, redirected, broker);
                  });
  }
  // One broker's bad certificate does not stop a read. If no other broker answers, it is the cause.
  if (silent && call->kind == CallKind::kRead && !call->tls_failure.ok()) {
    if (++call->asked < options_.bootstrap.size() && Now() < call->deadline)
      return Attempt(std::move(call));
    return call->done(call->tls_failure, address);
  }
  // While a controller is being elected nothing was done, so that a write may be asked again too.
  const bool no_controller = status.reason() == "LEADER_UNKNOWN" ||
                             status.reason() == "NOT_LEADER" || status.reason() == "STARTING" ||
                             status.reason() == "BROKER_LEFT";
  const bool again =
      !status.ok() && status.retryable() && (call->kind == CallKind::kRead || no_controller);
  if (!again || Now() >= call->deadline) return call->done(status, address);
  if (++call->asked < options_.bootstrap.size()) return Attempt(std::move(call));
  call->asked = 0;
  call->tls_failure = {};
  const Nanos pause = BackoffFor(++call->rounds);
  if (call->rounds >= kReadRounds || Now() + pause >= call->deadline) {
    return call->done(status, address);
  }
  RunAfter(pause, [this, call]() mutable { Attempt(std::move(call)); });
}

}  // namespace client

inline namespace v0 {

Status ClientOptions::Validate() const {
  using client::Error;
  if (bootstrap.empty())
    return Error(Reason::INVALID_CONFIG, "bootstrap: at least one address is required");
  for (const std::string& address : bootstrap) {
    if (address.find(':') == std::string::npos) {
      return Error(Reason::INVALID_CONFIG, "bootstrap: \"", address, "\" is not host:port");
    }
  }
  if (client_id.empty() || client_id.size() > limits::kMaxClientIdBytes) {
    return Error(Reason::INVALID_CONFIG, "client_id: must have 1 to ", limits::kMaxClientIdBytes,
                 " bytes");
  }
  for (const char c : client_id) {
    if (c < 0x20 || c > 0x7e) {
      return Error(Reason::INVALID_CONFIG, "client_id: must be printable ASCII");
    }
  }
  if (request_timeout.count() <= 0) {
    return Error(Reason::INVALID_CONFIG, "request_timeout: must be positive");
  }
  if (retry_backoff.count() <= 0 || retry_backoff_max < retry_backoff) {
    return Error(Reason::INVALID_CONFIG,
                 "retry_backoff: must be positive and at most retry_backoff_max");
  }
  return {};
}

Result<Client> Client::Create(ClientOptions options) { return Create(std::move(options), {}); }

Result<Client> Client::Create(ClientOptions options, const SecurityOptions& security) {
  return Create(std::move(options), security, {});
}

Result<Client> Client::Create(ClientOptions options, const SecurityOptions& security,
                              const TokenOptions& tokens) {
  if (Status status = options.Validate(); !status.ok()) return status;
  const Result<std::shared_ptr<client::Credentials>> credentials =
      client::Credentials::Create(security);
  if (!credentials.ok()) return credentials.status();
  if (Status status = (*credentials)->UseTokens(tokens); !status.ok()) return status;
  for (const std::string& address : options.bootstrap) {
    if (Status status = (*credentials)->CheckDestination(address); !status.ok()) return status;
  }
  // The last reference may go in a callback, and a thread cannot wait for itself: another one takes
  // the core down then, when what runs on it has returned.
  const auto take_down = [](client::ClientCore* core) {
    if (!core->executor().InExecutor()) return delete core;
    std::thread([core] { delete core; }).detach();
  };
  return Client(std::shared_ptr<client::ClientCore>(
      new client::ClientCore(std::move(options), *credentials), take_down));
}

Client::Client(std::shared_ptr<client::ClientCore> core) : core_(std::move(core)) {}
Client::Client(const Client&) = default;
Client& Client::operator=(const Client&) = default;
Client::Client(Client&&) noexcept = default;
Client& Client::operator=(Client&&) noexcept = default;
Client::~Client() = default;

Status Client::SetPassword(std::string_view password) {
  return core_->credentials().SetPassword(password);
}

}  // namespace v0
}  // namespace varve
