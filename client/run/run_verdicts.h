// RunVerdicts: applies the OutageRule to the calls of Run's handler, and retries those that fail.
#ifndef VARVE_CLIENT_RUN_RUN_VERDICTS_H_
#define VARVE_CLIENT_RUN_RUN_VERDICTS_H_

#include <memory>
#include <string>
#include <utility>

#include "client/core/client_core.h"
#include "client/run/outage_rule.h"
#include "client/run/run_schedule.h"
#include "varve/run.h"

namespace varve::client {

// The lock that guards the schedule must guard this class too.
class RunVerdicts {
 public:
  using Job = RunSchedule::Job;
  // What else, apart from its records, may have made a call fail.
  enum class Excuse { kNone, kPauseOrRebalance, kStop };

  // `loop` names the loop in messages.
  RunVerdicts(ClientCore& client, RunSchedule& schedule, const RunOptions& options,
              std::string loop)
      : client_(client),
        schedule_(schedule),
        rule_(options.retries, options.backoff, options.reports_outages),
        loop_(std::move(loop)) {}

  [[nodiscard]] OutageRule::Call Begin() const { return rule_.Begin(); }
  // Leaves the batch running.
  void Succeed(OutageRule::Call call, const Job* first, MonoTime now);
  // A record that has failed for good gets its final_error, and stays running. Any other batch is
  // retried, split or abandoned.
  void Fail(Job* first, const Status& error, Excuse excuse, MonoTime now);

 private:
  void Retry(Job* job, const OutageRule::Verdict& verdict, const std::string& failure,
             MonoTime now);

  ClientCore& client_;
  RunSchedule& schedule_;
  OutageRule rule_;
  const std::string loop_;
  const std::unique_ptr<Random> random_ = SystemRandom();
  MonoTime next_report_;  // of many failures
};

// Names a record as DescribeRecord does, or the batch that it begins.
std::string DescribeBatch(const RunSchedule::Job& first);

// The function may finish its job.
template <class Function>
void ForEachOfBatch(RunSchedule::Job* first, const Function& function) {
  while (first != nullptr) function(std::exchange(first, first->next()));
}

}  // namespace varve::client

#endif  // VARVE_CLIENT_RUN_RUN_VERDICTS_H_
