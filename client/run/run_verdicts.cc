#include "client/run/run_verdicts.h"

#include "client/run/dead_letters.h"
#include "client/run/handler_failures.h"
#include "common/base/strings.h"

namespace varve::client {
namespace {

constexpr Nanos kManyFailuresReportInterval = 60 * kSecond;

}  // namespace

std::string DescribeBatch(const RunSchedule::Job& first) {
  std::string record = DescribeRecord(OriginalRecord(first.record));
  const size_t size = first.batch_size();
  if (size == 1) return record;
  return StrCat("the batch of ", size, " records that begins with ", record);
}

void RunVerdicts::Succeed(OutageRule::Call call, const Job* first, MonoTime now) {
  for (const Job* job = first; job != nullptr; job = job->next()) {
    if (!rule_.Succeed(call, &job->history, now)) continue;
    schedule_.EndOutage();
    client_.ReportProblem(DescribeEndOfOutage(loop_));
  }
}

void RunVerdicts::Fail(Job* first, const Status& error, Excuse excuse, MonoTime now) {
  const bool permanent = IsPermanentFailure(error);
  const std::string failure = StrCat(DescribeBatch(*first), " has failed: ", error.ToString());
  if (excuse == Excuse::kStop && !permanent) {
    ForEachOfBatch(first, [this](Job* job) { schedule_.Abandon(job); });
  } else if (first->next() != nullptr && !IsReportedOutage(error)) {
    schedule_.Split(first, permanent ? now : now + rule_.backoff());
  } else {
    const OutageRule::Verdict verdict =
        !permanent && (excuse != Excuse::kNone || IsOutageOfCluster(error))
            ? rule_.Excuse(first->history, now, random_->Next())
            : rule_.Fail(first->history, error, now, random_->Next());
    if (verdict.gives_up) {
      first->final_error = error;
      return;
    }
    Retry(first, verdict, failure, now);
  }
  client_.Log(LogLevel::kWarning, failure);
}

void RunVerdicts::Retry(Job* job, const OutageRule::Verdict& verdict, const std::string& failure,
                        MonoTime now) {
  schedule_.Retry(job, now + verdict.pause,
                  now + (verdict.counts ? verdict.pause : rule_.backoff()));
  if (verdict.outage_began) client_.ReportProblem(DescribeOutage(loop_, failure));
  if (rule_.in_outage()) {
    schedule_.AdmitProbe();
  } else if (schedule_.suspects_outage() && now >= next_report_) {
    next_report_ = now + kManyFailuresReportInterval;
    client_.ReportProblem(
        StrCat("many records fail, so ", loop_, " starts few new ones; ", failure));
  }
}

}  // namespace varve::client
