// varve consume TOPIC
#include <algorithm>
#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <set>

#include "client/cli/command_options.h"
#include "client/cli/position.h"
#include "client/cli/quantity.h"
#include "client/cli/record_format.h"
#include "client/cli/terminal.h"
#include "varve/admin.h"
#include "varve/consumer.h"
#include "varve/reader.h"

namespace varve::cli {
namespace {

// How soon an interrupt is noticed.
constexpr std::chrono::milliseconds kPollTime{100};
// Whoever reads from us may take its time.
constexpr std::chrono::minutes kProgressTimeout{5};

struct ConsumeOptions {
  std::string topic;
  std::string partition = "all";
  std::string from = "start";
  uint64_t count = 0;
  std::string group;
  std::string member;
  std::chrono::nanoseconds session_timeout = std::chrono::seconds(45);
  RedeliveryOptions redelivery;
  bool exit_at_end = false;
  ReadIsolation isolation = ReadIsolation::kCommitted;
  std::string format = "%v\\n";
  bool format_given = false;
};

// Where records come from: a reader, or a member of a group.
struct Source {
  std::function<Result<Records>()> poll;
  std::function<bool()> at_stop;
  std::function<size_t()> partitions;
  // Hears of each record that was written; may be empty.
  std::function<void(const ReadRecord&)> printed;
  // Handles the error of one partition, and returns whether reading it continues elsewhere.
  std::function<bool(const TopicPartition&, const Status&)> recover;
};

// Prints records until the count, the end or an interrupt.
class Printer {
 public:
  Printer(const GlobalOptions& global, const ConsumeOptions& options, RecordFormat format,
          bool json)
      : global_(global), options_(options), format_(std::move(format)), json_(json) {}

  // The first error of a partition does not stop the others; the last one is how the command ends.
  CommandEnd Run(const Source& source) {
    while (!Done() && !Interrupted() && !OutputClosed()) {
      Result<Records> records = source.poll();
      if (!records.ok()) {
        if (!GoOnAfter(records.status(), source)) break;
        continue;
      }
      if (!records->empty()) silent_since_ = {};
      reached_end_ = records->empty() && options_.exit_at_end && source.at_stop();
      if (reached_end_) break;
      if (Status status = Print(*records, source); !status.ok()) return status;
    }
    if (failure_.ok()) return Status();
    return printed_ > 0 ? CommandEnd(kExitPartial, failure_) : CommandEnd(failure_);
  }

  [[nodiscard]] bool reached_end() const { return reached_end_; }
  [[nodiscard]] std::string Summary() const {
    return "consumed " + std::to_string(printed_) + (printed_ == 1 ? " record, " : " records, ") +
           HumanSize(bytes_) + ", from " + options_.topic;
  }

 private:
  [[nodiscard]] bool Done() const { return options_.count > 0 && printed_ >= options_.count; }

  // Connection trouble passes while following, and is told once; a reader of what is there now
  // waits no longer than --timeout. The failure of one partition leaves the others.
  bool GoOnAfter(const Status& status, const Source& source) {
    if (status.retryable()) {
      const auto now = std::chrono::steady_clock::now();
      if (silent_since_ == std::chrono::steady_clock::time_point()) {
        silent_since_ = now;
        Note(global_, "warning: " + std::string(status.message()) + "; retrying");
      }
      if (!options_.exit_at_end || now - silent_since_ < global_.timeout) return true;
      failure_ = status;
      return false;
    }
    const Result<uint64_t> number = ParseCount(status.Detail("partition"));
    if (failure_.ok()) failure_ = status;
    if (!number.ok()) return false;
    const TopicPartition partition{options_.topic, static_cast<uint32_t>(*number)};
    const bool continues = source.recover(partition, status);
    if (!continues) failed_partitions_.insert(partition.partition);
    if (failed_partitions_.size() >= source.partitions()) return false;
    // Printed at once and even with --quiet: a command that follows a topic may never end.
    WriteErrLine(
        "warning: partition " + std::to_string(*number) + ": " + std::string(status.message()) +
        (continues ? "; continuing after the gap" : "; continuing with the other partitions"));
    return true;
  }

  Status Print(const Records& records, const Source& source) {
    out_.clear();
    size_t taken = 0;
    for (const ReadRecord& record : records) {
      if (Done()) break;
      if (json_) {
        AppendJson(record, out_);
        out_ += '\n';
      } else {
        format_.Append(record, out_);
      }
      ++printed_;
      ++taken;
      bytes_ += (record.key ? record.key->size() : 0) + (record.value ? record.value->size() : 0);
    }
    const Status status = WriteOut(out_);
    for (size_t i = 0; status.ok() && source.printed && i < taken; ++i) source.printed(records[i]);
    return status;
  }

  const GlobalOptions& global_;
  const ConsumeOptions& options_;
  const RecordFormat format_;
  const bool json_;
  std::string out_;
  uint64_t printed_ = 0;
  uint64_t bytes_ = 0;
  std::set<uint32_t> failed_partitions_;
  bool reached_end_ = false;
  Status failure_;
  std::chrono::steady_clock::time_point silent_since_;  // the epoch: not silent
};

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
    const Result<std::vector<OffsetAnswer>> answers = admin.ListOffsets(unknown, isolation);
    for (size_t i = 0; answers.ok() && i < answers->size(); ++i)
      if ((*answers)[i].status.ok()) (*ends)[(*answers)[i].partition] = (*answers)[i].offset;
  }
  return !positions.empty() &&
         std::all_of(positions.begin(), positions.end(), [&](const PartitionOffset& position) {
           const auto end = ends->find(position.partition);
           return end != ends->end() && position.offset >= end->second;
         });
}

// Whether the consumer continues the partition by itself after this error: at the log start if
// retention overtook the group, or where the log diverged.
bool ConsumerRecovers(Admin& admin, const Consumer& consumer, const TopicPartition& partition,
                      const Status& status) {
  if (!status.Detail("divergent_offset").empty()) return true;
  if (status.reason() != "OFFSET_OUT_OF_RANGE") return false;
  for (const PartitionOffset& position : consumer.assignment()) {
    if (position.partition != partition) continue;
    const auto start = admin.ListOffsets({{partition, StartPosition::Start()}});
    return start.ok() && start->front().status.ok() && position.offset <= start->front().offset;
  }
  return true;  // another member has it now
}

ConsumerOptions MemberOptions(const ConsumeOptions& options, const StartPosition& start) {
  using std::chrono::milliseconds;
  const auto session_timeout = std::chrono::duration_cast<milliseconds>(options.session_timeout);
  return {.group = options.group,
          .topics = {options.topic},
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

// What was printed is committed, and nothing else.
CommandEnd ConsumeAsMember(const GlobalOptions& global, const ConsumeOptions& options,
                           const Client& client, const FromPosition& from, Printer& printer) {
  if (options.partition != "all")
    return UsageError("--partition and --group cannot be combined",
                      "The group assigns partitions.");
  if (from.kind != FromPosition::Kind::kAbsolute ||
      from.position.kind == StartPosition::Kind::kOffset)
    return UsageError(
        "with --group, --from must be start, end or a time; the group resumes at its committed "
        "offsets",
        "Use 'varve group reset' to change them.");
  Admin admin(client);
  // A member waits for its topic to be made, but not for the end of one that is not there.
  if (options.exit_at_end) {
    if (const auto topic = admin.GetTopic(options.topic); !topic.ok()) return topic.status();
  }
  Result<Consumer> consumer = Consumer::Create(client, MemberOptions(options, from.position));
  if (!consumer.ok()) return consumer.status();
  CatchInterrupts();
  std::map<TopicPartition, int64_t> ends;
  std::map<TopicPartition, int64_t> printed;
  const auto commit = [&] {
    std::vector<PartitionOffset> offsets;
    offsets.reserve(printed.size());
    for (const auto& [partition, offset] : printed) offsets.push_back({partition, offset, {}});
    printed.clear();
    if (!offsets.empty()) consumer->CommitAsync(std::move(offsets), nullptr);
  };
  CommandEnd end =
      printer.Run({.poll =
                       [&] {
                         commit();
                         return consumer->Poll(kPollTime);
                       },
                   .at_stop = [&] { return AtEnds(admin, *consumer, options.isolation, &ends); },
                   .partitions = [&] { return consumer->assignment().size(); },
                   .printed =
                       [&](const ReadRecord& record) {
                         printed[{std::string(record.topic), record.partition}] = record.offset + 1;
                       },
                   .recover =
                       [&](const TopicPartition& partition, const Status& status) {
                         if (ConsumerRecovers(admin, *consumer, partition, status)) return true;
                         ends[partition] = 0;  // --exit does not wait for it
                         return false;
                       }});
  const bool whole = printer.reached_end() || (end.error.ok() && printed.empty());
  const Status committed = whole ? CommitEnd(*consumer, TimeoutOf(global)) : Status();
  commit();
  const Status closed = consumer->Close(TimeoutOf(global));
  if (!end.error.ok()) return end;
  return CommandEnd(committed.ok() ? closed : committed);
}

// Without --partition, the reader also gets the partitions that are added later.
Status AssignPartitions(const GlobalOptions& global, const ConsumeOptions& options,
                        const Client& client, const FromPosition& from, Reader& reader) {
  std::vector<uint32_t> partitions;
  const bool all = options.partition == "all";
  if (all) {
    const bool absolute = from.kind == FromPosition::Kind::kAbsolute;
    const Result<TopicDescription> topic = Admin(client).GetTopic(options.topic);
    if (!topic.ok()) return topic.status();  // names the cause, where AssignTopic would time out
    const Status status = reader.AssignTopic(
        options.topic, absolute ? from.position : StartPosition::End(), TimeoutOf(global));
    if (!status.ok() || absolute) return status;
    for (const ReaderPosition& at : reader.positions())
      partitions.push_back(at.partition.partition);
  } else {
    const Result<uint64_t> number = ParseCount(options.partition);
    if (!number.ok() || *number > UINT32_MAX)
      return UsageError("\"" + options.partition + "\" is not a partition",
                        "Write a number, or all.");
    partitions.push_back(static_cast<uint32_t>(*number));
  }
  Result<std::vector<Assignment>> start = ResolvePositions(client, options.topic, partitions, from,
                                                           options.isolation, TimeoutOf(global));
  if (!start.ok()) return start.status();
  if (!all) return reader.Assign(std::move(*start));
  for (const Assignment& each : *start)
    if (Status status = reader.Seek(each.partition, each.from); !status.ok()) return status;
  return Status();
}

CommandEnd ConsumeAlone(const GlobalOptions& global, const ConsumeOptions& options,
                        const Client& client, const FromPosition& from, Printer& printer) {
  Result<Reader> reader = Reader::Create(client, {.isolation = options.isolation});
  if (!reader.ok()) return reader.status();
  if (Status status = AssignPartitions(global, options, client, from, *reader); !status.ok())
    return status;
  CatchInterrupts();
  // Parks a failed partition beyond any end, so that --exit does not wait for it.
  const auto park = [&](const TopicPartition& partition, const Status&) {
    (void)reader->Pause({partition});
    (void)reader->Seek(partition, StartPosition::Offset(INT64_MAX));
    return false;
  };
  if (options.exit_at_end) {
    if (Status status = reader->StopAtEnd(TimeoutOf(global)); !status.ok()) return status;
  }
  CommandEnd end = printer.Run({.poll = [&] { return reader->Poll(kPollTime); },
                                .at_stop = [&] { return reader->AtStop(); },
                                .partitions = [&] { return reader->positions().size(); },
                                .printed = nullptr,
                                .recover = park});
  reader->Close();
  return end;
}

CommandEnd Consume(const GlobalOptions& global, const ConsumeOptions& options) {
  const bool json = global.output == OutputFormat::kJsonLines;
  if (json && options.format_given)
    return UsageError("--format and -o jsonl cannot be combined", "Give one of them.");
  if (options.group.empty() && options.redelivery.probability > 0)
    return UsageError("--redeliver needs --group",
                      "Only a group has committed offsets to return to.");
  if (options.group.empty() && !options.member.empty())
    return UsageError("--member needs --group", "Name the group that the member belongs to.");
  const Result<RecordFormat> format = RecordFormat::Parse(options.format);
  if (!format.ok()) return format.status();
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  const Result<FromPosition> from = ParsePosition(
      options.from, std::chrono::duration_cast<std::chrono::milliseconds>(now).count());
  if (!from.ok()) return from.status();

  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  Printer printer(global, options, *format, json);
  const CommandEnd end = options.group.empty()
                             ? ConsumeAlone(global, options, *client, *from, printer)
                             : ConsumeAsMember(global, options, *client, *from, printer);
  if (Interrupted() || (IsTerminal(2) && !OutputClosed())) Note(global, printer.Summary());
  return end;
}

// What is printed, and how.
void AddPrintOptions(CLI::App& command, const std::shared_ptr<ConsumeOptions>& options) {
  command
      .add_option_function<std::string>(
          "--isolation",
          [options](const std::string& isolation) {
            options->isolation =
                isolation == "committed" ? ReadIsolation::kCommitted : ReadIsolation::kUncommitted;
          },
          "committed hides the records of open and aborted transactions")
      ->check(CLI::IsMember({"committed", "uncommitted"}))
      ->type_name("committed|uncommitted")
      ->default_str("committed");
  command
      .add_option_function<std::string>(
          "-f,--format",
          [options](const std::string& format) {
            options->format = format;
            options->format_given = true;
          },
          "%k key, %v value, %h headers, %t topic, %p partition, %o offset, %T timestamp in ms, %D "
          "timestamp, %K and %V lengths, \\n \\t \\xHH")
      ->type_name("FORMAT")
      ->default_str("%v\\n");
}

}  // namespace

void AddConsumeCommand(CLI::App& root, CommandContext& context) {
  auto options = std::make_shared<ConsumeOptions>();
  CLI::App* command = AddCommand(
      root, "consume", "Print records of a topic, and follow it until interrupted",
      {"varve consume orders --from -10 -e",
       "varve consume orders --from @2h -n 100 -f '%p %o %k=%v\\n'",
       "varve consume orders -g billing", "varve consume orders -e -o jsonl | jq -r .value"});
  command->add_option("TOPIC", options->topic, "Topic to read")->required();
  command->add_option("-p,--partition", options->partition, "Partition, or all")
      ->type_name("N|all")
      ->capture_default_str();
  command
      ->add_option("--from", options->from,
                   "Where to start: start, end, an offset, -N (the last N records of each "
                   "partition), @2h (two hours ago) or an RFC 3339 time")
      ->type_name("POSITION")
      ->capture_default_str();
  command
      ->add_option("-g,--group", options->group,
                   "Consume as a member of this group, and commit the records that are printed")
      ->type_name("NAME");
  command
      ->add_option("--member", options->member,
                   "With --group: a static member name, which keeps its partitions across restarts")
      ->type_name("NAME");
  AddDuration(*command, "--session-timeout", options->session_timeout,
              "With --group: how long the group waits for an unresponsive member");
  command
      ->add_option("--redeliver", options->redelivery.probability,
                   "With --group, for tests: after this share of the records, return to the "
                   "committed offset as if the member had crashed")
      ->type_name("PROBABILITY")
      ->check(CLI::Range(0.0, 1.0));
  command
      ->add_option("--redeliver-seed", options->redelivery.seed,
                   "With --redeliver: the same seed chooses the same records")
      ->type_name("N")
      ->capture_default_str();
  command
      ->add_option("-n,--count", options->count, "Stop after this many records; 0 means no limit")
      ->type_name("N");
  command->add_flag("-e,--exit", options->exit_at_end,
                    "Exit at the end of the topic instead of waiting for new records");
  AddPrintOptions(*command, options);
  AddCommonOptions(*command, context.options, {"table", "jsonl"});
  command->callback([&context, options] {
    context.action = [&context, options] { return Consume(context.options, *options); };
  });
}

}  // namespace varve::cli
