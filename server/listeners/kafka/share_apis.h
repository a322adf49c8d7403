// The Kafka APIs of share groups (KIP-932). ApiTable offers them from feature level 9 on.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_SHARE_APIS_H_
#define VARVE_SERVER_LISTENERS_KAFKA_SHARE_APIS_H_

#include "server/listeners/kafka/api_table.h"

namespace varve::server::kafka {

// ShareGroupHeartbeat.
void AddShareHeartbeatApi(ApiTable& table);

// ShareFetch and ShareAcknowledge.
void AddShareFetchApis(ApiTable& table);

// The requests that describe, alter and delete offsets. AddGroupAdminApis adds ShareGroupDescribe.
void AddShareOffsetApis(ApiTable& table);

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_SHARE_APIS_H_
