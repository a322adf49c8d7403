#include "server/controller/broker_membership.h"

#include <algorithm>
#include <iterator>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/base/limits.h"
#include "common/base/rack_name.h"
#include "server/cluster/membership.h"
#include "server/cluster/topic_settings.h"
#include "server/controller/broker_registration.h"
#include "server/controller/placement.h"
#include "server/controller/rebalancer.h"

namespace varve::server {
namespace {

constexpr EventKind kBrokerRegistered{"broker_registered", EventLevel::kInfo,
                                      "the controller recorded a broker"};
constexpr EventKind kMetadataVotersChanging{"metadata_voters_changing", EventLevel::kInfo,
                                            "the controller is changing the metadata's voters"};

// A learner that lacks no more entries than this has caught up.
constexpr uint64_t kCaughtUpEntries = 100;
// An older directory is still refused, since it holds a replica of the metadata.
constexpr size_t kMaxRetiredDirectories = 16;

void RetireDirectory(BrokerRecord* record) {
  std::vector<DirectoryId>& retired = record->retired_directories;
  retired.push_back(record->info.directory);
  if (retired.size() > kMaxRetiredDirectories) retired.erase(retired.begin());
}

absl::Status CheckJoiningBroker(const BrokerInfo& broker, uint32_t level, const ClusterView& view) {
  if (broker.node == NodeId{} || broker.directory.empty() || broker.peer_address.empty())
    return MakeError(Reason::INVALID_REQUEST,
                     "a join request requires a node id, a directory id and a peer address");
  if (!IsRackName(broker.rack) || !IsRackName(broker.machine))
    return MakeError(Reason::INVALID_REQUEST, "the name of a machine or a rack has at most ",
                     kMaxRackBytes, " printable ASCII characters");
  if (broker.max_feature_level < level)
    return MakeError(Reason::UNSUPPORTED_FEATURE, "the cluster is at feature level ", level,
                     ", and node ", broker.node, " supports only level ", broker.max_feature_level,
                     ": run a newer version");
  if (!view.FindBroker(broker.node) && view.brokers().size() >= limits::kMaxBrokers)
    return MakeError(Reason::INVALID_REQUEST, "node ", broker.node,
                     " cannot join, because the cluster has ", limits::kMaxBrokers,
                     " brokers, which is the limit");
  return absl::OkStatus();
}

std::string WhyVotersChange(const Configuration& now, const Configuration& next,
                            const MetadataMembers& wanted, const ClusterView& view) {
  for (const ReplicaId& voter : now.voters) {
    if (std::ranges::count(next.voters, voter) > 0) continue;
    const auto member = wanted.brokers.find(voter.node);
    const std::string broker = StrCat("broker ", voter.node);
    if (member == wanted.brokers.end()) return broker + " has left the cluster";
    if (member->second != voter.epoch) return broker + " has a new data directory";
    if (wanted.leaving.contains(voter.node))
      return broker + (view.LeavingFor(voter.node) ? " is being decommissioned" : " is dead");
  }
  if (next.voters.size() > now.voters.size()) return "more brokers have caught up";
  if (next.voters.size() < now.voters.size() && wanted.brokers.size() - wanted.leaving.size() < 5)
    return "fewer brokers remain";
  return "one rack holds too many of the voters";
}

Event VoterChangeEvent(const Configuration& now, const Configuration& next,
                       const MetadataMembers& wanted, const ClusterView& view) {
  Event event(kMetadataVotersChanging, WhyVotersChange(now, next, wanted, view));
  std::ranges::set_symmetric_difference(NodesOfReplicas(now.voters), NodesOfReplicas(next.voters),
                                        std::back_inserter(event.brokers));
  std::string voters;
  for (const ReplicaId& voter : next.voters)
    voters += StrCat(voters.empty() ? "" : ",", voter.node);
  return event.Field("voters", voters);
}

const char* WhyBrokerRegisters(const std::optional<BrokerInfo>& before, const BrokerInfo& now) {
  if (!before) return "it is new in the cluster";
  if (before->directory != now.directory) return "it has a new data directory";
  if (before->max_feature_level < now.max_feature_level) return "it runs a newer version";
  if (before->max_feature_level > now.max_feature_level) return "it runs an older version";
  if (before->rack != now.rack) return "its rack has changed";
  if (before->machine != now.machine)
    return before->machine.empty() ? "it has reported its machine"
                                   : "its machine has changed or has been restarted";
  // A broker joins before it opens its listeners.
  if (before->kafka_address.empty() && !now.kafka_address.empty())
    return "it has opened its Kafka listener";
  return "its addresses have changed";
}

}  // namespace

ReplicaEpoch BrokerMembership::EpochOf(NodeId node) const {
  const auto at = parts_.fold.brokers().find(node);
  if (at != parts_.fold.brokers().end()) return at->second.metadata_epoch;
  return node == parts_.options.self.node ? parts_.metadata.self().epoch : ReplicaEpoch(1);
}

// Those who leave get nothing new.
std::vector<NodeId> BrokerMembership::BrokersForReplicas(size_t wanted) const {
  std::vector<NodeId> all, live;
  for (const auto& [node, record] : parts_.fold.brokers())
    if (record.duty == BrokerDuty::kActive) all.push_back(node);
  // One that founds a cluster is not recorded yet.
  if (!parts_.fold.brokers().contains(parts_.options.self.node)) {
    all.push_back(parts_.options.self.node);
    std::sort(all.begin(), all.end());
  }
  if (wanted >= all.size()) return all;
  const auto is_live = [this](NodeId node) {
    return node == parts_.options.self.node || parts_.view.IsLive(node);
  };
  for (const NodeId node : all)
    if (is_live(node) && !parts_.view.InMaintenance(node)) live.push_back(node);
  // A partition that needs dead brokers still gets every live one, and so a majority if possible.
  // Racks come next, because the brokers of one rack may have been allowed to stop together.
  Racks racks;
  for (const auto& [node, record] : parts_.fold.brokers()) racks.Add(node, record.info.rack);
  const auto cost = [&](NodeId node) {
    return std::pair(!is_live(node), racks.CountBeside(node, live));
  };
  while (live.size() < wanted) live.push_back(std::ranges::min(AddedNodes(live, all), {}, cost));
  std::sort(live.begin(), live.end());
  return live;
}

// The only survivor of a disaster could not elect a leader together with the lost brokers.
// ReviewReplication adds the replicas when they are replaced.
uint32_t BrokerMembership::InitialReplication() const {
  const bool survivor = parts_.host.recovery_number() > 0 && BrokersForReplicas(1).size() == 1;
  return static_cast<uint32_t>(
      survivor ? 1 : std::min(BrokersForReplicas(SIZE_MAX).size(), kMaxDefaultReplicas));
}

uint32_t BrokerMembership::DefaultReplication() const {
  size_t brokers = BrokersForReplicas(SIZE_MAX).size();
  for (const NodeId seed : parts_.options.seeds)
    if (seed != parts_.options.self.node && !parts_.fold.brokers().contains(seed)) ++brokers;
  return static_cast<uint32_t>(std::min(brokers, kMaxDefaultReplicas));
}

// A member counts with the lower of what it registered and what its heartbeats say, so a broker
// that is down or was downgraded holds the level back. So does a broker whose join is in flight.
uint32_t BrokerMembership::CommonFeatureLevel() const {
  uint32_t level = parts_.options.addresses.max_feature_level;
  for (const auto& [node, record] : parts_.fold.brokers())
    if (node != parts_.options.self.node && record.duty != BrokerDuty::kLeft)
      level = std::min({level, record.info.max_feature_level, parts_.view.RunningLevel(node)});
  for (const auto& [node, join] : joins_) level = std::min(level, join.first.max_feature_level);
  return level;
}

BrokerInfo BrokerMembership::Storable(BrokerInfo broker) const {
  if (writer_.feature_level() < kFeatureLevel12) broker.machine.clear();
  return broker;
}

BrokerMembership::Done BrokerMembership::BeginRegistration(const BrokerInfo& broker, Done done) {
  ++registrations_;
  Event event(kBrokerRegistered, WhyBrokerRegisters(parts_.view.FindBroker(broker.node), broker));
  event.Broker(broker.node).Field("max_feature_level", broker.max_feature_level);
  if (!broker.rack.empty()) event.Field("rack", broker.rack);
  if (!broker.machine.empty()) event.Field("machine", broker.machine);
  auto finish = lifetime_.Guard([this, done = std::move(done)](absl::Status status) mutable {
    --registrations_;
    done(std::move(status));
  });
  return writer_.Announcing(std::move(event), std::move(finish));
}

// A broker that leads needs nobody to let it in.
void BrokerMembership::RegisterSelf() {
  const auto known = parts_.view.FindBroker(parts_.options.self.node);
  BrokerInfo self = Storable(parts_.options.addresses);
  self.node = parts_.options.self.node;
  self.directory = parts_.options.directory;
  if (known == self || changes_duty_) return;
  const auto at = parts_.fold.brokers().find(self.node);
  BrokerRecord record;
  if (at != parts_.fold.brokers().end()) record = at->second;
  record.info = std::move(self);
  record.metadata_epoch = parts_.metadata.self().epoch;
  if (at == parts_.fold.brokers().end()) record.joined = parts_.clock.Wall();
  writer_.ProposeBeforeServing({BrokerChange(record)},
                               BeginRegistration(record.info, [](const absl::Status&) {}));
}

// Only a new directory may take the place of the registered one.
absl::Status BrokerMembership::CheckDirectory(const JoinRequest& request) const {
  const BrokerInfo& broker = request.broker;
  const auto at = parts_.fold.brokers().find(broker.node);
  const BrokerRecord* record = at == parts_.fold.brokers().end() ? nullptr : &at->second;
  const bool same = record != nullptr && record->info.directory == broker.directory;
  if (same && record->duty == BrokerDuty::kLeft)
    return MakeError(Reason::BROKER_LEFT, "node ", broker.node, " left the cluster");
  if (record != nullptr && std::ranges::count(record->retired_directories, broker.directory) > 0)
    return RetiredDirectoryError(broker.node);
  if (request.metadata && request.metadata->recovery_number < parts_.host.recovery_number())
    VARVE_RETURN_IF_ERROR(recovery_.check_survivor(request));
  if (record == nullptr || same) return absl::OkStatus();
  if (request.metadata) return RetiredDirectoryError(broker.node);
  if (parts_.view.IsLive(broker.node) || broker.node == parts_.options.self.node)
    return MakeError(Reason::FOREIGN_DIRECTORY, "node ", broker.node,
                     " is a running broker with another data directory");
  return absl::OkStatus();
}

void BrokerMembership::Join(JoinRequest request, JoinDone done) {
  BrokerInfo& broker = request.broker;
  if (absl::Status status = parts_.log.CheckDeciding(); !status.ok()) {
    const auto leader = parts_.view.LeaderOf(kMetadataGroup);
    const auto known = leader ? parts_.view.FindBroker(leader->node) : std::nullopt;
    if (known) SetErrorDetail("leader_address", known->peer_address, &status);
    return done(std::move(status));
  }
  if (changes_duty_)
    return parts_.RetrySoon(this, lifetime_, &BrokerMembership::Join, std::move(request),
                            std::move(done));
  const uint32_t level = std::max(writer_.feature_level(), kLeastFeatureLevel);
  if (absl::Status status = CheckJoiningBroker(broker, level, parts_.view); !status.ok())
    return done(std::move(status));
  broker = Storable(std::move(broker));
  const auto at = parts_.fold.brokers().find(broker.node);
  BrokerRecord record;
  const bool known = at != parts_.fold.brokers().end();
  if (known) record = at->second;
  const bool same = known && record.info.directory == broker.directory;
  if (request.metadata && request.metadata->recovery_number < parts_.host.recovery_number() &&
      (same || !known))
    recovery_.note_survivor();
  if (absl::Status status = CheckDirectory(request); !status.ok()) return done(std::move(status));
  if (same && record.info == broker) return done(record.metadata_epoch);
  if (!same) {
    if (known) RetireDirectory(&record);
    record.joined = parts_.clock.Wall();
    record.metadata_epoch = known ? record.metadata_epoch + 1 : ReplicaEpoch(1);
    if (record.duty == BrokerDuty::kLeft) record.duty = BrokerDuty::kActive;
  }
  record.info = broker;
  const NodeId node = broker.node;
  joins_.emplace(node, std::pair(std::move(broker), std::move(done)));
  const auto finish = [this, node](const absl::Status& status) {
    if (!status.ok()) FailJoins(node, status);  // Otherwise ResolveJoins answers.
  };
  writer_.ProposeAndFold({BrokerChange(record)}, BeginRegistration(record.info, finish));
}

void BrokerMembership::FailJoins(NodeId node, const absl::Status& why) {
  std::vector<JoinDone> failed;
  while (auto join = joins_.extract(node)) failed.push_back(std::move(join.mapped().second));
  for (JoinDone& answer : failed) answer(why);
}

void BrokerMembership::ResolveJoins() {
  for (auto at = joins_.begin(); at != joins_.end();) {
    if (parts_.view.FindBroker(at->first) != at->second.first) {
      ++at;
      continue;
    }
    JoinDone done = std::move(at->second.second);
    const NodeId node = at->first;
    at = joins_.erase(at);
    done(EpochOf(node));
  }
}

void BrokerMembership::ReviewMetadataVoters(const Rebalancer& rebalancer) {
  const raft::Core& core = parts_.metadata.core();
  if (core.configurations().uncommitted) return;
  MetadataMembers wanted;
  wanted.leader = parts_.metadata.self();
  wanted.brokers[parts_.options.self.node] = parts_.metadata.self().epoch;
  for (const auto& [node, record] : parts_.fold.brokers()) {
    if (record.duty == BrokerDuty::kLeft || recovery_.is_missing(node)) continue;
    wanted.brokers[node] = record.metadata_epoch;
    if (record.duty == BrokerDuty::kLeaving) wanted.leaving.insert(node);
    wanted.racks.Add(node, record.info.rack);
  }
  wanted.brokers[parts_.options.self.node] = parts_.metadata.self().epoch;
  // A dead broker gives its vote to a live one, as long as three voters remain.
  for (const NodeId node : rebalancer.dead())
    if (rebalancer.enabled() && wanted.brokers.contains(node) &&
        wanted.brokers.size() - wanted.leaving.size() > 3)
      wanted.leaving.insert(node);
  wanted.ready = {parts_.metadata.self()};
  for (const auto& [id, follower] : core.followers())
    if (follower.state == raft::ProgressState::kReplicate && parts_.view.IsLive(id.node) &&
        follower.match + kCaughtUpEntries >= core.commit_index())
      wanted.ready.insert(id);
  const Configuration& now = core.log().configuration();
  // A learner in maintenance may have been allowed to stop, so it gets no vote that can wait.
  for (const ReplicaId& learner : now.learners)
    if (now.voters.size() >= 3 && parts_.view.InMaintenance(learner.node) && wanted.leaving.empty())
      wanted.ready.erase(learner);
  const std::optional<Configuration> next = NextMetadataMembers(now, wanted);
  if (!next) return;
  // A refused proposal is repeated at every review.
  if (next->voters != now.voters &&
      std::exchange(announced_voters_at_, core.commit_index()) != core.commit_index())
    parts_.view.events().Emit(VoterChangeEvent(now, *next, wanted, parts_.view));
  parts_.metadata.ProposeConfiguration(*next);
}

void BrokerMembership::Stop(const absl::Status& why) {
  for (auto& [node, join] : std::exchange(joins_, {})) join.second(why);
  lifetime_.Renew();
}

}  // namespace varve::server
