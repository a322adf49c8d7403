// StandstillWatch: reports once when a producer or reader has been failing for a long time, and
// when that has ended.
#ifndef VARVE_CLIENT_CORE_STANDSTILL_WATCH_H_
#define VARVE_CLIENT_CORE_STANDSTILL_WATCH_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "client/core/client_core.h"
#include "common/base/strings.h"

namespace varve::client {

// A standstill begins with a failed attempt and ends with progress. Belongs to the executor.
class StandstillWatch {
 public:
  // `schedule` must call Check after the delay, unless the owner is gone by then.
  StandstillWatch(ClientCore& core, std::function<void(Nanos delay)> schedule)
      : core_(core), schedule_(std::move(schedule)) {}

  void OnFailure(const Status& cause) {
    cause_ = cause;
    if (since_ || reported_) return;
    since_ = core_.Now();
    if (!std::exchange(scheduled_, true)) schedule_(core_.problem_delays().standstill);
  }
  void OnProgress() {
    since_.reset();
    if (!reported_) return;
    const Report report = *std::exchange(reported_, std::nullopt);
    core_.ReportRecovery(StrCat(report.waiting, " makes progress again after ",
                                (core_.Now() - report.since) / kSecond, " s"),
                         report.since);
  }
  // `waiting` names the owner in the message, and is empty if the owner waits for nothing any more.
  void Check(const std::string& waiting) {
    scheduled_ = false;
    if (waiting.empty()) since_.reset();
    if (!since_) return;
    const Nanos lasted = core_.Now() - *since_;
    if (const Nanos left = core_.problem_delays().standstill - lasted; left > 0) {
      scheduled_ = true;
      return schedule_(left);
    }
    reported_ = Report{waiting, *since_};
    since_.reset();
    core_.ReportProblem(StrCat(waiting, " has made no progress for ", lasted / kSecond,
                               " s, and keeps trying: ", cause_.message()));
  }

 private:
  struct Report {
    std::string waiting;
    MonoTime since;
  };

  ClientCore& core_;
  const std::function<void(Nanos)> schedule_;
  std::optional<MonoTime> since_;  // of a standstill that is not reported yet
  Status cause_;
  bool scheduled_ = false;
  std::optional<Report> reported_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_STANDSTILL_WATCH_H_
