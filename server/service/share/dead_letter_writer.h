// DeadLetterWriter: stores the dead letters of one share window, and then archives their records.
#ifndef VARVE_SERVER_SERVICE_SHARE_DEAD_LETTER_WRITER_H_
#define VARVE_SERVER_SERVICE_SHARE_DEAD_LETTER_WRITER_H_

#include <functional>
#include <optional>
#include <vector>

#include "server/api/status_messages.h"
#include "server/cluster/topic_entry.h"
#include "server/partition/log/partition_types.h"
#include "server/service/share/dead_letter_batch.h"
#include "server/service/share/local_share_delivery.h"
#include "server/service/share/window_store.h"

namespace varve::server {

// One batch is in flight at a time. A failed attempt is repeated without end, so a letter may be
// stored twice. Confined to the partition's shard. The references must outlive the writer.
class DeadLetterWriter {
 public:
  struct Options {
    DeadLetterOrigin origin;
    GroupId log;
    // Called after each attempt, with the number of records that it has archived.
    std::function<void(size_t)> attempted;
  };

  DeadLetterWriter(const ShareDeliveryParts& parts, ShareWindow& window, WindowStore& store,
                   Options options);

  // Begins an attempt if one is due.
  void Advance();
  // Ignores the attempt in flight.
  void Stop() { lifetime_.Renew(); }
  // Whether records await their dead letters.
  [[nodiscard]] bool busy() const { return !failed_.empty(); }
  // When the owner must call Advance again.
  [[nodiscard]] std::optional<MonoTime> NextWork() const { return retry_at_; }
  void AddCondition(std::vector<Condition>* out) const;

 private:
  [[nodiscard]] absl::StatusOr<TopicRef> FindTopic() const;
  void ReadRecords();
  void Build(std::vector<Entry> entries, Offset end);
  void Send(const TopicEntry& topic, const std::vector<PlainRecord>& letters);
  void DropFrom(Offset end);
  void Finish(const absl::Status& status);

  const ShareDeliveryParts& parts_;
  ShareWindow& window_;
  WindowStore& store_;
  const Options options_;
  Executor& shard_;
  std::vector<FailedRange> failed_;  // of the present or the failed attempt
  std::optional<MonoTime> retry_at_;
  absl::Status failure_;  // of the last attempt
  MonoTime failing_since_;
  MemoryPermit memory_;
  PendingForwards::Ticket ticket_;  // of the present attempt
  Lifetime lifetime_;
};

// Appends the dead letters of a call to a partition that this broker leads. Thread-safe.
void AppendDeadLetters(BrokerService& broker, const Clock& clock, varve::state::v1::GroupCall call,
                       Reply<varve::state::v1::GroupAnswer> reply);

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_SHARE_DEAD_LETTER_WRITER_H_
