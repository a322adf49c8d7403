// PartitionSession: one shard's session with the leader of one partition of @queues.
#ifndef VARVE_SERVER_QUEUES_SERVICE_PARTITION_SESSION_H_
#define VARVE_SERVER_QUEUES_SERVICE_PARTITION_SESSION_H_

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "common/env/random.h"
#include "server/queues/service/command_queue.h"

namespace varve::server::queueing {

// The broker gives up its deliveries after this time without contact, which is before the leader
// gives them to other consumers.
inline constexpr Nanos kDeliveryLease = 8 * kSecond;

// A message that was delivered to this broker and is not settled.
struct HeldMessage {
  uint32_t partition = 0;
  uint64_t session = 0;
  uint64_t queue_id = 0;
  uint64_t id = 0;
};

// Receives the events of consumers.
class ConsumerSink {
 public:
  virtual ~ConsumerSink() = default;
  virtual void OnDelivery(const HeldMessage& held, const pb::QueueDelivery& delivery) = 0;
  virtual void OnNotice(const pb::QueueConsumerNotice& notice) = 0;
  // The session has a new link, on which the consumer has no credit.
  virtual void OnCreditReset(uint64_t consumer) = 0;
  // Follows each run of the calls above.
  virtual void OnEventsEnd() = 0;
};

class PartitionSession;

class SessionObserver {
 public:
  virtual ~SessionObserver() = default;
  virtual void OnAttached(PartitionSession& session) = 0;
  virtual void OnDeadLetter(const HeldMessage& held, pb::QueueDeadLetter& letter) = 0;
  virtual void OnQueueDeleted(PartitionSession& session, uint64_t queue_id) = 0;
  // The session's consumers, deliveries and exclusive queues are gone. Its commands fail next.
  virtual void OnEnded(uint32_t partition, const absl::Status& why) = 0;
};

// The broker's side of varve/state/v1/queue_session.proto. Confined to its shard.
//
// It attaches on first use and follows the leader. Commands take effect once and in order, and
// those of one turn of the shard travel together. Callbacks never run within a call that submits.
// When the session ends, its commands fail with QUEUE_SESSION_ENDED and the next one starts a new
// session.
class PartitionSession {
 public:
  PartitionSession(const ServiceParts& parts, uint32_t partition, Random& random,
                   SessionObserver& observer);

  void Submit(pb::QueueCommand command, CommandDone done,
              std::shared_ptr<const pb::QueuePublish> publish = nullptr);
  // The messages must be of one queue, and at most kMaxSettleIds. If their session has ended, this
  // fails at once. `how` has everything but the ids. `done` may be null.
  void Settle(std::span<const HeldMessage> messages, pb::QueueSettle how, StatusDone done);
  void BeginGroup() { commands_.BeginGroup(); }
  void EndGroup() { commands_.EndGroup(); }
  // Takes over a delivery from the reply to a QueueGet, which must then be settled.
  HeldMessage Hold(uint64_t queue_id, uint64_t id);

  void AddConsumer(uint64_t consumer, std::shared_ptr<ConsumerSink> sink);
  void RemoveConsumer(uint64_t consumer) { consumers_.erase(consumer); }
  // Dropped unless the session is attached.
  void Grant(pb::QueueCredit credit);

  void OnEvents(pb::QueueSessionEvents& events);
  void Tick();
  // Asks the leader to end the session after the earlier commands.
  void Leave();
  void End(const absl::Status& why);
  // Returns whether it has ended the session. Must not be called from one of its callbacks.
  bool EndIfOutOfContact(MonoTime now);

  [[nodiscard]] uint32_t partition() const { return partition_; }
  [[nodiscard]] uint64_t id() const { return session_; }
  [[nodiscard]] NodeId leader() const { return leader_; }
  [[nodiscard]] bool attached() const { return state_ == State::kAttached; }
  // Whether the partition refuses publishes for lack of disk space.
  [[nodiscard]] bool blocked() const;

 private:
  enum class State : uint8_t { kUnused, kAttaching, kAttached };
  void Begin();
  void AttachIfDue();
  void ScheduleFlush();
  void Flush();
  void SetBlocked(bool blocked);
  void CountAsBusy(bool busy);
  bool TakeLargeTurn(size_t bytes);
  void ReturnLargeTurns();
  void Send(pb::LinkPacket packet);
  bool Accept(const pb::QueueSessionEvents& events);
  void Detach(Nanos pause);
  void Deliver(pb::QueueSessionEvents& events, bool new_link);

  const ServiceParts& parts_;
  const uint32_t partition_;
  Random& random_;
  SessionObserver& observer_;

  State state_ = State::kUnused;
  uint64_t session_ = 0;
  uint64_t abandoned_ = 0;  // an earlier session that the leader may still have
  bool busy_ = false;       // It is counted in BrokerCounts::busy_sessions.
  bool has_large_ = false;  // It has bytes or a place in the LargePublishWindow.
  bool was_attached_ = false;
  bool blocked_ = false;
  bool flush_scheduled_ = false;
  CommandQueue commands_;
  std::set<std::pair<uint64_t, uint64_t>> held_;  // queue and message ids, without a settlement
  std::map<uint64_t, std::shared_ptr<ConsumerSink>> consumers_;
  MonoTime contact_;          // when the last request that the leader confirmed was sent
  MonoTime first_attach_at_;  // The next session must not attach before.

  // The current link.
  uint64_t link_ = 0;
  NodeId leader_;
  Term leader_term_;
  uint64_t next_request_ = 0;
  uint64_t next_event_ = 0;
  std::deque<MonoTime> unconfirmed_;  // the send times of the last requests
  std::vector<pb::QueueCredit> credits_;
  MonoTime last_sent_;
  int unreported_replies_ = 0;  // that have come since the last request
  MonoTime attach_at_;          // when the attach of this link is due
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_PARTITION_SESSION_H_
