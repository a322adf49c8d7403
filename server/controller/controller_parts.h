// The options of the controller, and what the classes that make its decisions share.
#ifndef VARVE_SERVER_CONTROLLER_CONTROLLER_PARTS_H_
#define VARVE_SERVER_CONTROLLER_CONTROLLER_PARTS_H_

#include <functional>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/env/lifetime.h"
#include "common/env/random.h"
#include "server/api/peer_service.h"
#include "server/cluster/broker_settings.h"
#include "server/controller/metadata_fold.h"
#include "server/controller/placement.h"
#include "server/partition/partition_host.h"
#include "server/partition/state_machine/keyed_log.h"

namespace varve::server {

class ClusterLoad;
class Rebalancer;
class ReplicaMover;
struct RebalanceMetrics;

struct ControllerOptions {
  ReplicaId self;  // this broker's replica of the metadata log
  ClusterId cluster;
  DirectoryId directory;
  BrokerInfo addresses;               // and feature level; node and directory are not looked at
  std::vector<NodeId> seeds;          // the nodes of bootstrap.nodes
  ReplicaReports* reports = nullptr;  // takes what this broker tells the controller
  std::function<void(GroupId, NodeId)> transfer;  // of a leadership
  Nanos flush_interval = 5 * kSecond;             // of the fold, when it changed
  RebalanceMetrics* metrics = nullptr;            // required
  bool hold_upgrade = false;
};

// Whether the controller refused a request only because another change of the topic is in flight.
bool IsTopicBusy(const absl::Status& status);

// How long a request waits before it checks again for a change that is in flight.
inline constexpr Nanos kControllerRetryInterval = 5 * kMillisecond;

// All of these outlive the classes that use them, which are confined to the metadata's shard.
struct ControllerParts {
  // Repeats a request shortly, or fails it if `lifetime`, which is the owner's, has ended by then.
  template <class Owner, class Request, class Answer>
  void RetrySoon(Owner* owner, const Lifetime& lifetime, void (Owner::*call)(Request, Answer),
                 Request request, Answer answer) const {
    auto retry = [owner, alive = lifetime.token(), call, request = std::move(request),
                  answer = std::move(answer)]() mutable {
      if (alive.expired()) return answer(BrokerStopping());
      (owner->*call)(std::move(request), std::move(answer));
    };
    metadata.shard().RunAt(clock.Now() + kControllerRetryInterval, std::move(retry));
  }

  const ControllerOptions& options;
  PartitionHost& host;
  Partition& metadata;
  const Catalogue& catalogue;
  const ClusterView& view;
  const MetadataFold& fold;
  KeyedLog& log;
  ClusterLoad& load;
  ReplicaMover& mover;
  Random& random;
  const Clock& clock;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_CONTROLLER_PARTS_H_
