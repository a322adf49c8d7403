#include "tests/sim/cluster/judge.h"

#include <algorithm>
#include <set>

#include "common/base/crc32c.h"
#include "common/record/record_batch.h"
#include "server/cluster/catalogue.h"
#include "server/controller/leader_balance.h"
#include "tests/sim/cluster/committed_reader.h"
#include "tests/sim/cluster/rebalance_check.h"
#include "tests/sim/raft/core_view.h"

namespace varve::clustersim {

const server::Broker& Judge::AnyBroker() {
  return world_.cluster.node(world_.Members().front()).broker();
}

Judge::Replicas Judge::Gather() {
  Replicas out;
  for (const size_t i : world_.Members()) {
    if (!world_.Serves(i)) continue;
    world_.cluster.node(i).broker().partitions().ForEach([&out, i](server::Partition& partition) {
      const storage::PartitionLog& log = partition.log();
      raftsim::ReplicaState core;
      raftsim::ReadState(partition.core(), &core);
      out[partition.group()].push_back(
          {i, partition.commit_index(), log.end().last_index, partition.foldable_index(),
           log.start().index, core.term, partition.leader(), partition.serving(),
           !partition.suspicion().ok() || !log.damaged_ranges().empty(),
           core.uncommitted_bytes + core.inflight + core.pending});
    });
  }
  world_.cluster.scheduler.RunFor(kMillisecond);
  for (auto& [group, replicas] : out)
    std::sort(replicas.begin(), replicas.end(),
              [](const Replica& a, const Replica& b) { return a.node < b.node; });
  return out;
}

std::map<GroupId, std::vector<size_t>> Judge::Expected() {
  std::map<GroupId, std::vector<size_t>> out;
  for (const size_t i : world_.Members()) out[kMetadataGroup].push_back(i);
  for (const server::TopicRef& topic : AnyBroker().catalogue().List("", 1000))
    for (const server::PartitionPlacement& placement : topic->partitions)
      for (const server::PlacedReplica& placed : placement.replicas)
        out[placement.group].push_back(placed.replica.node.value() - 1);
  for (auto& [group, nodes] : out) std::sort(nodes.begin(), nodes.end());
  return out;
}

std::string Judge::UnsettledGroup(GroupId group, const std::vector<size_t>& expected,
                                  const std::vector<Replica>& found) {
  const auto told = StrCat("group ", group, ": ");
  std::vector<size_t> nodes;
  size_t serving = 0;
  NodeId leader;
  for (const Replica& replica : found) {
    nodes.push_back(replica.node);
    if (replica.suspect) return StrCat(told, "broker ", replica.node + 1, " is suspect");
    if (!replica.serves) continue;
    ++serving;
    leader = world_.cluster.node(replica.node).id();
  }
  if (nodes != expected)
    return StrCat(told, nodes.size(), " replicas are here, not ", expected.size());
  if (serving != 1) return StrCat(told, serving, " replicas serve");
  for (const Replica& replica : found) {
    if (replica.leader != leader)
      return StrCat(told, "broker ", replica.node + 1, " follows ", replica.leader, ", not ",
                    leader);
    if (replica.commit != found[0].commit || replica.end != found[0].commit ||
        replica.foldable != found[0].commit)
      return StrCat(told, "broker ", replica.node + 1, " ends at ", replica.end, ", has committed ",
                    replica.commit, " and may fold ", replica.foldable, "; broker ",
                    found[0].node + 1, " has committed ", found[0].commit);
  }
  for (const size_t i : world_.Members()) {
    const auto known = world_.cluster.node(i).broker().cluster_view().LeaderOf(group);
    if (!known || known->node != leader)
      return StrCat(told, "broker ", i + 1, " does not know that ", leader, " leads, but takes ",
                    known ? known->node : NodeId{}, " for the leader");
  }
  return "";
}

std::optional<v1::RebalanceReply> Judge::AskForPlan() {
  const auto controller = world_.cluster.Controller();
  if (!controller) return std::nullopt;
  auto plan = world_.cluster.Ask(*controller, server::kRebalanceCall,
                                 server::RebalanceRequestOf({.dry_run = true}));
  return plan.ok() ? std::optional(*std::move(plan)) : std::nullopt;
}

// Empty when the leaders of each topic are spread evenly and no replica is about to move.
std::string Judge::Unbalanced() {
  const MonoTime asked = world_.Now();
  const auto plan = AskForPlan();
  if (!plan) return "the controller shows no plan";
  // Moves wait for the same load reports as the plan, even if their callers have given up.
  if (world_.Now() - asked >= 100 * kMillisecond) return "the controller has held back requests";
  const server::Broker& broker = AnyBroker();
  std::set<NodeId> live;
  for (const size_t i : world_.Members()) live.insert(world_.cluster.node(i).id());
  const auto controller = world_.cluster.Controller();
  if (!controller) return "there is no controller";
  const server::ClusterView& view = world_.cluster.node(*controller).broker().cluster_view();
  for (const auto& [node, hold] : view.LeadershipHolds(world_.Now())) {
    // Leaders must not move during the checks that follow.
    if (hold.until - world_.Now() < 10 * kSecond) return StrCat("node ", node, " will lead again");
    live.erase(node);
  }
  for (const server::TopicRef& topic : broker.catalogue().List("", 1000)) {
    std::vector<server::LedPartition> led;
    for (const server::PartitionPlacement& placement : topic->partitions) {
      if (!placement.leaving.empty()) return StrCat("group ", placement.group, " moves");
      const auto leader = broker.cluster_view().LeaderOf(placement.group);
      if (!leader) return StrCat("group ", placement.group, " has no leader");
      led.push_back({placement.group, leader->node, {}});
      for (const server::PlacedReplica& placed : placement.replicas)
        led.back().nodes.push_back(placed.replica.node);
      const auto may_lead = [&](NodeId node) { return live.contains(node); };
      if (!may_lead(leader->node) && std::ranges::any_of(led.back().nodes, may_lead))
        return StrCat("group ", placement.group, " is led by a broker that keeps failing");
    }
    if (!HasBusyLeaders(*plan) && !server::BalanceTopic(led, live).empty())
      return StrCat("the leaders of topic ", topic->name, " are spread unevenly");
  }
  return world_.options.node.rebalance.automatic ? PendingRebalance(broker, *plan, live) : "";
}

std::string Judge::Unsettled() {
  if (world_.under_way() > 0) return StrCat(world_.under_way(), " requests are under way");
  if (std::string outstanding = world_.Outstanding(); !outstanding.empty()) return outstanding;
  for (const size_t i : world_.Members())
    if (!world_.Serves(i))
      return StrCat("broker ", i + 1,
                    " does not serve: ", MessageOf(world_.cluster.node(i).failure()),
                    "; it waits for ", world_.cluster.node(i).waits_for());
  // Until then leaders may be handed over.
  for (const size_t i : world_.Members())
    if (!world_.cluster.node(i).broker().partitions().clock_watch().AdmitData().ok())
      return StrCat("broker ", i + 1, " doubts its clock");
  std::set<std::string> wanted;
  for (const auto& [name, topic] : world_.topics) {
    if (topic.state == KnownTopic::State::kExists) wanted.insert(name);
    if (topic.state == KnownTopic::State::kWanted || topic.state == KnownTopic::State::kUnwanted)
      return StrCat("topic ", name, " is neither made nor gone");
  }
  for (const size_t i : world_.Members()) {
    std::set<std::string> known;
    for (const auto& topic : world_.cluster.node(i).broker().catalogue().List("", 1000))
      if (!server::IsInternalTopic(topic->name)) known.insert(topic->name);
    if (known != wanted)
      return StrCat("broker ", i + 1, " knows ", known.size(), " topics, not the ", wanted.size(),
                    " that there are");
  }
  const auto expected = Expected();
  Replicas found = Gather();
  for (const auto& [group, nodes] : expected)
    if (std::string why = UnsettledGroup(group, nodes, found[group]); !why.empty()) return why;
  for (const auto& [group, replicas] : found)
    if (!expected.contains(group) && !replicas.empty())
      return StrCat("group ", group, " is not of any topic, and on broker ", replicas[0].node + 1);
  return world_.options.steps.empty() ? Unbalanced() : "";
}

// What operators are shown.
std::string Judge::Conditions() {
  std::string out;
  for (const size_t i : world_.Members()) {
    if (!world_.cluster.node(i).ready()) continue;
    world_.cluster.node(i).broker().partitions().ForEach([&out, i](server::Partition& partition) {
      std::vector<server::Condition> said;
      partition.AddConditions(&said);
      for (const server::Condition& condition : said)
        out += StrCat("\n    broker ", i + 1, ", group ", partition.group(), ": ",
                      InfoOf(condition.code).name, " for ", condition.age / kSecond,
                      " s: ", condition.cause);
    });
  }
  world_.cluster.scheduler.RunFor(kMillisecond);
  return out;
}

bool Judge::AwaitSettled(Nanos limit) {
  constexpr Nanos kBehindLastRecord = 10 * kSecond;
  MonoTime end = world_.Now() + limit;
  std::string why = "nobody looked";
  while (world_.Now() < end && !world_.oracle.broken()) {
    const uint64_t given = world_.group.distinct();
    world_.cluster.scheduler.RunFor(100 * kMillisecond);
    if (world_.group.distinct() > given) end = std::max(end, world_.Now() + kBehindLastRecord);
    storm_.Revive();
    why = Unsettled();
    if (why.empty()) return true;
  }
  if (!world_.oracle.broken())
    world_.oracle.Violate("no faults for ", limit / kSecond,
                          " s, and the cluster has not settled: ", why, Conditions());
  return false;
}

void Judge::CheckCalm() {
  const auto plan = AskForPlan();
  Replicas before = Gather();
  const std::map<GroupId, uint64_t> messages = checker_.Messages();
  const MonoTime began = world_.Now();
  world_.cluster.scheduler.RunFor(8 * kSecond);
  const Replicas after = Gather();
  if (plan && HasBusyLeaders(*plan))
    std::erase_if(before, [&](const auto& item) {
      return checker_.TransferredSince(item.first, began - kSecond);
    });
  // A stall that is reported this early began before the idle time, and its leaders hand over.
  const MonoTime earlier_stalls_end = began + world_.options.node.directory.stall_after;
  std::erase_if(before, [&](const auto& item) {
    const std::optional<MonoTime> slow = checker_.LastSlowDisk(item.first);
    return slow && *slow >= began && *slow < earlier_stalls_end;
  });
  CheckSilence(before, after, messages);
  // Longer than any sync interval: whatever was reserved lies in segments, or was given back.
  for (const size_t i : world_.Members())
    if (const size_t dirty = world_.cluster.node(i).broker().directory().dirty_bytes(); dirty > 0)
      world_.oracle.Violate("broker ", i + 1, " counts ", dirty, " dirty bytes while it rests");
  for (const auto& [group, replicas] : before) {
    const auto at = after.find(group);
    if (at == after.end() || at->second.size() != replicas.size()) {
      world_.oracle.Violate("replicas of group ", group, " came or went while nothing happened");
      continue;
    }
    for (size_t i = 0; i < replicas.size(); ++i)
      if (replicas[i].term != at->second[i].term)
        world_.oracle.Violate("group ", group, ": broker ", replicas[i].node + 1,
                              " went from term ", replicas[i].term, " to ", at->second[i].term,
                              " while nothing happened: first ", replicas[i].leader, " led, then ",
                              at->second[i].leader);
  }
  CheckCounters();
}

// Groups to which something was written have their reasons.
void Judge::CheckSilence(const Replicas& before, const Replicas& after,
                         const std::map<GroupId, uint64_t>& messages_before) {
  constexpr uint64_t kUnderWay = 20;  // when the silence began, at most
  const std::map<GroupId, uint64_t> messages = checker_.Messages();
  for (const auto& [group, sent] : messages_before) {
    const auto from = before.find(group), to = after.find(group);
    const auto now = messages.find(group);
    if (from == before.end() || to == after.end() || now == messages.end()) continue;
    const bool written = from->second.front().end != to->second.front().end;
    // The leader of a queue partition confirms its leadership for each session heartbeat.
    if (world_.options.queues && group < kFirstTopicGroup) continue;
    if (!written && now->second > sent + kUnderWay)
      world_.oracle.Violate("L4: group ", group, " sent ", now->second - sent,
                            " messages besides heartbeats while nothing happened");
  }
}

// Brokers write now and then by themselves, but no counter of a core is above zero for ever.
void Judge::CheckCounters() {
  std::map<std::pair<GroupId, size_t>, uint64_t> least;
  for (int looks = 0; looks < 20 && !world_.oracle.broken(); ++looks) {
    bool all_zero = true;
    for (const auto& [group, replicas] : Gather()) {
      for (const Replica& replica : replicas) {
        const auto at = least.try_emplace({group, replica.node}, replica.under_way).first;
        at->second = std::min(at->second, replica.under_way);
        all_zero = all_zero && at->second == 0;
      }
    }
    if (all_zero) return;
    world_.cluster.scheduler.RunFor(100 * kMillisecond);
  }
  for (const auto& [at, under_way] : least)
    if (under_way > 0)
      world_.oracle.Violate("I18: the core of group ", at.first, " on broker ", at.second + 1,
                            " counts ", under_way, " as under way while it rests");
}

void Judge::CheckFullDisks() {
  const std::vector<Place> places = world_.Places();
  if (places.empty()) return;
  const Place& place = places.front();
  const server::Broker& any = AnyBroker();
  const auto group = any.catalogue().FindGroup(place.topic, place.partition);
  const auto leader = group.ok() ? any.cluster_view().LeaderOf(*group) : std::nullopt;
  if (!leader) return;
  const std::vector<size_t> replicas = Expected()[*group];
  std::vector<size_t> followers = replicas;
  std::erase(followers, leader->node.value() - 1);
  std::optional<MonoTime> full;
  size_t late = 0;
  MonoTime last = world_.acknowledged_at[place];
  const MonoTime end = world_.Now() + 10 * kSecond;
  while (world_.Now() < end && (!full || world_.Now() < *full + 3 * kSecond)) {
    // The controller may move a replica off its full disk, and the new one completes a majority.
    if (Expected()[*group] != replicas) break;
    bool all = true;
    for (const size_t i : followers) {
      SimFileSystem& disk = world_.cluster.node(i).disk();
      disk.SetCapacity(disk.used_bytes());  // whatever was freed is taken by others
      all = all && !world_.cluster.node(i).broker().directory().AdmitData().ok();
    }
    if (all && !full) full = world_.Now();
    world_.Produce(place);
    world_.cluster.scheduler.RunFor(20 * kMillisecond);
    const MonoTime newest = world_.acknowledged_at[place];
    if (std::exchange(last, newest) != newest && full && newest > *full + kSecond) ++late;
  }
  // A new leader may take some before it has heard of its followers.
  if (late > 10)
    world_.oracle.Violate("the disks of both followers of ", place.topic, "/", place.partition,
                          " are full, and ", late,
                          " batches were acknowledged over a second later");
  for (const size_t i : followers) world_.cluster.node(i).disk().SetCapacity(Storm::kRoomyDisk);
}

void Judge::CheckSurvives(size_t without) {
  storm_.Strike(without);
  world_.acknowledged_at.clear();
  world_.Work();
  const std::vector<Place> places = world_.Places();
  // Topics that are deleted meanwhile take none.
  const auto done = [&] {
    return std::all_of(places.begin(), places.end(), [&](const Place& place) {
      return world_.acknowledged_at.contains(place) ||
             world_.topics.at(place.topic).state != KnownTopic::State::kExists;
    });
  };
  // Writers choose at random: so long that hardly ever one is not chosen at all.
  const Nanos limit = 20 * kSecond + 30 * world_.options.think * static_cast<Nanos>(places.size());
  const MonoTime end = world_.Now() + limit;
  while (world_.Now() < end && !world_.oracle.broken() && !done())
    world_.cluster.scheduler.RunFor(100 * kMillisecond);
  if (!done())
    world_.oracle.Violate("without broker ", without + 1, " some of ", places.size(),
                          " partitions took no write for ", limit / kSecond, " s");
  world_.Rest();
  server::SimNode& node = world_.cluster.node(without);
  if (node.frozen()) node.Thaw();
  if (!node.running()) node.Start();
  storm_.End();
}

void Judge::ShowBatch(const Place& place, const Entry& entry, Offset log_start) {
  const auto view = RecordBatchView::Parse(entry.payload());
  if (!view.ok())
    return world_.oracle.Violate("a batch does not parse: ", MessageOf(view.status()));
  RecordBatchReader reader(*view);
  // The records below the log start may have been erased. CheckLogStarts checks that start.
  Offset offset = std::clamp(log_start, entry.header.base_offset, entry.header.next_offset());
  while (const RecordView* record = reader.Next()) {
    if (record->offset >= log_start && record->offset != std::exchange(offset, offset + 1))
      return world_.oracle.Violate("a batch lacks the record before offset ", record->offset);
    world_.oracle.Found(place, record->offset, record->value.value_or(""));
  }
  if (offset != entry.header.next_offset())
    world_.oracle.Violate("a batch ends at offset ", offset, " and its entry at ",
                          entry.header.next_offset());
}

void Judge::ReadLog(size_t i, GroupId group, const std::optional<Place>& place) {
  struct Reading {
    bool done = false, begins = true, compacted = false;
    Index next;
    Offset start, end;
  };
  auto at = std::make_shared<Reading>();
  server::PartitionHost& host = world_.cluster.node(i).broker().partitions();
  const auto show = [this, i, at, place](absl::StatusOr<storage::ReadResult> read) {
    at->done = true;
    if (!read.ok())
      return world_.oracle.Violate("broker ", i + 1,
                                   " cannot read its log: ", MessageOf(read.status()));
    for (const Entry& entry : read->entries) {
      // The log start may lie within its first entry, or above it.
      if (at->begins) at->end = std::min(at->start, entry.header.base_offset);
      at->begins = false;
      if (entry.header.first_index != at->next || entry.header.base_offset != at->end)
        world_.oracle.Violate("broker ", i + 1, ": entry ", entry.header.first_index, " at offset ",
                              entry.header.base_offset, " where ", at->next, " at offset ", at->end,
                              " ought to be");
      if (!at->compacted && entry.header.base_offset >= at->start)
        checker_.Compare(i, entry.header, Crc32c(entry.payload()));
      if (place && entry.header.kind == EntryKind::kData) ShowBatch(*place, entry, at->start);
      at->next = entry.header.last_index + 1;
      at->end = entry.header.next_offset();
    }
  };
  bool more = true;
  bool first = true;
  while (more && !world_.oracle.broken()) {
    at->done = false;
    host.With(group, [&](server::Partition* partition) {
      more = partition != nullptr;
      at->done = !more;
      if (!more) return;
      if (std::exchange(first, false)) {
        at->next = partition->log().start().index;
        at->start = partition->log().start().offset;
        at->end = at->start;
        at->compacted = partition->log().consistent_from() > Index{};
      }
      more = at->next <= partition->foldable_index();
      at->done = !more;
      if (more) partition->ReadCommitted(at->next, 1 << 20, show);
    });
    if (!world_.cluster.scheduler.RunUntil([&] { return at->done; }, 30 * kSecond))
      return world_.oracle.Violate("a read of broker ", i + 1, "'s log is never answered");
  }
  if (place && !world_.oracle.broken()) world_.oracle.CheckComplete(*place, at->start, at->end);
}

// The oracle has the records of these, markers and aborted ones would be strangers to it.
bool Judge::IsJudgedByOffset(const std::string& topic) const {
  const auto at = world_.topics.find(topic);
  return at != world_.topics.end() && !at->second.transactional && !at->second.dead_letters &&
         !at->second.indexed;
}

void Judge::CheckGroup() {
  if (world_.has_group() && !world_.group.IsThrough(world_.Places()))
    world_.oracle.Violate("there are records that no member of the group was given");
}

void Judge::CheckTransactions() {
  if (world_.options.transactional_writers == 0) return;
  CommittedReader reader(world_);
  const MonoTime end = world_.Now() + 60 * kSecond;
  while (!reader.at_end() && world_.Now() < end && !world_.oracle.broken()) {
    reader.Act();
    world_.cluster.scheduler.RunFor(10 * kMillisecond);
  }
  if (!reader.at_end() && !world_.oracle.broken())
    world_.oracle.Violate("readers of committed records do not get to the end of some partition");
  // What the reader has asked for and not heard of is answered in the meantime.
  world_.cluster.scheduler.RunUntil([&] { return world_.under_way() == 0; }, 10 * kSecond);
  if (!world_.oracle.broken()) world_.transactions.CheckComplete();
}

// Also of the internal and transactional logs, whose records the oracle does not have.
void Judge::CheckLogStarts() {
  for (const size_t i : world_.Members()) {
    server::Broker& broker = world_.cluster.node(i).broker();
    for (const server::TopicRef& topic : broker.catalogue().List("", 1000)) {
      for (uint32_t p = 0; p < topic->partitions.size(); ++p) {
        broker.partitions().With(
            topic->partitions[p].group,
            [&oracle = world_.oracle,
             place = Place{topic->name, PartitionId(p)}](server::Partition* replica) {
              if (replica != nullptr) oracle.CheckStart(place, replica->log().start().offset);
            });
      }
    }
  }
  world_.cluster.scheduler.RunFor(kMillisecond);
}

void Judge::CompareLogs() {
  CheckLogStarts();
  std::map<GroupId, Place> places;
  for (const server::TopicRef& topic : AnyBroker().catalogue().List("", 1000))
    for (size_t p = 0; p < topic->partitions.size() && IsJudgedByOffset(topic->name); ++p)
      places[topic->partitions[p].group] = {topic->name, PartitionId(static_cast<uint32_t>(p))};
  for (const auto& [group, nodes] : Expected()) {
    const auto at = places.find(group);
    for (const size_t node : nodes)
      ReadLog(node, group, at == places.end() ? std::nullopt : std::optional<Place>(at->second));
  }
}

}  // namespace varve::clustersim
