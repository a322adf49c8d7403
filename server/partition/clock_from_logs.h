// What the logs tell about the time that no clock file covers.
#ifndef VARVE_SERVER_PARTITION_CLOCK_FROM_LOGS_H_
#define VARVE_SERVER_PARTITION_CLOCK_FROM_LOGS_H_

#include "common/env/executor.h"
#include "server/partition/clock_watch.h"
#include "storage/data_directory.h"

namespace varve::server {

// Makes the watch doubt all time until now, unless every log began within the last minute. The
// appends of one log prove nothing about another, which a slow clock may have dated into their
// time. `newest` is the last time that the directory knows. All logs must be closed, and the watch
// must not have heard a peer. `executor` runs nothing. Blocks.
void ResumeClockFromLogs(storage::DataDirectory& directory, Executor& executor, WallTime newest,
                         ClockWatch& watch);

// ClockWatch::TimeForLimit for the records of this log. Where no broker has a history, the log's
// own steady appends prove their age: append times never go back, so a jump shows as a pause.
WallTime TimeForLimit(const storage::PartitionLog& log, ClockWatch& watch, int64_t limit_ms);

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_CLOCK_FROM_LOGS_H_
