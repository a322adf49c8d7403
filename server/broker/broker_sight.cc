#include "server/broker/broker_sight.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/broker/broker.h"
#include "server/cluster/relay/relay_transport.h"
#include "server/object_storage/backup/engine/broker_backup.h"

namespace varve::server {
namespace {

std::string WhyNotJoined(Broker& broker, const Partition* metadata) {
  if (metadata == nullptr) return "the metadata partition is not open";
  const storage::DirectoryIdentity& self = broker.directory().identity();
  const Configuration& now = metadata->core().log().configuration();
  for (const auto* members : {&now.voters, &now.learners})
    if (std::ranges::find(*members, metadata->self()) != members->end()) return {};
  const auto known = broker.cluster_view().FindBroker(self.node);
  if (!known || known->directory != self.directory)
    return StrCat("the metadata does not know node ", self.node, " with this data directory");
  return StrCat("node ", self.node, " is registered, and no member of the metadata group yet");
}

BrokerSight SightOf(Broker& broker, const Partition* metadata, std::vector<raft::PeerState> peers) {
  storage::DataDirectory& directory = broker.directory();
  ClockWatch& clock = broker.partitions().clock_watch();
  const ClusterView& view = broker.cluster_view();
  BrokerSight sight;
  sight.health = directory.health();
  sight.room = directory.AdmitData();
  sight.disk_slow = directory.disk_watch_stats().slow;
  // A clock that is off also pauses deletion, which needs no second condition.
  sight.clock_off = clock.Off();
  if (sight.clock_off.empty()) sight.deletion_pause = clock.WhyPaused();
  sight.not_joined = WhyNotJoined(broker, metadata);
  if (const absl::Status current = broker.gate().CheckCurrent(); !current.ok())
    sight.not_ready = MessageOf(current);
  // `bootstrap.nodes` may name brokers that have left the cluster since.
  if (view.FindBroker(directory.identity().node))
    std::erase_if(peers, [&](const raft::PeerState& peer) { return !view.FindBroker(peer.node); });
  sight.peers = std::move(peers);
  if (broker.transport() != nullptr) sight.relays = broker.transport()->relays();
  broker.backup().Describe(sight);
  return sight;
}

}  // namespace

void GatherSight(Broker& broker, absl::AnyInvocable<void(BrokerSight)> use) {
  auto finish = [&broker, use = std::move(use)](std::vector<raft::PeerState> peers) mutable {
    broker.partitions().With(
        kMetadataGroup,
        [&broker, use = std::move(use), peers = std::move(peers)](Partition* metadata) mutable {
          use(SightOf(broker, metadata, std::move(peers)));
        });
  };
  if (broker.peers() == nullptr) return finish({});
  broker.peers()->hub().Describe([finish = std::move(finish)](std::vector<raft::PeerState> peers,
                                                              const raft::PeerHubStats&) mutable {
    finish(std::move(peers));
  });
}

}  // namespace varve::server
