// Turns the batches that a topic feed has fetched into messages.
#ifndef VARVE_SERVER_QUEUES_SERVICE_FEED_DECODER_H_
#define VARVE_SERVER_QUEUES_SERVICE_FEED_DECODER_H_

#include <vector>

#include "server/api/messages.h"
#include "varve/state/v1/queue_link.pb.h"

namespace varve::server::queueing {

// `results` has one result for each partition of `fetch`. The messages of a partition fit one
// QueueFeed, and the rest is left for the next fetch. A record that cannot become a message is
// never passed over: it is its partition's error once the records before it have been returned.
// This decompresses, so it must run on the WorkPool if there are batches.
state::v1::LinkResult DecodeForFeed(const state::v1::LinkFetch& fetch,
                                    const std::vector<FetchResult>& results);

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_FEED_DECODER_H_
