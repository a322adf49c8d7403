// Dispatcher: hands the messages of one queue out, and decides what happens when they come back.
#ifndef VARVE_SERVER_QUEUES_CORE_DISPATCHER_H_
#define VARVE_SERVER_QUEUES_CORE_DISPATCHER_H_

#include <cstdint>
#include <deque>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "server/queues/core/dead_letter_outbox.h"
#include "server/queues/core/queue_parts.h"

namespace varve::server::queues {

// A QueueGet or a QueuePeek.
struct PendingGet {
  uint64_t session = 0;
  uint64_t sequence = 0;
  size_t max_messages = 1;
  bool peek = false;
  size_t skip = 0;
  bool kept = false;  // It is for the dead letters that the queue keeps.
};

class Dispatcher {
 public:
  explicit Dispatcher(const QueueParts& parts);

  [[nodiscard]] Consumers& consumers() { return consumers_; }
  [[nodiscard]] const Consumers& consumers() const { return consumers_; }
  void AddGet(const PendingGet& get) { gets_.push_back(get); }
  // The session has lost its link and will ask again. Returns whether it had any.
  bool DropGets(uint64_t session);
  // Whether a get, or a delivery that must be requeued, waits for Advance.
  [[nodiscard]] bool has_requests() const { return !gets_.empty() || !orphans_.empty(); }
  // Tells consumers and waiting gets that the queue is gone.
  void AnnounceDeletion(const absl::Status& why);

  void Settle(uint64_t session, const pb::QueueSettle& settle);
  // The ids that the session holds and `kept` lacks.
  [[nodiscard]] std::vector<uint64_t> HeldBesides(uint64_t session,
                                                  const std::set<uint64_t>& kept) const;
  // Takes them back as unseen. Returns false if the step had no room for all of them.
  bool Reclaim(uint64_t session, const std::vector<uint64_t>& ids);
  // Requeues, over the next steps, what sessions hold for which `ended` is true.
  void Orphan(absl::FunctionRef<bool(uint64_t session)> ended);
  // Requeues, over the next steps, the deliveries whose settlement was refused.
  void GiveBack(uint64_t session, const pb::QueueSettle& settle);

  // Delivers, expires, trims and forwards as far as the step has room.
  QueueWaits Advance();
  // When a ready message expires, and when a waiting one is due; kNever if none will.
  [[nodiscard]] int64_t next_expiry_ms() const;
  [[nodiscard]] int64_t next_wake_ms() const;
  // Whether `messages` more with `bytes` more would be over a length limit.
  [[nodiscard]] bool Exceeds(uint64_t messages, uint64_t bytes) const;

  void CountDrop(DropReason reason) { parts_.CountDrop(reason); }
  [[nodiscard]] DeadLetterOutbox& letters() { return letters_; }
  [[nodiscard]] const DeadLetterOutbox& letters() const { return letters_; }
  [[nodiscard]] int64_t active_ms() const { return active_ms_; }
  void set_active_ms(int64_t time) { active_ms_ = time; }

 private:
  void SettleOne(uint64_t session, uint64_t id, const pb::QueueSettle& settle);
  void SettleDelivery(Taken taken, const pb::QueueSettle& settle);
  void Requeue(Taken taken, std::optional<int64_t> delay_ms);
  void ReturnAfter(Taken taken, int64_t wait_ms);
  // Puts a message that has come back at its place, or behind others if it keeps coming back.
  void MakeReady(Taken taken);
  [[nodiscard]] int64_t BackoffMs(uint32_t attempts) const;
  [[nodiscard]] bool Keeps(DeathReason reason) const;
  [[nodiscard]] pb::QueueFate FateAfter(uint32_t attempts) const;
  // Dead-letters or drops the message. Returns false if the limit on taken messages prevents it.
  bool Kill(Taken taken, DeathReason reason);
  void EraseAllButDeadLetters();

  void ReleaseOrphans();
  void WakeWaiting();
  [[nodiscard]] int64_t ExpiryOf(const MessageRef& message) const;
  void ExpireBefore(int64_t time_ms);
  void Trim();
  // Fills `delivery` with the next ready message, which the session then holds.
  bool Deliver(uint64_t session, absl::FunctionRef<pb::QueueDelivery*()> delivery);
  void Fill(const Taken& taken, std::string_view bytes, pb::QueueDelivery* delivery);
  // Whether the limit on taken messages holds the next message back.
  [[nodiscard]] bool AtTakenLimit() const;
  void ServeConsumers();
  void ServeGets();
  bool ServeGet(const PendingGet& get);
  // The messages that a peek or a get of kept letters shows; nullopt if they must be read first.
  std::optional<std::vector<Taken>> Select(const PendingGet& get);
  bool ServePeek(const PendingGet& peek);
  bool ServeKept(const PendingGet& get);

  const QueueParts parts_;
  Step& step_;
  Backlog& backlog_;
  Consumers consumers_;
  DeadLetterOutbox letters_;
  std::deque<PendingGet> gets_;
  std::deque<std::pair<uint64_t, uint64_t>> orphans_;  // session and message id
  QueueWaits waits_;
  int64_t active_ms_ = 0;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_DISPATCHER_H_
