// varve consume --group: reads as a member of a consumer group.
#include <algorithm>
#include <map>

#include "client/cli/core/interruptible.h"
#include "client/cli/core/terminal.h"
#include "client/cli/records/consume.h"
#include "client/cli/records/consume_printer.h"
#include "varve/admin.h"

namespace varve::cli {
namespace {

// Whoever reads from us may take its time.
constexpr std::chrono::minutes kProgressTimeout{5};

// Whether this member is where its partitions ended when they were first asked about. While it does
// not know yet where some of them begin, it is not.
bool AtEnds(Admin& admin, const Consumer& consumer, ReadIsolation isolation,
            std::map<TopicPartition, int64_t>* ends) {
  if (!consumer.settled()) return false;
  const std::vector<PartitionOffset> positions = consumer.assignment();
  std::vector<OffsetQuery> unknown;
  for (const PartitionOffset& position : positions)
    if (!ends->contains(position.partition))
      unknown.push_back({position.partition, StartPosition::End()});
  if (!unknown.empty()) {
    const Result<std::vector<OffsetAnswer>> answers =
        Interruptibly([&] { return admin.ListOffsets(unknown, isolation); });
    for (size_t i = 0; answers.ok() && i < answers->size(); ++i)
      if ((*answers)[i].status.ok()) (*ends)[(*answers)[i].partition] = (*answers)[i].offset;
  }
  return !positions.empty() &&
         std::all_of(positions.begin(), positions.end(), [&](const PartitionOffset& position) {
           const auto end = ends->find(position.partition);
           return end != ends->end() && position.offset >= end->second;
         });
}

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
  return status.reason() == "PARTITION_NOT_HELD" ? Status() : status;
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
  void Add(const ReadRecord& record) {
    next_[{std::string(record.topic), record.partition}] = record.offset + 1;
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

}  // namespace

// What was printed is committed, and nothing else.
CommandEnd ConsumeAsMember(const GlobalOptions& global, const ConsumeOptions& options,
                           const Client& client, const FromPosition& from,
                           ConsumePrinter& printer) {
  Admin admin(client);
  if (Status status = CheckMemberRequest(admin, options, from); !status.ok()) return status;
  Result<Consumer> consumer = Consumer::Create(client, MemberOptions(options, from.position));
  if (!consumer.ok()) return consumer.status();
  CatchInterrupts();
  std::map<TopicPartition, int64_t> ends;
  PrintedOffsets printed;
  const auto poll = [&] {
    printed.CommitWith(*consumer);
    return consumer->Poll(kConsumePollTime);
  };
  const auto recover = [&](const TopicPartition& partition, const Status& status) {
    if (Consumer::CanContinue(status)) return true;
    ends[partition] = 0;  // --exit does not wait for it
    return false;
  };
  CommandEnd end = printer.Run(
      {.poll = poll,
       .at_end = [&] { return AtEnds(admin, *consumer, options.isolation, &ends); },
       .positions = [&] { return MemberPositions(*consumer); },
       .pause = [&](const TopicPartition& partition) { (void)consumer->Pause({partition}); },
       .printed = [&](const ReadRecord& record) { printed.Add(record); },
       .recover = recover});
  // With --to, the consumer has returned records that were not printed.
  const bool whole =
      options.to.empty() && (printer.reached_end() || (end.error.ok() && printed.empty()));
  if (!whole && printer.reached_end()) {
    for (const PartitionOffset& at : consumer->assignment())
      if (at.offset >= 0 && printer.IsWithinRange(at.partition, at.offset)) printed.Advance(at);
  }
  const Status committed = whole ? CommitEnd(*consumer, TimeoutOf(global)) : Status();
  printed.CommitWith(*consumer);
  const Status closed = consumer->Close(TimeoutOf(global));
  if (!end.error.ok()) return end;
  return CommandEnd(committed.ok() ? closed : committed);
}

}  // namespace varve::cli
