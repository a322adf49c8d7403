// What producers, readers and admins of one Client share: thread, connections, metadata, log.
#ifndef VARVE_CLIENT_CORE_CLIENT_CORE_H_
#define VARVE_CLIENT_CORE_CLIENT_CORE_H_

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>

#include "client/core/backoff.h"
#include "client/core/broker_choice.h"
#include "client/core/callbacks.h"
#include "client/core/client_outputs.h"
#include "client/core/delivery_watches.h"
#include "client/core/fork_guard.h"
#include "client/core/forwarding_connector.h"
#include "client/core/latency_table.h"
#include "client/core/log_queue.h"
#include "client/core/pending_writes.h"
#include "client/core/rpc.h"
#include "client/core/waiting.h"
#include "common/env/clock.h"
#include "common/env/executor.h"
#include "common/env/executor_loan.h"
#include "common/env/random.h"
#include "varve/client.h"
#include "varve/status.h"

namespace varve::client {

class Metadata;
class QueueSender;
namespace wire {
class GetClusterReply;
}

// The way from threads of the transport to the executor, for as long as that exists. Thread-safe.
class Mailbox {
 public:
  explicit Mailbox(Executor* executor) : executor_(executor) {}
  void Post(Task task) {
    std::lock_guard lock(mutex_);
    if (executor_) executor_->Post(std::move(task));
  }
  // Runs `attempt` on this thread if the executor is idle. Returns its result, or else false.
  template <class Attempt>
  bool TryHere(const Attempt& attempt) {
    std::unique_lock lock(mutex_);
    if (executor_ == nullptr) return false;
    const ExecutorLoan loan(*executor_);
    lock.unlock();
    return loan.granted() && attempt();
  }
  void Close() {
    std::lock_guard lock(mutex_);
    executor_ = nullptr;
  }

 private:
  std::mutex mutex_;
  Executor* executor_;
};

// A broker is asked for a leader so often before it is another one's turn.
inline constexpr uint32_t kFailuresPerBroker = 4;

// Whether a request may be repeated when its fate is unknown.
enum class CallKind { kRead, kWrite };

// How long the library waits before it reports a problem.
struct ProblemDelays {
  Nanos unflushed_failure = 5 * kSecond;  // for a Flush to return a record's failure
  Nanos between_failures = 60 * kSecond;  // between two reports of one producer's failures
  Nanos standstill = 60 * kSecond;        // well above the time of a failover
};

// Thread-safe but for metadata() and the pauses, which belong to the executor. Tasks of the
// executor may use it without owning it: it stops the executor first. May be dropped anywhere, the
// executor included.
class ClientCore {
 public:
  // Without `credentials` it uses plaintext and does not log in.
  explicit ClientCore(ClientOptions options, std::shared_ptr<Credentials> credentials = nullptr,
                      ProblemDelays problem_delays = {});
  ~ClientCore();

  [[nodiscard]] const ClientOptions& options() const { return options_; }
  Credentials& credentials() { return *credentials_; }
  Executor& executor() { return *executor_; }
  // For threads that may outlive this object.
  const std::shared_ptr<Mailbox>& mailbox() { return mailbox_; }
  ForwardingConnector& connector() { return *connector_; }
  Metadata& metadata() { return *metadata_; }
  [[nodiscard]] MonoTime Now() const { return RealClock().Now(); }
  Nanos BackoffFor(uint32_t failures);
  Nanos SeekPauseFor(uint32_t failures);
  void RunAfter(Nanos delay, Task task);
  // The sink runs later, on its own thread, so the callers of these two may hold any lock.
  void Log(LogLevel level, std::string_view text) { log_.Log(level, text); }
  // For what a program must not miss: lost or skipped records, a standstill, and its own
  // exceptions. The log sink gets the text as an error; without a sink, standard error does.
  void ReportProblem(std::string_view text) {
    last_problem_ = Now();
    log_.ReportProblem(text);
  }
  // Says that an outage has ended. The log sink gets the text as a warning. Without a sink,
  // standard error gets it if a problem was reported during the outage.
  void ReportRecovery(std::string_view text, MonoTime outage_began) {
    log_.ReportRecovery(text, last_problem_.load() >= outage_began);
  }
  LogQueue& log_queue() { return log_; }
  [[nodiscard]] const ProblemDelays& problem_delays() const { return problem_delays_; }
  // The destructor waits for these.
  PendingWrites& queue_sends() { return queue_sends_; }
  // Executor only. The first send to a queue sets it.
  std::shared_ptr<QueueSender>& queue_sender() { return queue_sender_; }
  ClientOutputs& outputs() { return outputs_; }
  // Executor only. Runs `then` there when the records sent so far have their results, which may be
  // within this call.
  void AfterOutputs(std::function<void()> then);
  // The deliveries of QueueClient::Receive.
  DeliveryWatches& received() { return received_; }
  LatencyTable& latencies() { return latencies_; }
  [[nodiscard]] const BrokerChoice& brokers() const { return brokers_; }
  // Whether this is a copy in a forked child, where nothing runs the executor.
  [[nodiscard]] bool inherited() const { return ForkGeneration() != fork_generation_; }
  // Fails if a blocking call must not begin: after a fork, or in a StopScope that has stopped.
  [[nodiscard]] Status CheckCaller() const;

  // Runs a function of the user. If it throws, logs the exception and returns false.
  template <class Function>
  bool RunCallback(std::string_view what, Function&& function) {
    try {
      std::forward<Function>(function)();
      return true;
    } catch (...) {
      LogException(what);
      return false;
    }
  }
  // Waits briefly until the task that the executor is running has ended.
  void AwaitRunningTask();

  // Runs on the executor, with the address that answered.
  using Done = std::function<void(const Status&, const std::string& address)>;
  // Asks the bootstrap and learnt brokers in turn, beginning with the one that answered last.
  // kRead: goes on while nobody answers or the error is retryable, until `deadline`, five rounds at
  // most. kWrite: sends once, to a broker that has just answered or answers a question first, and
  // again only where it has had no effect. Both follow hints to the leader.
  // `reply` is filled when the status is OK.
  void Call(CallKind kind, const std::string& method,
            std::shared_ptr<const google::protobuf::MessageLite> request,
            std::shared_ptr<google::protobuf::MessageLite> reply, MonoTime deadline, Done done);
  // The next Call begins at another broker, if there is one: not at this one, which says nothing,
  // nor at the one that was silent last and has not answered since. Empty: who answered last said
  // nothing of use.
  void AskSomebodyElse(const std::string& than);
  // One attempt at one broker.
  void CallAt(const RpcTarget& target, const std::string& method,
              const google::protobuf::MessageLite& request,
              std::shared_ptr<google::protobuf::MessageLite> reply, Nanos timeout, Done done);
  // The same for an address of brokers(). A learnt address may have passed to another cluster, so
  // its cluster id is checked first unless it has just answered. On the executor.
  void CallKnown(const std::string& address, const std::string& method,
                 std::shared_ptr<const google::protobuf::MessageLite> request,
                 std::shared_ptr<google::protobuf::MessageLite> reply, Nanos timeout, Done done);
  // Asks a broker that has just answered for the others, unless they were learnt recently. On the
  // executor.
  void LearnFrom(const std::string& address);

 private:
  struct CallState;
  void Attempt(std::shared_ptr<CallState> call);
  void AfterAttempt(std::shared_ptr<CallState> call, const Status& status,
                    const std::string& address);
  [[nodiscard]] Nanos AttemptTimeout(const CallState& call) const;
  // False if the reply comes from another cluster than the first one did.
  bool Learn(const wire::GetClusterReply& cluster, const std::string& answered_by);
  void LogException(std::string_view what);

  const ClientOptions options_;
  const ProblemDelays problem_delays_;
  LogQueue log_;  // It outlives the members below, which may log while they are destroyed.
  std::atomic<MonoTime> last_problem_{};
  const std::shared_ptr<Credentials> credentials_;
  std::unique_ptr<ForwardingConnector> connector_;
  std::unique_ptr<Random> random_;  // executor only
  std::unique_ptr<Metadata> metadata_;
  BrokerChoice brokers_;
  LatencyTable latencies_;
  ClientOutputs outputs_;
  DeliveryWatches received_{outputs_};
  PendingWrites queue_sends_;
  const uint32_t fork_generation_ = ForkGeneration();
  // Executor only.
  std::shared_ptr<QueueSender> queue_sender_;
  std::string cluster_id_;
  MonoTime learn_again_;
  std::map<std::string, MonoTime> verified_until_;  // of learnt addresses
  std::atomic<MonoTime> answered_until_{};          // Until then a write needs no question first.
  std::unique_ptr<Executor> executor_;
  std::shared_ptr<Mailbox> mailbox_;
};

// The base of an object that tasks and callbacks hold weakly: once it is gone, they do nothing.
template <class Self>
class WeaklyHeld : public std::enable_shared_from_this<Self> {
 protected:
  explicit WeaklyHeld(std::shared_ptr<ClientCore> core) : core_(std::move(core)) {}

  // A callback that passes the object and its own arguments to `function`.
  template <class Function>
  auto IfAlive(Function function) {
    return [weak = this->weak_from_this(), function = std::move(function)](const auto&... values) {
      if (const std::shared_ptr<Self> self = weak.lock()) function(*self, values...);
    };
  }
  // Both run `task` on the executor.
  void Post(std::function<void(Self&)> task) { core_->executor().Post(IfAlive(std::move(task))); }
  void After(Nanos delay, std::function<void(Self&)> task) {
    core_->RunAfter(delay, IfAlive(std::move(task)));
  }

  const std::shared_ptr<ClientCore> core_;
};

// Drops a handle's reference to its implementation. A task may hold that for a moment longer, and
// the ClientCore must not outlive the user's last handle through it: its callbacks would run late.
template <class Implementation>
void ReleaseHandle(std::shared_ptr<Implementation>& implementation,
                   std::shared_ptr<ClientCore> core) {
  if (core->inherited()) {
    // Its destructor would wait for threads that the fork has not copied.
    static_cast<void>(new std::shared_ptr<Implementation>(std::move(implementation)));
    return;
  }
  // The sink may use this handle, or objects that end with it. The wait is bounded because the sink
  // may be waiting for the caller.
  core->log_queue().AwaitDelivery(5 * kSecond);
  implementation.reset();
  core->AwaitRunningTask();
}

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_CLIENT_CORE_H_
