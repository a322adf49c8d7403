// Takes one DeleteRecords request to its partition's leader.
#ifndef VARVE_CLIENT_ADMIN_RECORD_DELETION_H_
#define VARVE_CLIENT_ADMIN_RECORD_DELETION_H_

#include <functional>
#include <optional>
#include <string>

#include "client/core/client_core.h"
#include "varve/reader.h"

namespace varve::client {

// Without `before`, it deletes all committed records. `done` runs once on the executor, and gets
// the new log start.
//
// A request that may have arrived is never repeated, because a second deletion up to the high
// watermark would take newer records. It therefore goes only to a broker that has just answered a
// probe. While the leader is silent or unknown, the search continues until the request timeout.
void DeleteRecordsAtLeader(ClientCore& core, const TopicPartition& partition,
                           const std::string& topic_id, std::optional<int64_t> before,
                           std::function<void(Result<int64_t>)> done);

}  // namespace varve::client

#endif  // VARVE_CLIENT_ADMIN_RECORD_DELETION_H_
