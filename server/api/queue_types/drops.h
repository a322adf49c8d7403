// The reasons for which a message is dropped, and the record of a drop.
#ifndef VARVE_SERVER_API_QUEUE_TYPES_DROPS_H_
#define VARVE_SERVER_API_QUEUE_TYPES_DROPS_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace varve::server::queues {

// Every way in which a message ends, except an acknowledgement and the move to a dead-letter
// target.
enum class DropReason : uint8_t {
  kRejected,
  kExpired,
  kMaxLength,
  kDeliveryLimit,
  kDuplicate,
  kPurged,
  kQueueDeleted,
  kDeadLetterUnroutable,
  kDeadLetterCycle,
  kDeadLetterAbandoned,
  kTopicRecordLost,
  kDamaged,
  kDelayedUnroutable,
  kPublishUnroutable,
  kPublishRefused,
};

struct DropReasonInfo {
  std::string_view name;  // in metrics and in the log
  bool expected;          // A client or a setting has asked for the drop.
  std::string_view log_message;
};
// In the order of DropReason.
inline constexpr DropReasonInfo kDropReasons[] = {
    {"rejected", true, "dropped messages that a consumer rejected"},
    {"expired", true, "dropped messages whose TTL had passed"},
    {"maxlen", true, "dropped messages over the queue's length limit"},
    {"delivery_limit", true, "dropped messages over the queue's delivery limit"},
    {"duplicate", true, "dropped messages whose ids the queue had seen"},
    {"purged", true, "dropped the messages of a purged queue"},
    {"queue_deleted", true, "dropped the messages of a deleted queue"},
    {"dead_letter_unroutable", false, "dropped dead letters that had no target"},
    {"dead_letter_cycle", false, "dropped dead letters that were in a cycle"},
    {"dead_letter_abandoned", false, "dropped the unsent dead letters of a deleted queue"},
    {"topic_record_lost", false, "skipped records that the queue could not copy from its topic"},
    {"damaged", false, "dropped messages that were damaged on every replica"},
    {"delayed_unroutable", false, "dropped delayed messages that had no target when they were due"},
    {"publish_unroutable", true, "dropped published messages that reached no queue"},
    {"publish_refused", false, "refused published messages"},
};
static_assert(std::size(kDropReasons) == static_cast<size_t>(DropReason::kPublishRefused) + 1);

inline const DropReasonInfo& DescribeDrop(DropReason reason) {
  return kDropReasons[static_cast<size_t>(reason)];
}

using DropCounts = std::array<uint64_t, std::size(kDropReasons)>;  // by DropReason

// The queue that had the messages, or the exchange to which they were published.
struct DropPlace {
  std::string name;
  bool is_exchange = false;
  auto operator<=>(const DropPlace&) const = default;
};

struct Drop {
  DropReason reason = DropReason::kRejected;
  DropPlace place;
  uint64_t messages = 1;
  std::string cause = {};  // of the first message, where the reason does not say it all
};

// The drops of one step. Consecutive ones of the same queue and reason share an entry.
class DropList {
 public:
  void Add(DropReason reason, const std::string& queue, uint64_t messages = 1,
           std::string_view cause = {}) {
    if (messages == 0) return;
    if (drops_.empty() || drops_.back().reason != reason || drops_.back().place.name != queue)
      drops_.push_back({reason, {queue}, 0, std::string(cause)});
    drops_.back().messages += messages;
  }
  std::vector<Drop> Take() { return std::exchange(drops_, {}); }

 private:
  std::vector<Drop> drops_;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_API_QUEUE_TYPES_DROPS_H_
