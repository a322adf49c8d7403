#include "server/queues/service/shared_routes.h"

#include <algorithm>

#include "server/cluster/cluster_view.h"
#include "server/queues/service/route_coordinator.h"

namespace varve::server::queueing {

bool SharedRoutes::IsAlone() const {
  const std::vector<BrokerInfo> brokers = parts_.view.brokers();
  return brokers.size() == 1 && brokers.front().node == parts_.self;
}

bool SharedRoutes::IsCurrent(MonoTime since) {
  const MonoTime until = current_until_.load();
  if (since >= until && (synced_changes_.load() != changes_.load() || !IsAlone())) return false;
  if (until - since < kRouteLease / 2 && !renewing_.load() && !renewing_.exchange(true))
    parts_.home.Post([this] { Sync(); });
  return true;
}

void SharedRoutes::WhenCurrent(MonoTime since, StatusDone done) {
  parts_.home.Post([this, since, done = std::move(done)]() mutable {
    if (IsCurrent(since)) return done(absl::OkStatus());
    waiting_.emplace_back(since, std::move(done));
    Sync();
  });
}

// A broker that is alone fetches the change at once, so that its next publish needs no leader.
void SharedRoutes::NoteChange() {
  ++changes_;
  if (IsAlone()) parts_.home.Post([this] { Sync(); });
}

// The next sync tells the leader that the lease is given up.
void SharedRoutes::OnRevoked() {
  current_until_ = std::min(current_until_.load(), parts_.clock.Now());
  revoked_ = syncing_;
  Sync();
}

void SharedRoutes::Tick() {
  if (synced_changes_.load() != 0 && !IsAlone()) synced_changes_ = 0;
  calls_.Tick();
}

void SharedRoutes::Sync() {
  if (std::exchange(syncing_, true)) return;
  const MonoTime now = parts_.clock.Now();
  const uint64_t changes = IsAlone() ? changes_.load() : 0;
  pb::LinkCall call;
  call.mutable_sync_routes()->set_version(version_);
  call.mutable_sync_routes()->set_released(now >= current_until_.load());
  calls_.Call(kRoutesPartition, std::move(call), kLeaderPatience,
              [this, now, changes](const absl::Status& status, pb::LinkResult& result) {
                OnSynced(now, changes, status, result.routes());
              });
}

void SharedRoutes::OnSynced(MonoTime asked, uint64_t changes, const absl::Status& status,
                            const pb::RouteUpdate& update) {
  bool again = std::exchange(revoked_, false);
  if (status.ok()) {
    Apply(update);
    // Even without a lease, the result covers everything that was answered before the call.
    current_until_ = std::max(current_until_.load(), asked + (again ? 0 : kRouteLease));
    synced_changes_ = changes;
    again = again || (changes != 0 && changes != changes_.load());
  }
  syncing_ = false;
  renewing_ = false;
  for (auto& [since, done] : std::exchange(waiting_, {})) {
    if (status.ok() && since >= current_until_.load()) {
      waiting_.emplace_back(since, std::move(done));
    } else {
      done(status);
    }
  }
  if (!waiting_.empty() || (again && status.ok())) Sync();
}

// A whole table is built, and the former one is freed, while the shards go on routing.
void SharedRoutes::Apply(const pb::RouteUpdate& update) {
  version_ = update.version();
  if (!update.complete() && update.changes().empty()) return;
  routes::RouteTable whole;
  if (update.complete())
    for (const pb::RouteChange& change : update.changes()) whole.Apply(change);
  std::vector<std::unique_lock<std::recursive_mutex>> locks;
  locks.reserve(readers_.size());
  for (Reader& reader : readers_) locks.emplace_back(reader.mutex);
  if (update.complete()) return std::swap(table_, whole);
  for (const pb::RouteChange& change : update.changes()) table_.Apply(change);
}

}  // namespace varve::server::queueing
