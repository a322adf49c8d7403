// What this broker says of itself, of its replicas, and of what is stuck.
#include <algorithm>
#include <charconv>
#include <map>
#include <mutex>
#include <set>
#include <utility>

#include "common/base/error.h"
#include "server/api/message_fields.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/api/security.h"
#include "server/api/version.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/placement_conditions.h"
#include "server/cluster/rack_conditions.h"
#include "server/cluster/setting_notes.h"
#include "server/partition/missing_voters.h"
#include "server/service/admin_handlers.h"
#include "server/service/gathering.h"
#include "server/service/listener_conditions.h"
#include "server/service/visibility.h"
#include "varve/v1/cluster.pb.h"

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

const char* DirectoryStateName(const BrokerSight& sight) {
  if (!sight.health.ok()) return "failed";
  if (!sight.room.ok()) return "full";
  return sight.disk_slow ? "slow" : "ok";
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

using ConditionMessages = google::protobuf::RepeatedPtrField<v1::Condition>;

void WriteConditions(const Catalogue& catalogue, std::vector<Condition> conditions, uint32_t wanted,
                     ConditionMessages* list) {
  SortAndLimit(wanted == 0 ? kMaxConditions : std::min(wanted, kMaxConditions), conditions);
  NamePartitions(catalogue, &conditions);
  for (const Condition& in : conditions) {
    const ConditionInfo& info = InfoOf(in.code);
    v1::Condition* out = list->Add();
    out->set_code(std::string(info.name));
    out->set_severity(std::string(varve::NameOf(info.severity)));
    out->set_age_ms(ElapsedMs(in.age));
    out->set_cause(in.cause);
    out->set_advice(std::string(info.advice));
    out->set_node(in.node.value());
    out->set_group_id(in.group.value());
    out->set_topic(in.topic);
    out->set_partition(in.partition.value());
    for (const NodeId node : in.awaited) out->add_awaited_nodes(node.value());
  }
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
                                             const v1::DescribePartitionsRequest& request,
                                             const Visibility& visible, std::string* next_token) {
  std::string first_topic = request.topic();
  uint32_t first_partition = 0;
  if (!request.page_token().empty())
    VARVE_RETURN_IF_ERROR(ReadToken(request.page_token(), &first_topic, &first_partition));
  if (!request.topic().empty() && !catalogue.Find(request.topic()))
    return UnknownTopic(request.topic());
  const uint32_t size = request.page_size() == 0
                            ? kMaxReplicasPerPage
                            : std::min(request.page_size(), kMaxReplicasPerPage);
  std::vector<Wanted> out;
  const auto take = [&](const TopicRef& topic) {
    if (!request.topic().empty() && topic->name != request.topic()) return false;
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

void WritePolicies(const Security* security, uint32_t level, v1::DescribeBrokerReply* out) {
  out->set_plaintext_passwords(security != nullptr && security->allows_plaintext_passwords());
  if (const auto external = security != nullptr ? security->external_policy() : std::nullopt) {
    out->mutable_external_policy()->set_requires_login(external->requires_login);
    out->mutable_external_policy()->set_requires_tls(external->requires_tls);
    out->mutable_external_policy()->set_requires_certificate(external->requires_certificate);
  }
  const MainPolicy main = security != nullptr ? security->main_policy() : MainPolicy();
  v1::MainListenerPolicy& policy = *out->mutable_main_policy();
  policy.set_authentication(std::string(NameOf(main.mode)));
  policy.set_anonymous_rights(std::string(NameOf(main.anonymous_rights)));
  policy.set_requires_tls(main.transport.requires_tls);
  policy.set_requires_certificate(main.transport.requires_certificate);
  policy.set_loopback_only(main.transport.loopback_only);
  const bool demands_secret =
      level >= kFeatureLevel13 && main.anonymous_rights != AnonymousRights::kAll;
  policy.set_open_peer_port(main.transport.open_peer_port && !demands_secret);
}

void WritePeer(const LocalServiceParts& parts, const raft::PeerState& peer, v1::PeerBroker* out) {
  out->set_node(peer.node.value());
  if (const auto known = parts.view.FindBroker(peer.node)) {
    out->set_address(known->client_address);
    out->set_peer_address(known->peer_address);
  }
  out->set_live(peer.live);
  if (!peer.last_heard) return;
  out->set_heard(true);
  out->set_silent_ms(ElapsedMs(parts.clock.Now() - *peer.last_heard));
  out->set_process_epoch(peer.process_epoch);
  out->set_clock_ahead_ms(peer.clock_ahead_ms);
}

bool IsServing(const Gate& gate) {
  return !gate.closed() && gate.open() && gate.CheckCurrent().ok();
}

// Fills all but the conditions and the served groups.
v1::DescribeBrokerReply DescribeSelf(const LocalServiceParts& parts, const BrokerSight& sight) {
  v1::DescribeBrokerReply out;
  out.set_node(parts.self.value());
  out.set_cluster_id(std::string(parts.cluster.view()));
  out.set_directory_id(std::string(parts.directory.identity().directory.view()));
  out.set_version(std::string(kVersion));
  out.set_address(parts.advertised_address);
  WritePolicies(parts.gate.security(), parts.catalogue.feature_level(), &out);
  if (const auto self = parts.view.FindBroker(parts.self)) {
    out.set_address(self->client_address);
    out.set_peer_address(self->peer_address);
  }
  out.set_state(IsServing(parts.gate) ? "serving" : parts.gate.closed() ? "stopping" : "starting");
  out.set_uptime_ms(ElapsedMs(parts.clock.Now() - parts.watch.started()));
  out.set_process_epoch(parts.directory.process_epoch());
  if (const auto leader = parts.view.LeaderOf(kMetadataGroup))
    out.set_controller_node(leader->node.value());
  for (const storage::LogStats& log : parts.directory.log_stats()) {
    if (log.group >= kFirstTopicGroup) out.set_replicas(out.replicas() + 1);
    out.set_data_bytes(out.data_bytes() + log.bytes);
  }
  const auto leaders = parts.view.LeaderCounts();
  if (const auto mine = leaders.find(parts.self); mine != leaders.end())
    out.set_leaders(mine->second);
  out.set_directory_state(DirectoryStateName(sight));
  for (const raft::PeerState& peer : sight.peers) WritePeer(parts, peer, out.add_peers());
  return out;
}

struct Examination {
  v1::DescribeBrokerReply reply;
  std::vector<Condition> conditions;  // with the notes, and not yet in the reply
};

// `done` runs on a shard.
void Examine(const LocalServiceParts& parts, std::function<void(Examination)> done) {
  parts.look([&parts, done = std::move(done)](BrokerSight sight) {
    struct Gathered : Examination {
      std::mutex mutex;
      std::vector<GroupId> open;
    };
    auto out = std::make_shared<Gathered>();
    out->reply = DescribeSelf(parts, sight);
    out->conditions = parts.watch.Look(sight);
    AddRecentDamage(parts, &out->conditions);
    AddPlannedRestarts(parts, &out->conditions);
    if (const Controller* controller = parts.controller()) {
      controller->AddUpgradeConditions(&out->conditions);
      controller->AddSettingConditions(&out->conditions);
      std::ranges::move(controller->DescribeLostReplicas(), std::back_inserter(out->conditions));
      controller->AddRepairConditions(&out->conditions);
    }
    const bool somebody_silent = std::any_of(sight.peers.begin(), sight.peers.end(),
                                             [](const auto& peer) { return !peer.live; });
    // This comes first: once the replicas are assigned, the partitions report them as missing.
    if (out->reply.controller_node() == parts.self.value()) {
      AddPlacementConditions(parts.catalogue, parts.view, parts.clock.Wall(), &out->conditions);
      AddSettingNotes(parts.catalogue, &out->conditions);
      AddMissingExternalListeners(parts.view.brokers(), &out->conditions);
    }
    parts.host.ForEach(
        [&parts, out, serves = IsServing(parts.gate) && sight.health.ok()](Partition& partition) {
          std::vector<Condition> conditions;
          partition.AddConditions(&conditions);
          AddMissingVoters(parts, partition, &conditions);
          ExplainPausedMove(parts, partition.group(), &conditions);
          std::lock_guard lock(out->mutex);
          out->open.push_back(partition.group());
          if (ServesWithMajority(partition, parts.view) && serves)
            out->reply.add_served_groups(partition.group().value());
          std::ranges::move(conditions, std::back_inserter(out->conditions));
        },
        [&parts, out, done, somebody_silent] {
          if (somebody_silent) AddAbandoned(parts, parts.clock.Now(), &out->conditions);
          AddMissingReplicas(parts, std::move(out->open), &out->conditions);
          DropLeaderlessOfLost(&out->conditions);
          done({std::move(out->reply), std::move(out->conditions)});
        });
  });
}

void DescribeBroker(const LocalServiceParts& parts, const RequestContext& /*context*/,
                    const v1::DescribeBrokerRequest& request,
                    const PendingRef<v1::DescribeBrokerReply>& pending) {
  Examine(parts, [&parts, pending, most = request.max_conditions()](Examination found) {
    std::vector<Condition> faults, notes;
    for (Condition& one : found.conditions)
      (InfoOf(one.code).severity == Severity::kNote ? notes : faults).push_back(std::move(one));
    found.reply.set_conditions_total(faults.size());
    WriteConditions(parts.catalogue, std::move(faults), most, found.reply.mutable_conditions());
    WriteConditions(parts.catalogue, std::move(notes), most, found.reply.mutable_notes());
    pending->Answer(std::move(found.reply));
  });
}

void DescribePartitions(const LocalServiceParts& parts, const RequestContext& context,
                        const v1::DescribePartitionsRequest& request,
                        const PendingRef<v1::DescribePartitionsReply>& pending) {
  v1::DescribePartitionsReply out;
  out.set_node(parts.self.value());
  if (request.metadata()) {
    return parts.host.With(kMetadataGroup, [pending, out](Partition* partition) mutable {
      if (partition != nullptr) *out.add_partitions() = partition->Describe({});
      pending->Answer(std::move(out));
    });
  }
  const absl::StatusOr<std::vector<Wanted>> wanted =
      TakePage(parts.catalogue, parts.self, request, Visibility(parts.gate, context),
               out.mutable_next_page_token());
  if (!wanted.ok()) return pending->AnswerLater(wanted.status());
  if (wanted->empty()) return pending->AnswerLater(std::move(out));
  using Found = std::optional<v1::PartitionStatus>;
  auto page = std::make_shared<Gathering<Found>>(wanted->size(),
                                                 [pending, out](std::vector<Found> found) mutable {
                                                   for (Found& each : found)
                                                     if (each)
                                                       *out.add_partitions() = *std::move(each);
                                                   pending->Answer(std::move(out));
                                                 });
  for (size_t i = 0; i < wanted->size(); ++i) {
    const Wanted& each = (*wanted)[i];
    const GroupId group = each.topic->partitions[each.partition].group;
    parts.host.With(group, [page, i, each](Partition* partition) {
      if (partition == nullptr) return page->Set(i, std::nullopt);
      v1::PartitionStatus status =
          partition->Describe(each.topic->partitions[each.partition].goal());
      status.set_topic(each.topic->name);
      status.set_partition(each.partition);
      page->Set(i, std::move(status));
    });
  }
}

}  // namespace

void LocalService::FindConditions(std::function<void(const std::vector<Condition>&)> done) {
  Examine(parts_, [done = std::move(done)](const Examination& found) { done(found.conditions); });
}

void AddStatusCalls(AdminHandlers& handlers) {
  handlers.Add(Rpc::kDescribeBroker, DescribeBroker, kOfCluster);
  handlers.Add(Rpc::kDescribePartitions, DescribePartitions, [](const auto& request) {
    static constexpr Rights kOfMetadata = {.cluster = Operation::kDescribe};
    RequestScope scope = PageScope(request.page_token()).AddTopic(request.topic());
    if (request.metadata()) scope.rights = &kOfMetadata;
    return AdminRequest(request, std::move(scope));
  });
}

}  // namespace varve::server
