// TransformState: the values that Transform's handler keeps for its keys.
#ifndef VARVE_CLIENT_RUN_TRANSFORM_STATE_H_
#define VARVE_CLIENT_RUN_TRANSFORM_STATE_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "client/consumer/consumer_core.h"
#include "client/core/records_access.h"
#include "client/keys/index_calls.h"
#include "client/run/state_follower.h"
#include "varve/producer.h"

namespace varve::client {

// A cache of the state topic, with the changes of the transaction that is being filled. Only the
// loop's thread uses it. docs/internals/key-index.md#state-in-transform has the rules.
//
// Each key has one owner: the member that holds the key's partition in the first input topic. No
// other member writes its value. Any producer may, so each transaction is checked before it
// commits.
class TransformState {
 public:
  // Without a topic, a handler that uses its state ends the loop.
  TransformState(ConsumerCore& consumer, const std::string& topic, size_t cache_bytes);

  [[nodiscard]] bool enabled() const { return !calls_.topic().empty(); }
  // Checks the state topic, once. It must succeed before the first record.
  Status Open();
  // Call it while no change is waiting for its commit.
  void Follow(const ConsumerCore::LoopView& view);
  // Makes the value of `records[first]` the current one, and fetches those of the later records
  // along with it. After a retryable error, the record must come again.
  Status Select(const Records& records, size_t first);

  // --- For the handler
  std::optional<std::string> Get();
  void Set(std::optional<std::string_view> value);
  // OK unless the current call has used a state that its record cannot have.
  [[nodiscard]] const Status& call_error() const { return call_error_; }
  // Makes the change of the current call that of the batch's input with this index.
  void Keep(size_t input);
  // Ends a call that has failed. Returns false if the failure may be due to an outdated value. It
  // then must not count, and the transaction can take no further record.
  [[nodiscard]] bool Drop();

  // Calls `send(input, record)` for each changed key, until that fails.
  Status SendChanges(const std::function<Status(size_t, const RecordRef&)>& send) const;
  // The memory that the transaction has added.
  [[nodiscard]] size_t added_bytes() const { return added_bytes_; }
  // Takes the report of each record that the transaction has stored. Thread-safe.
  void NoteStored(const DeliveryReport& report);
  // Call it once the transaction's records are durable. After an error the transaction must abort,
  // and Clear must follow every abort. OFFSET_CONFLICT means that it has used an outdated value.
  Status CheckBeforeCommit();
  void Clear();

 private:
  static constexpr size_t kUnchanged = SIZE_MAX;
  struct Value {
    uint32_t partition = 0;  // of the state topic
    int64_t offset = -1;     // of the record that was read
    uint64_t used_in = 0;    // the last transaction in which a handler has read or set it
    std::optional<std::string> bytes = {};
    size_t changed_by = kUnchanged;  // the last input that has changed it
  };
  struct KeyHash : std::hash<std::string_view> {
    using is_transparent = void;
  };
  using Values = std::unordered_map<std::string, Value, KeyHash, std::equal_to<>>;

  [[nodiscard]] bool Owns(std::string_view key) const;
  Status FindOwningTopic();
  Status CheckStateTopic();
  Status AwaitOwnership(const ReadRecord& record);
  Status Fetch(const Records& records, size_t first);
  Status CatchUp(Nanos timeout);
  Status OnOutsideWrite(const StateFollower::OutsideWrite& write);
  void Count(size_t bytes);
  bool CheckAccess();

  ConsumerCore& consumer_;
  IndexCalls calls_;
  StateFollower follower_{calls_};
  const size_t cache_bytes_;
  std::string topic_id_;  // empty until Open has succeeded
  uint32_t state_partitions_ = 0;
  MonoTime next_check_;
  std::string owning_topic_;
  uint32_t owning_partitions_ = 0;  // with which it was created; 0 until the first record
  std::vector<std::pair<TopicPartition, uint64_t>> holdings_;
  std::vector<bool> owned_;  // by partition of the owning topic
  std::optional<MonoTime> unowned_since_;
  size_t keys_in_call_ = kMostKeysInCall;

  Values values_;
  std::vector<Values::value_type*> changed_;
  size_t bytes_ = 0;
  size_t added_bytes_ = 0;
  Values::value_type* current_ = nullptr;  // null if the record has no usable key
  std::optional<std::optional<std::string>> staged_;
  Status call_error_;
  uint64_t transaction_ = 1;
  bool used_in_call_ = false;
  bool used_in_transaction_ = false;
  Status outdated_;  // why the cache must be cleared before the next transaction
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_RUN_TRANSFORM_STATE_H_
