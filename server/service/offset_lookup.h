// OffsetLookup: where positions lie in partitions that any broker of the cluster leads.
#ifndef VARVE_SERVER_SERVICE_OFFSET_LOOKUP_H_
#define VARVE_SERVER_SERVICE_OFFSET_LOOKUP_H_

#include <memory>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "server/api/peer_service.h"
#include "server/cluster/cluster_view.h"
#include "server/groups/reading_position.h"
#include "server/groups/share_messages.h"
#include "server/partition/partition_host.h"
#include "server/service/gathering.h"

namespace varve::server {

using LookUpGathering = Gathering<LookUpResult>;

// What lies between an offset and the high watermark. Nothing when no record does: whoever commits
// the offset behind the last record of a transaction has its marker before it.
struct Lag {
  int64_t records = 0;  // all offsets outside of gaps count, also those of markers
  Nanos time = 0;       // since the first of them was appended; 0: there is none
};
// Of an offset that was looked up; the result is OK. The `finished` records do not count.
Lag LagOf(const LookUpResult& result, WallTime now, CompletedRecords finished = {});
Lag LagOf(const LookUpResult& result, WallTime now, const ReadingPosition& position);

// Of the partitions that this broker leads; for others the result is why it cannot say.
void LookUpHere(PartitionHost& host, LookUpRequest request, Reply<LookUpReply> reply);

// Thread-safe. All references outlive it.
class OffsetLookup {
 public:
  using Done = absl::AnyInvocable<void(std::vector<LookUpResult>)>;
  // `client` is null when this broker is alone.
  OffsetLookup(PartitionHost& host, const ClusterView& view, NodeId self, PeerClient* client)
      : host_(host), view_(view), self_(self), client_(client) {}

  // One result for each item, in order; `done` on some executor. Each leader is asked once, and has
  // `timeout`.
  void Find(const std::vector<LookUpItem>& items, Nanos timeout, Done done) const;

 private:
  void Ask(NodeId node, const std::vector<LookUpItem>& items, const std::vector<size_t>& places,
           Nanos timeout, std::shared_ptr<LookUpGathering> gathering) const;

  PartitionHost& host_;
  const ClusterView& view_;
  const NodeId self_;
  PeerClient* const client_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_OFFSET_LOOKUP_H_
