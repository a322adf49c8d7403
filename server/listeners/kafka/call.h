// Call: one Kafka request while its handler works on it.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_CALL_H_
#define VARVE_SERVER_LISTENERS_KAFKA_CALL_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <memory>
#include <string>
#include <string_view>
#include <typeindex>
#include <utility>
#include <vector>

#include "common/base/check.h"
#include "common/env/clock.h"
#include "common/env/executor.h"
#include "server/api/request_context.h"
#include "server/api/rpc_table.h"
#include "server/api/security.h"
#include "server/api/services.h"
#include "server/cluster/cluster_settings.h"
#include "server/kafka_protocol/codec.h"
#include "server/listeners/kafka/api_rights.h"
#include "server/listeners/kafka/errors.h"
#include "server/listeners/kafka/handler_options.h"

namespace varve::server::kafka {

class Login;
class ProduceWindow;
class Session;
class ShareSessions;

// A handler runs on its connection's executor, and so does every continuation made with Then, so
// handlers need no locks. All methods except Then's result and Post must be called there. The
// handler must end the call exactly once, with Respond, FinishWithoutResponse or CloseConnection;
// dropping the last reference before that closes the connection.
class Call : public std::enable_shared_from_this<Call> {
 public:
  Call(std::shared_ptr<Session> session, uint64_t number, const ApiInfo& api, const Rights& rights,
       RequestHeader header);
  ~Call();
  Call(const Call&) = delete;
  Call& operator=(const Call&) = delete;

  [[nodiscard]] int16_t version() const { return header_.version; }
  // Valid UTF-8 of at most limits::kMaxClientIdBytes.
  [[nodiscard]] const std::string& client_id() const { return header_.client_id; }
  // The client's IP address.
  [[nodiscard]] const std::string& client_host() const;
  // The host:port under which this client reaches this broker.
  [[nodiscard]] const std::string& advertised_address() const;
  // Whether the client came through the external listener.
  [[nodiscard]] bool external() const;
  [[nodiscard]] const Services& services() const;
  [[nodiscard]] const HandlerOptions& options() const;
  [[nodiscard]] const ClusterSettings& settings() const { return *services().settings; }
  [[nodiscard]] const Clock& clock() const;
  // The connection's executor. Unlike Post, its tasks and timers run after the connection closed.
  [[nodiscard]] const std::shared_ptr<Executor>& executor() const;

  [[nodiscard]] Login& login() const;
  [[nodiscard]] ProduceWindow& produce_window() const;
  [[nodiscard]] const std::shared_ptr<ShareSessions>& share_sessions() const;
  // See SessionShared::last_cut_off.
  [[nodiscard]] std::atomic<MonoTime>& last_cut_off() const;

  // Asks the Gate for this API's right on the resource, as the table of rights has it. A denial is
  // audited, and counted as CountRefusal does.
  [[nodiscard]] absl::Status Authorize(const Resource& resource) const;
  // Returns NONE, or the code for the denial.
  [[nodiscard]] ErrorCode AuthorizeTopic(std::string_view name) const {
    return Error(Authorize({Resource::Kind::kTopic, name}));
  }
  // Counts a part of the request that the handler refuses itself, without a service call. Each
  // reason counts once for a request. Nothing is counted for an API that no Rpc corresponds to.
  void CountRefusal(Reason reason) const;
  // These audit nothing. They are for filtering listings.
  [[nodiscard]] bool Allows(Operation operation, const Resource& resource) const;
  [[nodiscard]] bool MayDescribeTopic(std::string_view name) const {
    return Allows(Operation::kDescribe, {Resource::Kind::kTopic, name});
  }
  // The value for an authorized_operations field of a topic, a group or the cluster.
  [[nodiscard]] int32_t AuthorizedOperations(const Resource& resource) const;

  // Runs `start` when the debt of the client's produce quota is paid, or after `patience`. No other
  // request starts meanwhile. `start` is dropped if the connection closes.
  void AwaitProduceQuota(Nanos patience, Task start);
  // Counts bytes against the client's quota. If that is exceeded, the connection's next request
  // waits, for at most kMaxThrottle. Returns the value for throttle_time_ms.
  int32_t ChargeQuota(Traffic traffic, size_t bytes);
  // The two halves of ChargeQuota. The first returns the whole debt.
  Nanos CountAgainstQuota(Traffic traffic, size_t bytes);
  int32_t PauseConnection(Nanos enforced, Nanos announced);
  // In bytes per second; 0: none.
  [[nodiscard]] uint64_t QuotaRate(Traffic traffic) const;

  // A context for a service call. It is cancelled when the connection closes.
  [[nodiscard]] RequestContext Context(Nanos timeout = 30 * kSecond) const;
  // The Kafka code for `status` in this API and version; see ErrorFor.
  [[nodiscard]] ErrorCode Error(const absl::Status& status,
                                std::initializer_list<ErrorOverride> overrides = {}) const;

  // Wraps a continuation as a service's Reply. The result keeps this call alive and may be invoked
  // once from any thread. `next` then runs on the executor, unless the connection has closed.
  template <class Next>
  auto Then(Next next) {
    return [self = shared_from_this(), next = std::move(next)](auto result) mutable {
      Call& call = *self;
      call.Post([self = std::move(self), next = std::move(next),
                 result = std::move(result)]() mutable { next(std::move(result)); });
    };
  }
  // Runs `task` on the executor, unless the connection has closed by then. Thread-safe.
  void Post(Task task);

  // The connection's instance of T, default-constructed on first use. The connection drops its
  // reference when it closes.
  template <class T>
  std::shared_ptr<T> ConnectionState() {
    std::shared_ptr<void>* slot = StateSlot(typeid(T));
    if (slot == nullptr) return std::make_shared<T>();
    if (!*slot) *slot = std::make_shared<T>();
    return std::static_pointer_cast<T>(*slot);
  }

  // A request normally starts only when all earlier ones have ended. After this call the next one
  // may start at once if it is of the same API. Responses are still sent in order.
  void AllowNext();
  // The connection is not closed as idle before this time has passed.
  void KeepOpenFor(Nanos time);

  template <class Response>
  void Respond(Response response) {
    VARVE_CHECK(Response::kApi.key == api_.key, "wrong response type for ", api_.name);
    Encoder encoder = BeginResponse(api_, header_.version, header_.correlation_id);
    Visit(encoder, response);
    End(std::move(encoder).Finish());
  }
  // As Respond, where `write` encodes the body.
  void RespondWith(absl::FunctionRef<void(Encoder&)> write) {
    Encoder encoder = BeginResponse(api_, header_.version, header_.correlation_id);
    write(encoder);
    End(std::move(encoder).Finish());
  }
  // For Produce with acks=0.
  void FinishWithoutResponse() { End({}); }
  // Closes the connection and logs why.
  void CloseConnection(const absl::Status& why);
  // The connection takes no further request, and closes once this call's response is sent.
  void CloseAfterResponse(const absl::Status& why);

 private:
  friend class Session;
  // Null after the connection closed.
  std::shared_ptr<void>* StateSlot(std::type_index type);
  void End(std::vector<SharedBytes> response);

  const std::shared_ptr<Session> session_;
  const uint64_t number_;
  const ApiInfo& api_;
  const Rights& rights_;
  const RequestHeader header_;
  const std::shared_ptr<Cancellation> cancellation_ = std::make_shared<Cancellation>();
  mutable std::vector<Reason> counted_refusals_;
  bool ended_ = false;
};
using CallPtr = std::shared_ptr<Call>;

// A negative index becomes a partition that no topic has.
inline PartitionId PartitionAt(int32_t index) { return PartitionId(static_cast<uint32_t>(index)); }

// Runs `start(i, done)` for each i below `count`, and `finish` when every `done` has been called.
// It serves requests that need one service call per item. At most 64 items are in flight at once.
// Each `done` must be called once on the executor; it may be called from within `start`.
void ForEachItem(size_t count, std::function<void(size_t index, Task done)> start, Task finish);

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_CALL_H_
