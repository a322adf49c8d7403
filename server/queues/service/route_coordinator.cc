#include "server/queues/service/route_coordinator.h"

#include <algorithm>
#include <limits>

#include "common/base/error.h"
#include "server/cluster/cluster_view.h"
#include "server/queues/core/message.h"

namespace varve::server::queueing {
namespace {

using routes::RouteCore;

constexpr Nanos kRoutesFlushInterval = 5 * kSecond;
constexpr Nanos kLeaseCheckInterval = 20 * kMillisecond;
// The leader counts a lease a little longer than its holder, whose clock may be slower.
constexpr Nanos kGrantedLease = kRouteLease + kRouteLease / 20;

PolicySnapshot PoliciesOf(const RouteCore& core) {
  return {core.policy_version(), core.table().policies().by_name()};
}

}  // namespace

RouteCoordinator::RouteCoordinator(Partition& partition, RouteCoordinatorParts parts)
    : partition_(partition),
      parts_(std::move(parts)),
      timer_(partition.shard(), parts_.clock),
      log_("the routes", partition, parts_.store, parts_.clock, parts_.flusher,
           kRoutesFlushInterval,
           {.load = [this](StoredFold& fold) { return Load(fold); },
            .prepare = [](RouteCore&, const RouteCore::Times&) {},
            .settled = [](RouteCore*) {},
            .refused = [](const absl::Status&) {}}) {}

absl::StatusOr<std::unique_ptr<RouteCore>> RouteCoordinator::Load(StoredFold& fold) {
  auto core = std::make_unique<RouteCore>();
  VARVE_RETURN_IF_ERROR(fold.ForEach(
      [&core](std::string_view key, std::string_view value) { return core->Load(key, value); }));
  noted_version_.reset();
  if (parts_.view.brokers().size() > 1) unknown_leases_until_ = parts_.clock.Now() + kGrantedLease;
  // The former leader may have failed before every partition had its last change.
  if (core->policy_version() > 0) parts_.distribute(PoliciesOf(*core), nullptr);
  return core;
}

void RouteCoordinator::Stop() {
  lifetime_.End();
  timer_.Cancel();
  log_.Stop(MakeError(Reason::SHUTTING_DOWN, "the broker is stopping"));
}

void RouteCoordinator::Receive(NodeId from, pb::LinkCall call) {
  if (call.has_sync_routes()) return Sync(from, call.id(), call.sync_routes());
  // A repetition that was delayed for a whole term could undo a later change.
  if (call.leader_term() != partition_.leader_epoch().value())
    return Answer(from, call.id(), MakeError(Reason::LEADER_UNKNOWN, "the leader has changed"));
  Change(from, std::move(call));
}

void RouteCoordinator::Change(NodeId from, pb::LinkCall call) {
  struct Executed {
    absl::Status status;
    uint64_t version;
    std::optional<PolicySnapshot> policies = std::nullopt;
  };
  const uint64_t id = call.id();
  const size_t bytes = call.ByteSizeLong();
  log_.Ask<Executed>(
      bytes,
      [call = std::move(call)](RouteCore& core, const RouteCore::Times&) {
        const pb::RouteRequest& request = call.change_routes();
        const uint64_t before = core.policy_version();
        Executed executed{core.Execute(request), core.version()};
        if (request.has_set_policy() || request.has_delete_policy() ||
            core.policy_version() != before)
          executed.policies = PoliciesOf(core);
        return executed;
      },
      [this, from, id](absl::StatusOr<Executed> result) {
        if (!result.ok()) return Answer(from, id, result.status());
        // A request that wrote nothing may have been judged by a deposed leader.
        Confirm([this, from, id, executed = *std::move(result)](absl::Status leads) mutable {
          leads.Update(executed.status);
          if (!leads.ok()) return Answer(from, id, leads);
          if (std::exchange(noted_version_, executed.version) != executed.version)
            parts_.note_change();
          AwaitHolders({from, id, executed.version}, std::move(executed.policies));
        });
      });
}

void RouteCoordinator::AwaitHolders(const Waiting& change, std::optional<PolicySnapshot> policies) {
  if (!policies) {
    waiting_.insert(std::ranges::upper_bound(waiting_, change.version, {}, &Waiting::version),
                    change);
    return AnswerWaiting();
  }
  parts_.distribute(*std::move(policies),
                    lifetime_.Guard([this, change](const absl::Status& status) {
                      if (!status.ok()) return Answer(change.from, change.call, status);
                      AwaitHolders(change, std::nullopt);
                    }));
}

void RouteCoordinator::Sync(NodeId from, uint64_t call, const pb::LinkSyncRoutes& request) {
  std::erase_if(leases_,
                [now = parts_.clock.Now()](const auto& each) { return each.second.until <= now; });
  const auto lease = leases_.find(from);
  // This is a late repetition, or the broker has restarted with an earlier clock. It must not
  // extend a lease that it could never give up.
  if (lease != leases_.end() && call < lease->second.call)
    return Answer(from, call, MakeError(Reason::UNAVAILABLE, "a later call holds the lease"));
  if (lease != leases_.end() && call > lease->second.call) {
    lease->second.version = request.version();
    if (request.released()) leases_.erase(lease);
    AnswerWaiting();
  }
  log_.Ask<pb::RouteUpdate>(
      0,
      [this, from, call, version = request.version()](RouteCore& core,
                                                      const RouteCore::Times& times) {
        Lease& granted = leases_[from];
        if (granted.until <= times.now) granted.version = core.version();
        granted.call = std::max(granted.call, call);
        granted.until = times.now + kGrantedLease;
        granted.revoked = false;
        return core.UpdateFrom(version);
      },
      [this, from, call](absl::StatusOr<pb::RouteUpdate> result) {
        if (!result.ok()) return Answer(from, call, result.status());
        Confirm([this, from, call, update = *std::move(result)](const absl::Status& leads) mutable {
          Answer(from, call, leads, std::move(update));
        });
      });
}

void RouteCoordinator::Confirm(StatusDone done) {
  if (!lifetime_.ended()) partition_.ConfirmLeading(lifetime_.Guard(std::move(done)));
}

void RouteCoordinator::AnswerWaiting() {
  if (waiting_.empty()) return;
  const MonoTime now = parts_.clock.Now();
  std::erase_if(leases_, [now](const auto& lease) { return lease.second.until <= now; });
  uint64_t everywhere = std::numeric_limits<uint64_t>::max();
  for (auto& [node, lease] : leases_) {
    everywhere = std::min(everywhere, lease.version);
    if (lease.version >= waiting_.back().version || std::exchange(lease.revoked, true)) continue;
    pb::LinkPacket packet;
    packet.set_revoke_routes(true);
    parts_.send(node, std::move(packet));
  }
  for (const Waiting& one : std::exchange(waiting_, {})) {
    if (now >= unknown_leases_until_ && one.version <= everywhere) {
      Answer(one.from, one.call, absl::OkStatus());
    } else {
      waiting_.push_back(one);
    }
  }
  if (!waiting_.empty()) timer_.Arm(kLeaseCheckInterval, [this] { AnswerWaiting(); });
}

void RouteCoordinator::Answer(NodeId to, uint64_t call, const absl::Status& status,
                              pb::RouteUpdate update) {
  pb::LinkResult result;
  if (status.ok()) *result.mutable_routes() = std::move(update);
  parts_.send(to, ResultPacket(call, status, std::move(result)));
}

}  // namespace varve::server::queueing
