// Runs a JobTriage against a model of a queue, for longer than a process test can.
#include "client/run/job_triage.h"

#include <gtest/gtest.h>

#include <map>
#include <random>
#include <set>
#include <utility>

#include "client/core/status_mapping.h"
#include "varve/run.h"

namespace varve::client::job_triage_test {
namespace {

using Fate = QueueDelivery::Fate;

// A queue without a back-off, and one worker.
class WorkedQueue {
 public:
  WorkedQueue(uint64_t jobs, uint32_t limit, Fate last) : limit_(limit), last_(last) {
    for (uint64_t number = 0; number < jobs; ++number) ready_.insert(number);
  }

  // `succeeds` gets the job's number. Each call takes `step`.
  template <class Handler>
  void Work(Nanos duration, Nanos step, Handler succeeds) {
    for (const MonoTime end = now_ + duration; now_ < end; now_ = now_ + step) {
      for (; !waiting_.empty() && waiting_.begin()->first <= now_; waiting_.erase(waiting_.begin()))
        ready_.insert(waiting_.begin()->second);
      if (ready_.empty() || triage_.TakeTurn(now_) > 0) continue;
      const uint64_t number = ready_.extract(ready_.begin()).value();
      Attempt(number, succeeds(number));
    }
  }

  JobTriage& triage() { return triage_; }
  uint64_t done = 0;
  std::set<uint64_t> given_up;

 private:
  void Attempt(uint64_t number, bool succeeds) {
    const uint32_t attempt = attempts_[number] + 1;
    const Fate fate = attempt > limit_ ? last_ : Fate::kRetried;
    const JobTriage::Job job =
        triage_.Begin({.message = {}, .attempt = attempt, .fate = fate, .number = number});
    if (succeeds) {
      triage_.Succeed(job, now_);
      ++done;
      return;
    }
    const QueueSettlement how =
        triage_.Fail(job, Error(Reason::UNAVAILABLE, "away"), /*stopping=*/false, now_).settlement;
    if (how.uncounted) {
      waiting_.emplace(now_ + how.time.value_or(std::chrono::seconds(0)).count() * kMillisecond,
                       number);
    } else {
      ++attempts_[number];
      (fate == Fate::kRetried ? ready_ : given_up).insert(number);
    }
  }

  const uint32_t limit_;
  const Fate last_;
  JobTriage triage_{/*reports_outages=*/false};
  MonoTime now_{kSecond};
  std::set<uint64_t> ready_;
  std::set<std::pair<MonoTime, uint64_t>> waiting_;
  std::map<uint64_t, uint32_t> attempts_;
};

TEST(JobTriageTest, AnOutageOfAnyLengthGivesUpFewJobsAndLetsNoneBeDropped) {
  for (uint32_t seed = 0; seed < 24; ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937 random(seed);
    const uint64_t jobs = 1 + random() % 2'000;
    const Fate last = seed % 2 == 0 ? Fate::kDeadLetter : Fate::kDropped;
    WorkedQueue queue(jobs, static_cast<uint32_t>(random() % 6), last);
    const Nanos step = static_cast<Nanos>(5 + random() % 20) * kMillisecond;
    queue.Work(static_cast<Nanos>(random() % 600) * kSecond, step, [](uint64_t) { return false; });
    queue.Work(90 * kSecond, step, [](uint64_t) { return true; });
    EXPECT_LE(queue.given_up.size(), last == Fate::kDropped ? 0U : 5U);
    EXPECT_EQ(queue.done + queue.given_up.size(), jobs);
    EXPECT_EQ(queue.triage().failed_jobs(), 0U);
  }
}

TEST(JobTriageTest, ALongRunOfBadJobsDoesNotHoldUpTheGoodOnes) {
  WorkedQueue queue(2'000, /*limit=*/3, Fate::kDeadLetter);
  queue.Work(300 * kSecond, 20 * kMillisecond, [](uint64_t number) { return number >= 300; });
  EXPECT_EQ(queue.done, 1'700U);
}

TEST(JobTriageTest, ScatteredBadJobsAreAllGivenUp) {
  for (const Fate last : {Fate::kDeadLetter, Fate::kDropped}) {
    WorkedQueue queue(1'000, /*limit=*/3, last);
    queue.Work(60 * kSecond, kMillisecond, [](uint64_t number) { return number % 100 != 0; });
    EXPECT_EQ(queue.done, 990U);
    EXPECT_EQ(queue.given_up.size(), 10U);
  }
}

TEST(JobTriageTest, AWorkerThatReportsOutagesSparesAJobOnlyForThoseAndForErrorsOfTheCluster) {
  JobTriage triage(/*reports_outages=*/true);
  const auto counts = [&](uint64_t number, const Status& error) {
    return !triage.Fail({.number = number, .fate = Fate::kDropped}, error, false, MonoTime(kSecond))
                .settlement.uncounted;
  };
  for (uint64_t number = 0; number < 20; ++number) {
    EXPECT_FALSE(counts(number, Outage("away")));
    EXPECT_FALSE(counts(number, Error(Reason::UNAVAILABLE, "away")));
    EXPECT_TRUE(counts(number, HandlerFailure("bad")));
  }
}

TEST(JobTriageTest, ItRemembersABoundedNumberOfJobs) {
  JobTriage triage(/*reports_outages=*/false);
  for (uint64_t number = 0; number < JobTriage::kMaxFailedJobs + 10; ++number)
    triage.Fail({.number = number}, Error(Reason::UNAVAILABLE, "away"), false, MonoTime(kSecond));
  EXPECT_EQ(triage.failed_jobs(), JobTriage::kMaxFailedJobs);
}

}  // namespace
}  // namespace varve::client::job_triage_test
