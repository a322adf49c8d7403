// JobTriage: applies the OutageRule to the jobs of a queue, whose attempts the broker counts.
#ifndef VARVE_CLIENT_RUN_JOB_TRIAGE_H_
#define VARVE_CLIENT_RUN_JOB_TRIAGE_H_

#include <cstddef>
#include <cstdint>
#include <map>

#include "client/run/outage_rule.h"
#include "varve/queue_types.h"

namespace varve::client {

// Decides how a job is settled after a failure, and how fast jobs start during an outage. Each loop
// has one. Pure and not thread-safe. The Python package has the same class in _job_triage.py.
class JobTriage {
 public:
  // Another worker may finish a job, so the triage forgets the oldest ones beyond this number.
  static constexpr size_t kMaxFailedJobs = 10'000;

  // One call of the handler.
  struct Job {
    uint64_t number = 0;
    uint32_t attempt = 1;
    QueueDelivery::Fate fate = QueueDelivery::Fate::kRetried;
    OutageRule::Call call = 0;
    bool is_retry = false;
  };
  struct Verdict {
    QueueSettlement settlement;
    bool outage_began = false;
  };

  explicit JobTriage(bool reports_outages);

  // How long the next job must wait. 0 gives the caller the turn to take one.
  Nanos TakeTurn(MonoTime now);
  // Call it just before the handler.
  [[nodiscard]] Job Begin(const QueueDelivery& delivery) const;
  // Returns whether an outage has ended.
  bool Succeed(const Job& job, MonoTime now);
  Verdict Fail(const Job& job, const Status& error, bool stopping, MonoTime now);

  [[nodiscard]] size_t failed_jobs() const { return failed_.size(); }

 private:
  struct FailedJob {
    OutageRule::History history;
    Nanos delay = 0;  // after its last failure that did not count
  };

  OutageRule rule_;
  std::map<uint64_t, FailedJob> failed_;  // by number
  MonoTime next_turn_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_RUN_JOB_TRIAGE_H_
