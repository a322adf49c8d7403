// varve queue receive | peek
#include <unistd.h>

#include <algorithm>
#include <iterator>
#include <memory>

#include "client/cli/core/command_options.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "client/cli/queues/queue_commands.h"
#include "client/cli/queues/queue_output.h"
#include "client/cli/queues/quota_wait.h"
#include "common/base/text.h"
#include "varve/queue.h"

namespace varve::cli {
namespace {

constexpr uint32_t kMaxReceiveBatch = 1'000;
// How often a command that waits looks for an interrupt.
constexpr std::chrono::milliseconds kReceivePollInterval{250};

struct QueueReceiveOptions {
  std::string name;
  uint64_t count = 1;
  bool all = false;
  bool follow = false;
  uint32_t prefetch = 100;
  std::chrono::nanoseconds wait{0};
  bool release = false;
  bool reject = false;
  bool kept = false;
  std::optional<std::chrono::milliseconds> release_delay;
  std::chrono::nanoseconds parsed_delay{0};

  [[nodiscard]] QueueSettlement settlement() const {
    using Action = QueueSettlement::Action;
    if (release) return {Action::kRelease, release_delay};
    return {reject ? Action::kReject : Action::kAcknowledge};
  }
};

Status PrintDeliveries(const GlobalOptions& global, const std::vector<QueueDelivery>& deliveries) {
  return WriteOut(RenderDeliveries(deliveries, global.output != OutputFormat::kTable,
                                   IsTerminal(STDOUT_FILENO)));
}

// Takes no more messages than it was asked for, because each delivery counts towards the queue's
// delivery limit.
Status ReceiveBatches(const GlobalOptions& global, const Client& client,
                      const QueueReceiveOptions& options, uint64_t& received) {
  using std::chrono::milliseconds;
  using Clock = std::chrono::steady_clock;
  QueueClient queues(client, global.virtual_host);
  std::vector<QueueDelivery> unsettled;  // Released at the end, they are not received twice.
  Status status;
  Clock::time_point last = Clock::now();
  const uint64_t wanted = options.all ? UINT64_MAX : options.count;
  while (status.ok() && received < wanted && !Interrupted() && !OutputClosed()) {
    const auto left = std::chrono::ceil<milliseconds>(options.wait - (Clock::now() - last));
    Result<std::vector<QueueDelivery>> batch = WhenQuotaAllows([&] {
      return queues.Receive(options.name, {.max_messages = static_cast<uint32_t>(std::min<uint64_t>(
                                               wanted - received, kMaxReceiveBatch)),
                                           .wait = std::min(left, kReceivePollInterval)});
    });
    if (!batch.ok()) return batch.status();
    if (batch->empty() && left <= kReceivePollInterval) break;
    if (batch->empty()) continue;
    if (Status printed = PrintDeliveries(global, *batch); !printed.ok()) {
      static_cast<void>(
          queues.Settle(*batch, {.action = QueueSettlement::Action::kRelease, .uncounted = true}));
      return printed;
    }
    received += batch->size();
    for (QueueDelivery& delivery : *batch) delivery.message = {};
    std::ranges::move(*batch, std::back_inserter(unsettled));
    if (!options.release)
      status = queues.Settle(std::exchange(unsettled, {}), options.settlement());
    last = Clock::now();
  }
  return status.ok() ? queues.Settle(unsettled, options.settlement()) : status;
}

Status FollowQueue(const GlobalOptions& global, const Client& client,
                   const QueueReceiveOptions& options, uint64_t& received) {
  Result<QueueConsumer> consumer = QueueConsumer::Create(
      client,
      {.queue = options.name, .prefetch = options.prefetch, .virtual_host = global.virtual_host});
  if (!consumer.ok()) return consumer.status();
  bool warned = false;
  while (!Interrupted() && !OutputClosed()) {
    const Result<std::vector<QueueDelivery>> batch =
        consumer->Poll(kReceivePollInterval, options.prefetch);
    Status status = batch.status();
    if (batch.ok() && !batch->empty()) {
      if (Status printed = PrintDeliveries(global, *batch); !printed.ok()) return printed;
      received += batch->size();
      status = consumer->Settle(*batch, options.settlement());
    }
    if (!status.ok() && !status.retryable() && status.reason() != "UNKNOWN_DELIVERY") return status;
    if (!std::exchange(warned, !status.ok()) && !status.ok())
      Note(global, "warning: " + std::string(status.message()) + "; messages may be repeated");
  }
  return Status();
}

CommandEnd ReceiveFromQueue(const GlobalOptions& global, const QueueReceiveOptions& options) {
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  CatchInterrupts();
  uint64_t received = 0;
  const Status status = options.follow ? FollowQueue(global, *client, options, received)
                                       : ReceiveBatches(global, *client, options, received);
  if (!status.ok()) return received > 0 ? CommandEnd(kExitPartial, status) : CommandEnd(status);
  const char* verb = options.release ? "released " : options.reject ? "rejected " : "acknowledged ";
  if (received == 0) {
    Note(global, "queue " + QuoteText(options.name) + " has no ready message");
  } else if (Interrupted() || IsTerminal(STDERR_FILENO)) {
    Note(global, verb + CountText(received, "message"));
  }
  return Status();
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
  return PrintDeliveries(global, *seen);
}

void AddReceiveOptions(CLI::App& command, QueueReceiveOptions& options) {
  CLI::Option* count = AddNumber(command, "-n,--count", options.count, "Most messages to receive")
                           ->check(CLI::Range(uint64_t{1}, uint64_t{UINT64_MAX}).description(""));
  CLI::Option* all =
      command.add_flag("--all", options.all, "Receive until the queue is empty")->excludes(count);
  CLI::Option* wait =
      AddDuration(command, "--wait", options.wait, "How long to wait whenever the queue is empty");
  CLI::Option* follow =
      command.add_flag("--follow", options.follow, "Be a consumer until interrupted")
          ->excludes(count, all, wait);
  AddNumber(command, "--prefetch", options.prefetch, "With --follow: most unacknowledged messages")
      ->needs(follow);
  CLI::Option* release =
      command.add_flag("--release", options.release, "Return the messages to the queue")
          ->excludes(all, follow);
  AddDuration(command, "--delay", options.parsed_delay, "With --release: time until they are ready")
      ->needs(release);
  command.add_flag("--reject", options.reject, "Make the messages dead letters")->excludes(release);
}

}  // namespace

void AddQueueReceive(CLI::App& queue, CommandContext& context) {
  auto options = std::make_shared<QueueReceiveOptions>();
  CLI::App* command = AddCommand(
      queue, "receive", "Print messages and then acknowledge them, which removes them",
      {"varve queue receive jobs --wait 10s", "varve queue receive jobs --follow -o jsonl",
       "varve queue receive jobs --release --delay 1m"});
  command->add_option("NAME", options->name, "Name of the queue")->required();
  AddReceiveOptions(*command, *options);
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
