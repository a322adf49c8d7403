// varve consume --group: reads as a member of a consumer group.
#include <algorithm>
#include <map>

#include "client/cli/core/terminal.h"
#include "client/cli/records/consume.h"
#include "client/cli/records/consume_printer.h"
#include "client/cli/records/poll_pace.h"
#include "varve/admin.h"

namespace varve::cli {
namespace {

// Whoever reads from us may take its time.
constexpr std::chrono::minutes kProgressTimeout{5};

ConsumerOptions MemberOptions(const ConsumeOptions& options, const StartPosition& start) {
  using std::chrono::milliseconds;
  const auto session_timeout = std::chrono::duration_cast<milliseconds>(options.session_timeout);
  return {.group = options.group,
          .topics = options.regex ? std::vector<std::string>() : options.topics,
          .pattern = options.pattern(),
          .member = options.member,
          .start = start,
          .auto_commit = false,
          .session_timeout = session_timeout,
          .progress_timeout = std::max<milliseconds>(session_timeout, kProgressTimeout),
          .reader = {.isolation = options.isolation},
          .redelivery = options.redelivery};
}

// All that was printed is committed; so are offsets without records: the group is at the end.
Status CommitEnd(Consumer& consumer, std::chrono::milliseconds timeout) {
  const Status status = consumer.Commit(timeout);
  // Whoever has the partition now goes on from what was committed before.
  return HasReason(status, Reason::PARTITION_NOT_HELD) ? Status() : status;
}

Status CheckMemberRequest(Admin& admin, const ConsumeOptions& options, const FromPosition& from) {
  if (options.partition != "all")
    return UsageError("--partition and --group cannot be combined",
                      "The group assigns partitions.");
  if (from.kind != FromPosition::Kind::kAbsolute ||
      from.position.kind == StartPosition::Kind::kOffset)
    return UsageError(
        "with --group, --from must be start, end or a time; the group resumes at its committed "
        "offsets",
        "Use 'varve group reset' to change them.");
  // A member waits for its topic to be made, but not for the end of one that is not there.
  if (!options.bounded()) return Status();
  return SelectTopics(admin, options).status();
}

// Collects the offsets of printed records until they are committed.
class PrintedOffsets {
 public:
  void Add(std::span<const ReadRecord* const> records) {
    for (size_t i = 0; i < records.size(); ++i) {
      const ReadRecord& record = *records[i];
      if (i + 1 == records.size() || !HaveSamePartition(record, *records[i + 1]))
        next_[{std::string(record.topic), record.partition}] = record.offset + 1;
    }
  }
  // For offsets without records, such as transaction markers.
  void Advance(const PartitionOffset& position) { next_[position.partition] = position.offset; }
  void CommitWith(Consumer& consumer) {
    std::vector<PartitionOffset> offsets;
    offsets.reserve(next_.size());
    for (const auto& [partition, offset] : next_) offsets.push_back({partition, offset, {}});
    next_.clear();
    if (!offsets.empty()) consumer.CommitAsync(std::move(offsets), nullptr);
  }
  [[nodiscard]] bool empty() const { return next_.empty(); }

 private:
  std::map<TopicPartition, int64_t> next_;
};

// Absent while the member waits for partitions.
std::optional<std::vector<ReaderPosition>> MemberPositions(const Consumer& consumer) {
  if (!consumer.settled()) return std::nullopt;
  std::vector<ReaderPosition> positions;
  for (const PartitionOffset& each : consumer.assignment())
    positions.push_back({each.partition, each.offset});
  if (positions.empty()) return std::nullopt;
  return positions;
}

Result<Records> PollAtPace(Consumer& consumer, PollPace& pace) {
  (void)consumer.SetMaxPollRecords(pace.NextLimit(PollPace::Clock::now()));  // It refuses only 0.
  Result<Records> records = consumer.Poll(kConsumePollTime);
  pace.OnPolled(records.ok() ? records->size() : 0, PollPace::Clock::now());
  return records;
}

}  // namespace

// What the output's reader has taken is committed, and nothing else.
CommandEnd ConsumeAsMember(const GlobalOptions& global, const ConsumeOptions& options,
                           const Client& client, const FromPosition& from,
                           ConsumePrinter& printer) {
  Admin admin(client);
  if (Status status = CheckMemberRequest(admin, options, from); !status.ok()) return status;
  Result<Consumer> consumer = Consumer::Create(client, MemberOptions(options, from.position));
  if (!consumer.ok()) return consumer.status();
  CatchInterrupts();
  PrintedOffsets printed;
  PollPace pace;
  const auto poll = [&] {
    printed.CommitWith(*consumer);
    return PollAtPace(*consumer, pace);
  };
  const auto note_printed = [&](std::span<const ReadRecord* const> records, bool more) {
    printed.Add(records);
    if (more) printed.CommitWith(*consumer);  // A slow reader delays the next poll.
  };
  const auto recover = [](const TopicPartition&, const Status& status) {
    return Consumer::CanContinue(status);
  };
  CommandEnd end = printer.Run(
      {.poll = poll,
       .at_end = nullptr,
       .positions = [&] { return MemberPositions(*consumer); },
       .take_compacted = [&] { return consumer->TakeCompactedPartitions(); },
       .pause = [&](const TopicPartition& partition) { (void)consumer->Pause({partition}); },
       .printed = note_printed,
       .recover = recover});
  // With --to, the consumer has returned records that were not printed.
  const bool whole = options.to.empty() && !printer.has_unprinted() &&
                     (printer.reached_end() || (end.error.ok() && printed.empty()));
  if (!whole && printer.reached_end()) {
    for (const PartitionOffset& at : consumer->assignment())
      if (at.offset >= 0 && printer.IsWithinRange(at.partition, at.offset)) printed.Advance(at);
  }
  printed.CommitWith(*consumer);
  const Status committed = whole ? CommitEnd(*consumer, TimeoutOf(global)) : Status();
  const Status closed = consumer->Close(TimeoutOf(global));
  if (!end.error.ok()) return end;
  return CommandEnd(committed.ok() ? closed : committed);
}

}  // namespace varve::cli
