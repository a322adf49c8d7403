// Takes one DeleteRecords request to its partition's leader.
#ifndef VARVE_CLIENT_ADMIN_RECORD_DELETION_H_
#define VARVE_CLIENT_ADMIN_RECORD_DELETION_H_

#include <functional>
#include <memory>

#include "client/core/client_core.h"
#include "client_wire/log.pb.h"

namespace varve::client {

// `request` must have one item. `done` runs once on the executor, and gets the new log start.
//
// A request that may have arrived is never repeated, because a second deletion up to the high
// watermark would take newer records. It therefore goes only to a broker that has just answered a
// probe. While the leader is silent or unknown, the search continues until the request timeout.
void DeleteRecordsAtLeader(ClientCore& core,
                           std::shared_ptr<const wire::DeleteRecordsRequest> request,
                           std::function<void(Result<int64_t>)> done);

}  // namespace varve::client

#endif  // VARVE_CLIENT_ADMIN_RECORD_DELETION_H_
