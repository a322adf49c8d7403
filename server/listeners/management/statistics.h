// The counts and rates of queues, and their consumers, in RabbitMQ's JSON.
#ifndef VARVE_SERVER_LISTENERS_MANAGEMENT_STATISTICS_H_
#define VARVE_SERVER_LISTENERS_MANAGEMENT_STATISTICS_H_

#include <cstdint>
#include <string>

#include "server/listeners/management/route.h"

namespace varve::server::management {

// Sets the members "messages", "messages_ready" and "messages_unacknowledged".
void AddMessageCounts(const v1::QueueStatistics& statistics, Json& object);
// The value of "message_stats".
Json MessageStatsJson(const v1::QueueStatistics& statistics);
// Adds what the two functions above show, and the consumers.
void AddToTotal(const v1::QueueStatistics& statistics, v1::QueueStatistics& total);

// `address` is the client's. The name ends with the two numbers that CloseConnection takes.
std::string ConnectionName(const std::string& address, uint32_t node, uint64_t id);
// Sets the members "peer_host" and "peer_port".
void AddPeer(const std::string& address, Json& object);
std::string ChannelName(const v1::QueueConsumer& consumer);
Json ConsumerJson(const v1::QueueConsumer& consumer);

}  // namespace varve::server::management

#endif  // VARVE_SERVER_LISTENERS_MANAGEMENT_STATISTICS_H_
