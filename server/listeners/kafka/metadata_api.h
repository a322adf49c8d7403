// The Kafka APIs that describe the cluster's brokers and topics.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_METADATA_API_H_
#define VARVE_SERVER_LISTENERS_KAFKA_METADATA_API_H_

#include "server/listeners/kafka/api_table.h"

namespace varve::server::kafka {

// Adds Metadata and DescribeCluster.
void AddMetadataApis(ApiTable& table);

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_METADATA_API_H_
