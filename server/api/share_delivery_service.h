// ShareDeliveryService: the partition leaders' side of share groups (KIP-932).
#ifndef VARVE_SERVER_API_SHARE_DELIVERY_SERVICE_H_
#define VARVE_SERVER_API_SHARE_DELIVERY_SERVICE_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/topic_partition.h"
#include "server/api/broker_service.h"
#include "server/api/gate.h"
#include "server/groups/share_window.h"

namespace varve::server {

struct ShareFetchRequest {
  struct Item {
    TopicPartition partition;
    // The member may be new here. The leader then first asks the coordinator whether its window is
    // still valid, because offsets can be reset while a group is empty.
    bool joins = false;
  };
  std::string group;
  std::string member;
  std::vector<Item> partitions;  // Earlier ones are served first.
  // These three are as in ShareDemand. The limits count all partitions together.
  uint32_t max_records = 500;
  bool exact = false;
  uint32_t range_records = 500;
  size_t max_bytes = limits::kMaxFetchBytes;  // The first batch may exceed it.
  size_t min_bytes = 0;                       // One partition must have this much.
  Nanos max_wait = 0;
};
struct ShareFetchResult {
  absl::Status status;
  std::vector<AcquiredRange> acquired;
  std::vector<SharedBytes> batches;  // They have each acquired record, and may have others.
  // Together they name the window that gave the locks.
  Term leader_epoch;
  uint64_t state_epoch = 0;
};
struct ShareFetchReply {
  std::vector<ShareFetchResult> results;  // in the order of the request
  Nanos lock_duration = 0;                // 0: not known
};

struct ShareAcknowledgeRequest {
  struct Item {
    TopicPartition partition;
    std::vector<ShareAck> acks;  // ascending
    bool releases_rest = false;  // Afterwards, the member's other records are released.
  };
  std::string group;
  std::string member;
  std::vector<Item> partitions;
};
struct ShareAcknowledgeReply {
  // In the order of the request. OK means durable. Errors are those of ShareWindow::Acknowledge,
  // NOT_LEADER and OUTCOME_UNKNOWN.
  std::vector<absl::Status> results;
  Nanos lock_duration = 0;
};

// Records that a share group has given up without a dead letter.
struct ShareDrop {
  enum class Cause : uint8_t { kDeliveryLimit, kRejected, kDeleted };
  std::string group;
  std::string topic;
  PartitionId partition;
  Cause cause = Cause::kDeliveryLimit;
  // The first and last offset of each range. Those of kDeleted may include finished records.
  std::vector<std::pair<Offset, Offset>> ranges = {};
  int64_t records = 0;
};

// Thread-safe. The caller checks rights and quotas. Each reply is called once, on a shard, and
// never fails as a whole. The calls limit their own time and ignore the context's deadline.
class ShareDeliveryService {
 public:
  virtual ~ShareDeliveryService() = default;
  // Answers at most a second after `max_wait`. It acquires nothing once the caller has cancelled.
  virtual void Fetch(RequestContext context, ShareFetchRequest request,
                     Reply<ShareFetchReply> reply) = 0;
  // Answers within 10 s.
  virtual void Acknowledge(RequestContext context, ShareAcknowledgeRequest request,
                           Reply<ShareAcknowledgeReply> reply) = 0;
  // Call it before a stopping broker closes connections. From then on, a delivery does not count if
  // it ends with a closed session or an expired lock.
  virtual void BeginStop() = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_SHARE_DELIVERY_SERVICE_H_
