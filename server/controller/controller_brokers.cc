// Controller: the brokers, and the members of the metadata log.
#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/membership.h"
#include "server/controller/controller.h"

namespace varve::server {
namespace {

// How often the members are looked at while this broker leads.
constexpr Nanos kMembershipInterval = 250 * kMillisecond;
// How often the leader balancer gets the partitions' traffic, and when it may begin to act on it.
constexpr Nanos kTrafficInterval = 2 * kSecond;
constexpr Nanos kTrafficIntervalPerPartition = 100'000;
constexpr Nanos kLeastTrafficMeasurement = 15 * kSecond;
// A learner that lacks no more entries than this has caught up.
constexpr uint64_t kCaughtUpEntries = 100;

}  // namespace

bool Controller::registered() const {
  const auto known = view_.FindBroker(options_.self.node);
  return log_.alone() || (known && known->directory == options_.directory);
}

ReplicaEpoch Controller::EpochOf(NodeId node) const {
  const auto at = fold_.brokers().find(node);
  if (at != fold_.brokers().end()) return at->second.metadata_epoch;
  return node == options_.self.node ? metadata_.self().epoch : ReplicaEpoch(1);
}

// Those who leave get nothing new.
std::vector<NodeId> Controller::BrokersForReplicas(size_t wanted) const {
  std::vector<NodeId> all, live;
  for (const auto& [node, record] : fold_.brokers())
    if (record.duty == BrokerDuty::kActive) all.push_back(node);
  // One that founds a cluster is not recorded yet.
  if (!fold_.brokers().contains(options_.self.node)) {
    all.push_back(options_.self.node);
    std::sort(all.begin(), all.end());
  }
  if (wanted >= all.size()) return all;
  const auto is_live = [this](NodeId node) {
    return node == options_.self.node || view_.IsLive(node);
  };
  for (const NodeId node : all)
    if (is_live(node) && !view_.InMaintenance(node)) live.push_back(node);
  // A partition that needs dead brokers still gets every live one, and so a majority if possible.
  std::stable_partition(all.begin(), all.end(), is_live);
  for (const NodeId node : all)
    if (live.size() < wanted && std::find(live.begin(), live.end(), node) == live.end())
      live.push_back(node);
  std::sort(live.begin(), live.end());
  return live;
}

// The only survivor of a disaster could not elect a leader together with the lost brokers.
// ReviewReplication adds the replicas when they are replaced.
uint32_t Controller::InitialReplication() const {
  const bool survivor = host_.recovery_number() > 0 && BrokersForReplicas(1).size() == 1;
  return static_cast<uint32_t>(
      survivor ? 1 : std::min(BrokersForReplicas(SIZE_MAX).size(), kMaxDefaultReplicas));
}

BrokerInfo Controller::Storable(BrokerInfo broker) const {
  if (std::max(catalogue_.feature_level(), proposed_level_) < kPlacementFeatureLevel)
    broker.rack.clear();
  return broker;
}

// A broker that leads needs nobody to let it in.
void Controller::RegisterSelf() {
  const auto known = view_.FindBroker(options_.self.node);
  BrokerInfo self = Storable(options_.addresses);
  self.node = options_.self.node;
  self.directory = options_.directory;
  if (known == self) return;
  const auto at = fold_.brokers().find(self.node);
  BrokerRecord record;
  if (at != fold_.brokers().end()) record = at->second;
  record.info = std::move(self);
  record.metadata_epoch = metadata_.self().epoch;
  record.joined = clock_.Wall();
  ProposeBeforeServing({BrokerChange(record)}, [](absl::Status) {});
}

// --- Members
// --------------------------------------------------------------------------------------

void Controller::ArmMembership() {
  if (membership_timer_ != TimerId{} || stopped_) return;
  membership_timer_ = metadata_.shard().RunAt(clock_.Now() + kMembershipInterval, [self = self_] {
    if (*self == nullptr) return;
    (*self)->membership_timer_ = TimerId{};
    (*self)->ReviewMembership();
  });
}

// Looks again while something is to be done; else when a broker joins.
void Controller::ReviewMembership() {
  if (!CheckDeciding().ok()) {
    load_.End();
    return rebalancer_.End();
  }
  ArmMembership();
  load_.Review();
  if (RestartLostPartitions()) return;
  ElectUncleanLeaders();
  const auto busy = [this](TopicId topic) { return IsBusy(topic); };
  mover_->Review(busy);
  rebalancer_.Review(busy);
  ReviewLeaders();
  ReviewFeatureLevel();
  // The rack can be stored only once the feature level has risen.
  if (awaited_proposals_ == 0) RegisterSelf();
  ReviewReplication();
  ReviewMetadataVoters();
}

void Controller::ReviewLeaders() {
  balancer_.Review(/*across_topics=*/rebalancer_.steady());
  const MonoTime now = clock_.Now();
  if (now < next_traffic_review_) return;
  const auto partitions = static_cast<Nanos>(catalogue_.partition_count());
  next_traffic_review_ =
      now + std::max(kTrafficInterval, partitions * kTrafficIntervalPerPartition);
  balancer_.SetTraffic(load_.Rates(), load_.measured_for() >= kLeastTrafficMeasurement);
  if (!view_.InMaintenance(options_.self.node) || !options_.transfer) return;
  // The metadata is in no topic, so the balancer does not see its leader.
  std::vector<ReplicaId> takers = metadata_.core().log().configuration().voters;
  std::erase_if(takers, [this](ReplicaId voter) {
    return view_.InMaintenance(voter.node) || !view_.IsLive(voter.node);
  });
  if (!takers.empty()) options_.transfer(kMetadataGroup, takers[random_.Below(takers.size())].node);
}

void Controller::ReviewMetadataVoters() {
  const raft::Core& core = metadata_.core();
  if (core.configurations().uncommitted) return;
  MetadataMembers wanted;
  wanted.leader = metadata_.self();
  if (catalogue_.feature_level() >= kFeatureLevel10) wanted.max_learners = limits::kMaxBrokers;
  wanted.brokers[options_.self.node] = metadata_.self().epoch;
  for (const auto& [node, record] : fold_.brokers()) {
    if (record.duty == BrokerDuty::kLeft || IsMissing(node)) continue;
    wanted.brokers[node] = record.metadata_epoch;
    if (record.duty == BrokerDuty::kLeaving) wanted.leaving.insert(node);
    wanted.racks.Add(node, record.info.rack);
  }
  wanted.brokers[options_.self.node] = metadata_.self().epoch;
  // A dead broker gives its vote to a live one, as long as three voters remain.
  for (const NodeId node : rebalancer_.dead())
    if (rebalancer_.enabled() && wanted.brokers.contains(node) &&
        wanted.brokers.size() - wanted.leaving.size() > 3)
      wanted.leaving.insert(node);
  wanted.ready = {metadata_.self()};
  for (const auto& [id, follower] : core.followers())
    if (follower.state == raft::ProgressState::kReplicate && view_.IsLive(id.node) &&
        follower.match + kCaughtUpEntries >= core.commit_index())
      wanted.ready.insert(id);
  if (const auto next = NextMetadataMembers(core.log().configuration(), wanted))
    metadata_.ProposeConfiguration(*next);
}

// --- Replicas
// -------------------------------------------------------------------------------------

bool Controller::IsBusy(TopicId topic) const {
  return deleting_.contains(topic) || altering_.contains(topic);
}

void Controller::TakeReports(const ReportRequest& request, Reply<ReportReply> reply) {
  if (absl::Status status = CheckDeciding(); !status.ok()) return reply(std::move(status));
  if (request.load) return reply(load_.Take(*request.load));
  mover_->TakeReports(
      request.reports, [this](TopicId topic) { return IsBusy(topic); },
      [reply = std::move(reply)](absl::Status status) mutable {
        if (!status.ok()) return reply(std::move(status));
        reply(ReportReply{});
      });
}

void Controller::SetMaintenance(BrokerRecord record, const SetBrokerDutyRequest& request,
                                Done done) {
  if (record.maintenance == *request.maintenance) return done(absl::OkStatus());
  if (absl::Status level = catalogue_.RequireFeatureLevel(kFeatureLevel10, "maintenance");
      !level.ok())
    return done(std::move(level));
  record.maintenance = *request.maintenance;
  ProposeAndFold({BrokerChange(record)}, std::move(done));
}

void Controller::SetBrokerDuty(SetBrokerDutyRequest request, Done done) {
  if (absl::Status status = CheckDeciding(); !status.ok()) return done(std::move(status));
  if (request.maintenance && (request.leave || request.replacement != NodeId{}))
    return done(
        MakeError(Reason::INVALID_REQUEST, "maintenance excludes leave and replacement_node"));
  const auto at = fold_.brokers().find(request.node);
  const bool left = at != fold_.brokers().end() && at->second.duty == BrokerDuty::kLeft;
  if (left && request.leave) return done(absl::OkStatus());
  if (left || at == fold_.brokers().end())
    return done(MakeError(Reason::UNKNOWN_BROKER, "node ", request.node,
                          left ? " has left the cluster already" : " is no broker of the cluster"));
  BrokerRecord record = at->second;
  if (request.maintenance) return SetMaintenance(std::move(record), request, std::move(done));
  record.duty = request.leave ? BrokerDuty::kLeaving : BrokerDuty::kActive;
  record.replacement = request.leave ? request.replacement : NodeId{};
  if (record == at->second) return done(absl::OkStatus());
  if (request.leave) {
    Brokers brokers = mover_->LookAtBrokers();
    brokers.records[request.node] = record;
    if (record.replacement != NodeId{} && !brokers.IsActive(record.replacement))
      return done(
          MakeError(Reason::UNKNOWN_BROKER, "node ", record.replacement,
                    " cannot take the replicas: it is not an active broker of the cluster"));
    if (absl::Status status = CheckEnoughStay(brokers); !status.ok())
      return done(std::move(status));
  }
  ProposeAndFold({BrokerChange(record)}, std::move(done));
}

absl::Status Controller::CheckEnoughStay(const Brokers& brokers) const {
  size_t active = 0;
  for (const auto& [node, record] : brokers.records) active += brokers.IsActive(node) ? 1 : 0;
  for (const TopicRef& topic : catalogue_.List("", SIZE_MAX))
    if (topic->replication_factor > active && !IsInternalTopic(topic->name))
      return MakeError(Reason::INVALID_REPLICATION, "topic \"", topic->name, "\" has ",
                       topic->replication_factor, " replicas, and only ", active,
                       " brokers would stay: add a broker first, or lower its replication factor");
  return active > 0 ? absl::OkStatus()
                    : MakeError(Reason::INVALID_REPLICATION, "no broker would stay");
}

}  // namespace varve::server
