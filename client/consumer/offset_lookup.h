// Offsets of many partitions, asked of their leaders.
#ifndef VARVE_CLIENT_CONSUMER_OFFSET_LOOKUP_H_
#define VARVE_CLIENT_CONSUMER_OFFSET_LOOKUP_H_

#include <chrono>
#include <functional>
#include <memory>
#include <vector>

#include "client/core/client_core.h"
#include "varve/admin.h"

namespace varve::client {

// One answer for each query, in order, within `timeout`. Leaders that moved are looked up again
// until then. Thread-safe; `done` is told as by TellOnce.
void LookUpOffsets(ClientCore& core, const std::vector<OffsetQuery>& queries,
                   ReadIsolation isolation, std::chrono::milliseconds timeout,
                   std::function<void(Result<std::vector<OffsetAnswer>>)> done);
// The same, waiting; not on the executor.
Result<std::vector<OffsetAnswer>> LookUpOffsets(const std::shared_ptr<ClientCore>& core,
                                                const std::vector<OffsetQuery>& queries,
                                                ReadIsolation isolation,
                                                std::chrono::milliseconds timeout);

}  // namespace varve::client

#endif  // VARVE_CLIENT_CONSUMER_OFFSET_LOOKUP_H_
