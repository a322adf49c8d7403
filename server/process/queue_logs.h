// The log lines about dropped queue messages and share group records, and AMQP channel errors.
#ifndef VARVE_SERVER_PROCESS_QUEUE_LOGS_H_
#define VARVE_SERVER_PROCESS_QUEUE_LOGS_H_

#include "server/api/queue_types/drops.h"
#include "server/listeners/amqp/channel_error.h"

namespace varve::server {

struct ShareDrop;

void LogQueueDrop(const queues::Drop& drop);

// It omits nothing, because operators need the offsets. Each window limits its own rate.
void LogShareDrop(const ShareDrop& drop);

// The result logs 20 errors at once and then one a second, and says how many it has omitted. Errors
// that drop messages have a limit of their own, because clients cause others routinely.
amqp::ChannelErrorReporter MakeChannelErrorLog();

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_QUEUE_LOGS_H_
