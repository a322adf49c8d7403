// Controller: folds the metadata log and carries its decisions out on this broker; on the leader of
// that log it also takes the decisions.
#ifndef VARVE_SERVER_CONTROLLER_CONTROLLER_H_
#define VARVE_SERVER_CONTROLLER_CONTROLLER_H_

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "common/base/error.h"
#include "common/env/lifetime.h"
#include "common/env/random.h"
#include "server/api/status_messages.h"
#include "server/cluster/internal_topics.h"
#include "server/controller/controller_parts.h"
#include "server/controller/metadata_fold.h"
#include "server/controller/security_writer.h"
#include "server/controller/survivor_wait.h"
#include "server/controller/unclean_election.h"
#include "server/partition/partition_host.h"
#include "server/partition/state_machine/keyed_log.h"

namespace varve::v1 {
class AddPartitionsRequest;
class PinPartitionsReply;
class PinPartitionsRequest;
class RebalanceReply;
class RebalanceRequest;
class SetBrokerDutyReply;
class SetBrokerDutyRequest;
}  // namespace varve::v1

namespace varve::server {

// Of the metadata log.
LogPolicy MetadataLogPolicy();

class BrokerMembership;
class LeaderBalancer;
class MetadataWriter;
class SettingsControl;
class TopicChanges;
class UpgradeControl;

// Confined to the metadata partition's shard. A decision is a record batch of the metadata
// partition; it takes effect when the fold applies it, on every broker alike: only then are logs
// created or removed and the caller answered. Only the leader of the metadata log decides, after it
// has folded all that was committed before it led; elsewhere requests get NOT_LEADER. Data is
// removed only for a RemovedGroupValue that names this replica.
class Controller final : private KeyedState {
 public:
  using TopicDone = absl::AnyInvocable<void(absl::StatusOr<TopicRef>)>;
  using Done = absl::AnyInvocable<void(absl::Status)>;

  // All must outlive the controller; `flusher` may block.
  Controller(ControllerOptions options, PartitionHost& host, Partition& metadata,
             storage::StateStore& store, Catalogue& catalogue, ClusterView& view,
             SecurityStore& security, Random& random, const Clock& clock, Executor& flusher);
  ~Controller() override;

  // Catches the fold up, opens what this broker hosts, founds the cluster if the log has none; then
  // `ready`: as sole voter when everything here is led, else when it is known to the fold and,
  // of three brokers or more, any one may die.
  void Start(Done ready);
  // As UpgradeControl::CheckStart.
  [[nodiscard]] absl::Status CheckStart() const;
  // Called when the brokers that the fold knows have changed.
  void SetBrokersListener(Task listener) { brokers_listener_ = std::move(listener); }

  // Records the broker, or its new addresses; answered with its replica of the metadata log.
  // NOT_LEADER; FOREIGN_DIRECTORY when a live broker has the node id with another directory, for a
  // retired directory, and for one that a recovery excludes.
  using JoinDone = absl::AnyInvocable<void(absl::StatusOr<ReplicaEpoch>)>;
  void Join(JoinRequest request, JoinDone done);
  [[nodiscard]] const std::map<NodeId, BrokerRecord>& broker_records() const {
    return fold_.brokers();
  }

  // Producer ids that nobody had before. NOT_LEADER and the like as Append.
  using ProducerIdsDone = absl::AnyInvocable<void(absl::StatusOr<ProducerIdBlock>)>;
  void TakeProducerIds(ProducerIdsDone done);

  // What this broker knows of the copies of all that the node in question holds; errors as
  // PeerService::CheckLoss. `done` runs on any shard.
  using LossDone = absl::AnyInvocable<void(absl::StatusOr<std::vector<GroupCopies>>)>;
  void CheckLoss(const CheckLossRequest& request, LossDone done) const;

  // The partitions whose replicas were lost and are not replaced yet; none unless this broker
  // decides.
  [[nodiscard]] std::vector<Condition> DescribeLostReplicas() const;

  // Appends `repair_waiting`, `rebalance_paused` and `broker_unstable`, if this broker decides.
  void AddRepairConditions(std::vector<Condition>* out) const;

  // Takes what a broker reports of its replicas or its load; answered when what follows is decided.
  void TakeReports(const ReportRequest& request, Reply<ReportReply> reply);
  // Moves all replicas of a broker to others (to `replacement`, where that is not empty), or calls
  // that off, or sets its maintenance. Answered when it is recorded. UNKNOWN_BROKER;
  // INVALID_REPLICATION when too few brokers would stay for some topic.
  // With finalize_upgrade, raises the feature level to the highest that any broker supports,
  // despite upgrade.hold. That is UNSUPPORTED_FEATURE while a broker is down or supports less.
  void SetBrokerDuty(v1::SetBrokerDutyRequest request, Reply<v1::SetBrokerDutyReply> reply);
  // The brokers in maintenance. The lower number was first, and 0 is unknown.
  [[nodiscard]] std::map<NodeId, uint64_t> MaintenanceOrders() const;
  // Appends `upgrade_held`, if this broker decides.
  void AddUpgradeConditions(std::vector<Condition>* out) const;
  // The same for `setting_differs`.
  void AddSettingConditions(std::vector<Condition>* out) const;
  // The plan and its progress; without dry_run, also starts or controls it. INVALID_REQUEST.
  void Rebalance(v1::RebalanceRequest request, Reply<v1::RebalanceReply> reply);
  // Answered when it is recorded. UNKNOWN_TOPIC, UNKNOWN_PARTITION.
  void PinPartitions(v1::PinPartitionsRequest request, Reply<v1::PinPartitionsReply> reply);

  // Carries out any call but describe_quorum. The topic is null where the request returns none.
  // topic.proto says when each is answered, and with which errors.
  void Execute(std::shared_ptr<const ControllerCall> call, TopicDone done);
  // One of varve's own topics, which is created when it is first asked for. Errors: those of
  // CreateTopic.
  void OpenInternalTopic(const InternalTopic& internal, TopicDone done);

  // For a topic that is being restored: the first of as many unused group ids as it has
  // partitions, and then its creation from logs that exist already. Errors as CreateTopic.
  void ReserveGroups(const TopicEntry& topic, Reply<GroupId> reply);
  void AdoptTopic(const TopicEntry& topic, TopicDone done);

  // The encoded ObjectStoreValue, which is empty at first. NOT_LEADER and the like unless this
  // broker is the controller of that term. A write is answered when it is applied.
  absl::StatusOr<std::string> ReadObjectStore(Term term) const;
  void WriteObjectStore(Term term, std::string value, Done done);

  // Applies `edit` to the mirror's value, which is null if there is none or is to be none. Answered
  // when it is applied. OVERLOADED while another change of the mirror is in flight.
  using MirrorEdit = std::function<absl::StatusOr<MirrorRef>(const MirrorRef&)>;
  void ChangeMirror(const std::string& name, const MirrorEdit& edit, Done done);
  // The same for TopicEntry::mirror of those of the topics that still have one, in one step.
  using TopicMirrorEdit = std::function<void(TopicEntry&)>;
  void ChangeTopicMirrors(const std::vector<TopicId>& topics, const TopicMirrorEdit& edit,
                          Done done);
  // Carries out a call of create_topic for a mirror, if that mirror still copies.
  void CreateMirroredTopic(const ControllerCall& call,
                           std::shared_ptr<const varve::state::v1::TopicMirror> mirror,
                           TopicDone done);
  void AddMirroredPartitions(const v1::AddPartitionsRequest& request, TopicDone done);
  // Answered with a metadata index that covers every change acknowledged before the call.
  void ConfirmRevision(Reply<Index> reply);

  // Changes users, ACLs or quotas, as SecurityWriter::Change.
  void ChangeSecurity(ChangeSecurityRequest request, Reply<std::string> reply) {
    security_writer_.Change(std::move(request), std::move(reply));
  }

  // Returns a serialized QuorumResult. NOT_LEADER.
  absl::StatusOr<std::string> DescribeQuorum();

  // Writes the fold to disk and stops; nothing may be asked afterwards.
  void Stop();
  [[nodiscard]] storage::FoldPosition fold_position() const { return fold_.position(); }

 private:
  absl::Status Load() override { return fold_.Load(metadata_.log().consistent_from()); }
  absl::Status Restart() override { return fold_.Restart(metadata_.log().consistent_from()); }
  [[nodiscard]] storage::FoldPosition position() const override { return fold_.position(); }
  absl::Status Store() override { return fold_.Store(); }
  absl::Status Apply(const Entry& entry) override;
  void OnApplied() override;
  void OnDeciding() override;
  void OnCurrent() override;
  // Why nothing can be decided here now, if so.
  [[nodiscard]] absl::Status CheckDeciding() const { return log_.CheckDeciding(); }
  [[nodiscard]] bool registered() const;
  [[nodiscard]] bool up_to_date() const;
  [[nodiscard]] bool survives_a_loss() const;
  // Whether a starting broker waits for the failure of the log to pass.
  [[nodiscard]] bool AwaitsRepair();
  // controller_loss.cc
  [[nodiscard]] absl::Status CheckReturn(const CheckLossRequest& request) const;
  [[nodiscard]] std::map<GroupId, GroupCopies> GroupsOn(NodeId node) const;
  // controller_recovery.cc
  // Whether a broker that has missed a recovery may take part with the replicas that it has.
  [[nodiscard]] absl::Status CheckSurvivor(const JoinRequest& request) const;
  // Whether the broker has not come back since the metadata group was recovered without it.
  [[nodiscard]] bool IsMissing(NodeId node) const;
  // As ReplicaMover::LookAtBrokers, but missing brokers count as leaving.
  [[nodiscard]] Brokers BrokersForRecovery() const;
  void AcceptLoss(const TopicEntry& topic, PartitionId partition, Done done);
  // After `varved recover --only-survivor`. Returns whether that work is unfinished.
  bool RestartLostPartitions();
  // Accepts the loss of replicas for topics with unclean.leader.election.enable.
  void ElectUncleanLeaders();
  // The change with which the partition continues without its lost replicas, or why it may not.
  struct Recovery {
    EntityChange change;
    Event event;
  };
  absl::StatusOr<Recovery> RecoveryOf(const TopicEntry& topic, PartitionId partition,
                                      const Brokers& brokers, std::string_view cause) const;
  // controller_brokers.cc
  void ArmMembership();
  void ReviewMembership();
  // Fails the start if the stored feature level cannot be raised.
  void ReviewStart();
  void ReviewLeaders();
  // Cancels the work that runs in slices, and drops what only the controller needs.
  void EndReviews();
  void Act(const MetadataChanges& changes);
  void PlaceTopic(const TopicRef& topic, Done done);
  void RemoveGroups(const std::map<GroupId, std::vector<ReplicaId>>& groups);
  // Whether nobody may write about the topic's partitions now.
  [[nodiscard]] bool IsBusy(TopicId topic) const;
  [[nodiscard]] Placement PlacementHere(const TopicEntry& topic, const PartitionPlacement& p,
                                        const PlacedReplica& mine) const;
  // controller_requests.cc
  void EnsureTopic(const std::string& name, uint32_t partitions, TopicDone done);
  void MovePartition(const ControllerCall& call, Done done);
  // controller_cluster_admin.cc
  // Answered when it is applied. UNKNOWN_BROKER, INVALID_REQUEST, and INVALID_CONFIG for a topic
  // default that is invalid or does not suit some topic.
  void AlterBrokerSettings(const ControllerCall& call, Done done);
  absl::StatusOr<TopicConfig> ChangedTopicDefaults(const ControllerCall& change) const;
  // Topics and their defaults are checked against each other, so they never change at once.
  [[nodiscard]] bool WaitsForTopicDefaults(const ControllerCall& call) const;
  [[nodiscard]] bool WaitsForClusterSettings(const ControllerCall& call) const;
  // controller_rebalance.cc
  // Answers with the plan, for a request that arrived when `plans_before` plans had been started.
  void DescribePlan(uint64_t plans_before, Reply<v1::RebalanceReply> reply);
  void ProposeOperatorsChoice(TopicId topic, const std::vector<EntityChange>& changes, Done done);
  [[nodiscard]] absl::Status CheckRebalance(const v1::RebalanceRequest& request) const;
  // Whether the request copies replicas, and the first report of some disk is still expected.
  [[nodiscard]] bool WaitsForLoads(const ControllerCall& call) const;
  // Whether the controller's own change of the topic is in flight. A request waits for that with
  // RetrySoon, because its sender has done nothing that would explain a refusal.
  [[nodiscard]] bool IsBeingMoved(std::string_view name) const;
  template <class Request, class Answer>
  void RetrySoon(void (Controller::*call)(Request, Answer), Request request, Answer answer) {
    auto retry = [this, alive = lifetime_.token(), call, request = std::move(request),
                  answer = std::move(answer)]() mutable {
      if (alive.expired()) return answer(BrokerStopping());
      (this->*call)(std::move(request), std::move(answer));
    };
    metadata_.shard().RunAt(clock_.Now() + kControllerRetryInterval, std::move(retry));
  }

  const ControllerOptions options_;
  PartitionHost& host_;
  Partition& metadata_;
  storage::StateStore& store_;
  Catalogue& catalogue_;
  ClusterView& view_;
  Random& random_;
  const Clock& clock_;
  MetadataFold fold_;
  KeyedLog log_;
  SecurityWriter security_writer_;

  bool caught_up_ = false;
  bool placed_ = false;     // what the fold had at start is open
  MonoTime patience_ends_;  // then it is ready without a controller
  bool stopped_ = false;
  bool found_damage_ = false;  // in the metadata log, while starting
  Task brokers_listener_;
  std::unique_ptr<ClusterLoad> load_;
  std::unique_ptr<ReplicaMover> mover_;
  std::unique_ptr<Rebalancer> rebalancer_;
  std::unique_ptr<LeaderBalancer> balancer_;
  std::unique_ptr<MetadataWriter> writer_;
  std::unique_ptr<BrokerMembership> membership_;
  std::unique_ptr<TopicChanges> topics_;
  std::unique_ptr<UpgradeControl> upgrades_;
  std::unique_ptr<SettingsControl> settings_;
  TimerId membership_timer_;
  Done ready_;
  MonoTime next_traffic_review_;
  bool changing_defaults_ = false;
  std::set<std::string> changing_mirrors_;
  Lifetime lifetime_;
  UncleanElection unclean_election_;
  SurvivorWait survivor_wait_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_CONTROLLER_H_
