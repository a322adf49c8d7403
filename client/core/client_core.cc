#include "client/core/client_core.h"

#include <google/protobuf/message_lite.h>

#include <algorithm>
#include <utility>

#include "client/core/blocking.h"
#include "client/core/credentials.h"
#include "client/core/metadata.h"
#include "client/core/renewing_connector.h"
#include "client/core/secure_connector.h"
#include "client/core/status_mapping.h"
#include "client_wire/cluster.pb.h"
#include "varve/stop_scope.h"

namespace varve::client {
namespace {

using google::protobuf::MessageLite;

constexpr uint32_t kReadRounds = 5;
// Hints about who leads that one call follows.
constexpr uint32_t kMostRedirects = 5;
// A broker that says nothing for so long is passed over, though the call may last longer. Soon in
// the first round, which may meet one that is frozen; later ones may be about slow brokers.
constexpr Nanos kFirstAttemptTimeout = kSecond;
constexpr Nanos kAttemptTimeout = 5 * kSecond;
// The list of brokers is refreshed this often while the client makes requests.
constexpr Nanos kLearnInterval = 30 * kSecond;
constexpr Nanos kVerifiedFor = 5 * kSecond;
constexpr char kGetCluster[] = "/varve.v1.ClusterService/GetCluster";
constexpr char kGetFeatures[] = "/varve.v1.ClusterService/GetFeatures";

bool IsSilence(const Status& status) {
  return HasReason(status, Reason::UNAVAILABLE, Reason::DEADLINE_EXCEEDED, Reason::TLS_FAILED);
}

// Whether a write had no effect, and may succeed at another broker or after an election.
bool MayResendWrite(const Status& status) {
  if (IsSilence(status)) {
    return status.outcome() == RequestOutcome::kNotApplied || !status.Detail(kUnsent).empty();
  }
  return status.outcome() == RequestOutcome::kNotApplied &&
         HasReason(status, Reason::LEADER_UNKNOWN, Reason::NOT_LEADER, Reason::STARTING,
                   Reason::BROKER_LEFT, Reason::OFFSET_NOT_AVAILABLE);
}

std::unique_ptr<RpcConnector> NewTransport(const ClientOptions& options,
                                           const std::shared_ptr<Credentials>& credentials) {
  auto grpc = GrpcConnector(options.client_id, ToNanos(options.retry_backoff),
                            ToNanos(options.retry_backoff_max), credentials);
  return SecureConnector(RenewingConnector(std::move(grpc), credentials), credentials);
}

bool IsSecurityMethod(std::string_view method) {
  return method.starts_with("/varve.v1.SecurityService/");
}

}  // namespace

struct ClientCore::CallState {
  CallKind kind;
  std::string method;
  std::shared_ptr<const MessageLite> request;
  std::shared_ptr<MessageLite> reply;
  MonoTime deadline;
  Done done;
  std::vector<std::string> brokers;  // in the order in which they are asked
  size_t asked = 0;                  // in this round
  uint32_t rounds = 0;
  uint32_t redirects = 0;
  Status tls_failure = {};  // of a broker in this round
  Status refusal = {};      // the latest error that a broker has answered with
};

ClientCore::ClientCore(ClientOptions options, std::shared_ptr<Credentials> credentials,
                       ProblemDelays problem_delays)
    : options_(std::move(options)),
      problem_delays_(problem_delays),
      log_(options_.log),
      credentials_(credentials ? std::move(credentials) : std::make_shared<Credentials>()),
      connector_(std::make_unique<ForwardingConnector>(*this, options_.bootstrap.front(),
                                                       NewTransport(options_, credentials_))),
      random_(SystemRandom()),
      metadata_(std::make_unique<Metadata>(*this)),
      brokers_(options_.bootstrap),
      executor_(ThreadExecutor("varve-client")),
      mailbox_(std::make_shared<Mailbox>(executor_.get())) {}

ClientCore::~ClientCore() {
  queue_sends_.Wait();
  mailbox_->Close();
  // This waits for the running task, which may still use executor_. reset() would clear it first.
  executor_.get_deleter()(executor_.get());
  [[maybe_unused]] const Executor* const deleted = executor_.release();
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

void ClientCore::AfterOutputs(std::function<void()> then) {
  // Whichever of the report and this call ends second goes on.
  const auto one_ended = std::make_shared<std::atomic<bool>>(false);
  outputs_.WhenReported([mailbox = mailbox_, one_ended, then] {
    if (one_ended->exchange(true)) mailbox->Post(then);
  });
  if (one_ended->exchange(true)) then();
}

void ClientCore::LogException(std::string_view what) {
  ReportProblem(CaughtException(what).message());
}

Status ClientCore::CheckCaller() const {
  if (inherited()) return InheritedThroughFork();
  return StopRequested() ? Interrupted(RequestOutcome::kNotApplied) : Status();
}

void ClientCore::AwaitRunningTask() {
  if (executor_->InExecutor()) return;
  const StopScope uninterrupted({});
  const auto passed = std::make_shared<Answer<bool>>();
  executor_->Post([passed] { passed->Set(true); });
  passed->Wait(200 * kMillisecond);
}

void ClientCore::CallAt(const RpcTarget& target, const std::string& method,
                        const MessageLite& request, std::shared_ptr<MessageLite> reply,
                        Nanos timeout, Done done) {
  connector_->Call(
      target, method, request, std::move(reply), timeout,
      [mailbox = mailbox_, address = target.address, done = std::move(done)](RpcStatus status) {
        mailbox->Post([address, done, status = std::move(status)] {
          done(FromRpc(status, address), address);
        });
      });
}

void ClientCore::Call(CallKind kind, const std::string& method,
                      std::shared_ptr<const MessageLite> request,
                      std::shared_ptr<MessageLite> reply, MonoTime deadline, Done done) {
  if (kind == CallKind::kWrite && Now() >= answered_until_.load()) {
    auto probe = std::make_shared<wire::GetFeaturesReply>();
    Call(CallKind::kRead, kGetFeatures, std::make_shared<wire::GetFeaturesRequest>(), probe,
         deadline,
         [this, method, request = std::move(request), reply = std::move(reply), deadline,
          done = std::move(done)](const Status& status, const std::string& address) {
           // Nothing was sent, whatever became of the question.
           if (!status.ok()) return done(WithOutcome(status, RequestOutcome::kNotApplied), address);
           Call(CallKind::kWrite, method, request, reply, deadline, done);
         });
    return;
  }
  std::vector<std::string> brokers = brokers_.InOrder();
  // The request may hold a new password, and the caller has checked only the bootstrap addresses.
  if (IsSecurityMethod(method)) {
    std::erase_if(brokers, [this](const std::string& address) {
      return std::ranges::find(options_.bootstrap, address) == options_.bootstrap.end() &&
             !credentials_->CheckPasswordRoute(address).ok();
    });
  }
  const auto timed = [this, kind, began = Now(), done = std::move(done)](
                         const Status& status, const std::string& address) {
    if (status.ok()) latencies_.Record(LatencyOf::kRequest, Now() - began);
    done(kind == CallKind::kRead ? WithReadAdvice(status) : status, address);
  };
  auto call = std::make_shared<CallState>(CallState{
      kind, method, std::move(request), std::move(reply), deadline, timed, std::move(brokers)});
  if (executor_->InExecutor()) return Attempt(std::move(call));
  executor_->Post([this, call] { Attempt(call); });
}

void ClientCore::CallKnown(const std::string& address, const std::string& method,
                           std::shared_ptr<const MessageLite> request,
                           std::shared_ptr<MessageLite> reply, Nanos timeout, Done done) {
  const auto answered = [this, method, reply, done](const Status& status, const std::string& from) {
    if (IsSilence(status)) {
      verified_until_.erase(from);
    } else if (status.ok() && method == kGetCluster) {
      // The reply of a raw call has another type.
      wire::GetClusterReply cluster;
      if (cluster.ParseFromString(reply->SerializeAsString())) Learn(cluster, from);
    } else if (status.ok() || HasReason(status, Reason::NOT_LEADER)) {
      LearnFrom(from);
    }
    done(status, from);
  };
  if (!brokers_.IsLearnt(address) || Now() < verified_until_[address])
    return CallAt(address, method, *request, reply, timeout, answered);
  const auto cluster = std::make_shared<wire::GetClusterReply>();
  const Nanos patience = std::clamp(timeout / 4, kFirstAttemptTimeout, kAttemptTimeout);
  CallAt(address, kGetCluster, wire::GetClusterRequest(), cluster, std::min(timeout, patience),
         [=, this, deadline = Now() + timeout](Status status, const std::string&) {
           if (status.ok() && !Learn(*cluster, address))
             status = Error(Reason::UNAVAILABLE, "the broker at ", address,
                            " now belongs to another cluster");
           if (!status.ok()) return done(WithOutcome(status, RequestOutcome::kNotApplied), address);
           verified_until_[address] = Now() + kVerifiedFor;
           CallAt(address, method, *request, reply, std::max<Nanos>(deadline - Now(), kMillisecond),
                  answered);
         });
}

void ClientCore::LearnFrom(const std::string& address) {
  if (Now() < learn_again_) return;
  learn_again_ = Now() + kFirstAttemptTimeout;  // until this request has succeeded
  const auto cluster = std::make_shared<wire::GetClusterReply>();
  CallAt(address, kGetCluster, wire::GetClusterRequest(), cluster, kAttemptTimeout,
         [this, cluster](const Status& status, const std::string& from) {
           if (status.ok()) Learn(*cluster, from);
         });
}

bool ClientCore::Learn(const wire::GetClusterReply& cluster, const std::string& answered_by) {
  // A broker that is still bootstrapping has no cluster id.
  if (cluster.cluster_id().find_first_not_of('\0') == std::string::npos) return false;
  if (cluster_id_.empty()) cluster_id_ = cluster.cluster_id();
  if (cluster_id_ != cluster.cluster_id()) return false;
  std::vector<std::string> addresses;
  for (const wire::Broker& broker : cluster.brokers()) {
    // A broker without the setting `advertise` leaves its own address empty.
    const bool dialled = broker.address().empty() && broker.node() == cluster.answering_node();
    const std::string& address = dialled ? answered_by : broker.address();
    if (!address.empty() && credentials_->CheckDestination(address).ok())
      addresses.push_back(address);
  }
  brokers_.Learn(addresses);
  std::erase_if(verified_until_, [now = Now()](const auto& one) { return one.second < now; });
  const bool complete = static_cast<int>(addresses.size()) == cluster.brokers_size();
  learn_again_ = Now() + (complete ? kLearnInterval : kFirstAttemptTimeout);
  return true;
}

void ClientCore::AskSomebodyElse(const std::string& than) {
  brokers_.OnSilence(than);
  brokers_.TurnToNext();
}

Nanos ClientCore::AttemptTimeout(const CallState& call) const {
  const Nanos left = std::max<Nanos>(call.deadline - Now(), kMillisecond);
  if (call.kind == CallKind::kWrite || brokers_.alone() || call.brokers.size() == 1) return left;
  if (call.rounds == 0) return std::min(left, kFirstAttemptTimeout);
  // If no broker has answered in a whole round, the request may be a slow one.
  return std::min(left, call.refusal.ok() ? std::max(kAttemptTimeout, left / 2) : kAttemptTimeout);
}

void ClientCore::Attempt(std::shared_ptr<CallState> call) {
  CallKnown(call->brokers[call->asked], call->method, call->request, call->reply,
            AttemptTimeout(*call), [this, call](const Status& status, const std::string& address) {
              AfterAttempt(call, status, address);
            });
}

void ClientCore::AfterAttempt(std::shared_ptr<CallState> call, const Status& status,
                              const std::string& address) {
  if (HasReason(status, Reason::TLS_FAILED)) call->tls_failure = status;
  const bool silent = IsSilence(status);
  // A program may watch the cluster while it is idle, and its next write must still ask first.
  if (silent || call->method != kGetCluster)
    answered_until_ = silent ? MonoTime() : Now() + kVerifiedFor;
  silent ? brokers_.OnSilence(address) : brokers_.OnAnswer(address);
  if (!silent) call->refusal = status;
  // Decisions are the controller's, and whoever is asked says where that is.
  // Any broker forwards a security change, and a new password must go to no unchecked address.
  const std::string leader(IsSecurityMethod(call->method) ? "" : status.Detail("leader_address"));
  if (HasReason(status, Reason::NOT_LEADER) && !leader.empty() &&
      call->redirects++ < kMostRedirects && Now() < call->deadline) {
    // The hint may name a broker that has just frozen, so the request follows only an answer.
    const auto left = [this, call] {
      return std::max<Nanos>(call->deadline - Now(), kMillisecond);
    };
    const auto asked = [=, this](const Status& answer, const std::string&) {
      if (IsSilence(answer))
        return AfterAttempt(call, WithOutcome(answer, RequestOutcome::kNotApplied), address);
      CallAt(leader, call->method, *call->request, call->reply, left(),
             [this, call, address](const Status& redirected, const std::string&) {
               AfterAttempt(call, redirected, address);
             });
    };
    return CallAt(leader, kGetFeatures, wire::GetFeaturesRequest(),
                  std::make_shared<wire::GetFeaturesReply>(),
                  std::min<Nanos>(left(), call->redirects * kFirstAttemptTimeout), asked);
  }
  // One broker's bad certificate does not stop a read. If no other broker answers, it is the cause.
  if (silent && call->kind == CallKind::kRead && !call->tls_failure.ok()) {
    if (++call->asked < call->brokers.size() && Now() < call->deadline)
      return Attempt(std::move(call));
    return call->done(call->tls_failure, address);
  }
  const bool again =
      status.retryable() && (call->kind == CallKind::kRead || MayResendWrite(status));
  if (!again || Now() >= call->deadline) return call->done(status, address);
  if (++call->asked < call->brokers.size()) return Attempt(std::move(call));
  call->asked = 0;
  call->tls_failure = {};
  const Nanos pause = BackoffFor(++call->rounds);
  if (call->rounds >= kReadRounds || Now() + pause >= call->deadline) {
    // An answer says more than the silence of a learnt address, which may be out of reach.
    const bool prefer_refusal = !call->refusal.ok() && brokers_.IsLearnt(address);
    return call->done(prefer_refusal ? call->refusal : status, address);
  }
  RunAfter(pause, [this, call]() mutable { Attempt(std::move(call)); });
}

}  // namespace varve::client
