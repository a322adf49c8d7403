// CatchUpCheck: whether this broker's replicas have caught up since its start, so that automation
// may stop the next broker (docs/internals/metadata.md#catching-up).
#ifndef VARVE_SERVER_SERVICE_CATCH_UP_CHECK_H_
#define VARVE_SERVER_SERVICE_CATCH_UP_CHECK_H_

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string_view>

#include "common/env/clock.h"
#include "server/service/offset_lookup.h"

namespace varve::server {

class Catalogue;

// It remembers the replicas that have caught up, and does not look at them again. It stores
// nothing. The references must live until Close, and until the shards have stopped.
class CatchUpCheck : public std::enable_shared_from_this<CatchUpCheck> {
 public:
  // The problem is a literal that names no topic. It is empty if the broker has caught up.
  using Done = std::function<void(std::string_view problem)>;

  CatchUpCheck(PartitionHost& host, const Catalogue& catalogue, const Clock& clock, NodeId self,
               PeerClient* peers)
      : host_(host),
        catalogue_(catalogue),
        clock_(clock),
        self_(self),
        leaders_(host, host.view(), self, peers) {}

  // Any thread may call this, but runs must not overlap. `done` runs on some executor.
  void Run(Done done);
  // A late answer of another broker no longer reaches the shards. `done` must not call this.
  void Close();

 private:
  struct Awaited {
    bool caught_up = false;
    std::optional<Offset> target;  // The leader's high watermark at the time `asked`.
    MonoTime asked;
    std::optional<MonoTime> leaderless_since;
  };

  void ListReplicas();
  void AskLeaders(Done done);
  // Runs on the group's shard. `replica` is null if this broker has none.
  std::string_view ProblemOf(GroupId group, const Partition* replica, const LookUpResult& leader);

  PartitionHost& host_;
  const Catalogue& catalogue_;
  const Clock& clock_;
  const NodeId self_;
  const OffsetLookup leaders_;
  // The epoch of this broker's data directory. It is 0 until the metadata replica has caught up.
  ReplicaEpoch directory_{};
  std::map<NodeId, ReplicaEpoch> directories_;  // of all brokers, at the start of the run
  std::map<GroupId, Awaited> awaited_;  // During a run, each shard changes only its own entries.
  std::mutex mutex_;                    // guards closed_
  bool closed_ = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_CATCH_UP_CHECK_H_
