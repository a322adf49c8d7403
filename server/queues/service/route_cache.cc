#include "server/queues/service/route_cache.h"

#include <algorithm>

#include "server/queues/service/route_coordinator.h"

namespace varve::server::queueing {

bool RouteCache::IsCurrent(MonoTime since) {
  if (since >= current_until_) return false;
  if (current_until_ - since < kRouteLease / 2) Sync();
  return true;
}

void RouteCache::WhenCurrent(StatusDone done) {
  const MonoTime now = parts_.clock.Now();
  if (IsCurrent(now)) return done(absl::OkStatus());
  waiting_.emplace_back(now, std::move(done));
  Sync();
}

// The next sync tells the leader that the lease is given up.
void RouteCache::OnRevoked() {
  current_until_ = std::min(current_until_, parts_.clock.Now());
  revoked_ = syncing_;
  Sync();
}

void RouteCache::Sync() {
  if (std::exchange(syncing_, true)) return;
  const MonoTime now = parts_.clock.Now();
  pb::LinkCall call;
  call.mutable_sync_routes()->set_version(version_);
  call.mutable_sync_routes()->set_released(now >= current_until_);
  calls_.Call(kRoutesPartition, std::move(call), kLeaderPatience,
              [this, now](const absl::Status& status, pb::LinkResult& result) {
                OnSynced(now, status, result.routes());
              });
}

void RouteCache::OnSynced(MonoTime asked, const absl::Status& status,
                          const pb::RouteUpdate& update) {
  const bool revoked = std::exchange(revoked_, false);
  if (status.ok()) {
    if (update.complete()) table_ = routes::RouteTable();
    for (const pb::RouteChange& change : update.changes()) table_.Apply(change);
    version_ = update.version();
    // Even without a lease, the result covers everything that was answered before the call.
    current_until_ = std::max(current_until_, asked + (revoked ? 0 : kRouteLease));
  }
  syncing_ = false;
  for (auto& [since, done] : std::exchange(waiting_, {})) {
    if (status.ok() && since >= current_until_) {
      waiting_.emplace_back(since, std::move(done));
    } else {
      done(status);
    }
  }
  if (!waiting_.empty() || (revoked && status.ok())) Sync();
}

void RouteCache::Change(pb::RouteRequest request, StatusDone done) {
  pb::LinkCall call;
  *call.mutable_change_routes() = std::move(request);
  calls_.Call(kRoutesPartition, std::move(call), kLeaderPatience,
              [done = std::move(done)](const absl::Status& status, pb::LinkResult&) mutable {
                done(status);
              });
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
