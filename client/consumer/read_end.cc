#include "client/consumer/read_end.h"

#include <algorithm>
#include <utility>

#include "client/consumer/offset_lookup.h"
#include "client/consumer/reader_inbox.h"
#include "client/core/blocking.h"
#include "client/core/metadata.h"
#include "client/core/status_mapping.h"

namespace varve::client {
namespace {

// The markers of a transaction that has just committed take milliseconds, and those of an abandoned
// one take its timeout. The pauses between the look-ups double from the first to the longest.
constexpr Nanos kFirstTransactionPause = 4 * kMillisecond;
constexpr Nanos kLongestTransactionPause = 500 * kMillisecond;

Result<std::vector<OffsetAnswer>> LookUpAllEnds(const std::shared_ptr<ClientCore>& core,
                                                const std::vector<TopicPartition>& partitions,
                                                ReadIsolation isolation,
                                                std::chrono::milliseconds timeout) {
  std::vector<OffsetQuery> queries;
  queries.reserve(partitions.size());
  for (const TopicPartition& partition : partitions)
    queries.push_back({partition, StartPosition::End()});
  Result<std::vector<OffsetAnswer>> ends = LookUpOffsets(core, queries, isolation, timeout);
  if (!ends.ok()) return ends;
  for (const OffsetAnswer& end : *ends)
    if (!end.status.ok()) return end.status;
  return ends;
}

// Returns the first last stable offset that is below its high watermark, or null.
const OffsetAnswer* FindHeldBack(const std::vector<OffsetAnswer>& stable,
                                 const std::vector<OffsetAnswer>& high_watermarks) {
  for (size_t i = 0; i < stable.size(); ++i)
    if (stable[i].offset < high_watermarks[i].offset) return &stable[i];
  return nullptr;
}

std::string DescribeOpenTransaction(const OffsetAnswer& stable) {
  return StrCat("a transaction is open at offset ", stable.offset, " in ",
                DescribePartition(stable.partition));
}

Status TransactionStillOpen(const OffsetAnswer& stable, std::chrono::milliseconds timeout) {
  const Status error = WithAdvice(Error(Reason::DEADLINE_EXCEEDED, DescribeOpenTransaction(stable),
                                        ", and has not ended within ", timeout.count(), " ms"),
                                  "Allow more time, or find it with 'varve txn list'.");
  return WithDetails(
      WithPartition(WithOutcome(error, RequestOutcome::kNotApplied), stable.partition),
      {{"last_stable_offset", StrCat(stable.offset)}});
}

}  // namespace

Status OvertakenByCompaction(const TopicPartition& partition) {
  const Status error =
      Error(Reason::DEADLINE_EXCEEDED, "compaction has overtaken the read of ",
            DescribePartition(partition), " ", kMostReadRounds, " times, so keys may be missing");
  return NotRetryable(
      WithAdvice(WithDetails(WithOutcome(error, RequestOutcome::kNotApplied),
                             {{"read_rounds", StrCat(kMostReadRounds)}}),
                 "Set the topic's min.compaction.lag.ms above the time that the read takes."));
}

// A leader confirms its leadership before it answers, so the high watermarks cover the records of
// every transaction whose commit was acknowledged. Its markers may still be missing, and the
// transaction then counts as open. The high watermarks are looked up first: in the other order,
// plain records that arrive in between would pass for an open transaction.
Result<ReadEnds> FindReadEnds(const std::shared_ptr<ClientCore>& core,
                              const std::vector<TopicPartition>& partitions,
                              ReadIsolation isolation, bool await_transactions,
                              std::chrono::milliseconds timeout) {
  const MonoTime deadline = DeadlineAfter(timeout);
  const auto high = LookUpAllEnds(core, partitions, ReadIsolation::kUncommitted, timeout);
  if (!high.ok()) return high.status();
  if (isolation == ReadIsolation::kUncommitted) return ReadEnds{*high, ""};
  Status still_open;
  for (Nanos pause = kFirstTransactionPause;;
       pause = std::min(2 * pause, kLongestTransactionPause)) {
    const std::chrono::milliseconds left((deadline - core->Now()) / kMillisecond);
    const auto stable = LookUpAllEnds(core, partitions, isolation, left);
    if (stable.status().reason() == "DEADLINE_EXCEEDED" && !still_open.ok()) return still_open;
    if (!stable.ok()) return stable.status();
    const OffsetAnswer* held = FindHeldBack(*stable, *high);
    if (held == nullptr) return ReadEnds{await_transactions ? *high : *stable, ""};
    if (!await_transactions) {
      return ReadEnds{*stable, StrCat(DescribeOpenTransaction(*held),
                                      ", so StopAtEnd ends there and may miss committed records; "
                                      "StopAfterTransactions waits for them")};
    }
    still_open = TransactionStillOpen(*held, timeout);
    Answer<bool>().Wait(std::min(pause, deadline - core->Now()));  // A StopScope ends the pause.
    if (core->Now() >= deadline) return still_open;
  }
}

void LookUpPartitionEnd(ClientCore& core, const TopicPartition& partition, ReadIsolation isolation,
                        std::chrono::milliseconds timeout,
                        std::function<void(Result<PartitionEnd>)> done) {
  LookUpOffsets(core, {{partition, StartPosition::End()}}, isolation, timeout,
                [&core, done = std::move(done)](const Result<std::vector<OffsetAnswer>>& answers) {
                  if (!answers.ok()) return done(answers.status());
                  const OffsetAnswer& end = answers->front();
                  if (!end.status.ok()) return done(end.status);
                  // The look-up has just refreshed the topic's metadata.
                  const auto topic = core.metadata().Find(end.partition.topic);
                  done(PartitionEnd{end.offset, topic->id, topic->ever_compacted});
                });
}

}  // namespace varve::client
