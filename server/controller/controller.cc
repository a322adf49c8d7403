#include "server/controller/controller.h"

#include <algorithm>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/record/record_batch.h"
#include "server/api/defect.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/new_history.h"
#include "server/cluster/tier_settings.h"
#include "server/cluster/topic_settings.h"
#include "server/controller/cluster_load.h"
#include "server/controller/leader_balance.h"
#include "server/controller/rebalancer.h"
#include "server/controller/replica_mover.h"
#include "server/controller/settings_control.h"
#include "server/controller/topic_changes.h"
#include "server/controller/upgrade_control.h"
#include "storage/lost_entries.h"
#include "varve/state/v1/mirror.pb.h"

namespace varve::server {
namespace {

// How long a starting broker waits for the controller before it serves without.
constexpr Nanos kReadyPatience = 5 * kSecond;
// Storage confirms damage in the background, some time after the read that met it has failed.
constexpr Nanos kDamagePatience = 25 * kSecond;

// The replica that the node has or is to have; else the last one that leaves it.
const PlacedReplica* MineOf(const PartitionPlacement& placement, NodeId node) {
  if (const PlacedReplica* wanted = placement.OnNode(node)) return wanted;
  const PlacedReplica* last = nullptr;
  for (const PlacedReplica& placed : placement.leaving)
    if (placed.replica.node == node) last = &placed;
  return last;
}

TierPolicy TierPolicyOf(const TopicConfig& config, Index revision) {
  const TierSettings tier = TierSettingsOf(config);
  // A replica that still has archived segments gives them up, since that was confirmed earlier.
  if (!tier.enabled && !tier.delete_on_disable) return {.settings_index = revision};
  return {.enabled = tier.enabled,
          .copies = tier.enabled && !tier.copy_disabled,
          .deletes = !tier.enabled,
          .local_retention_ms = tier.local_retention_ms,
          .local_retention_bytes = tier.local_retention_bytes,
          .settings_index = revision};
}

LogPolicy PolicyOf(const TopicConfig& config, bool internal) {
  LogPolicy policy;
  policy.is_folded = internal;
  policy.segment_bytes = SegmentBytesWithTiering(config);
  policy.segment_ms = EffectiveSetting("segment.ms", config);
  policy.compacts = IsCompacted(config);
  policy.retains_all = PolicyIn(config) == CleanupPolicy::kCompact;
  if (!policy.retains_all) {
    policy.retention_ms = EffectiveSetting("retention.ms", config);
    policy.retention_bytes = EffectiveSetting("retention.bytes", config);
  }
  policy.delete_retention_ms = EffectiveSetting("delete.retention.ms", config);
  policy.min_compaction_lag_ms = EffectiveSetting("min.compaction.lag.ms", config);
  policy.min_dirty_ratio = EffectiveRatio("min.cleanable.dirty.ratio", config);
  policy.indexed = IsIndexed(config);
  if (policy.compacts && !internal) policy.max_compaction_lag_ms = MaxCompactionLag(config);
  return policy;
}

}  // namespace

LogPolicy MetadataLogPolicy() { return PolicyOf(InternalConfig(), /*internal=*/true); }

Controller::Controller(ControllerOptions options, PartitionHost& host, Partition& metadata,
                       storage::StateStore& store, Catalogue& catalogue, ClusterView& view,
                       SecurityStore& security, Random& random, const Clock& clock,
                       Executor& flusher)
    : options_(std::move(options)),
      host_(host),
      metadata_(metadata),
      store_(store),
      catalogue_(catalogue),
      view_(view),
      random_(random),
      clock_(clock),
      fold_(store, catalogue, view, security, options_.addresses.max_feature_level),
      log_("the metadata", metadata, store, *this, clock, flusher, options_.flush_interval),
      security_writer_(log_, security, catalogue, view.events()),
      load_(std::make_unique<ClusterLoad>(fold_, catalogue, view, clock, metadata.shard())),
      mover_(std::make_unique<ReplicaMover>(
          fold_, catalogue, view, *load_, host.throttle().settings(), clock, metadata.shard(),
          [this](const std::vector<EntityChange>& changes, Done done) {
            writer_->ProposeAndFold(changes, std::move(done));
          })),
      rebalancer_(std::make_unique<Rebalancer>(*mover_, catalogue, view, *load_, clock,
                                               metadata.shard(), *options_.metrics)),
      balancer_(std::make_unique<LeaderBalancer>(catalogue, view, clock, metadata.shard(),
                                                 [this](GroupId group, NodeId to) {
                                                   if (options_.transfer)
                                                     options_.transfer(group, to);
                                                 })) {
  const ControllerParts parts{options_, host,   metadata, catalogue, view, fold_,
                              log_,     *load_, *mover_,  random,    clock};
  writer_ = std::make_unique<MetadataWriter>(parts);
  RecoveryHooks recovery{
      .is_missing = [this](NodeId node) { return IsMissing(node); },
      .note_survivor = [this] { survivor_wait_.NoteSurvivor(); },
      .check_survivor = [this](const JoinRequest& request) { return CheckSurvivor(request); }};
  membership_ = std::make_unique<BrokerMembership>(parts, *writer_, std::move(recovery));
  upgrades_ = std::make_unique<UpgradeControl>(parts, *writer_, *membership_);
  settings_ = std::make_unique<SettingsControl>(parts, *writer_);
  topics_ = std::make_unique<TopicChanges>(
      parts, *writer_, *membership_,
      [this](const TopicRef& topic, Done done) { PlaceTopic(topic, std::move(done)); });
}

Controller::~Controller() { lifetime_.End(); }

void Controller::Start(Done ready) {
  fold_.PublishSettingsTo(host_.throttle().settings());
  ready_ = std::move(ready);
  if (absl::Status opened = log_.Open(); !opened.ok()) return std::exchange(ready_, {})(opened);
  if (brokers_listener_) brokers_listener_();
  patience_ends_ = clock_.Now() + kReadyPatience;
  metadata_.shard().RunAt(patience_ends_, lifetime_.Guard([this] { log_.Pump(); }));
  log_.Start();
  ReviewStart();
}

// What a replica finds at its start may be old: it is of use when the leader has told it what is
// committed. Without a leader it serves what it has, after a while.
bool Controller::up_to_date() const {
  return log_.alone() || !metadata_.core().leader().empty() || clock_.Now() >= patience_ends_;
}

// --- Folding

absl::Status Controller::Apply(const Entry& entry) {
  topics_->NoticeDeletions(entry);
  VARVE_ASSIGN_OR_RETURN(const MetadataChanges changes,
                         fold_.Apply(entry, metadata_.log().consistent_from()));
  if (changes.brokers && brokers_listener_) brokers_listener_();
  load_->Notice(changes);
  mover_->Notice(changes);
  topics_->Notice(changes);
  if (caught_up_) Act(changes);
  return absl::OkStatus();
}

void Controller::OnApplied() {
  host_.recovery_pace().AllowAtLeast(mover_->control().rate);
  topics_->ResolveDeletes();
  membership_->ResolveJoins();
}

// At start, decisions are carried out once for the state that they lead to.
// Three brokers that are ready are three that any one of them may leave: while the cluster forms,
// its founder is the only voter, and the last ones wait until they vote as well.
bool Controller::survives_a_loss() const {
  const Configuration& now = metadata_.core().log().configuration();
  const bool formed = now.outgoing.empty() && now.voters.size() >= 3;
  const size_t joined = fold_.brokers().size();
  if (clock_.Now() >= patience_ends_) return true;
  return joined >= membership_->DefaultReplication() && (formed || joined < 3);
}

// The partition fetches damaged entries from another replica, and the log is then read again. That
// takes as long as the other brokers are down.
bool Controller::AwaitsRepair() {
  const Reason reason = ReasonOf(log_.failure());
  if (!storage::ShowsDamage(log_.failure()) && reason != Reason::OFFSET_NOT_AVAILABLE) return false;
  const Configuration& members = metadata_.core().log().configuration();
  const auto is_other = [this](NodeId node) { return node != options_.self.node; };
  const bool knows_others = view_.brokers().size() > 1 ||
                            std::any_of(options_.seeds.begin(), options_.seeds.end(), is_other);
  if (!options_.transfer || !knows_others || members.voters.size() + members.learners.size() < 2)
    return false;
  if (!metadata_.log().damaged_ranges().empty()) found_damage_ = true;
  return found_damage_ || clock_.Now() < patience_ends_ + kDamagePatience;
}

void Controller::OnCurrent() {
  if (!log_.failure().ok()) {
    if (ready_ && !AwaitsRepair()) std::exchange(ready_, {})(log_.failure());
    return;
  }
  // Coordinators, retention and compaction would write today's formats without any client.
  if (!catalogue_.has_least_level()) return;
  if (ready_ && caught_up_ && placed_ && registered() && up_to_date() && survives_a_loss() &&
      (!writer_->delays_serving() || !log_.alone()))
    std::exchange(ready_, {})(absl::OkStatus());
  if (std::exchange(caught_up_, true)) return;
  host_.recovery_pace().AllowAtLeast(mover_->control().rate);
  RemoveGroups(fold_.removed_groups());
  auto left = std::make_shared<size_t>(1);
  auto finish = lifetime_.Guard([this, left](absl::Status status) {
    if (!ready_) return;
    if (status.ok() && --*left > 0) return;
    if (!status.ok()) return std::exchange(ready_, {})(std::move(status));
    placed_ = true;
    log_.Pump();
  });
  const std::vector<TopicRef> topics = catalogue_.List("", SIZE_MAX);
  *left += topics.size();
  for (const TopicRef& topic : topics) PlaceTopic(topic, finish);
  finish(absl::OkStatus());
}

// Also in a term in which it decided before: what is under way keeps its ids.
void Controller::OnDeciding() {
  writer_->Begin();
  topics_->Begin();
  upgrades_->Review();
  load_->Begin();
  mover_->Begin();
  rebalancer_->Begin();
  if (CheckStart().ok()) membership_->RegisterSelf();
  settings_->Review();
  ArmMembership();
}

void Controller::Act(const MetadataChanges& changes) {
  for (const TopicRef& topic : changes.put_topics) {
    PlaceTopic(topic, lifetime_.Guard([this, topic](const absl::Status& status) {
      topics_->OnPlaced(topic, status);
    }));
  }
  RemoveGroups(changes.removed_groups);
}

// Opens or creates what this broker hosts of the topic; `done` (on this shard) when all of it
// serves.
void Controller::PlaceTopic(const TopicRef& topic, Done done) {
  struct Progress {
    size_t left = 1;
    absl::Status status;
    Done done;
  };
  auto progress = std::make_shared<Progress>();
  progress->done = std::move(done);
  Executor& home = metadata_.shard();
  const auto step = [progress, &home](absl::Status status) {
    home.Post([progress, status = std::move(status)] {
      progress->status.Update(status);
      if (--progress->left == 0) progress->done(progress->status);
    });
  };
  for (const PartitionPlacement& placement : topic->partitions) {
    const PlacedReplica* mine = MineOf(placement, metadata_.self().node);
    if (mine == nullptr) continue;
    ++progress->left;
    const bool sole = placement.replicas.size() == 1 && placement.leaving.empty();
    host_.Place(PlacementHere(*topic, placement, *mine),
                [this, group = placement.group, sole, step](absl::Status status) {
                  Partition* partition = host_.Find(group);
                  // Others may have to come up before there is a leader.
                  if (!status.ok() || !sole || partition == nullptr) return step(std::move(status));
                  partition->AwaitLeader([step] { step(absl::OkStatus()); });
                });
  }
  step(absl::OkStatus());
}

// A replica is begun only in the directory that it was given to: what a wiped disk held is not
// made up for by an empty log that votes.
Placement Controller::PlacementHere(const TopicEntry& topic, const PartitionPlacement& p,
                                    const PlacedReplica& mine) const {
  Placement place;
  place.options.group = p.group;
  place.options.self = mine.replica;
  place.options.policy = PolicyOf(topic.config, IsInternalTopic(topic.name));
  place.options.policy.restored = topic.restored;
  place.options.policy.mirrored = topic.mirrored;
  place.options.policy.gaps = topic.GapsOf(static_cast<size_t>(&p - topic.partitions.data()));
  place.options.policy.least_term = LeastTermOf(topic, p);
  if (topic.mirror != nullptr)
    place.options.policy.first_own_term =
        topic.mirrored ? kMaxTerm : Term(topic.mirror->first_term());
  // A tombstone may hide a record that the key has left in an earlier partition.
  constexpr int64_t kCenturyMs = int64_t{36'500} * 86'400'000;
  if (place.options.policy.indexed && topic.partitions.size() > 1 &&
      (!topic.earlier_partition_counts.empty() || topic.mirror != nullptr))
    place.options.policy.delete_retention_ms = kCenturyMs;
  // The log start of a mirrored topic follows the source's.
  if (topic.mirrored) place.options.policy.retention_ms = place.options.policy.retention_bytes = -1;
  place.options.policy.tier = TierPolicyOf(topic.config, catalogue_.revision());
  place.options.goal = {p.goal(), !p.leaving.empty() || !p.moved_from.empty()};
  for (const PlacedReplica& former : p.leaving)
    if (const PlacedReplica* next = p.OnNode(former.replica.node);
        next != nullptr && next->broker_epoch > former.broker_epoch)
      place.options.goal.wiped.push_back(former.replica);
  const auto first_up = std::ranges::find_if(
      p.replicas, [this](const PlacedReplica& one) { return !view_.LostSince(one.replica.node); });
  place.options.leads_first = first_up != p.replicas.end() && mine == *first_up;
  place.create =
      p.OnNode(mine.replica.node) == &mine &&
      (mine.broker_epoch == metadata_.self().epoch || Planted(Defect::kAnyDirectoryBegins));
  if (std::find(p.founders.begin(), p.founders.end(), mine.replica) == p.founders.end())
    return place;
  place.bootstrap.emplace();
  place.bootstrap->configuration.voters = p.founders;
  auto& voters = place.bootstrap->configuration.voters;
  std::sort(voters.begin(), voters.end());
  place.bootstrap->append_time = p.created;
  place.abandoned_through = p.abandoned_through;
  return place;
}

void Controller::RemoveGroups(const std::map<GroupId, std::vector<ReplicaId>>& groups) {
  for (const auto& [group, replicas] : groups) {
    for (const ReplicaId& replica : replicas) {
      if (replica.node != metadata_.self().node) continue;
      // A removal that failed stays recorded and is tried again at the next start.
      host_.Remove(group, replica.epoch,
                   [reports = options_.reports, group = group, replica](absl::Status status) {
                     if (status.ok() && reports != nullptr)
                       reports->Tell({ReplicaReport::Kind::kRemoved, group, {replica}});
                   });
    }
  }
}

void Controller::Stop() {
  if (stopped_) return;
  stopped_ = true;
  metadata_.shard().Cancel(membership_timer_);
  // Proposed already: the next start may find them committed.
  const absl::Status unknown = MakeError(
      Reason::OUTCOME_UNKNOWN, "the broker stopped before the update was known to be applied");
  log_.Stop();
  security_writer_.Stop();
  topics_->Stop(unknown);
  membership_->Stop(unknown);
  upgrades_->Stop();
  settings_->Stop();
  writer_->Stop();
  EndReviews();
  if (ready_) std::exchange(ready_, {})(BrokerStopping());
  store_.Flush().IgnoreError();
  // The metadata partition is destroyed before the controller, so no timer or callback may enter.
  lifetime_.End();
}

}  // namespace varve::server
