// The format of a share group's dead letters, which is Kafka's (KIP-1191).
#ifndef VARVE_SERVER_SERVICE_SHARE_DEAD_LETTER_BATCH_H_
#define VARVE_SERVER_SERVICE_SHARE_DEAD_LETTER_BATCH_H_

#include <cstddef>
#include <string>
#include <vector>

#include "server/api/messages.h"
#include "server/groups/share_window.h"

namespace varve::server {

// Where the failed records come from.
struct DeadLetterOrigin {
  std::string group;
  std::string topic;
  PartitionId partition;
};

// Returns the dead letters of the first failed records: at least one, and no more than fit into a
// batch of `max_bytes`. Each has the offset of its record, and its key and value if `entries` hold
// the record and it fits. It decompresses, so it must run on the WorkPool.
std::vector<PlainRecord> MakeDeadLetters(const DeadLetterOrigin& origin,
                                         const std::vector<FailedRange>& failed,
                                         const std::vector<Entry>& entries, size_t max_bytes);

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_SHARE_DEAD_LETTER_BATCH_H_
