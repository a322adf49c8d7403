// UpgradeControl: decides when the cluster's feature level rises.
#ifndef VARVE_SERVER_CONTROLLER_UPGRADE_CONTROL_H_
#define VARVE_SERVER_CONTROLLER_UPGRADE_CONTROL_H_

#include <optional>
#include <string>
#include <vector>

#include "common/env/lifetime.h"
#include "server/api/status_messages.h"
#include "server/controller/broker_membership.h"
#include "server/controller/metadata_writer.h"

namespace varve::server {

// The level rises when every member supports a higher one, unless any member has upgrade.hold. Both
// facts arrive in the same heartbeat, so a new controller never knows one without the other.
//
// Below kLeastFeatureLevel a broker runs only the metadata replica. The controller then raises the
// level without the absent members, unless CheckStart finds an obstacle, which ends the broker.
class UpgradeControl {
 public:
  UpgradeControl(const ControllerParts& parts, MetadataWriter& writer,
                 const BrokerMembership& brokers)
      : parts_(parts), writer_(writer), brokers_(brokers) {}

  // Creates the cluster's record, or raises its level. Call regularly on the controller.
  void Review();
  // Below kLeastFeatureLevel, says why the level must not rise: a broker runs an old release, or
  // holds the upgrade.
  [[nodiscard]] absl::Status CheckStart() const;
  // Returns that obstacle once it has lasted so long that the metadata here is not just stale.
  // Call regularly on a starting broker.
  [[nodiscard]] absl::Status ReviewStart();
  // As Controller::FinalizeUpgrade.
  void Finalize(v1::SetBrokerDutyRequest request, Reply<v1::SetBrokerDutyReply> reply);
  // Appends `upgrade_held`.
  void AddConditions(std::vector<Condition>* out) const;
  void Stop() { lifetime_.Renew(); }

 private:
  // Says which brokers have upgrade.hold; empty if none has.
  [[nodiscard]] std::string DescribeHold() const;
  // The highest level that any member supports.
  [[nodiscard]] uint32_t NewestLevel() const;
  // Names a member that cannot have the level; empty if all run a version that supports it.
  [[nodiscard]] std::string ObstacleTo(uint32_t level) const;
  void Raise(uint32_t level, std::string reason, MetadataWriter::Done done);

  const ControllerParts parts_;
  MetadataWriter& writer_;
  const BrokerMembership& brokers_;
  uint32_t announced_level_ = 0;  // an event has said that this level is held back
  std::optional<MonoTime> obstructed_since_;
  std::optional<MonoTime> raises_at_;  // to the least level, without the absent members
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_UPGRADE_CONTROL_H_
