#include "server/service/retry_check.h"

#include <algorithm>
#include <string>
#include <utility>
#include <variant>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "server/cluster/topic_settings.h"
#include "server/partition/partition.h"
#include "server/service/local_service.h"

namespace varve::server {
namespace {

absl::Status SequencesReused(const std::string& sequences) {
  absl::Status why =
      MakeError(Reason::OUT_OF_ORDER_SEQUENCE, sequences, " were used for other records");
  SetErrorDetail("advice",
                 "Send the records with new sequences. After each request, first_sequence must "
                 "grow by the number of its records.",
                 &why);
  return why;
}

absl::Status OriginalForgotten(const std::string& sequences) {
  absl::Status why = MakeError(Reason::DUPLICATE_SEQUENCE, sequences,
                               " were used before, for records that can no longer be compared");
  SetErrorDetail("outcome", "UNKNOWN", &why);
  SetErrorDetail("advice",
                 "If this is a retry, an earlier attempt appended the records. Otherwise send them "
                 "with new sequences.",
                 &why);
  return why;
}

}  // namespace

RetryCheck::RetryCheck(const LocalServiceParts& parts, ClientRef client, TopicRef topic,
                       const std::vector<ProduceItem>& items, PendingRef<ProduceReply> pending)
    : parts_(parts),
      client_(std::move(client)),
      topic_(std::move(topic)),
      pending_(std::move(pending)) {
  for (size_t i = 0; i < items.size(); ++i) {
    const auto* records = std::get_if<std::vector<PlainRecord>>(&items[i].data);
    if (records != nullptr && items[i].producer.exists())
      unchecked_.push_back({i, items[i].producer, items[i].first_sequence, SentRecords(*records)});
  }
}

void RetryCheck::Answer(std::vector<ProduceResult> results) {
  results_ = std::move(results);
  std::erase_if(unchecked_, [this](const Item& each) {
    const ProduceResult& got = results_[each.index];
    return !got.duplicate && ReasonOf(got.status) != Reason::DUPLICATE_SEQUENCE;
  });
  CheckNext();
}

void RetryCheck::CheckNext() {
  memory_ = MemoryPermit();
  if (unchecked_.empty()) return pending_->Answer(ProduceReply{.results = std::move(results_)});
  if (pending_->answered()) return;
  WithPartition([this](Partition& partition) {
    partition.DescribeProducer(item().producer.producer,
                               [self = shared_from_this()](const auto& state) {
                                 if (!state.ok()) return self->Fail(state.status());
                                 self->FindOriginal(*state);
                               });
  });
}

void RetryCheck::WithPartition(absl::AnyInvocable<void(Partition&)> use) {
  const GroupId group = topic_->partitions[result().partition.value()].group;
  parts_.host.With(group, [self = shared_from_this(), group,
                           use = std::move(use)](Partition* partition) mutable {
    if (partition == nullptr) return self->Fail(self->parts_.host.WhyMissing(group));
    use(*partition);
  });
}

void RetryCheck::FindOriginal(const std::optional<ProducerState>& state) {
  const bool known = state && state->epoch == item().producer.epoch && !state->batches.empty();
  if (known) item().next_sequence = SequencePlus(state->batches.back().last_sequence, 1);
  if (result().duplicate) return ReadOriginal(result().base_offset, result().base_offset);
  if (!known) return Conclude(SentRecords::Match::kUnknown);
  // The item equals no remembered batch, but it may end within one.
  for (const RememberedBatch& batch : state->batches) {
    const int64_t last = SequenceDistance(batch.first_sequence, item().last_sequence());
    if (last <= SequenceDistance(batch.first_sequence, batch.last_sequence))
      return ReadOriginal(batch.base_offset,
                          batch.base_offset + (last + 1 - item().records.size()));
  }
  Conclude(SentRecords::Match::kUnknown);
}

void RetryCheck::ReadOriginal(Offset original, Offset first) {
  if (parts_.gate.Exhausted(client_, MemoryUse::kReplies))
    return Fail(MakeError(Reason::OVERLOADED, "the memory for reads is used up"));
  const auto most_bytes =
      static_cast<size_t>(EffectiveSetting("max.message.bytes", topic_->config));
  memory_ = parts_.gate.Charge(client_, MemoryUse::kReplies, most_bytes);
  auto compare = [self = shared_from_this(), first](absl::StatusOr<ReadOutcome> read) {
    if (!read.ok()) return self->Fail(read.status());
    self->parts_.workers.Post(
        self->client_, [self, first, read = *std::move(read)] { self->Compare(read, first); });
  };
  WithPartition([original, compare](Partition& partition) {
    // The log may start within the batch.
    const ReadPoint from{std::max(original, partition.log_start()), Term{}};
    partition.Read(from, /*max_bytes=*/1, Isolation::kReadUncommitted, compare);
  });
}

// If the original is gone, the read has returned a later batch or none.
void RetryCheck::Compare(const ReadOutcome& read, Offset first) {
  if (read.entries.empty()) return Conclude(SentRecords::Match::kUnknown);
  const auto stored = RecordBatchView::Parse(read.entries.front().payload());
  if (!stored.ok()) return Fail(stored.status());
  Conclude(item().records.Compare(*stored, first));
}

void RetryCheck::Conclude(SentRecords::Match match) {
  if (match == SentRecords::Match::kSame) {
    unchecked_.pop_back();
    return CheckNext();
  }
  const std::string next = item().next_sequence ? StrCat(*item().next_sequence) : "";
  const std::string sequences =
      StrCat("producer ", item().producer.producer, " epoch ", item().producer.epoch,
             next.empty() ? "" : ", whose next sequence is ", next, ": sequences ",
             item().first_sequence, " to ", item().last_sequence());
  absl::Status why = match == SentRecords::Match::kDifferent ? SequencesReused(sequences)
                                                             : OriginalForgotten(sequences);
  SetErrorDetail("next_sequence", next, &why);
  Refuse(std::move(why));
}

void RetryCheck::Fail(const absl::Status& why) {
  if (!InfoOf(ReasonOf(why)).retryable) return Conclude(SentRecords::Match::kUnknown);
  Refuse(MakeError(Reason::OUTCOME_UNKNOWN, "the sequences were used before, and the records ",
                   "cannot be compared with the log now: ", MessageOf(why)));
}

void RetryCheck::Refuse(absl::Status why) {
  result() = ProduceResult{.status = std::move(why), .partition = result().partition};
  unchecked_.pop_back();
  CheckNext();
}

}  // namespace varve::server
