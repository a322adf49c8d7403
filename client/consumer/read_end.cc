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
constexpr Nanos kWaitBeforeWarning = 5 * kSecond;
// A transaction can write beyond the ends while the reader waits for it, so the reader then takes
// them again. The first two waits make the transactions whole that were open at the start. Later
// ones only look for a moment at which none is open. Overlapping transactions never offer one, so
// those waits are few and short, and never fail.
constexpr int kRequiredWaits = 2;
constexpr int kMostWaits = 4;
constexpr std::chrono::milliseconds kLongestOptionalWait{10'000};

using Ends = std::vector<OffsetAnswer>;

// Returns the first last stable offset that is below its high watermark, or null.
const OffsetAnswer* FindHeldBack(const Ends& stable, const Ends& high_watermarks) {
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

// One wait for the transactions that are open below the high watermarks. A leader confirms its
// leadership before it answers, so these cover the records of every transaction whose commit was
// acknowledged. Its markers may still be missing, and the transaction then counts as open.
class TransactionWait {
 public:
  TransactionWait(const std::shared_ptr<ClientCore>& core,
                  const std::vector<TopicPartition>& partitions,
                  std::optional<std::chrono::milliseconds> timeout)
      : core_(core),
        partitions_(partitions),
        timeout_(timeout),
        deadline_(DeadlineAfter(timeout.value_or(kLongestWait))) {}

  // Returns the high watermarks once the transactions below them have ended.
  Result<Ends> Run(ReadIsolation isolation) {
    Result<Ends> high = LookUp(ReadIsolation::kUncommitted);
    if (!high.ok() || isolation == ReadIsolation::kUncommitted) return high;
    std::optional<MonoTime> warn_at = core_->Now() + kWaitBeforeWarning;
    for (Nanos pause = kFirstTransactionPause;;
         pause = std::min(2 * pause, kLongestTransactionPause)) {
      const Result<Ends> stable = LookUp(isolation);
      if (timeout_ && held_ && HasReason(stable.status(), Reason::DEADLINE_EXCEEDED)) break;
      if (!stable.ok()) return stable.status();
      const OffsetAnswer* held = FindHeldBack(*stable, *high);
      if (held == nullptr) return high;
      held_ = *held;
      if (warn_at && core_->Now() >= *warn_at) {
        core_->ReportProblem(
            StrCat(DescribeOpenTransaction(*held), ", and the read to the end waits for it"));
        warn_at.reset();
      }
      Answer<bool>().Wait(std::min(pause, deadline_ - core_->Now()));  // A StopScope ends it.
      if (core_->Now() >= deadline_) break;
    }
    return TransactionStillOpen(*held_, timeout_.value_or(kLongestWait));
  }
  [[nodiscard]] bool has_waited() const { return held_.has_value(); }

 private:
  Result<Ends> LookUp(ReadIsolation isolation) {
    std::vector<OffsetQuery> queries;
    queries.reserve(partitions_.size());
    for (const TopicPartition& partition : partitions_)
      queries.push_back({partition, StartPosition::End()});
    const std::chrono::milliseconds left((deadline_ - core_->Now()) / kMillisecond);
    Result<Ends> ends = LookUpOffsets(core_, queries, isolation,
                                      timeout_ ? left : core_->options().request_timeout);
    if (!ends.ok()) return ends;
    for (const OffsetAnswer& end : *ends)
      if (!end.status.ok()) return end.status;
    return ends;
  }

  const std::shared_ptr<ClientCore>& core_;
  const std::vector<TopicPartition>& partitions_;
  const std::optional<std::chrono::milliseconds> timeout_;
  const MonoTime deadline_;
  std::optional<OffsetAnswer> held_;  // the last stable offset that it has last waited for
};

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

Result<Ends> FindReadEnds(const std::shared_ptr<ClientCore>& core,
                          const std::vector<TopicPartition>& partitions, ReadIsolation isolation,
                          std::optional<std::chrono::milliseconds> timeout) {
  const MonoTime deadline = DeadlineAfter(timeout.value_or(kLongestWait));
  Ends found;
  for (int waits = 1; waits <= kMostWaits; ++waits) {
    const bool required = waits <= kRequiredWaits;
    const std::chrono::milliseconds left((deadline - core->Now()) / kMillisecond);
    if (!required && left.count() <= 0) break;
    TransactionWait wait(core, partitions,
                         required ? timeout : std::optional(std::min(left, kLongestOptionalWait)));
    Result<Ends> ends = wait.Run(isolation);
    if (!ends.ok() && (required || StopRequested())) return ends;
    if (!ends.ok()) break;
    found = *std::move(ends);
    if (!wait.has_waited()) break;
  }
  return found;
}

void LookUpPartitionEnd(ClientCore& core, const TopicPartition& partition, ReadIsolation isolation,
                        std::chrono::milliseconds timeout,
                        std::function<void(Result<PartitionEnd>)> done) {
  LookUpOffsets(
      core, {{partition, StartPosition::End()}}, isolation, timeout,
      [&core, done = std::move(done)](const Result<std::vector<OffsetAnswer>>& answers) {
        if (!answers.ok()) return done(answers.status());
        const OffsetAnswer& end = answers->front();
        if (!end.status.ok()) return done(end.status);
        // The look-up has just refreshed the topic's metadata.
        const auto topic = core.metadata().Find(end.partition.topic);
        done(PartitionEnd{end.offset, topic->id, topic->ever_compacted, topic->retention});
      });
}

}  // namespace varve::client
