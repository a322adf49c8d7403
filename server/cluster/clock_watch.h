// ClockWatch: watches the wall clock for jumps, and compares it with those of the other brokers.
#ifndef VARVE_SERVER_CLUSTER_CLOCK_WATCH_H_
#define VARVE_SERVER_CLUSTER_CLOCK_WATCH_H_

#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "common/env/clock.h"
#include "server/cluster/absences.h"
#include "server/cluster/clock_history.h"
#include "server/cluster/clock_steps.h"

namespace varve::server {

// In UTC, to the second.
std::string FormatClockReading(WallTime time);

// The wall clock and the steps in it that do not count as age yet, read at one instant.
struct ClockReading {
  WallTime wall;        // as ClockWatch::BestWall
  int64_t held_ms = 0;  // What is dated before `held_until` may be this much younger than its date.
  WallTime held_until = {};
  bool unusual = false;           // One of the steps exceeds ClockWatch::kUnusualStepMs.
  WallTime corrected_until = {};  // ClockWatch::LatestTimeOf changes only earlier dates.
};

// Thread-safe. The wall clock dates everything. A step of it, or the time that the machine was off,
// counts as age once it has held for an hour of running. One that exceeds the limit is a *jump*,
// which does not count. Whoever deletes by age must use TimeForLimit or Extend. Deletion by age
// also pauses, for that hour after an unusual step and for a day after a jump forwards.
//
// A step is taken for the correction of a slow clock if the machine did not reboot, or if the clock
// was behind a time that had already passed. It does not age what that clock has dated.
//
// Where three or more brokers live, the median of their clocks judges this one. While that is over
// kMostOffMs away, nothing is deleted by age, no records of users are taken and stamp_clock() gives
// no time, at once. When it has been so for kOffAfter, the clock is *off*: all that stays until a
// median clears it, and the broker leads nothing that others can lead. What goes by size never
// pauses.
class ClockWatch {
 public:
  static constexpr Nanos kDefaultMaxStep = 180 * 24 * (3600 * kSecond);
  // A night or a weekend without power is shorter.
  static constexpr int64_t kUnusualStepMs = int64_t{72} * 3600 * 1000;
  static constexpr int64_t kPauseMs = int64_t{24} * 3600 * 1000;
  static constexpr int64_t kMostOffMs = 1'000;
  static constexpr Nanos kOffAfter = kSecond;
  // What a heartbeat said counts so long although later ones seem to say less: they took longer.
  static constexpr Nanos kSampleAge = 2 * kSecond;
  // After a freeze or a cut link, heartbeats that were held up may arrive for this long.
  static constexpr Nanos kBacklogTime = 5 * kSecond;

  explicit ClockWatch(const Clock& clock);

  void SetMaxStep(Nanos limit);
  // `suspended` returns the total time that the monotonic clock has missed while the machine slept.
  void CountSuspension(std::function<Nanos()> suspended);
  // Continues from the last known time: that of the previous process, the logs or a restore point.
  // `uptime_ms` is the machine's uptime at that time, if the machine has not rebooted since.
  void Resume(WallTime last, const std::optional<ClockHistory>& history,
              std::optional<int64_t> uptime_ms = {}, ClockSteps steps = {}, Absences absences = {});
  // This time has passed, so a clock that shows less is slow.
  void NotePast(WallTime time);
  // Pauses deletion by age until the broker has run for a day after that time.
  void NoteRestore(WallTime restored_at);
  // Whether deletion by age pauses for a topic that was restored at this time; 0 means never.
  [[nodiscard]] bool PausesForRestore(WallTime restored_at);
  // When that pause ends if the broker keeps running.
  [[nodiscard]] WallTime EndOfPause(WallTime restored_at);
  // For how long the broker has run since this time. Sleep, downtime and steps are left out.
  [[nodiscard]] int64_t RanMsSince(WallTime since);
  // The arguments may be null. `uptime_ms` receives the machine's uptime, including suspension.
  [[nodiscard]] ClockReport Report(int64_t* uptime_ms = nullptr, ClockSteps* steps = nullptr,
                                   Absences* absences = nullptr);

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
  // Ends the pause, and with `count_as_age` lets all steps, corrections and jumps so far count as
  // age. Heartbeats carry both to the other brokers. False when nothing was paused.
  bool Confirm(bool count_as_age = false);

  // The wall clock, or the median of all brokers' clocks while that disagrees with it.
  [[nodiscard]] WallTime BestWall();
  [[nodiscard]] ClockReading Read();
  // How much younger than its date the jumps may make something that was written at `since` or
  // later. It leaves out the held steps.
  [[nodiscard]] int64_t UnprovenMs(WallTime since);
  // The latest time at which a clock that has since been corrected may have given this date.
  [[nodiscard]] WallTime LatestTimeOf(WallTime date);
  // The time to compare with an age limit: what is dated `limit_ms` before it is really that old.
  [[nodiscard]] WallTime TimeForLimit(int64_t limit_ms);
  // The same as a longer limit, to compare with BestWall.
  [[nodiscard]] Nanos Extend(Nanos limit);

  // Its wall clock is BestWall.
  [[nodiscard]] const Clock& best_clock() const { return best_clock_; }
  // For append times: the wall clock, or 0, so that the entry before counts, while the median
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
    int64_t held_ms = 0;
  };
  struct Contact {
    MonoTime last;
    MonoTime resumed;  // after the latest silence
    int64_t silence_ms = 0;
  };

  WallTime Stamp();
  // mutex_ held.
  // Reads the clocks, and brings everything up to date.
  void Look();
  void ReadClocks(bool rebooted = false);
  void NoteChange(WallTime from, bool rebooted);
  void Judge();
  void Learn(WallTime its_clock, std::optional<ClockReport> report);
  [[nodiscard]] bool MayBeHeldUp(NodeId node, WallTime its_clock);
  [[nodiscard]] std::string WhyAstray() const;
  [[nodiscard]] int64_t SlowPeerMs() const;
  [[nodiscard]] WallTime PauseEnd(WallTime restored_at) const;
  [[nodiscard]] bool IsPausedFor(WallTime restored_at) const;
  [[nodiscard]] std::string PauseReason() const;

  const Clock& clock_;
  DerivedClock best_clock_{*this, &ClockWatch::BestWall};
  DerivedClock stamp_clock_{*this, &ClockWatch::Stamp};
  std::mutex mutex_;  // guards all below
  int64_t max_step_ms_ = kDefaultMaxStep / kMillisecond;
  std::function<Nanos()> suspended_;
  MonoTime now_;  // the latest readings of the three clocks are this, uptime_ms_ and own_.time
  int64_t uptime_ms_;
  ClockReport own_;  // without held_ms and corrections
  ClockSteps steps_;
  Absences absences_;
  bool knows_past_ = false;         // It has resumed, or has seen or heard of a step.
  std::map<NodeId, Sample> heard_;  // of the brokers that live, but this one
  std::map<NodeId, Contact> contacts_;
  int64_t median_lead_ms_ = 0;            // 0 if there is no median, or if it agrees
  bool majority_agrees_ = false;          // with this clock, which may be the median without that
  std::optional<MonoTime> astray_since_;  // the median disagrees
  int64_t astray_by_ms_ = 0;              // the median's lead when it last disagreed
  bool off_ = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_CLOCK_WATCH_H_
