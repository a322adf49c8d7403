// How a RunSchedule forms and splits batches.
#include <algorithm>
#include <utility>
#include <vector>

#include "client/run/run_schedule.h"

namespace varve::client {

size_t RunSchedule::Job::batch_size() const {
  size_t size = 0;
  for (const Job* job = this; job != nullptr; job = job->next()) ++size;
  return size;
}

size_t RunSchedule::queued() const {
  return unfinished_ - std::min(unfinished_, started_ + retries_.size());
}

std::optional<MonoTime> RunSchedule::NextFirstAttempt() const {
  if (ready_.empty() || !MayStartFirstAttempts()) return std::nullopt;
  const Job& first = *ready_.begin()->second;
  const bool can_grow = queued() < limits_.batch_records && first.most == 0 &&
                        !first.partition->drain_deadline &&
                        bytes_ < limits_.bytes + overdraft_bytes_;
  return can_grow ? first.due + limits_.batch_wait : MonoTime();
}

RunSchedule::Job* RunSchedule::FillBatch(Job* first, MonoTime now) {
  const size_t most = first->most > 0 ? first->most : limits_.batch_records;
  // Each key is followed a good way at first, so that a batch leaves other keys to other handlers.
  const uint64_t horizon = first->arrival + most * limits_.concurrency;
  std::vector<Job*> batch;
  std::vector<Job*> lasts;
  for (Job* head = first; head != nullptr;
       head = batch.size() < most ? TakeFurtherHead(*first, now) : nullptr) {
    batch.push_back(head);
    lasts.push_back(FollowKey(head, horizon, batch));
  }
  for (Job* last : lasts) FollowKey(last, UINT64_MAX, batch);
  std::ranges::sort(batch, {}, &Job::arrival);
  for (size_t i = 1; i < batch.size(); ++i) batch[i - 1]->next_in_batch = batch[i];
  return batch.front();
}

RunSchedule::Job* RunSchedule::TakeFurtherHead(const Job& first, MonoTime now) {
  const auto take = [&](auto& jobs) -> Job* {
    while (!jobs.empty()) {
      Job* job = jobs.begin()->second;
      if (job->most != first.most || (first.failed && job->due > now)) break;
      jobs.erase(jobs.begin());
      if (Admit(job, now)) return job;
    }
    return nullptr;
  };
  return first.failed ? take(retries_) : take(ready_);
}

RunSchedule::Job* RunSchedule::FollowKey(Job* last, uint64_t horizon, std::vector<Job*>& batch) {
  const size_t most = last->most > 0 ? last->most : limits_.batch_records;
  for (Job* job = last->successor; job != nullptr && batch.size() < most; job = job->successor) {
    if (job->most != last->most || job->arrival >= horizon ||
        job->record.offset >= job->partition->drain_below)
      break;
    job->chained = true;
    MarkStarted(job);
    batch.push_back(last = job);
  }
  return last;
}

void RunSchedule::Split(Job* first, MonoTime due) {
  Requeue(first, (first->batch_size() + 1) / 2, due, due);
}

}  // namespace varve::client
