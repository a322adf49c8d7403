// varve consume TOPIC...
#include <algorithm>
#include <chrono>
#include <memory>

#include "client/cli/core/command_options.h"
#include "client/cli/core/terminal.h"
#include "client/cli/records/consume.h"
#include "client/cli/records/consume_printer.h"

namespace varve::cli {
namespace {

Status CheckConsumeOptions(const ConsumeOptions& options) {
  if (!options.keys.empty() && !options.group.empty())
    return UsageError("--key and --group cannot be combined",
                      "The group would commit the records of all other keys unread.");
  if (options.group.empty() && options.redelivery.probability > 0)
    return UsageError("--redeliver needs --group",
                      "Only a group has committed offsets to return to.");
  if (options.group.empty() && !options.member.empty())
    return UsageError("--member needs --group", "Name the group that the member belongs to.");
  if (options.print_position && !options.group.empty())
    return UsageError("--print-position and --group cannot be combined",
                      "A group keeps its own offsets.");
  return CheckTopicPatterns(options);
}

// Absent without --to.
Result<std::optional<StartPosition>> ParseStop(const std::string& text, int64_t now_ms) {
  if (text.empty()) return std::optional<StartPosition>();
  const Result<FromPosition> to = ParsePosition(text, now_ms);
  if (!to.ok()) return to.status();
  if (to->kind == FromPosition::Kind::kBeforeEnd)
    return UsageError("--to " + text + " is not an absolute position",
                      "Write end, an offset, @2h (two hours ago) or a time.");
  return std::optional(to->position);
}

CommandEnd Consume(const GlobalOptions& global, ConsumeOptions options) {
  if (Status status = CheckConsumeOptions(options); !status.ok()) return status;
  const Result<RecordFormat> format = CheckRecordTextOptions(global, options.text);
  if (!format.ok()) return format.status();
  const int64_t now_ms = UnixTimeMs();
  const Result<FromPosition> from = ParseWholePosition(options.from, now_ms);
  if (!from.ok()) return from.status();
  Result<std::optional<StartPosition>> to = ParseStop(options.to, now_ms);
  if (!to.ok()) return to.status();
  const bool to_end = to->has_value() && (*to)->kind == StartPosition::Kind::kEnd;
  if (options.wait_for_transactions && !options.exit_at_end && !to_end)
    return UsageError("--wait-for-transactions needs -e or --to end",
                      "Without them, the command waits for transactions anyway.");
  if (to_end && options.group.empty()) {  // The reader itself can stop there.
    options.exit_at_end = true;
    options.to.clear();
    to->reset();
  }

  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  ConsumePrinter printer(global, options, *client, *format, *to);
  const CommandEnd end = options.group.empty()
                             ? ConsumeAlone(global, options, *client, *from, printer)
                             : ConsumeAsMember(global, options, *client, *from, printer);
  if (Interrupted() || (IsTerminal(2) && !OutputClosed())) Note(global, printer.Summary());
  return end.exit_code == kExitOk ? EndOfOutput(printer.complete()) : end;
}

// Which records are read.
void AddRangeOptions(CLI::App& command, ConsumeOptions& options) {
  AddStrings(command, "TOPIC", options.topics, "Topics to read")->required();
  command.add_flag("-r,--regex", options.regex,
                   "Each TOPIC is a regular expression (RE2) that must match a whole name");
  AddValue(command, "-p,--partition", "N|all", options.partition, "Partition, or all")
      ->capture_default_str();
  AddValue(command, "--from", "POSITION", options.from,
           "Where to start: start (or earliest), end (or latest), an offset, -N (the last N "
           "records of each partition), @2h (two hours ago), an RFC 3339 time, or a next position "
           "that a command has printed. A time finds the first record with that or a later "
           "timestamp; 'appended:TIME' goes by the append time")
      ->capture_default_str();
  AddValue(command, "--to", "POSITION", options.to,
           "Stop where --from would start with this offset or time, or at end");
  AddValue(command, "-k,--key", "KEY", options.keys,
           "Print only the records with exactly this key; repeatable. It reads all the others too, "
           "unlike 'varve key history'")
      ->expected(1)
      ->take_all();
  AddValue(command, "-n,--count", "N", options.count,
           "Stop after this many records; 0 means no limit");
  command.add_flag("-e,--exit", options.exit_at_end,
                   "Exit after all that was committed before the command began. It waits for open "
                   "transactions, for at most --timeout if that is given");
  // Every read to the end waits, so the help leaves this flag out.
  command.add_flag("--wait-for-transactions", options.wait_for_transactions, "Changes nothing")
      ->group("");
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
  AddRecordTextOptions(command, options->text);
  command.add_flag("--print-position", options->print_position,
                   "End the output with a line that has the next position of the one partition, "
                   "for --from or for produce --expected-offset");
}

}  // namespace

void AddConsumeCommand(CLI::App& root, CommandContext& context) {
  auto options = std::make_shared<ConsumeOptions>();
  CLI::App* command =
      AddCommand(root, "consume", "Print records of topics, and follow them until interrupted",
                 {"varve consume orders --from -10 -e",
                  "varve consume orders --from @2h -n 100 -f '%p %o %k=%v\\n'",
                  "varve consume --regex 'orders.*' --from @2h --to @1h --decode auto",
                  "varve consume orders refunds -g billing",
                  "varve consume orders -e -o jsonl | jq -r .value"});
  AddRangeOptions(*command, *options);
  AddValue(
      *command, "-g,--group", "NAME", options->group,
      "Consume as a member of this group, and commit the records that are read from the output");
  AddValue(*command, "--member", "NAME", options->member,
           "With --group: a static member name, which keeps its partitions across restarts");
  AddDuration(*command, "--session-timeout", options->session_timeout,
              "With --group: how long the group waits for an unresponsive member");
  AddValue(*command, "--redeliver", "PROBABILITY", options->redelivery.probability,
           "With --group, for tests: after this share of the records, return to the "
           "committed offset as if the member had crashed")
      ->check(CLI::Range(0.0, 1.0));
  AddNumber(*command, "--redeliver-seed", options->redelivery.seed,
            "With --redeliver: the same seed chooses the same records");
  AddPrintOptions(*command, options);
  AddCommonOptions(*command, context.options, {"table", "jsonl"});
  SetAction(*command, context, Consume, options);
}

}  // namespace varve::cli
