#include "server/cluster/broker_watch.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"

namespace varve::server {

BrokerWatch::BrokerWatch(NodeId self, const Clock& clock)
    : self_(self), clock_(clock), started_(clock.Now()) {
  // Nobody is a member from the beginning; the first look says when that ended.
  since_[{ConditionCode::kNotJoined, self}] = started_;
}

std::optional<int64_t> ClockOffMs(const std::vector<raft::PeerState>& peers) {
  std::vector<int64_t> ahead = {0};
  for (const raft::PeerState& peer : peers)
    if (peer.live) ahead.push_back(peer.clock_ahead_ms);
  if (ahead.size() < 3) return std::nullopt;
  std::sort(ahead.begin(), ahead.end());
  const size_t middle = ahead.size() / 2;
  const int64_t median =
      ahead.size() % 2 == 1 ? ahead[middle] : (ahead[middle - 1] + ahead[middle]) / 2;
  return -median;
}

void JudgeDiskSpace(uint64_t free_bytes, uint64_t total_bytes,
                    absl::FunctionRef<uint64_t()> log_bytes, BrokerSight* sight) {
  // A large disk that mostly holds other files is no reason for an early warning.
  constexpr uint64_t kAmpleBytes = uint64_t{10} << 30;
  if (total_bytes == 0) return;
  const double share = static_cast<double>(free_bytes) / static_cast<double>(total_bytes);
  if (share >= 0.15) return;
  std::string cause =
      StrCat(static_cast<int>(100 * share), " % of the data directory's disk is free (",
             free_bytes >> 20, " of ", total_bytes >> 20, " MiB)");
  if (share < 0.05) {
    sight->disk_nearly_full = std::move(cause);
  } else if (free_bytes < kAmpleBytes || free_bytes < log_bytes()) {
    sight->disk_filling = std::move(cause);
  }
}

// With the age of what is known by itself; the rest is 0.
std::vector<Condition> BrokerWatch::Judge(const BrokerSight& sight, MonoTime now) const {
  std::vector<Condition> out;
  const auto add = [&](ConditionCode code, std::string cause) {
    out.push_back({code, 0, std::move(cause), self_, GroupId{}});
  };
  const auto add_if_caused = [&](ConditionCode code, const std::string& cause) {
    if (!cause.empty()) add(code, cause);
  };
  if (!sight.health.ok()) add(ConditionCode::kDiskFailed, std::string(MessageOf(sight.health)));
  if (!sight.room.ok() && sight.health.ok())
    add(ConditionCode::kDiskFull, std::string(MessageOf(sight.room)));
  if (sight.room.ok()) add_if_caused(ConditionCode::kDiskNearlyFull, sight.disk_nearly_full);
  if (sight.room.ok()) add_if_caused(ConditionCode::kDiskFilling, sight.disk_filling);
  if (sight.not_joined.empty()) add_if_caused(ConditionCode::kNotReady, sight.not_ready);
  if (sight.disk_slow) add(ConditionCode::kDiskSlow, "a read, write or sync does not come back");
  add_if_caused(ConditionCode::kNotJoined, sight.not_joined);
  add_if_caused(ConditionCode::kClockOff, sight.clock_off);
  add_if_caused(ConditionCode::kDeletionPaused, sight.deletion_pause);
  add_if_caused(ConditionCode::kCertificateExpiresToday, sight.certificate_expires_today);
  add_if_caused(ConditionCode::kCertificateExpiring, sight.certificate_expiring);
  add_if_caused(ConditionCode::kCertificateNotReloaded, sight.certificate_not_reloaded);
  add_if_caused(ConditionCode::kAdminPasswordDiffers, sight.admin_password_differs);
  add_if_caused(ConditionCode::kBackupFailing, sight.backup_failing);
  add_if_caused(ConditionCode::kBackupLate, sight.backup_late);
  add_if_caused(ConditionCode::kBackupDamaged, sight.backup_damaged);
  add_if_caused(ConditionCode::kBackupUnverified, sight.backup_unverified);
  add_if_caused(ConditionCode::kArchiveFailing, sight.archive_failing);
  add_if_caused(ConditionCode::kMirrorStopped, sight.mirror_stopped);
  add_if_caused(ConditionCode::kMirrorBehind, sight.mirror_behind);
  add_if_caused(ConditionCode::kMirrorIncomplete, sight.mirror_incomplete);
  for (const raft::PeerState& peer : sight.peers) {
    if (const auto relay = sight.relays.find(peer.node); peer.live && relay != sight.relays.end())
      out.push_back(
          {ConditionCode::kLinkRelayed, 0,
           StrCat("node ", self_, " reaches node ", peer.node, " through node ", relay->second),
           peer.node, GroupId{}});
    if (peer.live) continue;
    const Nanos silent = now - std::max(started_, peer.last_heard.value_or(started_));
    if (silent <= kSilencePatience) continue;
    out.push_back({ConditionCode::kBrokerUnreachable, silent,
                   StrCat("node ", self_,
                          peer.last_heard ? " gets no heartbeats from node "
                                          : " has never had a heartbeat from node ",
                          peer.node),
                   peer.node, GroupId{}});
  }
  return out;
}

void BrokerWatch::Count(const std::vector<Condition>& conditions) {
  std::map<ConditionCode, uint64_t> counts;
  for (const Condition& condition : conditions) ++counts[condition.code];
  std::lock_guard lock(mutex_);
  counts_ = std::move(counts);
}

std::map<ConditionCode, uint64_t> BrokerWatch::counts() {
  std::lock_guard lock(mutex_);
  return counts_;
}

std::vector<Condition> BrokerWatch::Look(const BrokerSight& sight) {
  const MonoTime now = clock_.Now();
  std::vector<Condition> out = Judge(sight, now);
  std::lock_guard lock(mutex_);
  std::map<Key, MonoTime> still;
  for (Condition& condition : out) {
    const Key key{condition.code, condition.node};
    const auto known = since_.find(key);
    const MonoTime since = known == since_.end() ? now : known->second;
    still[key] = since;
    if (condition.age == 0) condition.age = now - since;
  }
  since_ = std::move(still);
  return out;
}

}  // namespace varve::server
