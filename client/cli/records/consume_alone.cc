// varve consume without a group: chooses the partitions itself, and notices new ones.
#include <re2/re2.h>

#include <algorithm>
#include <future>
#include <map>
#include <set>
#include <utility>

#include "client/cli/core/interruptible.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "client/cli/records/consume.h"
#include "client/cli/records/consume_printer.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

// A failed partition waits here, beyond any end, so that --exit does not wait for it.
constexpr int64_t kParkedOffset = INT64_MAX;

std::vector<TopicDescription> MatchingTopics(std::vector<TopicDescription> topics,
                                             const ConsumeOptions& options) {
  const RE2 pattern(options.pattern(), RE2::Quiet);
  const std::set<std::string> names(options.topics.begin(), options.topics.end());
  std::erase_if(topics, [&](const TopicDescription& topic) {
    return options.regex ? !RE2::FullMatch(topic.name, pattern) : !names.contains(topic.name);
  });
  return topics;
}

// Keeps a reader assigned to several topics while they are created, extended and deleted.
class TopicFollower {
 public:
  // `only` restricts each topic to one partition.
  TopicFollower(const Client& client, const ConsumeOptions& options, std::optional<uint32_t> only,
                Reader& reader)
      : client_(client), options_(options), only_(only), reader_(reader) {}

  Status Start(const std::vector<TopicDescription>& topics, const FromPosition& from,
               std::chrono::milliseconds timeout) {
    if (from.position.is_time()) later_from_ = from.position;
    std::vector<Assignment> all;
    for (const TopicDescription& topic : topics) {
      // A missing partition of a topic that was named is left to the broker to report.
      const auto partitions = only_ && !options_.regex ? std::vector{*only_} : PartitionsOf(topic);
      const auto start =
          ResolvePositions(client_, topic.name, partitions, from, options_.isolation, timeout);
      if (!start.ok()) return start.status();
      all.insert(all.end(), start->begin(), start->end());
    }
    known_ = ShapesOf(topics);
    return Assign(std::move(all));
  }

  // Call this between polls. It never waits for a broker.
  void Continue() {
    const auto now = std::chrono::steady_clock::now();
    if (!listing_.valid()) {
      if (now < next_listing_) return;
      auto answer = std::make_shared<std::promise<Listing>>();
      listing_ = answer->get_future();
      Admin(client_).ListTopicsAsync(false,
                                     [answer](Listing all) { answer->set_value(std::move(all)); });
    }
    if (listing_.wait_for(std::chrono::seconds(0)) != std::future_status::ready) return;
    next_listing_ = now + kListingInterval;
    // Polling reports a broker that does not answer.
    if (Listing all = listing_.get(); all.ok()) Reassign(MatchingTopics(std::move(*all), options_));
  }

 private:
  using Listing = Result<std::vector<TopicDescription>>;
  // A topic's id and partition count, by name.
  using Shapes = std::map<std::string, std::pair<std::string, uint32_t>>;
  static constexpr std::chrono::seconds kListingInterval{2};

  static Shapes ShapesOf(const std::vector<TopicDescription>& topics) {
    Shapes shapes;
    for (const TopicDescription& topic : topics)
      shapes[topic.name] = {topic.id, topic.partition_count};
    return shapes;
  }

  [[nodiscard]] std::vector<uint32_t> PartitionsOf(const TopicDescription& topic) const {
    std::vector<uint32_t> partitions;
    for (uint32_t number = 0; number < topic.partition_count; ++number)
      if (only_.value_or(number) == number) partitions.push_back(number);
    return partitions;
  }

  // A partition stays assigned even if the listing lacks it: another broker may have answered,
  // whose metadata is older. The reader itself reports a deleted topic.
  void Reassign(const std::vector<TopicDescription>& topics) {
    std::map<TopicPartition, StartPosition> added;
    for (const TopicDescription& topic : topics) {
      auto& [id, count] = known_.try_emplace(topic.name, topic.id, 0).first->second;
      if (id != topic.id) {
        if (!options_.regex || replaced_ids_.contains(topic.id)) continue;
        replaced_ids_.insert(std::exchange(id, topic.id));
        count = 0;
      }
      for (const uint32_t number : PartitionsOf(topic))
        if (number >= count) added[{topic.name, number}] = later_from_;
      count = std::max(count, topic.partition_count);
    }
    if (added.empty()) return;
    for (const ReaderPosition& at : reader_.positions()) {
      if (at.next_offset == kParkedOffset) continue;
      added.emplace(at.partition, at.next_offset < 0
                                      ? starts_.at(at.partition)
                                      : StartPosition::Offset(at.next_offset, at.leader_epoch));
    }
    std::vector<Assignment> all;
    all.reserve(added.size());
    for (const auto& [partition, from] : added) all.push_back({partition, from});
    if (const Status status = Assign(std::move(all)); !status.ok())
      WriteErrLine("warning: new partitions cannot be read: " + std::string(status.message()));
  }

  Status Assign(std::vector<Assignment> all) {
    for (const Assignment& each : all) starts_[each.partition] = each.from;
    return reader_.Assign(std::move(all));
  }

  const Client& client_;
  const ConsumeOptions& options_;
  const std::optional<uint32_t> only_;
  Reader& reader_;
  StartPosition later_from_ = StartPosition::Start();  // of partitions that appear later
  Shapes known_;
  std::set<std::string> replaced_ids_;  // of topics that were deleted and created again
  std::map<TopicPartition, StartPosition> starts_;
  std::future<Listing> listing_;
  std::chrono::steady_clock::time_point next_listing_ =
      std::chrono::steady_clock::now() + kListingInterval;
};

// All partitions of one topic. The reader itself adds those that appear later.
Status AssignWholeTopic(const Client& client, const ConsumeOptions& options,
                        const FromPosition& from, std::chrono::milliseconds timeout,
                        Reader& reader) {
  const std::string& topic = options.topics.front();
  const bool absolute = from.kind == FromPosition::Kind::kAbsolute;
  if (Status status =
          reader.AssignTopic(topic, absolute ? from.position : StartPosition::End(), timeout);
      !status.ok() || absolute)
    return status;
  std::vector<uint32_t> partitions;
  for (const ReaderPosition& at : reader.positions()) partitions.push_back(at.partition.partition);
  const auto start = ResolvePositions(client, topic, partitions, from, options.isolation, timeout);
  if (!start.ok()) return start.status();
  for (const Assignment& each : *start)
    if (Status status = reader.Seek(each.partition, each.from); !status.ok()) return status;
  return Status();
}

// Named partitions need only their topics' names, so the reader can wait for a broker that is down.
Result<std::vector<TopicDescription>> TopicsToAssign(const Client& client,
                                                     const ConsumeOptions& options,
                                                     bool one_partition) {
  Admin admin(client);
  if (options.regex || !one_partition) return SelectTopics(admin, options);
  std::vector<TopicDescription> topics;
  for (const std::string& name : std::set(options.topics.begin(), options.topics.end()))
    topics.emplace_back().name = name;
  return topics;
}

Status WithPatternAdvice(const std::string& name, const Status& status) {
  if (!HasReason(status, Reason::UNKNOWN_TOPIC) || name.find('*') == std::string::npos)
    return status;
  return RefusalError("UNKNOWN_TOPIC", std::string(status.message()),
                      "A pattern needs --regex, as in: varve consume --regex 'orders.*'");
}

// Absent for "all".
Result<std::optional<uint32_t>> ParseOnlyPartition(const std::string& text) {
  if (text == "all") return std::optional<uint32_t>();
  const Result<uint64_t> number = ParseCount(text);
  if (!number.ok() || *number > UINT32_MAX)
    return UsageError("\"" + text + "\" is not a partition", "Write a number, or all.");
  return std::optional(static_cast<uint32_t>(*number));
}

// The partition that is read; absent for all. A whole position belongs to a single partition.
Result<std::optional<uint32_t>> ChooseOnlyPartition(const Client& client,
                                                    const ConsumeOptions& options,
                                                    const FromPosition& from) {
  Result<std::optional<uint32_t>> only = ParseOnlyPartition(options.partition);
  if (!only.ok() || (!from.whole && !options.print_position)) return only;
  const Status several =
      UsageError(std::string(from.whole ? "the position of --from" : "--print-position") +
                     " requires a single partition",
                 "Name one topic, and add --partition.");
  if (options.regex || options.topics.size() > 1) return several;
  if (only->has_value()) return only;
  const Result<TopicDescription> topic = Admin(client).GetTopic(options.topics.front());
  if (!topic.ok()) return topic.status();
  if (topic->partition_count != 1) return several;
  return std::optional<uint32_t>(0);
}

// The position of the reader's only partition.
Result<LogPosition> WholePositionOf(Reader& reader, std::chrono::milliseconds timeout) {
  Result<LogPosition> position = reader.PositionOf(reader.positions().front().partition, timeout);
  if (!HasReason(position.status(), Reason::DEADLINE_EXCEEDED)) return position;
  const Status cause = reader.Poll(std::chrono::milliseconds(0)).status();
  return cause.ok() ? position.status() : cause;
}

// Waits until the broker has accepted the position, so that no command ends without that check.
Status AssignWholePosition(const PartitionPosition& start, std::chrono::milliseconds timeout,
                           Reader& reader) {
  if (Status status = reader.AssignPositions({start}); !status.ok()) return status;
  return WholePositionOf(reader, timeout).status();
}

}  // namespace

Status CheckTopicPatterns(const ConsumeOptions& options) {
  if (!options.regex) return Status();
  for (const std::string& text : options.topics) {
    if (const RE2 pattern(text, RE2::Quiet); !pattern.ok())
      return UsageError(QuoteText(text) + " is not a regular expression: " + pattern.error(),
                        "Use RE2's syntax; 'orders.*' matches every name that begins with orders.");
  }
  return Status();
}

Result<std::vector<TopicDescription>> SelectTopics(Admin& admin, const ConsumeOptions& options) {
  std::vector<TopicDescription> topics;
  if (!options.regex) {
    for (const std::string& name : std::set(options.topics.begin(), options.topics.end())) {
      Result<TopicDescription> topic = admin.GetTopic(name);
      if (!topic.ok()) return WithPatternAdvice(name, topic.status());
      topics.push_back(std::move(*topic));
    }
    return topics;
  }
  Result<std::vector<TopicDescription>> all = admin.ListTopics();
  if (!all.ok()) return all;
  topics = MatchingTopics(std::move(*all), options);
  if (!topics.empty() || !options.bounded()) return topics;
  return RefusalError("UNKNOWN_TOPIC",
                      "no topic matches " + QuoteText(options.topics.front()) +
                          (options.topics.size() > 1 ? " or another of the patterns" : ""),
                      "A pattern must match a whole name; see 'varve topic list'.");
}

CommandEnd ConsumeAlone(const GlobalOptions& global, const ConsumeOptions& options,
                        const Client& client, const FromPosition& from, ConsumePrinter& printer) {
  const Result<std::optional<uint32_t>> only = ChooseOnlyPartition(client, options, from);
  if (!only.ok()) return only.status();
  const auto topics = TopicsToAssign(client, options, only->has_value());
  if (!topics.ok()) return topics.status();
  if (topics->empty()) Note(global, "no topic matches yet; waiting for one");
  Result<Reader> reader = Reader::Create(client, {.isolation = options.isolation});
  if (!reader.ok()) return reader.status();
  TopicFollower follower(client, options, *only, *reader);
  const bool whole_topic = !options.regex && topics->size() == 1 && !only->has_value();
  const std::chrono::milliseconds timeout = TimeoutOf(global);
  Status status = from.whole ? AssignWholePosition({{options.topics.front(), **only}, *from.whole},
                                                   timeout, *reader)
                  : whole_topic ? AssignWholeTopic(client, options, from, timeout, *reader)
                                : follower.Start(*topics, from, timeout);
  if (!status.ok()) return status;
  CatchInterrupts();
  if (options.exit_at_end && options.to.empty())
    status = Interruptibly([&] { return StopReaderAtEnd(global, *reader); });
  if (!status.ok() && !Interrupted()) return status;
  const bool follows =
      !options.bounded() && (options.regex || (!whole_topic && !only->has_value()));
  const auto poll = [&] {
    if (follows) follower.Continue();
    return reader->Poll(kConsumePollTime);
  };
  const auto pause = [&](const TopicPartition& partition) { (void)reader->Pause({partition}); };
  const auto park = [&](const TopicPartition& partition, const Status& error) {
    if (!error.Detail("resume_offset").empty()) return true;
    pause(partition);
    (void)reader->Seek(partition, StartPosition::Offset(kParkedOffset));
    return false;
  };
  CommandEnd end = printer.Run({.poll = poll,
                                .at_end = [&] { return reader->AtStop(); },
                                .positions = [&] { return std::optional(reader->positions()); },
                                .take_compacted = [&] { return reader->TakeCompactedPartitions(); },
                                .pause = pause,
                                .printed = nullptr,
                                .recover = park});
  if (options.print_position && end.error.ok() && !OutputClosed()) {
    const Result<LogPosition> position = WholePositionOf(*reader, timeout);
    end = position.ok() ? printer.PrintPosition(*position) : position.status();
  }
  reader->Close();
  return end;
}

}  // namespace varve::cli
