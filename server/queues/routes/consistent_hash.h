// The routing of x-consistent-hash exchanges.
#ifndef VARVE_SERVER_QUEUES_ROUTES_CONSISTENT_HASH_H_
#define VARVE_SERVER_QUEUES_ROUTES_CONSISTENT_HASH_H_

#include <string_view>

#include "absl/status/status.h"
#include "server/queues/routes/route_table.h"

namespace varve::server::routes {

// QUEUE_PRECONDITION_FAILED for a bad hash-header or hash-property, or if both are given.
absl::Status CheckHashArguments(const pb::FieldTable& arguments);
// QUEUE_PRECONDITION_FAILED unless the key is a weight.
absl::Status CheckHashBinding(std::string_view binding_key);

// The binding that gets the message; null if the exchange has none. The choice depends only on the
// hashed value and on the names and weights of the destinations, so a new destination takes values
// from the others and moves none between them. It must stay the same in every release.
const pb::RouteBinding* PickByHash(const RouteTable::Exchange& exchange,
                                   const pb::QueueMessage& message);

}  // namespace varve::server::routes

#endif  // VARVE_SERVER_QUEUES_ROUTES_CONSISTENT_HASH_H_
