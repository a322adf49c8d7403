// One ListOffsets request to the leader of its partitions.
#ifndef VARVE_CLIENT_CONSUMER_OFFSET_REQUEST_H_
#define VARVE_CLIENT_CONSUMER_OFFSET_REQUEST_H_

#include <functional>
#include <string>

#include "client/core/client_core.h"
#include "client_wire/log.pb.h"

namespace varve::client {

// The reply is empty unless the status is OK.
using OffsetsCallback = std::function<void(const Status&, const wire::ListOffsetsReply&)>;

// Sends `request` to `leader`, which the client's metadata names for all of its partitions.
//
// No timeout can tell a slow search, as in an archive, from a frozen leader. The request therefore
// gets all of `timeout`, and the client refreshes the metadata every two seconds meanwhile. If one
// of the partitions has another leader, the request fails with the retryable NOT_LEADER. Its RPC is
// not cancelled, and a late reply is ignored.
//
// Call this on the executor. `done` runs there once, unless `core` is destroyed first.
void RequestOffsets(ClientCore& core, const std::string& leader,
                    const wire::ListOffsetsRequest& request, Nanos timeout, OffsetsCallback done);

}  // namespace varve::client

#endif  // VARVE_CLIENT_CONSUMER_OFFSET_REQUEST_H_
