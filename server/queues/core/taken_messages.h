// TakenMessages: the messages of one queue that have left their lane and are not gone yet.
#ifndef VARVE_SERVER_QUEUES_CORE_TAKEN_MESSAGES_H_
#define VARVE_SERVER_QUEUES_CORE_TAKEN_MESSAGES_H_

#include <cstdint>
#include <map>
#include <set>
#include <utility>

#include "server/queues/core/chunk.h"
#include "server/queues/core/dead_letter.h"
#include "server/queues/core/queue_context.h"

namespace varve::server::queues {

// The numbers are stored. docs/internals/queues.md has the transitions.
enum class TakenState : uint8_t {
  kHeld = 0,         // delivered to `session`
  kReady = 1,        // back at its place in the queue, or yielding if it has `due_ms`
  kWaiting = 2,      // ready at `due_ms`
  kDead = 3,         // a dead letter that waits for a session to publish it
  kDeadHeld = 4,     // `session` is publishing it
  kDeadWaiting = 5,  // kDead again at `due_ms`
};

struct Taken {
  MessageRef message;
  TakenState state = TakenState::kReady;
  DeathReason reason = DeathReason::kNone;
  uint32_t deliveries = 0;
  uint32_t uncounted = 0;  // of those deliveries
  uint64_t session = 0;
  int64_t due_ms = 0;
  bool unreadable = false;  // Its chunk was damaged at the last attempt. This is not stored.

  [[nodiscard]] uint32_t attempts() const { return deliveries - uncounted; }
  [[nodiscard]] bool held() const {
    return state == TakenState::kHeld || state == TakenState::kDeadHeld;
  }
  // Whether it is ready and lets others pass. Such messages are ordered by `due_ms`.
  [[nodiscard]] bool yields() const { return state == TakenState::kReady && due_ms != 0; }
};

// All of them are in memory. They are stored as one record for each chunk.
class TakenMessages {
 public:
  // The most that a message adds to such a record, and the largest record.
  static constexpr size_t kEntryBytes = 48;
  static constexpr size_t kMaxRecordBytes =
      kEntryBytes * kMaxChunkMessages + 2 * Step::kRecordBytes;
  // A message counts as looping from this many attempts on.
  static constexpr uint32_t kLoopingDeliveries = 20;

  TakenMessages(QueueContext& context, uint64_t queue) : context_(context), queue_(queue) {}
  TakenMessages(const TakenMessages&) = delete;
  ~TakenMessages() { context_.taken -= all_.size(); }
  absl::Status Restore(const Row& row);

  // Adds or replaces the message.
  void Put(const Taken& taken);
  // Ends the message, whether or not it was added.
  void Erase(const MessageRef& message);
  // Writes the records of the chunks that have changed, and returns those chunks.
  std::set<uint64_t> Save();

  [[nodiscard]] const Taken* Find(uint64_t id) const;
  [[nodiscard]] const std::map<uint64_t, Taken>& all() const { return all_; }
  [[nodiscard]] bool Pins(uint64_t chunk) const { return pinned_.contains(chunk); }
  // Ids in order of delivery: by descending priority, then by age.
  struct DeliveryOrder {
    bool operator()(uint64_t a, uint64_t b) const {
      return PriorityOf(a) == PriorityOf(b) ? a < b : a > b;
    }
  };
  // The ready messages that are at their places, and those that yield.
  [[nodiscard]] const std::set<uint64_t, DeliveryOrder>& ready() const { return ready_; }
  using Timeline = std::set<std::pair<int64_t, uint64_t>>;  // due time and id
  [[nodiscard]] const Timeline& yielding() const { return yielding_; }
  [[nodiscard]] const Taken* FirstYielding() const;
  [[nodiscard]] const std::set<uint64_t>& dead() const { return dead_; }
  // The dead letters that no session holds.
  [[nodiscard]] const std::set<uint64_t>& kept() const { return kept_; }
  [[nodiscard]] const std::set<uint64_t>& looping() const { return looping_; }
  [[nodiscard]] size_t unreadable() const { return unreadable_; }
  // The waiting message with the earliest due time, or null.
  [[nodiscard]] const Taken* FirstWaiting() const;

  [[nodiscard]] size_t count(TakenState state) const { return counts_[static_cast<int>(state)]; }
  // Dead letters in any state.
  [[nodiscard]] size_t outbound() const {
    return count(TakenState::kDead) + count(TakenState::kDeadHeld) +
           count(TakenState::kDeadWaiting);
  }
  // Of bodies.
  [[nodiscard]] uint64_t bytes(TakenState state) const { return bytes_[static_cast<int>(state)]; }
  [[nodiscard]] uint64_t outbound_bytes() const {
    return bytes(TakenState::kDead) + bytes(TakenState::kDeadHeld) +
           bytes(TakenState::kDeadWaiting);
  }
  [[nodiscard]] uint64_t pinned_bytes() const { return pinned_bytes_; }

 private:
  struct Pin {
    uint32_t messages = 0;
    bool stored = false;
  };
  void Insert(const Taken& taken);
  void Index(const Taken& taken);
  void Unindex(const Taken& taken);
  void Touch(uint64_t chunk);
  void Write(uint64_t chunk, pb::QueueTakenValue* value);

  QueueContext& context_;
  const uint64_t queue_;
  std::map<uint64_t, Taken> all_;
  std::set<uint64_t, DeliveryOrder> ready_;
  std::set<uint64_t> dead_;
  std::set<uint64_t> kept_;
  Timeline yielding_;
  Timeline waiting_;
  std::map<uint64_t, Pin> pinned_;  // by chunk; unused ones stay until Save
  std::set<uint64_t> touched_;
  std::set<uint64_t> looping_;
  size_t unreadable_ = 0;
  size_t counts_[static_cast<int>(TakenState::kDeadWaiting) + 1] = {};
  uint64_t bytes_[static_cast<int>(TakenState::kDeadWaiting) + 1] = {};
  uint64_t pinned_bytes_ = 0;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_TAKEN_MESSAGES_H_
