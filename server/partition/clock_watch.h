// ClockWatch: the time with which this broker dates what it stores, and by which it deletes.
#ifndef VARVE_SERVER_PARTITION_CLOCK_WATCH_H_
#define VARVE_SERVER_PARTITION_CLOCK_WATCH_H_

#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "common/env/clock.h"
#include "server/cluster/clock_history.h"

namespace varve::server {

// What the next process needs to continue the broker's time.
struct ClockRecord {
  int64_t uptime_ms = 0;  // of the machine, including suspension
  int64_t jump_ms = 0;    // of the wall clock, which the broker's time has not followed
  ClockReport report;
};

// Thread-safe. The *broker's time* is the wall clock, except that it follows a jump of over a
// minute only when an operator confirms it, brokers that saw no jump agree with it, or a day has
// passed. Until then it runs on with the monotonic clock, and deletion by age pauses. A jump that
// it follows never counts as age: whoever deletes by age must allow for UnprovenMs.
//
// Where three or more brokers live, the median of their clocks judges this one. While that is over
// kMostOffMs away, nothing is deleted by age, no records of users are taken and stamp_clock() gives
// no time, at once. When it has been so for kOffAfter, the clock is *off*: all that stays until a
// median clears it, and the broker leads nothing that others can lead. What goes by size never
// pauses.
class ClockWatch {
 public:
  static constexpr int64_t kMostDriftMs = 60'000;
  static constexpr int64_t kMostGapMs = 24 * 3600 * int64_t{1000};
  static constexpr Nanos kLongestPause = 24 * 3600 * kSecond;
  static constexpr int64_t kMostOffMs = 1'000;
  static constexpr Nanos kOffAfter = kSecond;
  // What a heartbeat said counts so long although later ones seem to say less: they took longer.
  static constexpr Nanos kSampleAge = 2 * kSecond;
  // After a freeze or a cut link, heartbeats that were held up may arrive for this long.
  static constexpr Nanos kBacklogTime = 5 * kSecond;

  // `newest_append_time`: of all replicas; 0 when there is nothing to compare with.
  ClockWatch(const Clock& clock, WallTime newest_append_time);

  // `suspended` returns the total time that the monotonic clock has missed while the machine slept.
  void CountSuspension(std::function<Nanos()> suspended);
  // Continues the time of the previous process. Call it before anything is dated.
  void Resume(const ClockRecord& record, bool same_boot);
  // The broker has no history. No time until now counts as age, unless a peer has watched it.
  void DoubtThePast();
  [[nodiscard]] ClockRecord Record();

  // What another broker's clock said just now; it lives no more. Older releases send no report.
  void Hear(NodeId node, WallTime its_clock, const std::optional<ClockReport>& report = {});
  void Forget(NodeId node);

  // Looks at all clocks; why nothing is deleted by age, or empty when nothing keeps it.
  [[nodiscard]] std::string Check();
  // The same without the median: the pause that an operator can end.
  [[nodiscard]] std::string WhyPaused();
  // Why the clock is off, or empty when it is not.
  [[nodiscard]] std::string Off();
  // CLOCK_OFF while the median disagrees.
  [[nodiscard]] absl::Status AdmitData();
  // An operator says that the clock is right. False when nothing was paused.
  bool Confirm();
  // Pauses deletion by age until that time or a confirmation, whatever the other clocks say.
  void PauseUntil(WallTime until, std::string why);

  // The broker's time, or the median of all brokers' times while that disagrees with it.
  [[nodiscard]] WallTime BestWall();
  // How much younger than its date something may be, if it was written at `since` or later.
  [[nodiscard]] int64_t UnprovenMs(WallTime since);
  // The time to compare with an age limit: what is dated `limit_ms` before it is really that old.
  [[nodiscard]] WallTime TimeForLimit(int64_t limit_ms);
  // The same as a longer limit, to compare with BestWall.
  [[nodiscard]] Nanos Extend(Nanos limit);

  // Its wall clock is BestWall.
  [[nodiscard]] const Clock& best_clock() const { return best_clock_; }
  // For append times: the broker's time, or 0, so that the entry before counts, while the median
  // disagrees.
  [[nodiscard]] const Clock& stamp_clock() const { return stamp_clock_; }

 private:
  class DerivedClock final : public Clock {
   public:
    DerivedClock(ClockWatch& watch, WallTime (ClockWatch::*read)()) : watch_(watch), read_(read) {}
    [[nodiscard]] MonoTime Now() const override { return watch_.clock_.Now(); }
    [[nodiscard]] WallTime Wall() const override { return (watch_.*read_)(); }

   private:
    ClockWatch& watch_;
    WallTime (ClockWatch::*const read_)();
  };
  struct Sample {
    WallTime wall;
    MonoTime at;
    int64_t jump_ms = 0;  // that the peer doubts
    ClockHistory history = {};
    bool has_history = false;
  };
  struct Contact {
    MonoTime last;
    MonoTime resumed;  // after the latest silence
    int64_t silence_ms = 0;
  };
  struct Middle {
    int64_t nearer;        // in ms: the median, or of two the one that is nearer to this clock
    bool majority_agrees;  // with this clock, which may be the median without that
  };

  WallTime Stamp();
  // mutex_ held.
  void ReadClocks();
  // Reads the clocks, and brings everything up to date.
  void Look();
  [[nodiscard]] WallTime time() const { return wall_ - jump_ms_; }
  [[nodiscard]] WallTime BestTime() const;
  void Pause(std::string why);
  void NoteGap(WallTime from);
  void FollowWallClock();
  void LookAtDrift();
  [[nodiscard]] bool MayBeHeldUp(NodeId node, WallTime its_clock);
  [[nodiscard]] int64_t LeadOf(const Sample& sample) const;
  void Learn(const Sample& sample);
  [[nodiscard]] std::optional<Middle> FindMiddle(bool of_wall_clocks) const;
  [[nodiscard]] bool PeersConfirmJump() const;
  void Judge();
  [[nodiscard]] std::string WhyAstray() const;
  [[nodiscard]] std::string PauseReason() const;

  const Clock& clock_;
  DerivedClock best_clock_{*this, &ClockWatch::BestWall};
  DerivedClock stamp_clock_{*this, &ClockWatch::Stamp};
  std::mutex mutex_;  // guards all below
  std::function<Nanos()> suspended_;
  MonoTime now_;  // the latest readings of the three clocks
  WallTime wall_;
  int64_t uptime_ms_ = 0;
  WallTime boot_time_;   // the broker's time less the uptime
  int64_t jump_ms_ = 0;  // the wall clock less the broker's time
  ClockHistory history_;
  std::string why_;  // empty: not paused
  MonoTime paused_at_;
  WallTime forced_until_;  // of PauseUntil
  std::string forced_why_;
  std::map<NodeId, Sample> heard_;  // of the brokers that live, but this one
  std::map<NodeId, Contact> contacts_;
  std::optional<MonoTime> astray_since_;  // the median disagrees
  int64_t lead_ms_ = 0;                   // of the median, when it last disagreed
  bool off_ = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_CLOCK_WATCH_H_
