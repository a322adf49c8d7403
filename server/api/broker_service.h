// BrokerService: everything a client may ask of a broker, in process. gRPC, and later Kafka and
// AMQP, are thin adapters over it; the simulator calls it directly.
#ifndef VARVE_SERVER_API_BROKER_SERVICE_H_
#define VARVE_SERVER_API_BROKER_SERVICE_H_

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "common/base/error.h"
#include "common/env/executor.h"
#include "server/api/messages.h"
#include "server/api/request_context.h"
#include "server/api/status_messages.h"

namespace varve::internal::v1 {
class QuorumResult;
}  // namespace varve::internal::v1

namespace varve::server {

class AdminMethods;
struct TopicEntry;
using TopicRef = std::shared_ptr<const TopicEntry>;

template <class T>
using Reply = absl::AnyInvocable<void(absl::StatusOr<T>)>;

// Calls `reply` with `result` in a task of its own, so never within the caller.
template <class Callback, class Result>
void PostReply(Executor& executor, Callback&& reply, Result&& result) {
  executor.Post([reply = std::forward<Callback>(reply),
                 result = std::forward<Result>(result)]() mutable { reply(std::move(result)); });
}

inline absl::Status BrokerStopping() {
  return MakeError(Reason::SHUTTING_DOWN, "the broker is stopping");
}

struct SessionCredit {
  int64_t bytes = 0;
  int64_t records = 0;
};

// What a produce session tells its door. Calls come one at a time, from any thread, and never from
// within a call of one of the session's methods. None comes after Close returned. A door must not
// call its session from within an event (it would wait for itself).
class ProduceEvents {
 public:
  struct Opened {
    TopicId topic;
    uint32_t partitions = 0;
    uint32_t max_batch_bytes = 0;
  };
  virtual ~ProduceEvents() = default;
  virtual void OnOpened(uint32_t handle, absl::StatusOr<Opened> opened) = 0;
  // In the order of the partition's batches.
  virtual void OnAck(uint64_t request_id, const ProduceResult& result) = 0;
  virtual void OnCredit(SessionCredit more) = 0;
  // The session takes nothing more; acknowledgements of what it took still come.
  virtual void OnMoved(const std::string& why) = 0;
};

// A stream of appends from one client. Batches are appended in the order of the calls, per
// partition. Thread-compatible: one door drives it. Append may be called while credit is positive
// (OnCredit adds, each batch takes its bytes and one record; the initial credit comes before the
// first OnOpened); a door whose client overdraws gets OVERLOADED for that batch.
class ProduceSession {
 public:
  virtual ~ProduceSession() = default;  // as Close
  // With a transactional id, each batch of the topic is of a transaction.
  virtual void Open(uint32_t handle, std::string topic, std::string transactional_id, Acks acks,
                    std::vector<std::string> required_features) = 0;
  void Append(uint64_t request_id, uint32_t handle, PartitionId partition, FrameBuffer batch) {
    AppendIf(std::nullopt, request_id, handle, partition, std::move(batch));
  }
  virtual void AppendIf(std::optional<AppendCondition> condition, uint64_t request_id,
                        uint32_t handle, PartitionId partition, FrameBuffer batch) = 0;
  // The client went away: what was proposed may still be committed; memory it held is freed.
  virtual void Close() = 0;
};

// What a subscription tells its door; the same rules as for ProduceEvents.
class SubscribeEvents {
 public:
  struct Opened {
    TopicId topic;
    Offset next_offset;
    LogBounds bounds;
    Term leader_epoch;  // belongs to next_offset, as in Data
  };
  struct Data {
    std::vector<Entry> entries;  // Data entries, whole
    uint32_t records = 0;
    Offset next_offset;
    Offset high_watermark;
    Term leader_epoch;
  };
  virtual ~SubscribeEvents() = default;
  virtual void OnOpened(uint32_t handle, uint64_t generation, const Opened& opened) = 0;
  virtual void OnData(uint32_t handle, uint64_t generation, Data data) = 0;
  virtual void OnProgress(uint32_t handle, uint64_t generation, const ReadPoint& next,
                          const LogBounds& bounds) = 0;
  // An Add of a handle in use, or a Seek of a handle not in use or to a generation that is not
  // above its own. A handle that lives goes on.
  enum class Request : uint8_t { kAdd, kSeek };
  virtual void OnRefused(Request request, uint32_t handle, uint64_t generation,
                         absl::Status why) = 0;
  // This handle is gone; OK when it was removed.
  virtual void OnEnd(uint32_t handle, uint64_t generation, const ReadPoint& next,
                     absl::Status why) = 0;
};

struct SubscribePartition {
  uint32_t handle = 0;
  std::string topic;
  PartitionId partition;
  Position from;
  Term leader_epoch = {};  // that came with an offset, as in ReadPoint
};

// Records pushed to one client. Data flows while both credits are positive; they may go negative by
// one message. Thread-compatible.
class SubscribeSession {
 public:
  virtual ~SubscribeSession() = default;  // as Close
  virtual void AddCredit(SessionCredit more) = 0;
  virtual void Add(SubscribePartition partition) = 0;
  virtual void Seek(uint32_t handle, uint64_t generation, Position to, Term leader_epoch) = 0;
  virtual void Remove(uint32_t handle) = 0;
  virtual void Close() = 0;
};
struct SubscribeOptions {
  uint32_t max_message_bytes = 0;  // 0: limits::kMaxSubscribeMessageBytes
  Isolation isolation = Isolation::kReadCommitted;
  std::vector<std::string> required_features;
};

// Thread-safe. Every call passes the gate first: authorised, admitted within limits, deadline
// looked at. Each reply is called exactly once, from any thread, never from within the call, and by
// the deadline of its context: then with DEADLINE_EXCEEDED. Batches are validated in full; those
// of one RequestContext::client reach their partition in the order of the calls.
class BrokerService {
 public:
  virtual ~BrokerService() = default;
  virtual void Produce(RequestContext context, ProduceRequest request,
                       Reply<ProduceReply> reply) = 0;
  virtual void InitProducer(RequestContext context, InitProducerRequest request,
                            Reply<InitProducerReply> reply) = 0;
  virtual void Fetch(RequestContext context, FetchRequest request, Reply<FetchReply> reply) = 0;
  virtual void ListOffsets(RequestContext context, ListOffsetsRequest request,
                           Reply<ListOffsetsReply> reply) = 0;

  // `events` must live until Close returned.
  virtual absl::StatusOr<std::unique_ptr<ProduceSession>> OpenProduce(RequestContext context,
                                                                      ProduceEvents& events) = 0;
  virtual absl::StatusOr<std::unique_ptr<SubscribeSession>> OpenSubscribe(
      RequestContext context, SubscribeOptions options, SubscribeEvents& events) = 0;

  // Has the controller change a topic or the brokers' settings. The reply is the topic as it is
  // then, or null for a request that returns none. Any broker forwards ensure_topic and
  // alter_broker_settings, and the others if the context says so.
  virtual void CallController(RequestContext context, ControllerCall call,
                              Reply<TopicRef> reply) = 0;
  // Any broker forwards it to the controller.
  virtual void DescribeQuorum(RequestContext context, Reply<internal::v1::QuorumResult> reply) = 0;
  // Looks up a value that alter_broker_settings has set. The caller checks the user's rights.
  [[nodiscard]] virtual std::optional<std::string> FindBrokerSetting(
      NodeId node, std::string_view name) const = 0;

  // The operations that keep their public messages. admin_methods.h defines CallAdmin, which calls
  // the one that takes a Request.
  virtual AdminMethods& admin() = 0;
  template <class Request, class Answer>
  void CallAdmin(RequestContext context, Request request, Reply<Answer> reply);
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_BROKER_SERVICE_H_
