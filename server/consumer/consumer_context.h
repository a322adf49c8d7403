// What the parts of a HostedConsumer share: its options, its partitions and its way to the cluster.
#ifndef VARVE_SERVER_CONSUMER_CONSUMER_CONTEXT_H_
#define VARVE_SERVER_CONSUMER_CONSUMER_CONTEXT_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "common/base/error.h"
#include "common/env/lifetime.h"
#include "server/api/gate.h"
#include "server/api/topology.h"
#include "server/cluster/call_retries.h"
#include "varve/v1/group.pb.h"

namespace varve::server {

// Makes a unary call of varve.v1 at any broker, under the rights and quotas of `caller`.
class ClusterCalls {
 public:
  using Done = std::function<void(absl::StatusOr<std::string>)>;
  virtual ~ClusterCalls() = default;
  // Node 0 is this broker. `request` and the result are serialised messages. `done` runs once, on
  // any thread, soon after the caller's deadline or cancellation at the latest.
  virtual void Call(NodeId node, Rpc rpc, RequestContext caller, std::string request,
                    Done done) = 0;
};

// All references must outlive the consumer, and `home` must outlive its calls.
struct ConsumerParts {
  const Clock& clock;
  Executor& home;
  Gate& gate;
  const Topology& topology;
  ClusterCalls& calls;
};

struct LogPosition {
  int64_t offset = -1;  // -1: none
  uint32_t leader_epoch = 0;
  bool operator==(const LogPosition&) const = default;
};

// One ownership of a partition. A partition gets a new object when it is assigned again, and with
// each seek.
struct HeldPartition {
  uint64_t number = 0;  // unique within the consumer
  std::string topic;
  std::string topic_id;
  uint32_t partition = 0;
  bool announced = false;             // The client may know of it.
  bool revoked = false;               // Nothing more is read or sent.
  bool paused = false;                // No records are read or sent for now.
  bool seeking = false;               // A seek waits for its answer.
  std::deque<uint64_t> open_replies;  // from the oldest one that the client has not reported
  LogPosition processed;              // The client has reported everything before it.
  LogPosition committed;
  MemoryPermit memory;
};
using HeldRef = std::shared_ptr<HeldPartition>;

// The most partitions in one request for offsets.
inline constexpr int kOffsetsPerRequest = 2'000;

// Notes a failed attempt to reach one partition's leader or offset. Returns an error if further
// attempts are pointless, or have failed for a minute.
absl::Status NoteReadFailure(CallRetries& retries, MonoTime now, const absl::Status& why);

absl::Status ErrorOf(const v1::Status& status);
bool IsRetryable(const absl::Status& status);
// Names the partition in the text and the details of `status`.
absl::Status AtPartition(const HeldPartition& partition, const absl::Status& status);

// It is confined to `parts.home`. Its destructor cancels the calls in flight, and no callback runs
// afterwards.
class ConsumerContext {
 public:
  // `options` must have its defaults filled in.
  ConsumerContext(ConsumerParts parts, RequestContext caller, v1::ConsumeGroupOpen options);
  ~ConsumerContext();

  [[nodiscard]] const v1::ConsumeGroupOpen& options() const { return options_; }
  [[nodiscard]] const RequestContext& caller() const { return caller_; }
  [[nodiscard]] Gate& gate() const { return parts_.gate; }
  [[nodiscard]] MonoTime Now() const { return parts_.clock.Now(); }
  absl::StatusOr<MemoryPermit> Reserve(MemoryUse use, size_t bytes) const {
    return parts_.gate.Reserve(caller_.client, use, bytes);
  }

  // This broker if no coordinator is known. It then answers why.
  [[nodiscard]] NodeId Coordinator() const;
  // LEADER_UNKNOWN, also if this broker does not know the topic by its id.
  [[nodiscard]] absl::StatusOr<NodeId> LeaderOf(const HeldPartition& partition) const;

  void RunAt(MonoTime when, Task task) {
    parts_.home.RunAt(when, lifetime_.Guard(std::move(task)));
  }
  // `done` takes an absl::StatusOr<Answer>. It runs on the home executor, never within the call.
  template <class Answer, class Done>
  void Call(NodeId node, Rpc rpc, const google::protobuf::MessageLite& request, Nanos timeout,
            Done done) {
    const uint64_t call = ++last_call_;
    auto finish = [this, call, done = std::move(done)](absl::StatusOr<Answer> answer) mutable {
      in_flight_.erase(call);
      done(std::move(answer));
    };
    Send(call, node, rpc, request, timeout,
         [post = lifetime_.GuardOn(parts_.home, std::move(finish))](
             absl::StatusOr<std::string> bytes) mutable { post(Parse<Answer>(std::move(bytes))); });
  }

 private:
  template <class Answer>
  static absl::StatusOr<Answer> Parse(absl::StatusOr<std::string> bytes) {
    if (!bytes.ok()) return bytes.status();
    Answer answer;
    if (answer.ParseFromString(*std::move(bytes))) return answer;
    return MakeError(Reason::INTERNAL, "a broker's reply cannot be parsed");
  }
  void Send(uint64_t call, NodeId node, Rpc rpc, const google::protobuf::MessageLite& request,
            Nanos timeout, ClusterCalls::Done done);

  const ConsumerParts parts_;
  const RequestContext caller_;
  const v1::ConsumeGroupOpen options_;
  uint64_t last_call_ = 0;
  std::map<uint64_t, std::shared_ptr<Cancellation>> in_flight_;
  Lifetime lifetime_;
};

// Runs a task at the earliest of the times that it has been set to.
class ConsumerAlarm {
 public:
  ConsumerAlarm(ConsumerContext& context, Task task) : context_(context), task_(std::move(task)) {}
  void Set(MonoTime when);

 private:
  ConsumerContext& context_;
  Task task_;
  std::optional<MonoTime> due_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONSUMER_CONSUMER_CONTEXT_H_
