// DiskWatch: notices a disk that does not answer, while it does not.
#ifndef VARVE_STORAGE_DISK_DISK_WATCH_H_
#define VARVE_STORAGE_DISK_DISK_WATCH_H_

#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "common/env/clock.h"
#include "common/env/executor.h"

namespace varve::storage {

// A read, write or sync that takes so long may explain what happens to leaders elsewhere:
// it is told and counted, whatever is done about it.
inline constexpr Nanos kNotableStall = 500 * kMillisecond;

struct DiskEvent {
  enum class Kind : uint8_t {
    kSlow,   // a read, write or sync is under way for too long
    kOk,     // it came back
    kBrief,  // one took kNotableStall or longer, not too long, and is over: nothing is to be done
  };
  Kind kind = Kind::kOk;
  std::string directory;  // path of the data directory
  Nanos duration = 0;     // of the call so far
};

struct DiskWatchStats {
  uint64_t stalls = 0;
  bool slow = false;
  // The longest call that is under way or has ended within the last `stall_after`.
  uint32_t latency_ms = 0;
  Nanos stalled = 0;     // time that the stalls lasted, the present one included
  uint64_t notable = 0;  // all that took kNotableStall or longer, once they are over
};

// The one who does the I/O says when it begins and ends; a timer on an executor that no disk can
// block looks at it. At most one timer is armed, and none once nothing was under way. If the timer
// itself is late, the whole process has stood still, and that time is not the disk's.
//
// Thread-safe. Calls of several threads may overlap; a stall lasts until none of them is overdue.
class DiskWatch : public std::enable_shared_from_this<DiskWatch> {
 public:
  // Runs on the executor, in the order of what happened: a kSlow, then its kOk; or a kBrief.
  using Listener = absl::AnyInvocable<void(const DiskEvent&)>;

  // Without an executor nothing is watched. It must outlive this, or Detach come first.
  DiskWatch(std::string directory, Executor* executor, const Clock& clock, Nanos stall_after);

  // Hears of a stall that is under way, too.
  void AddListener(Listener listener);
  // End takes what Begin returned.
  MonoTime Begin();
  void End(MonoTime begun);
  // Nothing is posted any more.
  void Detach();
  [[nodiscard]] DiskWatchStats stats() const;

  // Begin and End around a block. `watch` may be null.
  class Scope {
   public:
    explicit Scope(DiskWatch* watch) : watch_(watch) {
      if (watch_ != nullptr) begun_ = watch_->Begin();
    }
    ~Scope() {
      if (watch_ != nullptr) watch_->End(begun_);
    }
    Scope(const Scope&) = delete;
    Scope& operator=(const Scope&) = delete;

   private:
    DiskWatch* const watch_;
    MonoTime begun_;
  };

 private:
  void Arm(MonoTime when);
  [[nodiscard]] bool TimerIsLate(MonoTime now) const;
  // The time from which a call counts.
  [[nodiscard]] MonoTime CountedFrom(MonoTime begun, MonoTime now) const;
  void Look();
  void Remember(MonoTime now, int64_t duration_ms);
  void Report(DiskEvent::Kind kind);
  void Tell(const DiskEvent& event);

  const std::string directory_;
  const Clock& clock_;
  const Nanos stall_after_;
  std::vector<Listener> listeners_;  // of the executor
  mutable std::mutex mutex_;         // guards all below
  Executor* executor_;
  std::vector<MonoTime> under_way_;  // when each call began, ascending
  bool armed_ = false;
  MonoTime due_;      // of the timer
  MonoTime resumed_;  // when the process last ran again after standing still
  MonoTime begun_;    // of the call that is being reported
  DiskWatchStats stats_;
  // End and duration of recent calls of a millisecond or more. Each is longer than all later ones.
  std::vector<std::pair<MonoTime, int64_t>> recent_ms_;
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_DISK_DISK_WATCH_H_
