// varve queue receive | peek
#include <unistd.h>

#include <memory>

#include "client/cli/core/command_options.h"
#include "client/cli/core/terminal.h"
#include "client/cli/queues/queue_commands.h"
#include "client/cli/queues/queue_output.h"
#include "client/cli/queues/queue_receive.h"
#include "client/cli/queues/quota_wait.h"
#include "common/base/text.h"
#include "varve/queue.h"

namespace varve::cli {
namespace {

CommandEnd ReceiveFromQueue(const GlobalOptions& global, const QueueReceiveOptions& options) {
  if (options.exec && global.output != OutputFormat::kTable)
    return UsageError("--exec and -o cannot be combined", "The command's output is left as it is.");
  const LogSink print = [](LogLevel level, std::string_view text) {
    if (level != LogLevel::kInfo) WriteErrLine("worker: " + std::string(text));
  };
  const Result<Client> client = Connect(global, ShowsWorkerLog(global, options) ? print : nullptr);
  if (!client.ok()) return client.status();
  CatchInterrupts();
  return options.exec ? RunQueueJobs(global, *client, options)
                      : PrintQueueMessages(global, *client, options);
}

CommandEnd PeekAtQueue(const GlobalOptions& global, const Client& client,
                       const QueueReceiveOptions& options) {
  const Result<std::vector<QueueDelivery>> seen = WhenQuotaAllows([&] {
    QueueClient queues(client, global.virtual_host);
    const auto count = static_cast<uint32_t>(options.count);
    return options.kept ? queues.PeekKept(options.name, count) : queues.Peek(options.name, count);
  });
  if (!seen.ok()) return seen.status();
  if (seen->empty())
    Note(global, "queue " + QuoteText(options.name) +
                     (options.kept ? " keeps no dead letter" : " has no ready message"));
  std::string text;
  for (const QueueDelivery& each : *seen)
    text += RenderDelivery(each, global.output != OutputFormat::kTable, IsTerminal(STDOUT_FILENO));
  return WriteOut(text);
}

void AddReceiveOptions(CLI::App& command, QueueReceiveOptions& options) {
  CLI::Option* count = AddNumber(command, "-n,--count", options.count, "Most messages to receive")
                           ->check(CLI::Range(uint64_t{1}, uint64_t{UINT64_MAX}).description(""));
  CLI::Option* all =
      command.add_flag("--all", options.all, "Receive until the queue is empty")->excludes(count);
  CLI::Option* wait =
      AddDuration(command, "--wait", options.wait, "How long to wait whenever the queue is empty");
  CLI::Option* follow = command
                            .add_flag("--follow", options.follow,
                                      "Receive until interrupted, and wait during outages")
                            ->excludes(count, all, wait);
  AddOptional(
      command, "--prefetch", "N", options.prefetch,
      "With --follow: most unacknowledged messages; default 100, or with --exec the concurrency")
      ->needs(follow);
  CLI::Option* release =
      command.add_flag("--release", options.release, "Return the messages to the queue")
          ->excludes(all, follow);
  AddDuration(command, "--delay", options.parsed_delay, "With --release: time until they are ready")
      ->needs(release);
  command.add_flag("--reject", options.reject, "Make the messages dead letters")->excludes(release);
}

void AddExecOptions(CLI::App& command, QueueReceiveOptions& options) {
  CLI::Option* words = AddStrings(command, "COMMAND", options.command,
                                  "With --exec: a program and its arguments, after --");
  CLI::Option* exec =
      command
          .add_flag("--exec", options.exec,
                    "Run COMMAND for each message, with the body as its input and the properties "
                    "in VARVE_JOB_*. Exit code 0 acknowledges the message, 65 rejects it, and any "
                    "other releases it")
          ->needs(words)
          ->excludes("--release", "--reject");
  words->needs(exec);
  AddNumber(command, "--concurrency", options.concurrency, "With --exec: commands that run at once")
      ->check(CLI::Range(1, 1'000).description(""))
      ->needs(exec);
}

}  // namespace

void AddQueueReceive(CLI::App& queue, CommandContext& context) {
  auto options = std::make_shared<QueueReceiveOptions>();
  CLI::App* command = AddCommand(
      queue, "receive", "Print messages or run a command for each, and then acknowledge them",
      {"varve queue receive jobs --wait 10s", "varve queue receive jobs --follow -o jsonl",
       "varve queue receive jobs --follow --exec -- ./resize.sh --width 200",
       "varve queue receive jobs --release --delay 1m"});
  command->add_option("NAME", options->name, "Name of the queue")->required();
  AddReceiveOptions(*command, *options);
  AddExecOptions(*command, *options);
  AddCommonOptions(*command, context.options, {"table", "json", "jsonl"});
  command->callback([&context, options, command] {
    if (command->count("--delay") > 0)
      options->release_delay = std::chrono::ceil<std::chrono::milliseconds>(options->parsed_delay);
    context.action = [&context, options] { return ReceiveFromQueue(context.options, *options); };
  });
}

void AddQueuePeek(CLI::App& queue, CommandContext& context) {
  auto options = std::make_shared<QueueReceiveOptions>();
  options->count = 10;
  CLI::App* command = AddCommand(
      queue, "peek", "Print the first ready messages without delivering them",
      {"varve queue peek jobs", "varve queue peek jobs.dead -n 1 -o jsonl | jq .headers"});
  command->add_option("NAME", options->name, "Name of the queue")->required();
  AddNumber(*command, "-n,--count", options->count, "Most messages to print")
      ->check(CLI::Range(uint64_t{1}, uint64_t{kMaxReceiveBatch}));
  command->add_flag("--kept", options->kept, "Print the dead letters that the queue keeps instead");
  AddCommonOptions(*command, context.options, {"table", "json", "jsonl"});
  SetClientAction(*command, context, PeekAtQueue, options);
}

}  // namespace varve::cli
