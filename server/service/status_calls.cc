// LocalService: what this broker says of itself, of its replicas, and of what is stuck.
#include <algorithm>
#include <charconv>
#include <map>
#include <mutex>
#include <set>
#include <utility>

#include "common/base/error.h"
#include "server/api/security.h"
#include "server/api/version.h"
#include "server/cluster/placement_conditions.h"
#include "server/cluster/rack_conditions.h"
#include "server/cluster/setting_notes.h"
#include "server/partition/missing_voters.h"
#include "server/service/gathering.h"
#include "server/service/listener_conditions.h"
#include "server/service/local_service.h"
#include "server/service/visibility.h"

namespace varve::server {
namespace {

constexpr uint32_t kMaxConditions = 1000;
constexpr uint32_t kMaxReplicasPerPage = 1000;
constexpr size_t kTopicsAtOnce = 1000;

// Calls `use` for each topic, in order of name, while it returns true.
void ForEachTopic(const Catalogue& catalogue, std::string after,
                  absl::FunctionRef<bool(const TopicRef&)> use) {
  for (;;) {
    const std::vector<TopicRef> page = catalogue.List(after, kTopicsAtOnce);
    if (page.empty()) return;
    for (const TopicRef& topic : page)
      if (!use(topic)) return;
    after = page.back()->name;
  }
}

DirectoryState StateOf(const BrokerSight& sight) {
  if (!sight.health.ok()) return DirectoryState::kFailed;
  if (!sight.room.ok()) return DirectoryState::kFull;
  return sight.disk_slow ? DirectoryState::kSlow : DirectoryState::kOk;
}

// Partitions all of whose replicas are on brokers that are not heard: nobody else speaks of them.
void AddAbandoned(const LocalServiceParts& parts, MonoTime now, std::vector<Condition>* out) {
  ForEachTopic(parts.catalogue, "", [&](const TopicRef& topic) {
    for (size_t i = 0; i < topic->partitions.size(); ++i) {
      const PartitionPlacement& placement = topic->partitions[i];
      MonoTime last_lost = parts.watch.started();
      bool heard = placement.OnNode(parts.self) != nullptr;
      for (const ReplicaId replica : placement.goal()) {
        heard = heard || parts.view.IsLive(replica.node);
        last_lost = std::max(last_lost, parts.view.LostSince(replica.node).value_or(last_lost));
      }
      if (heard || now - last_lost <= BrokerWatch::kSilencePatience) continue;
      std::string cause = "no broker that holds a replica responds:";
      for (const ReplicaId replica : placement.goal()) cause += StrCat(" node ", replica.node);
      out->push_back({ConditionCode::kLeaderless, now - last_lost, std::move(cause), NodeId{},
                      placement.group, topic->name, PartitionId(static_cast<uint32_t>(i)),
                      placement.nodes()});
    }
    return true;
  });
}

// Partitions without a leader whose replica here is not open, and so cannot report that itself.
void AddMissingReplicas(const LocalServiceParts& parts, std::vector<GroupId> open,
                        std::vector<Condition>* out) {
  constexpr int64_t kCreationPatienceMs = 10'000;
  // One of the open groups is the metadata.
  if (!parts.gate.open() || open.size() > parts.catalogue.CountReplicas(parts.self)) return;
  std::sort(open.begin(), open.end());
  ForEachTopic(parts.catalogue, "", [&](const TopicRef& topic) {
    for (const PartitionPlacement& placement : topic->partitions) {
      if (placement.OnNode(parts.self) == nullptr ||
          std::binary_search(open.begin(), open.end(), placement.group) ||
          parts.clock.Wall() - placement.created < kCreationPatienceMs)
        continue;
      if (const auto leader = parts.view.LeaderOf(placement.group);
          leader && parts.view.IsLive(leader->node))
        continue;
      out->push_back(
          {ConditionCode::kLeaderless, 0,
           StrCat(
               "node ", parts.self,
               " lacks its replica, which was in a former data directory or could not be created"),
           NodeId{}, placement.group});
    }
    return true;
  });
}

// The limit on conditions must not hide the cause behind its effect.
void DropLeaderlessOfLost(std::vector<Condition>* conditions) {
  std::set<GroupId> lost;
  for (const Condition& condition : *conditions)
    if (condition.code == ConditionCode::kReplicasLost) lost.insert(condition.group);
  std::erase_if(*conditions, [&](const Condition& condition) {
    return condition.code == ConditionCode::kLeaderless && lost.contains(condition.group);
  });
}

// A replica that is still being filled does not vote, so the leader does not call it out of sync.
void AddMissingVoters(const LocalServiceParts& parts, const Partition& partition,
                      std::vector<Condition>* out) {
  if (partition.group() == kMetadataGroup && partition.serving())
    AddTooFewMetadataVoters(partition.core().log().configuration(), parts.view, out);
  if (partition.serving())
    AddRackConditions(partition.group(), partition.core().log().configuration(), parts.catalogue,
                      parts.view, out);
  const VoterCount voters = CountVoters(partition, parts.catalogue, parts.view);
  if (voters.present >= voters.assigned || partition.VotersOutOfSync() > 0) return;
  out->push_back({ConditionCode::kUnderReplicated, 0,
                  StrCat(voters.present, " of ", voters.assigned,
                         " replicas in sync; the others are still being copied"),
                  NodeId{}, partition.group()});
}

// The leader sees only that the new replica makes no progress.
void ExplainPausedMove(const LocalServiceParts& parts, GroupId group, std::vector<Condition>* out) {
  if (out->empty() || !parts.host.throttle().settings().rebalance_control().paused) return;
  const auto at = parts.catalogue.FindPlacement(group);
  if (!at || !at->placement().rebalancing()) return;
  for (Condition& condition : *out) {
    const bool behind = condition.code == ConditionCode::kCatchingUp ||
                        condition.code == ConditionCode::kPlannedCopy;
    if (!behind || std::ranges::count(at->placement().moved_from, condition.node) > 0) continue;
    condition.code = ConditionCode::kPlannedCopy;
    condition.cause += "; its move is paused until 'varve cluster rebalance --resume'";
  }
}

// A repair ends the condition `damaged` within seconds, but the disk that has lost the data stays.
void AddRecentDamage(const LocalServiceParts& parts, std::vector<Condition>* out) {
  constexpr Nanos kReportedFor = 3600 * kSecond;  // as long as the alert VarveDamagedSegment fires
  const storage::ScrubStats stats = parts.directory.scrub_stats();
  const auto is_recent = [&](uint64_t count, MonoTime last) {
    return count > 0 && parts.clock.Now() - last < kReportedFor;
  };
  const bool refused = is_recent(stats.errors, stats.last_error);
  if (!refused && !is_recent(stats.damaged, stats.last_damaged)) return;
  const std::string what = refused
                               ? StrCat("the disk of node ", parts.self,
                                        " has refused to read stored data (", stats.errors)
                               : StrCat("data on the disk of node ", parts.self,
                                        " has failed its checksum or is missing (", stats.damaged);
  out->push_back({ConditionCode::kDamageFound,
                  parts.clock.Now() - std::max(stats.last_error, stats.last_damaged),
                  StrCat(what, " times since the start)"), parts.self, GroupId{}});
}

void AddPlannedRestarts(const LocalServiceParts& parts, std::vector<Condition>* out) {
  for (const BrokerInfo& broker : parts.view.brokers()) {
    if (parts.view.RestartStageOf(broker.node, parts.clock.Now()) != RestartStage::kAway) continue;
    out->push_back({ConditionCode::kPlannedRestart, 0,
                    StrCat("node ", broker.node, " announced a clean stop, and is not back yet"),
                    broker.node, GroupId{}});
  }
}

void NamePartitions(const Catalogue& catalogue, std::vector<Condition>* conditions) {
  std::multimap<GroupId, Condition*> unnamed;
  for (Condition& condition : *conditions)
    if (condition.group != kMetadataGroup && condition.topic.empty())
      unnamed.emplace(condition.group, &condition);
  if (unnamed.empty()) return;
  ForEachTopic(catalogue, "", [&](const TopicRef& topic) {
    for (size_t i = 0; i < topic->partitions.size(); ++i) {
      const auto [begin, end] = unnamed.equal_range(topic->partitions[i].group);
      for (auto at = begin; at != end; ++at) {
        at->second->topic = topic->name;
        at->second->partition = PartitionId(static_cast<uint32_t>(i));
      }
    }
    return true;
  });
}

// The most severe first, of those the oldest. The limit drops the conditions of partitions before
// those of brokers, which are their likely causes, and those of internal topics before the user's.
void SortAndLimit(uint32_t most, std::vector<Condition>& all) {
  const auto rank = [](const Condition& c) {
    return std::tuple(InfoOf(c.code).severity, -c.age, c.code, c.group, c.node);
  };
  if (all.size() > most) {
    std::ranges::stable_sort(all, {}, [&](const Condition& c) {
      return std::tuple(c.group != GroupId{}, InfoOf(c.code).severity, IsInternalTopic(c.topic),
                        rank(c));
    });
    all.erase(all.begin() + most, all.end());
  }
  std::ranges::stable_sort(all, {}, rank);
}

void Bound(uint32_t wanted, DescribeBrokerReply* reply) {
  for (Condition& condition : std::exchange(reply->conditions, {})) {
    const bool note = InfoOf(condition.code).severity == Severity::kNote;
    (note ? reply->notes : reply->conditions).push_back(std::move(condition));
  }
  reply->conditions_total = reply->conditions.size();
  const uint32_t most = wanted == 0 ? kMaxConditions : std::min(wanted, kMaxConditions);
  SortAndLimit(most, reply->conditions);
  SortAndLimit(most, reply->notes);
}

// "NAME/N": the next replica is partition N of that topic, or what comes after it.
absl::Status ReadToken(const std::string& token, std::string* topic, uint32_t* partition) {
  const size_t slash = token.find('/');
  const char* begin = token.data() + std::min(slash, token.size() - 1) + 1;
  const char* end = token.data() + token.size();
  if (slash != std::string::npos) {
    const auto [stop, error] = std::from_chars(begin, end, *partition);
    *topic = token.substr(0, slash);
    if (error == std::errc() && stop == end) return absl::OkStatus();
  }
  return MakeError(Reason::INVALID_REQUEST, "page_token does not come from a previous reply");
}

struct Wanted {
  TopicRef topic;
  uint32_t partition = 0;
};

// The replicas on `self` that the request asks for, as many as fit, and where to go on.
absl::StatusOr<std::vector<Wanted>> TakePage(const Catalogue& catalogue, NodeId self,
                                             const DescribePartitionsRequest& request,
                                             const Visibility& visible, std::string* next_token) {
  std::string first_topic = request.topic;
  uint32_t first_partition = 0;
  if (!request.page_token.empty())
    VARVE_RETURN_IF_ERROR(ReadToken(request.page_token, &first_topic, &first_partition));
  if (!request.topic.empty() && !catalogue.Find(request.topic)) return UnknownTopic(request.topic);
  const uint32_t size = request.page_size == 0 ? kMaxReplicasPerPage
                                               : std::min(request.page_size, kMaxReplicasPerPage);
  std::vector<Wanted> out;
  const auto take = [&](const TopicRef& topic) {
    if (!request.topic.empty() && topic->name != request.topic) return false;
    if (!visible.Topic(topic->name)) return true;
    uint32_t i = topic->name == first_topic ? first_partition : 0;
    for (; i < topic->partitions.size(); ++i) {
      if (!topic->partitions[i].MayBeOn(self)) continue;
      if (out.size() == size) {
        *next_token = StrCat(topic->name, "/", i);
        return false;
      }
      out.push_back({topic, i});
    }
    return true;
  };
  const TopicRef first = first_topic.empty() ? nullptr : catalogue.Find(first_topic);
  if (first == nullptr || take(first)) ForEachTopic(catalogue, first_topic, take);
  return out;
}

}  // namespace

void LocalService::DescribeBroker(RequestContext context, DescribeBrokerRequest request,
                                  Reply<DescribeBrokerReply> reply) {
  auto pending = Admit(context, Rpc::kDescribeBroker, request, std::move(reply));
  if (!pending) return;
  Examine([this, pending, most = request.max_conditions](DescribeBrokerReply found) {
    Bound(most, &found);
    NamePartitions(parts_.catalogue, &found.conditions);
    NamePartitions(parts_.catalogue, &found.notes);
    if (found.state != BrokerState::kServing || found.directory_state == DirectoryState::kFailed)
      found.served_groups.clear();
    pending->Answer(std::move(found));
  });
}

void LocalService::Examine(std::function<void(DescribeBrokerReply)> done) {
  parts_.look([this, done = std::move(done)](BrokerSight sight) {
    struct Gathered {
      std::mutex mutex;
      DescribeBrokerReply reply;
      std::vector<GroupId> open;
    };
    auto out = std::make_shared<Gathered>();
    out->reply = DescribeSelf(sight);
    out->reply.conditions = parts_.watch.Look(sight);
    AddRecentDamage(parts_, &out->reply.conditions);
    AddPlannedRestarts(parts_, &out->reply.conditions);
    if (const Controller* controller = parts_.controller()) {
      controller->AddUpgradeConditions(&out->reply.conditions);
      std::ranges::move(controller->DescribeLostReplicas(),
                        std::back_inserter(out->reply.conditions));
      controller->AddRepairConditions(&out->reply.conditions);
    }
    const bool somebody_silent = std::any_of(sight.peers.begin(), sight.peers.end(),
                                             [](const auto& peer) { return !peer.live; });
    // This comes first: once the replicas are assigned, the partitions report them as missing.
    if (out->reply.controller == parts_.self) {
      AddPlacementConditions(parts_.catalogue, parts_.view, parts_.clock.Wall(),
                             &out->reply.conditions);
      AddSettingNotes(parts_.catalogue, &out->reply.conditions);
      AddMissingExternalListeners(parts_.view.brokers(), &out->reply.conditions);
    }
    parts_.host.ForEach(
        [this, out](Partition& partition) {
          std::vector<Condition> conditions;
          partition.AddConditions(&conditions);
          AddMissingVoters(parts_, partition, &conditions);
          ExplainPausedMove(parts_, partition.group(), &conditions);
          std::lock_guard lock(out->mutex);
          out->open.push_back(partition.group());
          if (ServesWithMajority(partition, parts_.view))
            out->reply.served_groups.push_back(partition.group());
          std::ranges::move(conditions, std::back_inserter(out->reply.conditions));
        },
        [this, out, done, somebody_silent] {
          if (somebody_silent) AddAbandoned(parts_, parts_.clock.Now(), &out->reply.conditions);
          AddMissingReplicas(parts_, std::move(out->open), &out->reply.conditions);
          DropLeaderlessOfLost(&out->reply.conditions);
          done(std::move(out->reply));
        });
  });
}

DescribeBrokerReply LocalService::DescribeSelf(const BrokerSight& sight) const {
  DescribeBrokerReply out;
  const storage::DirectoryIdentity& identity = parts_.directory.identity();
  out.node = parts_.self;
  out.cluster = parts_.cluster;
  out.directory = identity.directory;
  out.version = kVersion;
  out.address = parts_.advertised_address;
  const Security* security = parts_.gate.security();
  out.plaintext_passwords = security != nullptr && security->allows_plaintext_passwords();
  if (security != nullptr) {
    out.external_policy = security->external_policy();
    out.main_policy = security->main_policy();
  }
  if (const auto self = parts_.view.FindBroker(parts_.self)) {
    out.address = self->client_address;
    out.peer_address = self->peer_address;
  }
  out.state = parts_.gate.closed()                                    ? BrokerState::kStopping
              : parts_.gate.open() && parts_.gate.CheckCurrent().ok() ? BrokerState::kServing
                                                                      : BrokerState::kStarting;
  out.uptime = parts_.clock.Now() - parts_.watch.started();
  out.process_epoch = parts_.directory.process_epoch();
  if (const auto leader = parts_.view.LeaderOf(kMetadataGroup)) out.controller = leader->node;
  for (const storage::LogStats& log : parts_.directory.log_stats()) {
    out.replicas += log.group >= kFirstTopicGroup ? 1 : 0;
    out.data_bytes += log.bytes;
  }
  const auto leaders = parts_.view.LeaderCounts();
  if (const auto mine = leaders.find(parts_.self); mine != leaders.end())
    out.leaders = mine->second;
  out.directory_state = StateOf(sight);
  for (const raft::PeerState& peer : sight.peers) {
    PeerBroker& to = out.peers.emplace_back();
    to.node = peer.node;
    to.live = peer.live;
    to.process_epoch = peer.process_epoch;
    to.clock_ahead_ms = peer.clock_ahead_ms;
    if (peer.last_heard) to.silent = parts_.clock.Now() - *peer.last_heard;
    if (const auto known = parts_.view.FindBroker(peer.node)) {
      to.address = known->client_address;
      to.peer_address = known->peer_address;
    }
  }
  return out;
}

void LocalService::DescribePartitions(RequestContext context, DescribePartitionsRequest request,
                                      Reply<DescribePartitionsReply> reply) {
  auto pending = Admit(context, Rpc::kDescribePartitions, request, std::move(reply));
  if (!pending) return;
  DescribePartitionsReply out;
  out.node = parts_.self;
  if (request.metadata) {
    return parts_.host.With(kMetadataGroup, [pending, out](Partition* partition) mutable {
      if (partition != nullptr) out.partitions.push_back(partition->Describe({}));
      pending->Answer(std::move(out));
    });
  }
  const absl::StatusOr<std::vector<Wanted>> wanted =
      TakePage(parts_.catalogue, parts_.self, request, Visibility(parts_.gate, context),
               &out.next_page_token);
  if (!wanted.ok()) return pending->AnswerLater(wanted.status());
  if (wanted->empty()) return pending->AnswerLater(std::move(out));
  auto page = std::make_shared<Gathering<std::optional<PartitionStatus>>>(
      wanted->size(), [pending, out](std::vector<std::optional<PartitionStatus>> found) mutable {
        for (auto& each : found)
          if (each) out.partitions.push_back(*std::move(each));
        pending->Answer(std::move(out));
      });
  for (size_t i = 0; i < wanted->size(); ++i) {
    const Wanted& each = (*wanted)[i];
    const GroupId group = each.topic->partitions[each.partition].group;
    parts_.host.With(group, [page, i, each](Partition* partition) {
      if (partition == nullptr) return page->Set(i, std::nullopt);
      PartitionStatus status = partition->Describe(each.topic->partitions[each.partition].goal());
      status.topic = each.topic->name;
      status.partition = PartitionId(each.partition);
      page->Set(i, std::move(status));
    });
  }
}

}  // namespace varve::server
