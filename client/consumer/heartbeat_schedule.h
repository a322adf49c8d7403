// HeartbeatSchedule: when a member sends a heartbeat, and what that says of the program's progress.
#ifndef VARVE_CLIENT_CONSUMER_HEARTBEAT_SCHEDULE_H_
#define VARVE_CLIENT_CONSUMER_HEARTBEAT_SCHEDULE_H_

#include <cstdint>
#include <optional>
#include <utility>

#include "common/env/clock.h"

namespace varve::client {

// Pure and not thread-safe. The program makes progress while it asks for records or has a callback.
// A member that the group has removed joins again only then, because the partitions of a program
// that stands still would stand still too.
class HeartbeatSchedule {
 public:
  HeartbeatSchedule(Nanos session_timeout, Nanos progress_timeout, MonoTime now)
      : session_timeout_(session_timeout), progress_timeout_(progress_timeout), last_asked_(now) {}

  // --- The program
  // Returns whether the program has exceeded the progress timeout, which costs it its partitions.
  bool BeginAsking(MonoTime now);
  void EndAsking(MonoTime now);
  void SetHasCallback(bool has_callback) { has_callback_ = has_callback; }
  [[nodiscard]] bool asking() const { return asking_; }
  [[nodiscard]] bool has_callback() const { return has_callback_; }

  // --- Heartbeats
  // Asks for a heartbeat that does not wait for the answer to the previous one.
  void Request() { requested_ = true; }
  [[nodiscard]] bool requested() const { return requested_; }
  bool TakeRequest() { return std::exchange(requested_, false); }
  struct Beat {
    uint64_t number = 0;
    bool joins = false;
    uint64_t progress = 0;
    Nanos max_wait = 0;  // for which the coordinator may hold it
    Nanos patience = 0;  // after which another broker is asked
  };
  // Returns nothing if the member must not join yet.
  std::optional<Beat> Begin(bool joins);
  // `interval` is that of the reply, and absent after a refusal.
  void OnAnswer(const Beat& beat, std::optional<Nanos> interval);
  // The coordinator notices a broken connection only while it holds a heartbeat, so the next one
  // is sent after this time, shortly before the answer is due.
  static Nanos OverlapAfter(const Beat& beat) { return beat.max_wait * 5 / 6; }
  // False if another heartbeat is in flight, so that they do not pile up during an outage.
  [[nodiscard]] bool MayOverlap(const Beat& beat) const {
    return IsLatest(beat) && answers_ + 1 == beats_;
  }
  // Only the answer to the latest heartbeat leads to another one.
  [[nodiscard]] bool IsLatest(const Beat& beat) const { return beat.number == beats_; }
  [[nodiscard]] bool joining() const { return joining_; }
  // The membership has ended. Returns whether the program has exceeded the progress timeout in it.
  bool OnRemoved(MonoTime now);

 private:
  [[nodiscard]] bool progressing() const { return asking_ || has_callback_; }
  [[nodiscard]] bool IsOverdue(MonoTime now) const {
    return !has_callback_ && now - last_asked_ >= progress_timeout_;
  }

  const Nanos session_timeout_;
  const Nanos progress_timeout_;
  MonoTime last_asked_;
  uint64_t progress_ = 1;
  uint64_t beats_ = 0;
  uint64_t answers_ = 0;
  Nanos interval_ = 0;
  bool asking_ = false;
  bool has_callback_ = false;
  bool was_overdue_ = false;  // in this membership
  bool may_join_ = true;
  bool joining_ = false;
  bool requested_ = false;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CONSUMER_HEARTBEAT_SCHEDULE_H_
