#include "tests/sim/cluster/monitor.h"

#include <algorithm>

#include "server/cluster/catalogue.h"
#include "server/cluster/readiness.h"
#include "tests/sim/cluster/storm.h"

namespace varve::clustersim {
namespace {

// The stated time begins when a broker notices that its peers are unresponsive.
constexpr Nanos kMostStaleness = server::Readiness::kPatience + 3 * kSecond;
// A broker that starts is ready once it knows the controller, and receives what it has missed next.
constexpr Nanos kFirstCatchUp = kSecond;

}  // namespace

void Monitor::Look() {
  if (!controller_lost_) CheckMetadata();
  for (auto& [node, before] : small_disks_)
    if (world_.Serves(node)) CheckDisk(node, before);
}

void Monitor::SetControllerLost(bool lost) {
  controller_lost_ = lost;
  revisions_.clear();
  required_ = {};
}

// Removed brokers count too, because clients may still reach them.
void Monitor::CheckMetadata() {
  while (!revisions_.empty() && world_.Now() - revisions_.front().first > kMostStaleness) {
    required_ = revisions_.front().second;
    revisions_.pop_front();
  }
  for (size_t node = 0; node < world_.cluster.size(); ++node) {
    if (!world_.Serves(node)) {
      starting_at_[node] = world_.Now();
      continue;
    }
    server::Broker& broker = world_.cluster.node(node).broker();
    const Index revision = broker.catalogue().revision();
    if (revision > (revisions_.empty() ? required_ : revisions_.back().second))
      revisions_.emplace_back(world_.Now(), revision);
    if (revision < required_ && broker.serving() &&
        world_.Now() > starting_at_[node] + kFirstCatchUp)
      world_.oracle.Violate("broker ", node + 1, " is ready with revision ", revision,
                            " of the metadata, and another one has had revision ", required_,
                            " for over ", kMostStaleness / kSecond, " s");
  }
}

std::map<GroupId, uint64_t> Monitor::LogBytes(size_t node) {
  std::map<GroupId, uint64_t> out;
  for (const storage::LogStats& log : world_.cluster.node(node).broker().directory().log_stats())
    out[log.group] = log.bytes;
  return out;
}

void Monitor::ShrinkDisk(size_t node, uint64_t percent) {
  if (!world_.Serves(node)) return;
  SimFileSystem& disk = world_.cluster.node(node).disk();
  const uint64_t capacity = disk.used_bytes() * 100 / percent;
  disk.SetCapacity(capacity);
  small_disks_[node] = {capacity, disk.used_bytes(), LogBytes(node)};
}

void Monitor::GrowAllDisks() {
  for (const auto& [node, before] : std::exchange(small_disks_, {}))
    world_.cluster.node(node).disk().SetCapacity(Storm::kRoomyDisk);
}

// On disks as small as these, a quarter must stay free for the queues. Clients and the journal also
// take space, so the replicas that came and went must explain the excess by themselves.
void Monitor::CheckDisk(size_t node, SmallDisk& before) {
  const uint64_t limit = before.capacity * 3 / 4;
  const uint64_t used = world_.cluster.node(node).disk().used_bytes();
  const std::map<GroupId, uint64_t> now = LogBytes(node);
  // The controller may use the space that other files have freed before the first move.
  const auto same_group = [](const auto& a, const auto& b) { return a.first == b.first; };
  if (std::ranges::equal(now, before.log_bytes, same_group))
    before.used = std::min(before.used, used);
  if (used <= limit || before.used > limit) return;
  uint64_t by_moves = before.used;
  for (const auto& [group, bytes] : now) by_moves += before.log_bytes.contains(group) ? 0 : bytes;
  for (const auto& [group, bytes] : before.log_bytes) by_moves -= now.contains(group) ? 0 : bytes;
  if (by_moves > limit)
    world_.oracle.Violate("moves took the disk of broker ", node + 1, " from ", before.used, " to ",
                          by_moves, " of ", before.capacity, " bytes");
}

}  // namespace varve::clustersim
