// LogAppendTime: a batch whose records all carry the append time of its entry. Raft chooses that
// time when it seals the entry, so the leader first marks the batch and sealing completes it.
#ifndef VARVE_COMMON_LOG_APPEND_TIME_STAMP_H_
#define VARVE_COMMON_LOG_APPEND_TIME_STAMP_H_

#include <span>

#include "common/base/types.h"

namespace varve {

// Marks a validated batch. Its CRC is wrong until CompleteAppendTimeStamp.
void RequestAppendTimeStamp(std::span<char> batch);
// Writes the time and the CRC into a marked batch; leaves every other batch unchanged.
void CompleteAppendTimeStamp(std::span<char> batch, WallTime append_time);

}  // namespace varve

#endif  // VARVE_COMMON_LOG_APPEND_TIME_STAMP_H_
