// Every bound of varve in one place: cost, reason and the relation to the others.
#ifndef VARVE_COMMON_BASE_LIMITS_H_
#define VARVE_COMMON_BASE_LIMITS_H_

#include <cstddef>
#include <cstdint>

namespace varve::limits {

inline constexpr size_t kKiB = 1024;
inline constexpr size_t kMiB = 1024 * kKiB;

// Record batch, as stored (compressed). The default suits streams; a topic may raise it to the
// ceiling, which bounds every buffer that must hold one whole batch.
// The default equals Kafka's, which does not count the 12 bytes of base offset and length.
inline constexpr size_t kDefaultBatchBytes = 1 * kMiB + 12;
inline constexpr size_t kMaxBatchBytes = 32 * kMiB;
// What a batch may decompress to while it is validated: a streaming bound, never allocated at once.
inline constexpr size_t kMaxDecompressedBatchBytes = 128 * kMiB;
// Records in one batch: a record is at least 7 bytes, so this bounds loops, not real traffic.
inline constexpr uint32_t kMaxBatchRecords = 1'000'000;
// Headers of one record.
inline constexpr uint32_t kMaxRecordHeaders = 100'000;
// Payload of one entry. A queue stores the largest record together with its own state.
inline constexpr size_t kMaxEntryPayloadBytes = kMaxBatchBytes + 1 * kMiB;
// One gRPC request: the largest batch and what surrounds it. Checked before parsing.
inline constexpr size_t kMaxGrpcRequestBytes = kMaxBatchBytes + 1 * kMiB;
// One gRPC reply. The largest record may come with smaller ones, or with many partitions' results.
inline constexpr size_t kMaxGrpcReplyBytes = kMaxBatchBytes + 8 * kMiB;
// One Kafka request other than Produce.
inline constexpr size_t kMaxRequestBytes = 16 * kMiB;
// One packet between brokers: the largest entry and what surrounds it. Checked before parsing.
inline constexpr size_t kMaxPeerMessageBytes = kMaxEntryPayloadBytes + 1 * kMiB;
// Metadata (headers) of one gRPC call.
inline constexpr size_t kMaxMetadataBytes = 16 * kKiB;

// Names.
inline constexpr size_t kMaxTopicNameBytes = 249;
inline constexpr size_t kMaxClientIdBytes = 1'024;
// The name of a consumer group, and a transactional id: the longest string of Kafka's protocol.
inline constexpr size_t kMaxResourceNameBytes = 32'767;
// Partitions.
inline constexpr uint32_t kMaxPartitionsPerTopic = 10'000;
inline constexpr uint32_t kMaxPartitionsPerBroker = 100'000;
inline constexpr uint32_t kMaxTopics = 100'000;
// Items of one request: batches of a Produce, partitions of a Fetch.
inline constexpr uint32_t kMaxRequestItems = 10'000;
// Fields of one protobuf request at all depths, such as its plain records, their keys, values and
// headers. Each takes far more memory parsed than on the wire. Checked before parsing.
inline constexpr size_t kMaxRequestFields = 1'000'000;
inline constexpr size_t kMaxRequestMessages = 300'000;
// Offsets of one commit with their metadata: they are one batch in the coordinator's log.
inline constexpr size_t kMaxOffsetCommitBytes = 2 * kMiB;

// Journal: one commit, unless a single frame is larger.
inline constexpr size_t kMaxCommitBytes = 1 * kMiB;
// Disk block of the journal; commits begin and end on it.
inline constexpr size_t kBlockBytes = 4096;
// Entries accepted by the journal but not yet written to segments, per data directory.
inline constexpr size_t kDirtyBudgetBytes = 64 * kMiB;
static_assert(kDirtyBudgetBytes >= 2 * kMaxBatchBytes);
// Segment size that a topic may ask for.
inline constexpr uint64_t kMinSegmentBytes = 64 * kKiB;
inline constexpr uint64_t kDefaultSegmentBytes = 128 * kMiB;
inline constexpr uint64_t kMaxSegmentBytes = 4096ull * kMiB;
// One sparse index row at most every so many bytes of log.
inline constexpr size_t kIndexIntervalBytes = 64 * kKiB;

// One Fetch reply, and one Subscribe message.
inline constexpr size_t kMaxFetchBytes = 8 * kMiB;
inline constexpr size_t kMaxSubscribeMessageBytes = 256 * kKiB;
// Memory that requests under way may hold in one broker.
inline constexpr size_t kRequestMemoryBytes = 128 * kMiB;
static_assert(kRequestMemoryBytes >= 4 * kMaxRequestBytes);
// Memory for records that are being read and replies that are not yet sent, and for the state of
// open streams. One connection may hold half of each of the three budgets.
inline constexpr size_t kReplyMemoryBytes = 128 * kMiB;
inline constexpr size_t kStreamMemoryBytes = 128 * kMiB;
// A request or reply up to this size is not counted, so that heartbeats, commits and status calls
// go on when a budget is used up. The number of calls per connection bounds their sum.
inline constexpr size_t kUncountedCallBytes = 16 * kKiB;
// Bytes that the gRPC library has received on one port and not yet handed over.
inline constexpr size_t kTransportMemoryBytes = 256 * kMiB;
// Proposals of one partition that are not yet committed.
inline constexpr size_t kMaxUncommittedBytes = 64 * kMiB;
static_assert(kMaxUncommittedBytes >= 2 * kMaxBatchBytes);

// Voters of one group.
inline constexpr size_t kMaxReplicas = 32;
// Brokers of one cluster. Each is a voter or a learner of the metadata log.
inline constexpr size_t kMaxBrokers = 128;

}  // namespace varve::limits

#endif  // VARVE_COMMON_BASE_LIMITS_H_
