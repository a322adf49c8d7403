// IndexedTopic: reads a topic by key, and stores a record with an id once.
//   varve topic create payments --set key.index=true
#ifndef VARVE_INDEXED_TOPIC_H_
#define VARVE_INDEXED_TOPIC_H_

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "varve/api.h"
#include "varve/client.h"
#include "varve/reader.h"
#include "varve/record.h"
#include "varve/status.h"

namespace varve {
namespace client {
class IndexCalls;
}
inline namespace v0 {

struct IdentifiedRecord {
  // Names the request, in 1 to 256 bytes of UTF-8. Consumers see it as the header varve-id.
  std::string id = {};
  std::optional<std::string> key = {};
  std::optional<std::string> value = {};
  OwnedHeaders headers = {};
  int64_t timestamp_ms = kTimestampNow;
};

// Where the record with an id is.
struct StoredOnce {
  uint32_t partition = 0;
  int64_t offset = 0;
  // The topic had the record already. That may be the work of an earlier attempt of this call.
  bool duplicate = false;
};

// A key's latest record, and what ConditionalWriter::AppendIfKeysUnchanged needs to replace it.
struct LoadedKey {
  std::optional<ReadRecord> record;
  TopicPartition partition;
  LogPosition position;
};

struct IndexedTopicOptions {
  // The time limit of one call, with its retries.
  std::chrono::milliseconds timeout{30'000};
  // Reads search only this partition. Without it they search all, and so also find the keys that
  // have moved when the topic grew.
  std::optional<uint32_t> partition = {};
};

// Thread-safe. Its calls block, so a callback cannot make them.
//
// A read has every committed record that was acknowledged before it began. It waits while its key
// has a record in an open transaction, or while the index is being built, and at the time limit
// fails with the cause. Every call fails with INVALID_CONFIG if the topic has no index.
class VARVE_API IndexedTopic {
 public:
  IndexedTopic(const Client& client, std::string topic, IndexedTopicOptions options = {});

  // Returns nothing if the key has no record, or if the latest one is a tombstone.
  [[nodiscard]] Result<std::optional<ReadRecord>> Latest(std::string_view key) const;
  // The same for any number of keys, with one result for each.
  [[nodiscard]] Result<std::vector<std::optional<ReadRecord>>> LatestOfEach(
      const std::vector<std::string>& keys) const;
  [[nodiscard]] Result<LoadedKey> Load(std::string_view key) const;
  // The key's last `limit` records that the topic still has, with tombstones, oldest first.
  [[nodiscard]] Result<std::vector<ReadRecord>> History(std::string_view key,
                                                        size_t limit = SIZE_MAX) const;

  // Stores the record unless the topic has one with this id and key, and returns when it is
  // durable. After any error, any process may send it again. A compacted topic refuses it.
  [[nodiscard]] Result<StoredOnce> SendOnce(const IdentifiedRecord& record) const;
  // The same for any number of records, with one result for each. A key's records keep their order.
  [[nodiscard]] std::vector<Result<StoredOnce>> SendEachOnce(
      const std::vector<IdentifiedRecord>& records) const;

 private:
  std::shared_ptr<client::IndexCalls> calls_;
  IndexedTopicOptions options_;
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_INDEXED_TOPIC_H_
