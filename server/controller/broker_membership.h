// BrokerMembership: the controller's decisions about brokers, and about the metadata's voters.
#ifndef VARVE_SERVER_CONTROLLER_BROKER_MEMBERSHIP_H_
#define VARVE_SERVER_CONTROLLER_BROKER_MEMBERSHIP_H_

#include <functional>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "common/env/lifetime.h"
#include "server/controller/metadata_writer.h"

namespace varve::v1 {
class SetBrokerDutyReply;
class SetBrokerDutyRequest;
}  // namespace varve::v1

namespace varve::server {

// What the membership needs to know about a recovery from a lost majority.
struct RecoveryHooks {
  // Whether the broker has not come back since the metadata was recovered without it.
  std::function<bool(NodeId)> is_missing;
  // A broker that has missed the recovery asks to join.
  std::function<void()> note_survivor;
  // Whether such a broker may take part with the replicas that it has.
  std::function<absl::Status(const JoinRequest&)> check_survivor;
};

// The requests are described at the methods of Controller that have the same names.
class BrokerMembership {
 public:
  using Done = MetadataWriter::Done;
  using JoinDone = absl::AnyInvocable<void(absl::StatusOr<ReplicaEpoch>)>;

  BrokerMembership(const ControllerParts& parts, MetadataWriter& writer, RecoveryHooks recovery)
      : parts_(parts), writer_(writer), recovery_(std::move(recovery)) {}

  void Join(JoinRequest request, JoinDone done);
  void SetBrokerDuty(v1::SetBrokerDutyRequest request, Done done);
  void RegisterSelf();
  // Proposes the next change of the metadata's members, if one is due.
  void ReviewMetadataVoters(const Rebalancer& rebalancer);
  // Call after entries were applied.
  void ResolveJoins();
  // Fails the pending requests with `why`.
  void Stop(const absl::Status& why);

  // The live ones if those are enough for so many replicas, else all; by node.
  [[nodiscard]] std::vector<NodeId> BrokersForReplicas(size_t wanted) const;
  // The replication factor with which a topic begins unless its creator names one.
  [[nodiscard]] uint32_t InitialReplication() const;
  // The replication factor of a topic that names none, once all seeds have joined.
  [[nodiscard]] uint32_t DefaultReplication() const;
  [[nodiscard]] ReplicaEpoch EpochOf(NodeId node) const;
  // The highest level that every member supports.
  [[nodiscard]] uint32_t CommonFeatureLevel() const;
  [[nodiscard]] std::map<NodeId, uint64_t> MaintenanceOrders() const;
  // Whether a broker of two is leaving in favour of a third that joined for this purpose. Topics
  // have three replicas only because of that overlap, and go back to two.
  [[nodiscard]] bool ReplacesOneOfTwo(const std::map<NodeId, BrokerRecord>& records) const;

 private:
  [[nodiscard]] absl::Status CheckDirectory(const JoinRequest& request) const;
  // Counts the registration as in flight until the returned callback runs.
  Done BeginRegistration(const BrokerInfo& broker, Done done);
  void FailJoins(NodeId node, const absl::Status& why);
  // Without the rack and the machine while the feature level does not allow to store them.
  [[nodiscard]] BrokerInfo Storable(BrokerInfo broker) const;

  // broker_membership_duty.cc
  void SetMaintenance(BrokerRecord record, bool on, Done done);
  void ProposeDuty(const std::vector<EntityChange>& changes, const Event& event, Done done);
  [[nodiscard]] absl::Status CheckEnoughStay(const Brokers& brokers) const;

  const ControllerParts parts_;
  MetadataWriter& writer_;
  const RecoveryHooks recovery_;
  std::multimap<NodeId, std::pair<BrokerInfo, JoinDone>> joins_;
  size_t registrations_ = 0;  // in flight
  // An operator's change starts from the applied records of all brokers, so it excludes other
  // changes and registrations.
  bool changes_duty_ = false;
  Index announced_voters_at_;  // the commit index at the last event about voters
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_BROKER_MEMBERSHIP_H_
