// ReplicaSelector: sends a consumer to a replica in its own rack (KIP-392).
#ifndef VARVE_SERVER_LISTENERS_KAFKA_REPLICA_SELECTOR_H_
#define VARVE_SERVER_LISTENERS_KAFKA_REPLICA_SELECTOR_H_

#include <map>
#include <set>
#include <string>
#include <utility>
#include "server/api/topology.h"
#include "server/listeners/kafka/call.h"

namespace varve::server::kafka {

// Decides which replica serves each partition of a connection's fetches. It belongs to one
// connection and runs on that connection's executor. Nothing is stored.
class ReplicaSelector {
 public:
  struct Choice {
    ReadSource source = ReadSource::kLeader;
    NodeId follower = {};  // The target of a redirect.
  };

  // Call at the start of each request, with the rack that it names.
  void Begin(const Call& call, const std::string& rack);
  // Keeps `asked.source`, unless the consumer should move to another replica.
  Choice Choose(const Call& call, const FetchPartition& asked);
  // Call when the response carries the redirect that Choose proposed.
  void NoteRedirect(const Call& call, const FetchPartition& asked, Term epoch);
  // Whether this broker is in the partition's in-sync list.
  bool IsInSyncHere(const Call& call, const FetchPartition& asked);

 private:
  struct History {
    Term epoch;  // The leader epoch of the last redirect, or of the last read from this follower.
    Offset redirected_at{-1};
    MonoTime redirected;
    MonoTime stays_until;
  };

  History& HistoryOf(const FetchPartition& asked);
  NodeId Self(const Call& call);

  NodeId self_;
  std::set<NodeId> nearby_;  // The reachable brokers in the consumer's rack.
  std::map<std::pair<std::string, PartitionId>, History> history_;
};

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_REPLICA_SELECTOR_H_
