// Rebuilds the clock's history from the logs, for a broker that has no clock file.
#ifndef VARVE_SERVER_PARTITION_CLOCK_FROM_LOGS_H_
#define VARVE_SERVER_PARTITION_CLOCK_FROM_LOGS_H_

#include "common/env/executor.h"
#include "server/partition/clock_watch.h"
#include "storage/data_directory.h"

namespace varve::server {

// Makes the watch doubt the time since `newest`, and each earlier span of over a minute in which
// no log shows an append, because a jump that an earlier process followed looks the same. All logs
// must be closed, and the watch must not have heard a peer. `executor` runs nothing. Blocks.
void ResumeClockFromLogs(storage::DataDirectory& directory, Executor& executor, WallTime newest,
                         ClockWatch& watch);

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_CLOCK_FROM_LOGS_H_
