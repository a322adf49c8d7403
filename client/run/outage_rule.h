// OutageRule: tells a bad record from an outage of what the handler needs, such as its database.
#ifndef VARVE_CLIENT_RUN_OUTAGE_RULE_H_
#define VARVE_CLIENT_RUN_OUTAGE_RULE_H_

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "common/env/clock.h"
#include "varve/status.h"

namespace varve::client {

// Decides whether a failed attempt counts against its record, and when the next one is due. Each
// loop has one. Pure and not thread-safe. The Python package has the same rule in _outage.py.
//
// An outage that the handler reports never counts. If the loop has declared that it reports them,
// every other failure does. The rest of the rule is for loops without that declaration.
//
// Failures with no success of a later call between them form a series. There is evidence against a
// record once a call that began after its failure has succeeded, and as many calls as its series
// has records. Such a record uses up its retries as usual. The others take turns: the first may be
// given up at once, the second 1 s later, and each further one waits five times as long, up to
// ten minutes.
//
// A loop must excuse an attempt that fails during a stop, a pause or a rebalance.
class OutageRule {
  struct Series;

 public:
  // Orders the beginning of a call among the failures.
  using Call = uint64_t;

  // What the rule knows about one record. The loop keeps it until the record is finished.
  struct History {
    int64_t attempts = 0;  // that have failed
    int64_t counted = 0;   // of those. A loop may set it, if the broker counts the attempts.
    bool lost_if_given_up = false;  // Only evidence against it makes a failure count.
    bool is_bad = false;            // Its last failure is known to be no outage.

   private:
    friend class OutageRule;
    std::shared_ptr<Series> series;
    uint64_t failure = 0;  // the number of the failure with which it joined that series
    uint64_t streak = 0;
    uint64_t turn = 0;
  };

  struct Verdict {
    bool counts = false;
    bool gives_up = false;  // The record has failed for good.
    Nanos pause = 0;        // until the next attempt
    bool outage_began = false;
  };

  OutageRule(int64_t retries, std::chrono::milliseconds backoff, bool reports_outages = false);

  // Call it just before the handler.
  [[nodiscard]] Call Begin() const { return failures_; }
  // Returns whether an outage has ended. Each record whose last failure did not count is then due
  // backoff() after that failure, if that is earlier. `record` is null if it has never failed.
  bool Succeed(Call call, const History* record, MonoTime now);
  Verdict Fail(History& record, const Status& error, MonoTime now, uint64_t random);
  // Fail does this for the status of Outage.
  Verdict ReportOutage(History& record, MonoTime now, uint64_t random);
  // Takes the place of Fail if the loop knows that the record is not to blame.
  Verdict Excuse(History& record, MonoTime now, uint64_t random);

  // Whether a series has not ended. If none is open, Succeed uses `now` only with a `record`.
  [[nodiscard]] bool is_failing() const { return series_ != nullptr; }
  [[nodiscard]] bool in_outage() const;
  [[nodiscard]] Nanos backoff() const { return backoff_; }
  [[nodiscard]] bool reports_outages() const { return reports_outages_; }

 private:
  struct Series {
    uint64_t first_failure = 0;
    MonoTime began;
    uint64_t records = 0;
    std::optional<uint64_t> successes_at_end;
    Nanos length = 0;
    bool outage = false;
    bool cleared = false;  // It was an outage, and one of its records has succeeded since.
  };

  [[nodiscard]] bool HasEvidence(const History& record) const;
  void BeWaryAfter(const Series& outage, MonoTime now);
  void ExtendSeries(MonoTime now);
  void NoteFailure(History& record, MonoTime now);
  // Whether the failure of a record without evidence counts.
  bool CountsWithoutEvidence(History& record, MonoTime now);
  Verdict Count(History& record, uint64_t random) const;
  // The open series becomes an outage when calls have failed for a while `since` that time.
  Verdict AwaitRecovery(const History& record, MonoTime since, MonoTime now, uint64_t random);
  [[nodiscard]] Nanos PauseAfter(int64_t failures, uint64_t random) const;
  Nanos UncountedPause(const History& record, MonoTime now, uint64_t random);

  const int64_t retries_;
  const Nanos backoff_;
  const bool reports_outages_;
  uint64_t failures_ = 0;
  uint64_t successes_ = 0;
  Call latest_success_ = 0;
  std::shared_ptr<Series> series_;  // that has not ended
  // A streak has the records without evidence that have failed since the last success of any call.
  uint64_t streak_ = 1;
  uint64_t streak_records_ = 0;
  MonoTime streak_began_;
  uint64_t turn_ = 1;
  MonoTime turn_expires_;
  MonoTime next_turn_;
  int given_up_ = 0;  // without evidence, in this series
  MonoTime wary_until_;
  MonoTime last_uncounted_retry_;
};

// What a loop reports as a problem when an outage begins, and logs when it ends. `loop` names it.
std::string DescribeOutage(const std::string& loop, const std::string& last_failure);
std::string DescribeEndOfOutage(const std::string& loop);

}  // namespace varve::client

#endif  // VARVE_CLIENT_RUN_OUTAGE_RULE_H_
