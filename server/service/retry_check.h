// RetryCheck: verifies that plain records under used sequences are the ones that the log holds.
#ifndef VARVE_SERVER_SERVICE_RETRY_CHECK_H_
#define VARVE_SERVER_SERVICE_RETRY_CHECK_H_

#include <memory>
#include <optional>
#include <vector>

#include "server/cluster/topic_entry.h"
#include "server/partition/log/partition_types.h"
#include "server/service/pending_reply.h"
#include "server/service/sent_records.h"

namespace varve::server {

class Partition;
struct LocalServiceParts;

// A partition recognises a retry by its sequences alone. Programs that send plain records count
// those themselves, and a mistake must not lose records (docs/internals/idempotence.md).
//
// One object serves one Produce request. It reads one batch at a time, on the partition's shard,
// and compares it on the WorkPool. Its steps never overlap, and own the object.
class RetryCheck : public std::enable_shared_from_this<RetryCheck> {
 public:
  RetryCheck(const LocalServiceParts& parts, ClientRef client, TopicRef topic,
             const std::vector<ProduceItem>& items, PendingRef<ProduceReply> pending);

  // Takes the result of each item, corrects those of false retries, and answers the request. If no
  // item has used sequences, it answers within the call.
  void Answer(std::vector<ProduceResult> results);

 private:
  struct Item {
    size_t index = 0;  // in the request
    ProducerPair producer;
    int32_t first_sequence = 0;
    SentRecords records;
    std::optional<int32_t> next_sequence = {};  // of the producer in the item's partition

    [[nodiscard]] int32_t last_sequence() const {
      return SequencePlus(first_sequence, records.size() - 1);
    }
  };

  // The item that is being checked.
  Item& item() { return unchecked_.back(); }
  ProduceResult& result() { return results_[item().index]; }

  void CheckNext();
  void WithPartition(absl::AnyInvocable<void(Partition&)> use);
  void FindOriginal(const std::optional<ProducerState>& state);
  // Reads the batch at `original`, in which the item's first record would have the offset `first`.
  void ReadOriginal(Offset original, Offset first);
  void Compare(const ReadOutcome& read, Offset first);
  void Conclude(SentRecords::Match match);
  void Fail(const absl::Status& why);
  void Refuse(absl::Status why);

  const LocalServiceParts& parts_;
  const ClientRef client_;
  const TopicRef topic_;
  const PendingRef<ProduceReply> pending_;
  std::vector<Item> unchecked_;
  std::vector<ProduceResult> results_;
  MemoryPermit memory_;  // of the batch that is being read
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_RETRY_CHECK_H_
