// The rules for the options of a Produce request (docs/reference/wire_api.md).
#ifndef VARVE_SERVER_LISTENERS_GRPC_CONVERT_PRODUCE_OPTIONS_H_
#define VARVE_SERVER_LISTENERS_GRPC_CONVERT_PRODUCE_OPTIONS_H_

#include "absl/status/status.h"
#include "varve/v1/log.pb.h"

namespace varve::server {

// Checks the producer id and the range of sequences that may skip.
absl::Status CheckTopicSequence(const varve::v1::PlainRecords& records);
// Checks that partition_by_key, partition_count and sequence_may_skip fit the request's items.
absl::Status CheckProduceOptions(const varve::v1::ProduceRequest& request);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_CONVERT_PRODUCE_OPTIONS_H_
