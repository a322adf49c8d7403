#include "tests/sim/cluster/storm.h"

#include <algorithm>

namespace varve::clustersim {
namespace {

std::vector<std::string> FilesOfBroker(SimFileSystem& disk) {
  std::vector<std::string> directories = {"data"}, files;
  while (!directories.empty()) {
    const std::string directory = std::move(directories.back());
    directories.pop_back();
    const auto entries = disk.List(directory);
    if (!entries.ok()) continue;
    for (const DirectoryEntry& entry : *entries)
      (entry.is_directory ? directories : files).push_back(JoinPath(directory, entry.name));
  }
  return files;
}

}  // namespace

Storm::Storm(World& world)
    : world_(world),
      random_(SeededRandom(world.options.seed ^ 0x5707)),
      victim_(random_->Below(world.options.brokers)),
      next_(world.Now()) {}

Nanos Storm::Below(Nanos most) {
  return static_cast<Nanos>(random_->Below(static_cast<uint64_t>(most)));
}

void Storm::Until(Nanos most, size_t node, std::function<void()> finish) {
  busy_.insert(node);
  most *= world_.options.fault_stretch;
  // Short ones are likely: they meet with what the last one left.
  const Nanos span = random_->OneIn(2) ? Below(most) : Below(most / 8);
  active_.push_back({world_.Now() + span, node, std::move(finish)});
}

FaultKind Storm::Draw() {
  uint64_t sum = 0;
  for (const uint32_t weight : world_.options.weights) sum += weight;
  uint64_t at = random_->Below(sum);
  size_t kind = 0;
  while (at >= world_.options.weights[kind]) at -= world_.options.weights[kind++];
  return static_cast<FaultKind>(kind);
}

void Storm::Step() {
  for (size_t i = 0; i < active_.size();) {
    if (active_[i].until > world_.Now()) {
      ++i;
      continue;
    }
    const Active over = std::move(active_[i]);
    active_.erase(active_.begin() + static_cast<std::ptrdiff_t>(i));
    busy_.erase(over.node);
    over.finish();
  }
  for (size_t i = 0; i < world_.cluster.size(); ++i)
    if (world_.Serves(i)) served_.insert(i);
  Revive();
  if (world_.options.fault_gap == 0 || world_.Now() < next_) return;
  next_ = world_.Now() + Below(2 * world_.options.fault_gap);
  const FaultKind kind = Draw();
  if (!Begin(kind)) return;
  ++counts_[static_cast<size_t>(kind)];
  world_.Note("fault", static_cast<uint64_t>(kind));
}

void Storm::End() {
  for (const Active& active : std::exchange(active_, {})) active.finish();
  busy_.clear();
  world_.cluster.network.Heal();
}

// The controller may take the former process of a wiped broker for one that lives.
void Storm::Revive() {
  if (world_.Now() < revived_ + 2 * kSecond) return;
  for (size_t i = 0; i < world_.cluster.size(); ++i) {
    server::SimNode& node = world_.cluster.node(i);
    if (!node.running() || node.failure().ok() || busy_.contains(i)) continue;
    revived_ = world_.Now();
    Crash(i, false);
    node.disk().ClearFaults();  // The start may need a bad sector.
    // What refuses to start with its damaged directory is given an empty one.
    if (world_.damaged == i && !wiped_) {
      wiped_ = true;
      node.Wipe();
    }
    node.Start();
  }
}

bool Storm::Begin(FaultKind kind) {
  switch (kind) {
    case FaultKind::kSlowNetwork:
      if (busy_.contains(kNoBroker)) return false;
      world_.cluster.network.SetDelay(kMillisecond, kMillisecond + Below(80 * kMillisecond));
      Until(4 * kSecond, kNoBroker, [this] {
        world_.cluster.network.SetDelay(world_.options.links.min_delay,
                                        world_.options.links.max_delay);
      });
      return true;
    case FaultKind::kBreakConnections: {
      const size_t one = random_->Below(world_.cluster.size());
      const size_t other =
          (one + 1 + random_->Below(world_.cluster.size() - 1)) % world_.cluster.size();
      world_.cluster.network.BreakConnections(world_.cluster.node(one).id(),
                                              world_.cluster.node(other).id());
      return true;
    }
    case FaultKind::kRing:
      return BeginRing();
    default:
      break;
  }
  const bool destroys =
      kind == FaultKind::kWipe || kind == FaultKind::kDamage || kind == FaultKind::kBadSector;
  const size_t node = destroys ? victim_ : random_->Below(world_.cluster.size());
  if (busy_.contains(node) || !world_.cluster.node(node).running()) return false;
  return BeginOnBroker(kind, node);
}

void Storm::Crash(size_t i, bool power_loss) {
  if (!served_.contains(i)) homeless_ = true;
  world_.Crash(i, power_loss);
}

// What a failing disk could not read may be given up soon after, and comes back from the others.
bool Storm::MayLoseData(size_t i) const {
  const bool readable = world_.failing.empty() && world_.Now() >= disk_replaced_ + 5 * kSecond;
  return !wiped_ && !homeless_ && world_.Serves(i) && served_.size() == world_.cluster.size() &&
         world_.formed && world_.growing.empty() && readable;
}

bool Storm::BeginOnBroker(FaultKind kind, size_t i) {
  server::SimNode& node = world_.cluster.node(i);
  switch (kind) {
    case FaultKind::kProcessCrash:
    case FaultKind::kPowerLoss:
      Crash(i, kind == FaultKind::kPowerLoss);
      Until(4 * kSecond, i, [&node] { node.Start(); });
      return true;
    case FaultKind::kCleanRestart:
      if (!node.ready()) return false;
      // On a full disk the journal keeps what segments have no room for.
      if (const absl::Status stopped = node.TryStop();
          !stopped.ok() && ReasonOf(stopped) != Reason::NO_SPACE)
        world_.oracle.Violate("broker ", i + 1, " does not stop: ", MessageOf(stopped));
      world_.Crash(i, false);
      Until(2 * kSecond, i, [&node] { node.Start(); });
      return true;
    case FaultKind::kFreeze:
      node.Freeze();
      world_.queues.OnFrozen(i, world_.Now());
      Until(5 * kSecond, i, [this, i, &node] {
        node.Thaw();
        world_.queues.OnThawed(i, world_.Now());
      });
      return true;
    case FaultKind::kClockStep: {
      const int64_t ahead = 100 + Below(random_->OneIn(4) ? 30LL * 86'400'000 : 5'000);
      node.StepWall(ahead);
      Until(5 * kSecond, i, [&node, ahead] { node.StepWall(-ahead); });
      return true;
    }
    case FaultKind::kWipe:
      if (!MayLoseData(i)) return false;
      wiped_ = true;
      world_.Crash(i, true);
      node.Wipe();
      Until(6 * kSecond, i, [&node] { node.Start(); });
      return true;
    case FaultKind::kDamage:
      if (!MayLoseData(i) || !IsWhole(i)) return false;
      world_.damaged = i;
      world_.Crash(i, random_->OneIn(2));
      Damage(node.disk());
      Until(2 * kSecond, i, [&node] { node.Start(); });
      return true;
    case FaultKind::kDiskStall:
    case FaultKind::kDiskFull:
    case FaultKind::kDiskError:
    case FaultKind::kReadErrors:
    case FaultKind::kBadSector:
    case FaultKind::kHangingReads:
      return BeginOnDisk(kind, i);
    default:
      return BeginOnLinks(kind, i);
  }
}

void Storm::Isolate(size_t i) { world_.cluster.Isolate(i); }

bool Storm::IsWhole(size_t i) {
  const auto damaged = std::make_shared<bool>(false);
  world_.cluster.node(i).broker().partitions().ForEach([damaged](server::Partition& partition) {
    *damaged = *damaged || !partition.suspicion().ok() || !partition.log().damaged_ranges().empty();
  });
  world_.cluster.scheduler.RunFor(kMillisecond);
  return !*damaged;
}

void Storm::Damage(SimFileSystem& disk) {
  const std::vector<std::string> files = FilesOfBroker(disk);
  if (files.empty()) return;
  const std::string& file = files[random_->Below(files.size())];
  const auto found = disk.Stat(file);
  const uint64_t bytes = found.ok() ? found->size : 0;
  const uint64_t way = random_->Below(3);
  world_.Note("damage", way);
  if (bytes == 0 || way == 0) {
    (void)disk.RemoveFile(file);
  } else if (way == 1) {
    (void)disk.TruncateDurable(file, random_->Below(bytes));
  } else {
    (void)disk.FlipBit(file, random_->Below(bytes), static_cast<unsigned>(random_->Below(8)));
  }
}

bool Storm::BeginOnLinks(FaultKind kind, size_t i) {
  sim::SimNetwork& network = world_.cluster.network;
  const NodeId node = world_.cluster.node(i).id();
  const auto mend = [this, &network, node] {
    for (const NodeId other : world_.cluster.Ids()) {
      if (other == node) continue;
      network.Mend(node, other);
      network.Mend(other, node);
    }
  };
  if (kind == FaultKind::kIsolate) {
    Isolate(i);
  } else {
    const NodeId other =
        world_.cluster
            .node((i + 1 + random_->Below(world_.cluster.size() - 1)) % world_.cluster.size())
            .id();
    if (kind == FaultKind::kOneWayCut) {
      network.Cut(node, other);
    } else {
      network.CutLane(node, other, random_->OneIn(2) ? raft::Lane::kControl : raft::Lane::kBulk);
    }
  }
  Until(5 * kSecond, i, mend);
  return true;
}

// Of any three brokers two hear each other, and never all three.
bool Storm::BeginRing() {
  sim::SimNetwork& network = world_.cluster.network;
  std::vector<NodeId> ring = world_.cluster.Ids();
  if (ring.size() < 4 || busy_.contains(kRing)) return false;
  for (size_t i = ring.size(); i > 1; --i) std::swap(ring[i - 1], ring[random_->Below(i)]);
  std::vector<std::pair<NodeId, NodeId>> strangers;
  for (size_t i = 0; i < ring.size(); ++i)
    for (size_t j = i + 2; j < ring.size(); ++j)
      if (i > 0 || j + 1 < ring.size()) strangers.emplace_back(ring[i], ring[j]);
  for (const auto& [one, other] : strangers) {
    network.Cut(one, other);
    network.Cut(other, one);
  }
  Until(5 * kSecond, kRing, [&network, strangers] {
    for (const auto& [one, other] : strangers) {
      network.Mend(one, other);
      network.Mend(other, one);
    }
  });
  return true;
}

bool Storm::BeginOnDisk(FaultKind kind, size_t i) {
  if (kind == FaultKind::kDiskError) return FailDisk(i);
  if (kind == FaultKind::kBadSector) return BreakSector(i);
  if (kind == FaultKind::kReadErrors || kind == FaultKind::kHangingReads)
    return DisturbReads(kind, i);
  SimFileSystem& disk = world_.cluster.node(i).disk();
  if (kind == FaultKind::kDiskFull) {
    // Little is written in the time: half of them are full at once.
    const uint64_t left = random_->Below(4 << 20);
    disk.SetCapacity(disk.used_bytes() + (left % 2 == 0 ? 0 : left));
    Until(4 * kSecond, i, [&disk] { disk.SetCapacity(kRoomyDisk); });
    return true;
  }
  SimFault stall;
  stall.kind = SimFault::Kind::kStall;
  stall.path_prefix = "data";
  stall.one_in = 1 + random_->Below(20);
  // While one executor waits, others run, wait and hold it up: the storm would never end.
  stall.count = 100;
  stall.stall = kMillisecond + Below(random_->OneIn(3) ? 2 * kSecond : 50 * kMillisecond);
  disk.AddFault(stall);
  Until(4 * kSecond, i, [&disk] { disk.ClearFaults(); });
  return true;
}

// The broker gives its disk up at the first error; who looks after it starts it again.
bool Storm::FailDisk(size_t i) {
  using Kind = SimFault::Kind;
  constexpr Kind kKinds[] = {Kind::kSyncError, Kind::kWriteError,     Kind::kShortWrite,
                             Kind::kReadError, Kind::kWriteBackError, Kind::kDirectorySyncError};
  server::SimNode& node = world_.cluster.node(i);
  if (!node.ready()) return false;  // its directory may not be made yet
  SimFault error;
  error.kind = kKinds[random_->Below(std::size(kKinds))];
  error.path_prefix = "data";
  error.one_in = 1 + random_->Below(20);
  node.disk().AddFault(error);
  world_.failing.insert(i);
  Until(4 * kSecond, i, [this, i, &node, power_loss = random_->OneIn(2)] {
    node.disk().ClearFaults();
    Crash(i, power_loss);
    world_.failing.erase(i);
    disk_replaced_ = world_.Now();
    node.Start();
  });
  return true;
}

bool Storm::DisturbReads(FaultKind kind, size_t i) {
  server::SimNode& node = world_.cluster.node(i);
  if (!node.ready()) return false;
  SimFault fault{.kind = SimFault::Kind::kReadError, .path_prefix = "data"};
  fault.one_in = 1 + random_->Below(3);
  if (kind == FaultKind::kHangingReads) {
    fault.kind = SimFault::Kind::kReadStall;
    fault.count = 1;  // The clients and the storm stand still during a stall.
    fault.stall = Below(5 * kSecond);
  } else {
    world_.failing.insert(i);
    world_.had_read_errors.insert(i);
  }
  node.disk().AddFault(fault);
  Until(4 * kSecond, i, [this, i, &node] {
    node.disk().ClearFaults();
    if (world_.failing.erase(i) > 0) disk_replaced_ = world_.Now();
  });
  return true;
}

bool Storm::BreakSector(size_t i) {
  if (!MayLoseData(i) || !IsWhole(i)) return false;
  SimFileSystem& disk = world_.cluster.node(i).disk();
  std::vector<std::string> files = FilesOfBroker(disk);
  std::erase_if(files, [](const std::string& path) { return !path.ends_with(".log"); });
  if (files.empty()) return false;
  const std::string& file = files[random_->Below(files.size())];
  const uint64_t bytes = disk.Stat(file).value_or(DirectoryEntry{}).size;
  if (bytes == 0) return false;
  world_.damaged = i;
  disk.AddFault(
      {.kind = SimFault::Kind::kReadError, .path_prefix = file, .bad_byte = random_->Below(bytes)});
  return true;
}

void Storm::Strike(size_t i) {
  server::SimNode& node = world_.cluster.node(i);
  switch (random_->Below(4)) {
    case 0:
      return node.Freeze();
    case 1:
      return Isolate(i);
    default:
      world_.Crash(i, random_->OneIn(2));
  }
}

}  // namespace varve::clustersim
