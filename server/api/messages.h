// Requests and replies of the data path, as plain structs. The fields mean what proto/varve/v1 says
// of their namesakes. Administrative requests keep their messages (admin_methods.h).
#ifndef VARVE_SERVER_API_MESSAGES_H_
#define VARVE_SERVER_API_MESSAGES_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/status/status.h"
#include "common/base/types.h"
#include "common/log/entry.h"
#include "common/log/producer_state.h"
#include "server/api/append_options.h"
#include "server/api/author.h"

namespace varve::internal::v1 {
class ControllerCall;
}  // namespace varve::internal::v1

namespace varve::server {

using internal::v1::ControllerCall;  // controller_call.h has its definition.

enum class Acks : uint8_t { kAll, kLeader };
enum class Isolation : uint8_t { kReadCommitted, kReadUncommitted };

// One record in plain form.
struct PlainRecord {
  std::optional<std::string> key;
  std::optional<std::string> value;
  std::vector<std::pair<std::string, std::optional<std::string>>> headers;
  int64_t timestamp_ms = 0;  // produce: 0 takes the broker's clock
  Offset offset;             // replies only
};

struct ProduceItem {
  std::optional<PartitionId> partition;  // absent only with plain records
  // A batch with room for its frame's header, or records to build one from.
  std::variant<FrameBuffer, std::vector<PlainRecord>> data;
  // Of plain records: who sends them, if that is known.
  ProducerPair producer = {};
  int32_t first_sequence = kNoSequence;
  // A listener sets any_first_sequence, sequence_may_skip and the condition, and AppendBatch sets
  // the others. An item with a condition must be the only one.
  AppendOptions options = {};
};
struct ProduceRequest {
  std::string topic;
  std::string transactional_id;  // of transactional batches, and of nothing else
  Acks acks = Acks::kAll;
  std::vector<ProduceItem> items;
  std::vector<std::string> required_features;
  // The client adds partitions to its transaction itself; the leader only verifies that it has.
  bool verify_only = false;
};
struct ProduceResult {
  absl::Status status;  // OK: durable, and the rest is set
  PartitionId partition{};
  Offset base_offset{};
  WallTime append_time{};
  Term leader_epoch{};
  bool duplicate = false;        // an earlier attempt had appended it
  bool log_append_time = false;  // the records carry `append_time` as their timestamp
  Offset log_start{};
  Offset next_offset{};
  TopicId topic_id{};
};
struct ProduceReply {
  std::vector<ProduceResult> results;
};

struct InitProducerRequest {
  std::string transactional_id;         // empty: no transactions
  uint32_t transaction_timeout_ms = 0;  // 0: the default
  std::vector<std::string> required_features;
};
struct InitProducerReply {
  int64_t producer_id = 0;
  int16_t producer_epoch = 0;
};

struct StartPosition {};
struct EndPosition {};
// First record appended at or after.
struct TimePosition {
  WallTime time;
};
// First record whose timestamp is at or after.
struct TimestampPosition {
  WallTime time;
};
using Position = std::variant<Offset, StartPosition, EndPosition, TimePosition, TimestampPosition>;

// Where a reader is: all that was before `offset` when `leader_epoch` led. 0: not known.
struct ReadPoint {
  Offset offset;
  Term leader_epoch;
};

// Which replica serves a read.
enum class ReadSource : uint8_t {
  kLeader,
  // A follower may serve the records that it knows to be committed. Only the leader's errors are
  // final.
  kAnyReplica,
  // The reader is about to move to a follower. The leader checks the position, returns no records,
  // and tells its followers of each commit at once for the rest of its term.
  kRedirect,
};
struct FetchPartition {
  std::string topic;
  PartitionId partition;
  Offset offset;
  uint32_t max_bytes = 0;
  Term leader_epoch = {};
  ReadSource source = ReadSource::kLeader;
  // The leader epoch that the reader takes for the current one. Under another, it does not wait.
  std::optional<Term> expected_epoch = {};
  // Set if a Kafka consumer does not continue its connection's last read of this partition.
  struct Jump {
    Offset previous = Offset(-1);  // where the connection's last jump went, if it made one
  };
  std::optional<Jump> jump = {};
};
// Whether a read returns transaction markers. They are for readers that advance only over the
// batches that they receive: with kShown, the last batch of a read always ends at `next_offset`.
// The other values differ from kShown only at a log end that compaction has removed.
enum class Markers : uint8_t {
  kHidden,
  kShown,
  // The client may show markers as records, so it gets them only with transactional batches.
  kShownWithTransactions,
  // The same for a client that may also fail on a response whose batches are all empty.
  kShownWithoutEmptyReads,
};
struct FetchRequest {
  std::vector<FetchPartition> partitions;
  uint32_t max_bytes = 0;  // 0: 1 MiB
  uint32_t min_bytes = 0;
  uint32_t max_wait_ms = 0;
  Isolation isolation = Isolation::kReadCommitted;
  bool plain_records = false;
  std::vector<std::string> required_features;
  Markers markers = Markers::kHidden;
};
// Bounds of a partition's log as a reader sees them.
struct LogBounds {
  Offset log_start;
  Offset last_stable;
  Offset high_watermark;
};
struct FetchResult {
  absl::Status status;
  std::string topic;
  PartitionId partition;
  // Data entries, whole; their payloads are the batches. The first may begin before the offset
  // asked for.
  std::vector<Entry> entries;
  std::vector<PlainRecord> records;  // instead, when plain records were asked for
  Offset next_offset;
  LogBounds bounds;
  Term leader_epoch;  // belongs to next_offset
  bool from_follower = false;
  std::optional<TopicId> topic_id = {};
};
struct FetchReply {
  std::vector<FetchResult> results;
};

// The first record whose timestamp is at least `time`, below the reader's end of the log.
struct RecordTimeQuery {
  WallTime time;
};
// The first record with the largest timestamp, below the reader's end of the log.
struct MaxTimestampQuery {};
// The offset at which the records of `epoch` and of earlier leader epochs end.
struct EpochEndQuery {
  Term epoch;
};
// The offset at which the broker's disk begins, or the one at which the object store ends. The
// second matches nothing in a log without archived segments.
enum class TierQuery : uint8_t { kLocalStart, kArchiveEnd };
using OffsetQuery = std::variant<RecordTimeQuery, MaxTimestampQuery, EpochEndQuery, TierQuery>;
struct OffsetMatch {
  Offset offset;
  Term epoch;  // of the record; for an EpochEndQuery, the last epoch up to the one asked for
  WallTime timestamp{-1};
  WallTime append_time{-1};  // of a record that was found by its timestamp
};

struct ListOffsetsItem {
  std::string topic;
  PartitionId partition;
  Position position;
  std::optional<OffsetQuery> query = {};  // if set, it is answered in place of `position`
};
struct ListOffsetsRequest {
  std::vector<ListOffsetsItem> items;
  Isolation isolation = Isolation::kReadCommitted;
  std::vector<std::string> required_features;
};
struct ListOffsetsResult {
  absl::Status status;
  std::string topic;
  PartitionId partition;
  Offset offset;
  std::optional<WallTime> append_time;
  Term leader_epoch;
  std::optional<OffsetMatch> match = {};   // the answer to a query; none if nothing matches
  std::optional<WallTime> timestamp = {};  // of the record that a TimestampPosition has found
};
struct ListOffsetsReply {
  std::vector<ListOffsetsResult> results;
};

// How records go. Stored: the numbers stay.
enum class CleanupPolicy : int64_t { kDelete = 0, kCompact = 1, kCompactAndDelete = 2 };

struct TopicConfig {
  uint32_t max_batch_bytes = 0;  // 0: limits::kDefaultBatchBytes
  uint64_t segment_bytes = 0;    // 0: limits::kDefaultSegmentBytes
  // Absent: default. -1: no limit.
  std::optional<int64_t> segment_ms;
  std::optional<int64_t> retention_ms;
  std::optional<int64_t> retention_bytes;
  std::optional<int64_t> cleanup_policy;  // a CleanupPolicy
  std::optional<int64_t> delete_retention_ms;
  std::optional<int64_t> min_compaction_lag_ms;
  // The rest requires feature level 2.
  std::optional<int64_t> timestamp_type;  // 0: CreateTime; 1: LogAppendTime
  std::optional<int64_t> min_insync_replicas;
  // The written text of settings that have no member, or whose member would read differently.
  std::map<std::string, std::string, std::less<>> texts;
  // Requires feature level 5. 0: none; 1: json; 2: msgpack.
  std::optional<int64_t> value_format;
  // The settings above that hold a default of the cluster. They are not stored with the topic.
  std::set<std::string, std::less<>> inherited = {};
  bool operator==(const TopicConfig&) const = default;
};
// A setting as text: name and value as in docs/reference/topic-settings.md.
struct TopicSetting {
  std::string name;
  std::string value;
  // Replies only: the topic does not set it, and the value is then a default of the cluster.
  bool is_default = false;
  bool from_cluster = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_MESSAGES_H_
