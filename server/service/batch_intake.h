// Turning what a producer sent into a validated batch, before any shard is involved.
#ifndef VARVE_SERVER_SERVICE_BATCH_INTAKE_H_
#define VARVE_SERVER_SERVICE_BATCH_INTAKE_H_

#include <vector>

#include "absl/status/statusor.h"
#include "common/env/clock.h"
#include "common/log/entry.h"
#include "common/record/record_batch.h"
#include "server/api/activity_metrics.h"
#include "server/api/messages.h"
#include "server/cluster/topic_entry.h"
#include "server/partition/log/appender.h"

namespace varve::server {

// Whether the topic has a value.format, which makes CheckBatch parse every value.
bool ChecksValues(const TopicEntry& topic);
// CheckValue with the topic's value.format, which the error names. Requires ChecksValues.
absl::Status CheckValueFor(const TopicEntry& topic, std::string_view value);

// Validates a client's batch in full against the topic's limits (ValidateRecordBatch). Batches with
// the control attribute are refused as INVALID_BATCH, and so are those whose transactional
// attribute is not what the request says. A malformed value is INVALID_VALUE, and the detail
// "record" has its index in the batch.
absl::StatusOr<BatchSummary> CheckBatch(const TopicEntry& topic, std::string_view batch,
                                        WallTime now, bool transactional);

// Returns the hash of each record's key, for a condition on keys. The batch has passed CheckBatch.
// INVALID_REQUEST for too many records, or for one whose key is missing or has not always belonged
// to `partition`; the detail "record" then has its index.
absl::StatusOr<std::vector<uint64_t>> HashConditionKeys(const TopicEntry& topic,
                                                        PartitionId partition,
                                                        std::string_view batch);

// Builds one batch from plain records; a timestamp of 0 becomes `now`. It uses the topic's codec
// only if the batch would not fit otherwise. INVALID_REQUEST for no records, BATCH_TOO_LARGE. The
// batch must still pass CheckBatch.
absl::StatusOr<FrameBuffer> BuildBatch(const TopicEntry& topic,
                                       const std::vector<PlainRecord>& records, WallTime now,
                                       const ProducedBatch& producer = {});

// Recompresses a checked batch if the topic's compression.type names another codec. As in Kafka,
// the result must fit the topic's limit too: BATCH_TOO_LARGE.
absl::Status ApplyTopicCodec(const TopicEntry& topic, const BatchSummary& summary,
                             FrameBuffer* batch);

// What the producer of a batch is told of its append. Counts what was acknowledged.
ProduceResult Acknowledge(const absl::StatusOr<AppendOutcome>& outcome, PartitionId partition,
                          uint32_t records, size_t bytes, TopicMetrics& cells);

// The partition of plain records that name none: that of their keys, as Kafka's clients choose it,
// or without keys `sticky` modulo the count. INVALID_REQUEST if the keys have several partitions.
absl::StatusOr<PartitionId> ChoosePartition(const TopicEntry& topic,
                                            const std::vector<PlainRecord>& records,
                                            uint64_t sticky);

// Records of a committed batch: fewer than its offsets where the log was compacted.
uint32_t RecordsIn(const Entry& entry);

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_BATCH_INTAKE_H_
