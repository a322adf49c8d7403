#include "server/queues/service/feed_monitor.h"

#include <algorithm>
#include <utility>

#include "server/queues/core/queue_problems.h"
#include "server/service/offset_lookup.h"

namespace varve::server::queueing {
namespace {

constexpr Nanos kFeedReportInterval = kSecond;
constexpr Nanos kFeedLagInterval = 2 * kSecond;
// A look-up may read from the disk, so large topics are measured less often.
constexpr Nanos kFeedLagPausePerPartition = 10 * kMillisecond;
constexpr Nanos kFeedLagPatience = 4 * kSecond;
constexpr MonoTime kAfterTheReply{INT64_MAX};

}  // namespace

Nanos FeedMonitor::NoteObstacle(int64_t partition, std::string cause, Nanos grace) {
  const MonoTime now = parts_.clock.Now();
  Obstacle& obstacle = obstacles_.try_emplace(partition, Obstacle{now}).first->second;
  obstacle.grace = grace;
  obstacle.cause = std::move(cause);
  return now - obstacle.since;
}

void FeedMonitor::MeasureLag(const std::vector<LookUpItem>& cursors) {
  if (cursors.empty()) return OnMeasured({}, {});
  measure_at_ = kAfterTheReply;
  auto take = parts_.home.Posting(
      [weak = weak_from_this(), cursors](const std::vector<LookUpResult>& results) {
        if (const auto self = weak.lock()) self->OnMeasured(cursors, results);
      });
  parts_.lookup.Find(cursors, kFeedLagPatience, std::move(take));
}

void FeedMonitor::OnMeasured(const std::vector<LookUpItem>& cursors,
                             const std::vector<LookUpResult>& results) {
  measure_at_ =
      parts_.clock.Now() + kFeedLagInterval + kFeedLagPausePerPartition * std::ssize(cursors);
  auto former = std::exchange(measured_, {});
  for (size_t i = 0; i < cursors.size(); ++i)
    measured_[cursors[i].group] = results[i].status.ok() ? results[i] : former[cursors[i].group];
}

pb::QueueFeedStatus FeedMonitor::CurrentStatus() const {
  pb::QueueFeedStatus status;
  for (const auto& [group, result] : measured_) {
    const Lag lag = LagOf(result, parts_.clock.Wall());
    status.set_lag(status.lag() + static_cast<uint64_t>(lag.records));
    status.set_lag_ms(std::max<int64_t>(status.lag_ms(), lag.time / kMillisecond));
  }
  for (const auto& [partition, obstacle] : obstacles_) {
    const Nanos age = parts_.clock.Now() - obstacle.since;
    if (age < obstacle.grace) continue;
    *status.mutable_problem() =
        queues::MakeProblem(ConditionCode::kQueueFeedStopped, obstacle.cause, age / kMillisecond);
    break;
  }
  return status;
}

void FeedMonitor::ReportIfDue() {
  if (parts_.clock.Now() < report_at_) return;
  report_at_ = parts_.clock.Now() + kFeedReportInterval;
  pb::QueueFeedStatus status = CurrentStatus();
  const bool all_clear = status.lag() == 0 && !status.has_problem();
  if (all_clear && reported_all_clear_) return;
  report_at_ = kAfterTheReply;
  pb::QueueCommand command;
  command.set_queue_id(queue_id_);
  *command.mutable_describe()->mutable_feed_status() = std::move(status);
  session_.Submit(std::move(command),
                  [weak = weak_from_this(), all_clear](const absl::Status& sent, pb::QueueReply&) {
                    const auto self = weak.lock();
                    if (!self) return;
                    self->reported_all_clear_ = all_clear && sent.ok();
                    self->report_at_ = self->parts_.clock.Now() + kFeedReportInterval;
                  });
}

}  // namespace varve::server::queueing
