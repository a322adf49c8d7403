// How a broker tells a mirror the partition counts that a topic has had before.
#ifndef VARVE_SERVER_KAFKA_PROTOCOL_PARTITION_COUNTS_H_
#define VARVE_SERVER_KAFKA_PROTOCOL_PARTITION_COUNTS_H_

namespace varve::server::kafka {

// A read-only entry of a topic in DescribeConfigs, with the counts ascending and separated by
// commas. It is listed only if the request names it, so tools that copy settings never see it.
inline constexpr char kEarlierPartitionCounts[] = "varve.earlier.partition.counts";

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_KAFKA_PROTOCOL_PARTITION_COUNTS_H_
