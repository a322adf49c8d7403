// Step: what the queue state machine decides between two commits.
#ifndef VARVE_SERVER_QUEUES_CORE_STEP_H_
#define VARVE_SERVER_QUEUES_CORE_STEP_H_

#include <cstdint>
#include <limits>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "common/base/limits.h"
#include "common/env/clock.h"
#include "server/queues/core/message.h"
#include "server/queues/core/queue_clock.h"
#include "storage/state_store/state_store.h"

namespace varve::server::queues {

// A time of the queue clock that never comes.
inline constexpr int64_t kNever = std::numeric_limits<int64_t>::max();

struct Row {
  std::string key;
  std::string value;
};

// A read of the state store. It sees every earlier step, and `done` runs before the next one.
struct StoreRead {
  std::string from;
  std::string to;  // exclusive; empty: only the key `from`
  size_t limit = 1;
  absl::AnyInvocable<absl::Status(std::vector<Row> rows)> done;
};

// DATA_LOSS for a stored record that is missing or malformed.
absl::Status BadRecord(std::string_view key);

using Changes = std::vector<storage::StateBatch::Change>;

// Collects the records and events of one step. The records are committed as one batch, so every
// loop that writes checks for room first and leaves the rest to the next step.
class Step {
 public:
  // Commands fill a step up to the first size and background work up to the second.
  static constexpr size_t kCommandBytes = 1 * limits::kMiB;
  static constexpr size_t kBytes = 2 * limits::kMiB;
  // An estimate of a record's size apart from its value.
  static constexpr size_t kRecordBytes = 48;

  [[nodiscard]] QueueClock& clock() { return clock_; }
  [[nodiscard]] const QueueClock& clock() const { return clock_; }
  [[nodiscard]] MonoTime now() const { return clock_.times().now; }
  [[nodiscard]] int64_t clock_ms() const { return clock_.time_ms(); }
  // When the queue clock will show `due_ms`, but at most a minute from now.
  [[nodiscard]] MonoTime TimeOf(int64_t due_ms) const;

  void Put(std::string key, std::string value);
  void Put(std::string key, const google::protobuf::MessageLite& value);
  void Delete(std::string key);
  // Counts bytes that will be written at the end of the step.
  void Reserve(size_t bytes) { written_ += bytes; }
  void Unreserve(size_t bytes) { written_ -= bytes; }
  [[nodiscard]] size_t written() const { return written_; }
  [[nodiscard]] bool has_changes() const { return !changes_.empty(); }

  // The session's events. The session table fills in the link.
  pb::QueueSessionEvents& EventsFor(uint64_t session) { return events_[session]; }
  pb::QueueReply* AddReply(uint64_t session, uint64_t sequence);
  pb::QueueConsumerNotice* AddNotice(uint64_t session, uint64_t consumer,
                                     pb::QueueConsumerNotice::Kind kind);
  [[nodiscard]] bool HasDeliveriesFor(uint64_t session) const;
  void CountSent(size_t bytes) { sent_ += bytes; }

  [[nodiscard]] bool has_room() const { return written_ < kBytes && sent_ < kBytes; }
  // Whether a message of this size can still be written. If not, the next step takes no commands.
  bool MakeRoomFor(size_t bytes);
  [[nodiscard]] bool crowded() const { return crowded_; }

  std::map<uint64_t, pb::QueueSessionEvents> TakeEvents();
  // Ends the step.
  Changes TakeChanges();

 private:
  QueueClock clock_;
  Changes changes_;
  std::map<uint64_t, pb::QueueSessionEvents> events_;
  size_t written_ = 0;
  size_t sent_ = 0;
  bool crowded_ = false;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_STEP_H_
