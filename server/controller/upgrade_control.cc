#include "server/controller/upgrade_control.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "server/cluster/catalogue.h"
#include "varve/v1/cluster.pb.h"

namespace varve::server {
namespace {

constexpr EventKind kFeatureLevelRaised{"feature_level_raised", EventLevel::kInfo,
                                        "the cluster's feature level rose"};
constexpr EventKind kFeatureLevelHeld{"feature_level_held", EventLevel::kInfo,
                                      "the cluster's feature level is held"};

// How long running brokers are given to be heard, and to bring newer metadata.
constexpr Nanos kStartPatience = 3 * kSecond;

}  // namespace

std::string UpgradeControl::DescribeHold() const {
  const std::vector<BrokerInfo> brokers = parts_.view.brokers();
  std::string nodes;
  size_t count = 0;
  for (const BrokerInfo& broker : brokers) {
    const bool self = broker.node == parts_.options.self.node;
    if (self ? parts_.options.hold_upgrade : parts_.view.HoldsUpgrade(broker.node))
      nodes += StrCat(count++ == 0 ? "" : ", ", broker.node);
  }
  if (count == 0) return parts_.options.hold_upgrade ? "upgrade.hold is set" : "";
  if (count == brokers.size()) return "upgrade.hold is set on every broker";
  return StrCat("upgrade.hold is set on ", count == 1 ? "node " : "nodes ", nodes);
}

uint32_t UpgradeControl::NewestLevel() const {
  uint32_t level = parts_.options.addresses.max_feature_level;
  for (const BrokerInfo& broker : parts_.view.brokers()) {
    if (broker.node == parts_.options.self.node) continue;
    const uint32_t running = parts_.view.RunningLevel(broker.node);
    level = std::max(level, running != 0 ? running : broker.max_feature_level);
  }
  return level;
}

std::string UpgradeControl::ObstacleTo(uint32_t level) const {
  for (const BrokerInfo& broker : parts_.view.brokers()) {
    const uint32_t running = broker.node == parts_.options.self.node
                                 ? parts_.options.addresses.max_feature_level
                                 : parts_.view.RunningLevel(broker.node);
    if (running == 0) return StrCat("node ", broker.node, " is down; start or decommission it");
    if (running < level)
      return StrCat("node ", broker.node, " supports only level ", running, "; upgrade it");
  }
  return "";
}

void UpgradeControl::Raise(uint32_t level, std::string reason, MetadataWriter::Done done) {
  Event event(kFeatureLevelRaised, std::move(reason));
  event.Field("from", parts_.fold.has_cluster() ? parts_.catalogue.feature_level() : 0);
  writer_.ProposeFeatureLevel(level, writer_.Announcing(event.Field("to", level), std::move(done)));
}

absl::Status UpgradeControl::CheckStart() const {
  if (parts_.catalogue.has_least_level()) return absl::OkStatus();
  if (const std::optional<NodeId> node = parts_.view.FindRunningOutdated()) {
    absl::Status status =
        MakeError(Reason::CONFIG_FILE_INVALID, "node ", *node,
                  " runs a release before 0.5.0, and this version cannot run beside it");
    SetErrorDetail("advice",
                   "Stop all brokers and then start this version on each, or upgrade the cluster "
                   "to 0.7.0 first.",
                   &status);
    return status;
  }
  const std::string hold = DescribeHold();
  if (!parts_.fold.has_cluster() || hold.empty()) return absl::OkStatus();
  absl::Status status =
      MakeError(Reason::CONFIG_FILE_INVALID, "the cluster is at feature level ",
                parts_.catalogue.feature_level(), " and this version needs level ",
                kLeastFeatureLevel, ", but ", hold);
  SetErrorDetail(
      "advice",
      "Run 'varve cluster finalize-upgrade' while all brokers run 0.7.0, or remove upgrade.hold "
      "from every broker. Either ends the way back to releases before 0.5.0.",
      &status);
  return status;
}

absl::Status UpgradeControl::ReviewStart() {
  absl::Status status = CheckStart();
  const MonoTime now = parts_.clock.Now();
  obstructed_since_ = status.ok() ? std::nullopt : std::optional(obstructed_since_.value_or(now));
  return obstructed_since_ && now - *obstructed_since_ >= kStartPatience ? status
                                                                         : absl::OkStatus();
}

void UpgradeControl::Review() {
  if (writer_.changes_level() || !CheckStart().ok()) return;
  const uint32_t now = parts_.catalogue.feature_level();
  const uint32_t level = std::max(brokers_.CommonFeatureLevel(), now);
  const auto ignore = [](const absl::Status&) {};  // The next review tries again.
  // A new cluster has no earlier version to return to.
  if (!parts_.fold.has_cluster())
    return Raise(std::max(level, kLeastFeatureLevel), "the cluster is new", ignore);
  // An absent member may be lost, and only a cluster that serves can decommission it.
  if (level < kLeastFeatureLevel) {
    raises_at_ = raises_at_.value_or(parts_.clock.Now() + kStartPatience);
    if (parts_.clock.Now() >= *raises_at_)
      Raise(kLeastFeatureLevel, "this version serves at no lower level", ignore);
    return;
  }
  if (level == now) return;
  const std::string hold = DescribeHold();
  if (hold.empty())
    return Raise(level, "every broker supports it, and none has upgrade.hold", ignore);
  if (std::exchange(announced_level_, level) != level)
    parts_.view.events().Emit(Event(kFeatureLevelHeld, hold).Field("from", now).Field("to", level));
}

void UpgradeControl::Finalize(v1::SetBrokerDutyRequest request,
                              Reply<v1::SetBrokerDutyReply> reply) {
  if (absl::Status status = parts_.log.CheckDeciding(); !status.ok())
    return reply(std::move(status));
  if (request.node() != 0 || request.leave() || request.replacement_node() != 0 ||
      request.has_maintenance())
    return reply(
        MakeError(Reason::INVALID_REQUEST,
                  "finalize_upgrade applies to all brokers, and excludes the other fields"));
  if (writer_.changes_level())
    return parts_.RetrySoon(this, lifetime_, &UpgradeControl::Finalize, std::move(request),
                            std::move(reply));
  const uint32_t now = parts_.catalogue.feature_level();
  const uint32_t level = NewestLevel();
  v1::SetBrokerDutyReply levels;
  levels.set_previous_feature_level(now);
  levels.set_feature_level(std::max(level, now));
  if (level <= now) return reply(std::move(levels));
  if (const std::string obstacle = ObstacleTo(level); !obstacle.empty())
    return reply(MakeError(Reason::UNSUPPORTED_FEATURE, "the feature level cannot rise from ", now,
                           " to ", level, ", because ", obstacle));
  if (brokers_.CommonFeatureLevel() < level)
    return reply(MakeError(Reason::OVERLOADED, "a broker is still registering its version"));
  Raise(level, "an operator finalized the upgrade",
        [levels, reply = std::move(reply)](absl::Status status) mutable {
          if (!status.ok()) return reply(std::move(status));
          reply(std::move(levels));
        });
}

void UpgradeControl::AddConditions(std::vector<Condition>* out) const {
  const uint32_t now = parts_.catalogue.feature_level();
  const uint32_t level = NewestLevel();
  const std::string hold = DescribeHold();
  if (level <= now || hold.empty()) return;
  const std::string obstacle = ObstacleTo(level);
  out->push_back({ConditionCode::kUpgradeHeld, 0,
                  StrCat("the cluster stays at feature level ", now, ", because ", hold, "; ",
                         obstacle.empty() ? StrCat("all brokers support level ", level) : obstacle),
                  NodeId{}, GroupId{}});
}

}  // namespace varve::server
