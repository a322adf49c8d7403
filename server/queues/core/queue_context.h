// QueueContext: what the queues of one partition share.
#ifndef VARVE_SERVER_QUEUES_CORE_QUEUE_CONTEXT_H_
#define VARVE_SERVER_QUEUES_CORE_QUEUE_CONTEXT_H_

#include "absl/status/status.h"
#include "server/api/queue_types/drops.h"
#include "server/queues/core/chunk_cache.h"
#include "server/queues/core/chunk_eraser.h"
#include "server/queues/core/consumers.h"
#include "server/queues/core/queue_limits.h"
#include "server/queues/core/shared_chunks.h"
#include "server/queues/core/step.h"
#include "server/queues/core/sweeper.h"

namespace varve::server::queues {

struct QueueContext {
  Step step;
  DropList drops;
  ChunkCache chunks;
  SharedChunks shared{step, chunks};
  Sweeper sweeper{step, shared};
  ChunkEraser eraser{step, chunks, shared};
  int64_t blocked_since_ms = 0;  // while `room` is an error
  // The sessions that publish dead letters, each as its consumer 0.
  Consumers forwarders{/*single_active=*/false};
  size_t taken = 0;                        // messages of all queues
  size_t taken_limit = kLowestTakenLimit;  // of one queue
  absl::Status room;                       // NO_SPACE while no message may be written
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_QUEUE_CONTEXT_H_
