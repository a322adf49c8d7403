#include "server/queues/service/route_cache.h"

namespace varve::server::queueing {

void RouteCache::WhenCurrent(StatusDone done) {
  const MonoTime now = parts_.clock.Now();
  if (waiting_.empty() && IsCurrent(now)) return done(absl::OkStatus());
  waiting_.emplace_back(now, std::move(done));
  Ask();
}

void RouteCache::Ask() {
  if (waiting_.empty() || std::exchange(asking_, true)) return;
  auto answer = [this, covered = waiting_.size()](const absl::Status& status) {
    OnAnswer(covered, status);
  };
  shared_.WhenCurrent(waiting_.back().first, parts_.home.Posting(answer));
}

// The answer is for the first `covered` callers. Later ones usually fall within the new lease.
void RouteCache::OnAnswer(size_t covered, const absl::Status& status) {
  if (!status.ok()) FailAll(status);
  for (size_t i = 0; status.ok() && !waiting_.empty(); ++i) {
    if (i >= covered && !IsCurrent(waiting_.front().first)) break;
    StatusDone done = std::move(waiting_.front().second);
    waiting_.pop_front();
    done(status);
  }
  asking_ = false;
  Ask();
}

void RouteCache::FailAll(const absl::Status& why) {
  for (auto& [since, done] : std::exchange(waiting_, {})) done(why);
}

void RouteCache::Change(pb::RouteRequest request, StatusDone done) {
  pb::LinkCall call;
  *call.mutable_change_routes() = std::move(request);
  calls_.Call(kRoutesPartition, std::move(call), kLeaderPatience, IgnoringReply(std::move(done)));
}

void RouteCache::DropQueue(uint64_t queue_id, StatusDone done) {
  pb::RouteRequest request;
  request.set_drop_queue(queue_id);
  Change(std::move(request), std::move(done));
}

void RouteCache::NoteMissingQueue(uint64_t queue_id, StatusDone done) {
  const auto [waiting, first] = dropping_.try_emplace(queue_id);
  if (done) waiting->second.push_back(std::move(done));
  if (!first) return;
  DropQueue(queue_id, [this, queue_id](const absl::Status& status) {
    const auto dropped = dropping_.extract(queue_id);
    for (StatusDone& each : dropped.mapped()) each(status);
  });
}

}  // namespace varve::server::queueing
