// Fixes where a new queue starts in its topic.
#ifndef VARVE_SERVER_QUEUES_SERVICE_FEED_START_H_
#define VARVE_SERVER_QUEUES_SERVICE_FEED_START_H_

#include "server/queues/service/queue_backend.h"

namespace varve::server::queueing {

// Submits a declare. If it creates a queue that starts at the end of its topic, it first asks the
// topic's leaders for that end, so that the start depends neither on clocks nor on when the feed
// first runs. Call it on the connection's shard.
void SubmitDeclare(QueueBackend& backend, pb::QueueCommand command, CommandDone done);

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_FEED_START_H_
