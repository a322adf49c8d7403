// AppendBatch: validates a client's batch and appends it. Every listener's batches go through it.
#ifndef VARVE_SERVER_SERVICE_BATCH_APPEND_H_
#define VARVE_SERVER_SERVICE_BATCH_APPEND_H_

#include <cstdint>
#include <memory>
#include <string>

#include "absl/functional/any_invocable.h"
#include "server/api/activity_metrics.h"
#include "server/api/client_share.h"
#include "server/api/messages.h"
#include "server/api/slow_requests.h"
#include "server/cluster/topic_entry.h"

namespace varve::server {

struct LocalServiceParts;

// Where the batches of one request, or of one handle of a stream, go.
struct AppendTarget {
  TopicRef topic;
  std::shared_ptr<TopicMetrics> cells;
  std::string transactional_id;  // empty: the batches must not be transactional
  Acks acks = Acks::kAll;
  bool verify_only = false;  // as in ProduceRequest
  Requester client = {};
};

struct BatchAppend {
  std::shared_ptr<const AppendTarget> target;
  ProduceItem item;
  // Picks the partition of plain records that have neither a partition nor a key.
  uint64_t sticky = 0;
  // True once nobody waits for the result; the batch is then dropped unless it is validated
  // already. It must not become false again, or the order of batches would get a gap.
  absl::AnyInvocable<bool()> abandoned;
  // Called once, never within the call. It must own the MemoryPermit of the item.
  absl::AnyInvocable<void(ProduceResult)> done;
  // Outside a transaction: the batch is appended in this term or not at all.
  std::optional<Term> expected_term = {};
};

// Thread-safe. A small uncompressed batch is validated within the call, any other one on the
// WorkPool. The batches of one client reach their partition in the order of the calls. `client`
// must not be null.
void AppendBatch(const LocalServiceParts& parts, const ClientRef& client, BatchAppend append);

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_BATCH_APPEND_H_
