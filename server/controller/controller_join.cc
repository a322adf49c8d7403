// Controller: the requests of brokers to join the cluster.
#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/base/limits.h"
#include "common/base/rack_name.h"
#include "server/controller/broker_registration.h"
#include "server/controller/controller.h"

namespace varve::server {

namespace {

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
  if (!IsRackName(broker.rack))
    return MakeError(Reason::INVALID_REQUEST, "a rack has at most ", kMaxRackBytes,
                     " printable ASCII characters");
  if (broker.max_feature_level < level)
    return MakeError(Reason::UNSUPPORTED_FEATURE, "the cluster is at feature level ", level,
                     ", and node ", broker.node, " supports only level ", broker.max_feature_level,
                     ": run a newer version");
  // Brokers of earlier levels cannot read a configuration with more learners.
  const size_t most = level >= kFeatureLevel10 ? limits::kMaxBrokers : 5 + limits::kMaxReplicas;
  if (!view.FindBroker(broker.node) && view.brokers().size() >= most)
    return MakeError(Reason::INVALID_REQUEST, "node ", broker.node,
                     " cannot join, because the cluster has ", most,
                     " brokers, which is the limit at feature level ", level);
  return absl::OkStatus();
}

}  // namespace

// Only a new directory may take the place of the registered one.
absl::Status Controller::CheckDirectory(const JoinRequest& request) const {
  const BrokerInfo& broker = request.broker;
  const auto at = fold_.brokers().find(broker.node);
  const BrokerRecord* record = at == fold_.brokers().end() ? nullptr : &at->second;
  const bool same = record != nullptr && record->info.directory == broker.directory;
  if (same && record->duty == BrokerDuty::kLeft)
    return MakeError(Reason::BROKER_LEFT, "node ", broker.node, " left the cluster");
  if (record != nullptr && std::ranges::count(record->retired_directories, broker.directory) > 0)
    return RetiredDirectoryError(broker.node);
  if (request.metadata && request.metadata->recovery_number < host_.recovery_number())
    VARVE_RETURN_IF_ERROR(CheckSurvivor(request));
  if (record == nullptr || same) return absl::OkStatus();
  if (request.metadata) return RetiredDirectoryError(broker.node);
  if (view_.IsLive(broker.node) || broker.node == options_.self.node)
    return MakeError(Reason::FOREIGN_DIRECTORY, "node ", broker.node,
                     " is a running broker with another data directory");
  return absl::OkStatus();
}

void Controller::Join(JoinRequest request, JoinDone done) {
  BrokerInfo& broker = request.broker;
  if (absl::Status status = CheckDeciding(); !status.ok()) {
    const auto leader = view_.LeaderOf(kMetadataGroup);
    const auto known = leader ? view_.FindBroker(leader->node) : std::nullopt;
    if (known) SetErrorDetail("leader_address", known->peer_address, &status);
    return done(std::move(status));
  }
  const uint32_t level = std::max(catalogue_.feature_level(), proposed_level_);
  if (absl::Status status = CheckJoiningBroker(broker, level, view_); !status.ok())
    return done(std::move(status));
  broker = Storable(std::move(broker));
  const auto at = fold_.brokers().find(broker.node);
  BrokerRecord record;
  const bool known = at != fold_.brokers().end();
  if (known) record = at->second;
  const bool same = known && record.info.directory == broker.directory;
  if (request.metadata && request.metadata->recovery_number < host_.recovery_number() &&
      (same || !known))
    survivor_wait_.NoteSurvivor();
  if (absl::Status status = CheckDirectory(request); !status.ok()) return done(std::move(status));
  if (same && record.info == broker) return done(record.metadata_epoch);
  if (!same) {
    if (known && level >= kFeatureLevel10) RetireDirectory(&record);
    record.metadata_epoch = known ? record.metadata_epoch + 1 : ReplicaEpoch(1);
    if (record.duty == BrokerDuty::kLeft) record.duty = BrokerDuty::kActive;
  }
  record.info = broker;
  record.joined = clock_.Wall();
  const NodeId node = broker.node;
  auto change = BrokerChange(record);
  joins_.emplace(node, std::pair(std::move(broker), std::move(done)));
  Propose({std::move(change)}, [self = self_, node](absl::Status status) {
    if (status.ok() || *self == nullptr) return;  // answered when the fold has applied it
    auto range = (*self)->joins_.equal_range(node);
    std::vector<JoinDone> failed;
    for (auto join = range.first; join != range.second; ++join)
      failed.push_back(std::move(join->second.second));
    (*self)->joins_.erase(range.first, range.second);
    for (JoinDone& answer : failed) answer(status);
  });
}

void Controller::ResolveJoins() {
  for (auto at = joins_.begin(); at != joins_.end();) {
    if (view_.FindBroker(at->first) != at->second.first) {
      ++at;
      continue;
    }
    JoinDone done = std::move(at->second.second);
    const NodeId node = at->first;
    at = joins_.erase(at);
    done(EpochOf(node));
  }
}

}  // namespace varve::server
