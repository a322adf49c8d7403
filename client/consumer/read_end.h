// Where a read "to the end" ends, in spite of open transactions and compaction.
#ifndef VARVE_CLIENT_CONSUMER_READ_END_H_
#define VARVE_CLIENT_CONSUMER_READ_END_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "client/core/client_core.h"
#include "varve/admin.h"

namespace varve::client {

// Compaction removes a record once its key has a newer one, which may lie beyond a reader's end.
// A reader that has met compacted batches therefore looks the end up again, and reads on to it.
// Each such round covers only what was written during the previous one, so the rounds soon get
// ahead of compaction. A reader that is slower than the writers never does, and fails after so
// many.
inline constexpr uint32_t kMostReadRounds = 20;
Status OvertakenByCompaction(const TopicPartition& partition);

// Finds the ends of Reader::StopAtEnd, one for each partition and in their order. It blocks, and
// fails if any partition fails. Without a timeout it waits until the open transactions end, and
// the client's request_timeout limits each look-up.
Result<std::vector<OffsetAnswer>> FindReadEnds(const std::shared_ptr<ClientCore>& core,
                                               const std::vector<TopicPartition>& partitions,
                                               ReadIsolation isolation,
                                               std::optional<std::chrono::milliseconds> timeout);

struct PartitionEnd {
  int64_t offset = 0;
  std::string topic_id;
  bool compacted = false;  // The topic's cleanup policy includes compaction, or was seen to.
  std::string retention;   // as in TopicInfo
};

// Thread-safe. `done` runs once, on the executor.
void LookUpPartitionEnd(ClientCore& core, const TopicPartition& partition, ReadIsolation isolation,
                        std::chrono::milliseconds timeout,
                        std::function<void(Result<PartitionEnd>)> done);

}  // namespace varve::client

#endif  // VARVE_CLIENT_CONSUMER_READ_END_H_
