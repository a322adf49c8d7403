// ProducerIds: gives producer ids away, from blocks that the controller has given to this broker.
#ifndef VARVE_SERVER_CONTROLLER_PRODUCER_IDS_H_
#define VARVE_SERVER_CONTROLLER_PRODUCER_IDS_H_

#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "common/env/lifetime.h"
#include "server/api/peer_service.h"
#include "server/cluster/cluster_view.h"
#include "server/controller/controller.h"

namespace varve::server {

struct ProducerIdsParts {
  const ClusterView& view;
  NodeId self;
  PeerClient* client = nullptr;  // null: this broker is alone
  // On the metadata partition's shard; null before the broker is ready.
  std::function<Controller*()> controller;
};

// Take is thread-safe, and needs the metadata partition's shard, `home`, only when the block is
// used up. Everything else runs on `home`. Nobody gets an id that anybody had before; those that
// are left when the broker stops are never used.
class ProducerIds {
 public:
  using Done = absl::AnyInvocable<void(absl::StatusOr<int64_t>)>;

  ProducerIds(ProducerIdsParts parts, Executor& home, Executor& requests);

  // LEADER_UNKNOWN and what the controller says, when a new block cannot be had now: all may be
  // tried again. `done` runs on one of the two executors, never within the call.
  void Take(Done done);
  // Answers whoever waits; nothing may be asked afterwards.
  void Stop();

 private:
  std::optional<int64_t> TakeFromBlock();
  void TakeOrWait(Done done);
  void AskForBlock();
  void OnBlock(absl::StatusOr<ProducerIdBlock> block);

  const ProducerIdsParts parts_;
  Executor& home_;
  Executor& requests_;
  std::mutex mutex_;  // guards block_ only
  ProducerIdBlock block_;
  std::vector<Done> waiting_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_PRODUCER_IDS_H_
