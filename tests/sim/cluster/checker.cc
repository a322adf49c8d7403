#include "tests/sim/cluster/checker.h"
#include "server/cluster/catalogue.h"
#include "server/partition/producers/state_keeper.h"
#include "storage/lost_entries.h"

#include <algorithm>
#include <set>

namespace varve::clustersim {

Checker::Checker(World& world) : world_(world) { raft::group_observer = this; }
Checker::~Checker() { raft::group_observer = nullptr; }

// --- At every step of a Raft group
// -----------------------------------------------------------------

void Checker::Tell(GroupId group, absl::FunctionRef<void(RaftChecks&)> tell) {
  damaged_ = damaged_ || world_.damaged.has_value();
  if (damaged_ || world_.oracle.broken() || gone_.contains(group)) return;
  RaftChecks& checks = raft_[group];
  tell(checks);
  if (!checks.violation().empty()) world_.oracle.Violate("group ", group, ": ", checks.violation());
}

// Whether some broker that serves knows of no such group.
bool Checker::IsGone(GroupId group) const {
  const auto has = [group](const server::TopicRef& topic) {
    return std::any_of(topic->partitions.begin(), topic->partitions.end(),
                       [group](const auto& partition) { return partition.group == group; });
  };
  for (size_t i = 0; i < world_.cluster.size(); ++i) {
    if (!world_.Serves(i)) continue;
    const auto topics = world_.cluster.node(i).broker().catalogue().List("", 1000);
    if (std::none_of(topics.begin(), topics.end(), has)) return true;
  }
  return false;
}

// A broker that starts with older metadata makes replicas of a deleted topic anew, and deletes them
// when it has read on.
void Checker::OnStart(GroupId group, const raft::Core& core) {
  if (group != kMetadataGroup && core.term() == Term{} && raft_.contains(group) && IsGone(group))
    gone_.insert(group);
  world_.events.OnStart(group, core);
  Tell(group, [&](RaftChecks& checks) { checks.OnStart(core); });
}

void Checker::OnInput(GroupId group, const raft::Core& core, const raft::Input& input) {
  if (std::holds_alternative<raft::Transfer>(input)) transferred_at_[group] = world_.Now();
  if (const auto* disk = std::get_if<raft::DiskSlow>(&input); disk != nullptr && disk->slow)
    slow_disk_at_[group] = world_.Now();
  Tell(group, [&](RaftChecks& checks) { checks.OnInput(core, input); });
}

void Checker::OnEffects(GroupId group, const raft::Core& core, const raft::Effects& effects) {
  Tell(group, [&](RaftChecks& checks) { checks.OnEffects(core, effects); });
  if (const std::string missing = world_.events.Missing(); !missing.empty())
    world_.oracle.Violate("an event is missing: ", missing);
  world_.events.OnStep(group, core);
}

void Checker::Finish() {
  for (const auto& [group, checks] : raft_)
    Tell(group, [](RaftChecks& of_group) { of_group.AtEnd(); });
}

void Checker::Excuse(GroupId group) {
  excused_.insert(group);
  gone_.insert(group);
}

bool Checker::TransferredSince(GroupId group, MonoTime since) const {
  const auto at = transferred_at_.find(group);
  return at != transferred_at_.end() && at->second >= since;
}

std::optional<MonoTime> Checker::LastSlowDisk(GroupId group) const {
  const auto at = slow_disk_at_.find(group);
  return at == slow_disk_at_.end() ? std::nullopt : std::optional(at->second);
}

uint64_t Checker::raft_steps() const {
  uint64_t sum = 0;
  for (const auto& [group, checks] : raft_) sum += checks.steps();
  return sum;
}

std::map<GroupId, uint64_t> Checker::Messages() const {
  std::map<GroupId, uint64_t> out;
  if (damaged_) return out;
  for (const auto& [group, checks] : raft_) out[group] = checks.messages();
  return out;
}

// --- Now and then
// ----------------------------------------------------------------------------------

void Checker::Look() {
  for (size_t i = 0; i < world_.cluster.size(); ++i) {
    server::SimNode& node = world_.cluster.node(i);
    if (!node.ready() || node.frozen()) continue;
    LookAtBroker(i);
    // An operator changes replication factors, which the partitions then follow one by one.
    if (world_.options.steps.empty()) LookAtPlacements(i);
    node.broker().partitions().ForEach(
        [this, i](server::Partition& partition) { LookAt(i, partition); });
  }
}

void Checker::LookAtBroker(size_t i) {
  server::Broker& broker = world_.cluster.node(i).broker();
  const ClusterId cluster = broker.directory().identity().cluster;
  if (!cluster_) cluster_ = cluster;
  if (*cluster_ != cluster)
    world_.oracle.Violate("broker ", i + 1, " is of cluster ", cluster.ToString(), ", not ",
                          cluster_->ToString());
  if (excused_.contains(kMetadataGroup)) return;
  const auto fold = broker.state_store().FindFold(kMetadataGroup);
  const auto hash =
      broker.state_store().HashFold(kMetadataGroup, storage::StateStore::Hashed::kContent);
  if (!fold.ok() || !*fold || !hash.ok()) return;
  const auto [at, added] = folds_.emplace((*fold)->position.applied, *hash);
  if (!added && at->second != *hash)
    world_.oracle.Violate("the metadata fold of broker ", i + 1, " at index ", at->first,
                          " differs from another broker's");
}

void Checker::LookAtPlacements(size_t i) {
  for (const server::TopicRef& topic : world_.cluster.node(i).broker().catalogue().List("", 1000)) {
    for (const server::PartitionPlacement& placement : topic->partitions) {
      std::set<NodeId> nodes;
      for (const ReplicaId& replica : placement.goal()) nodes.insert(replica.node);
      if (nodes.size() != topic->replication_factor)
        world_.oracle.Violate("group ", placement.group, " of topic ", topic->name, " is on ",
                              nodes.size(), " brokers, not ", topic->replication_factor);
    }
  }
}

void Checker::LookAt(size_t i, const server::Partition& partition) {
  if (excused_.contains(partition.group())) return;
  ++looks_;
  const raft::Core& core = partition.core();
  const NodeId node = world_.cluster.node(i).id();
  Group& group = groups_[partition.group()];
  if (core.role() == raft::Role::kLeader) {
    const auto [at, added] = group.leaders.emplace(core.term(), node);
    if (!added && at->second != node)
      world_.oracle.Violate("group ", partition.group(), " has two leaders of term ", core.term(),
                            ": ", at->second, " and ", node);
  }
  const Configurations& configurations = core.configurations();
  if (partition.group() == kMetadataGroup &&
      configurations.committed.configuration.voters.size() >= 3)
    world_.formed = true;
  if (core.role() == raft::Role::kLeader && partition.group() != kMetadataGroup) {
    // A voter that is away may have lost its data, and is to be replaced.
    const bool away = std::any_of(core.followers().begin(), core.followers().end(), [](auto& item) {
      return item.second.state != raft::ProgressState::kReplicate || item.second.ticks_silent > 15;
    });
    if (configurations.committed.configuration.voters.size() < 3 || away) {
      world_.growing.insert(partition.group());
    } else {
      world_.growing.erase(partition.group());
    }
  }
  const Index commit = core.commit_index();
  if (partition.log().commit_index() > commit)
    world_.oracle.Violate("group ", partition.group(), ": broker ", i + 1,
                          " has written down that index ", partition.log().commit_index(),
                          " is committed, and knows it of ", commit);
  // A suspect replica does not know any more what it had committed, and neither votes nor serves.
  const bool lost = world_.damaged == i && !partition.suspicion().ok();
  // A failed disk did not take what the core counts on; but what may be folded is in the log.
  const Index foldable = partition.foldable_index();
  if (!lost && foldable >= core.log().start().index &&
      partition.log().TermAt(foldable) != core.log().TermAt(foldable))
    world_.oracle.Violate("group ", partition.group(), ": broker ", i + 1, " may fold index ",
                          foldable, ", and its log has another entry there");
  if (const auto term = core.log().TermAt(commit); term && commit > Index{} && !lost) {
    const auto [at, added] =
        group.committed.emplace(commit, Committed{*term, core.high_watermark(), i});
    if (!added && (at->second.term != *term || at->second.high_watermark != core.high_watermark()))
      world_.oracle.Violate("group ", partition.group(), ": brokers ", at->second.node + 1, " and ",
                            i + 1, " have committed index ", commit, " with terms ",
                            at->second.term, " and ", *term, ", high watermarks ",
                            at->second.high_watermark, " and ", core.high_watermark());
  }
  LookAtState(i, partition);
  const auto& directory = world_.cluster.node(i).broker().directory().identity().directory;
  const auto [owner, added] =
      directories_.emplace(std::tuple(partition.group(), node, partition.self().epoch), directory);
  if (!added && owner->second != directory)
    world_.oracle.Violate("replica ", node, " of epoch ", partition.self().epoch, " of group ",
                          partition.group(), " is in a directory that is not the one it was in");
}

void Checker::LookAtState(size_t i, const server::Partition& partition) {
  const server::StateKeeper& state = partition.state();
  // What cannot be read is not folded either, until it is repaired.
  if (storage::IsReadFailure(state.failure()) && world_.had_read_errors.contains(i)) return;
  if (!state.failure().ok() && (world_.damaged == i || world_.failing.contains(i))) return;
  if (!state.failure().ok())
    return world_.oracle.Violate("broker ", i + 1, ": ", MessageOf(state.failure()));
  if (state.asleep()) return;
  const StateDigest& digest = state.items().digest();
  const auto [at, added] = groups_[partition.group()].states.emplace(state.folded(), digest);
  if (!added && at->second != digest)
    world_.oracle.Violate("group ", partition.group(), ": the producers that broker ", i + 1,
                          " remembers at index ", state.folded(), " (", digest.items,
                          ") are not those of another broker (", at->second.items, ")");
}

void Checker::Compare(size_t node, const EntryHeader& header, uint32_t payload_crc) {
  ++compared_;
  const auto [at, added] =
      groups_[header.group].entries.emplace(header.first_index, std::pair(header, payload_crc));
  if (!added && (at->second.first != header || at->second.second != payload_crc))
    world_.oracle.Violate("group ", header.group, ": the entry at index ", header.first_index,
                          " of broker ", node + 1, " differs from another replica's");
}

std::map<GroupId, Term> Checker::Terms() const {
  std::map<GroupId, Term> out;
  for (const auto& [id, group] : groups_)
    if (!group.leaders.empty()) out[id] = group.leaders.rbegin()->first;
  return out;
}

uint64_t Checker::elections() const {
  uint64_t sum = 0;
  for (const auto& [id, group] : groups_) sum += group.leaders.size();
  return sum;
}

}  // namespace varve::clustersim
