// varve queue move
#include <poll.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <csignal>
#include <map>
#include <memory>
#include <set>
#include <utility>

#include "client/cli/core/command_options.h"
#include "client/cli/core/password_input.h"
#include "client/cli/core/progress.h"
#include "client/cli/core/status_json.h"
#include "client/cli/core/terminal.h"
#include "client/cli/move/queue_mover.h"
#include "client/cli/queues/queue_commands.h"
#include "common/base/table.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

constexpr auto kListingInterval = std::chrono::seconds(5);
// RabbitMQ renews its statistics every five seconds, and its management API caches them.
constexpr auto kStatisticsPatience = std::chrono::seconds(15);
constexpr int kIdlePauseMs = 200;
// A message that expires at the source can reach a dead-letter queue that was already emptied.
constexpr int kPassesWithoutFollow = 3;
// With --follow, a long queue makes way for the others after so many messages.
constexpr uint64_t kTurnMessages = 10'000;

struct QueueMoveOptions {
  std::string from;
  std::vector<std::string> queues;
  bool all = false;
  bool follow = false;
  bool accept_last_delivery = false;
  std::string management;
  std::string password_file;
  SourceAddress tls;  // only its files
};

void PauseUnlessInterrupted(int milliseconds) {
  pollfd interrupt{InterruptFd(), POLLIN, 0};
  ::poll(&interrupt, 1, milliseconds);
}

// One run of the command: it gives the queues their turns and keeps their last errors.
class MoveRun {
 public:
  MoveRun(const GlobalOptions& global, const QueueMoveOptions& options, SourceAddress address,
          MessageSource& source, QueueClient& target)
      : global_(global),
        options_(options),
        address_(std::move(address)),
        parts_{source, target,
               [this](uint64_t bytes) {
                 ++messages_;
                 bytes_ += bytes;
               },
               [this](const Status& why) { return WaitAfter(why); }} {
    for (const std::string& name : options.queues) Add(name);
  }

  // An error concerns the whole source. Those of single queues are in the report.
  Status Run() {
    const Progress progress(!global_.quiet, "moved", [this] {
      const auto total = static_cast<double>(total_);
      return ProgressSample{
          messages_, bytes_,
          options_.follow || total == 0
              ? std::nullopt
              : std::optional(std::min(1.0, static_cast<double>(messages_) / total))};
    });
    for (int pass = 0; !Interrupted(); pass = std::min(pass + 1, kPassesWithoutFollow)) {
      if (Status status = Survey(); !status.ok()) {
        if (pass == 0 || !status.retryable() || !WaitAfter(status)) return status;
        continue;
      }
      if (!options_.follow && pass == kPassesWithoutFollow) break;
      const uint64_t before = messages_;
      for (auto& [name, queue] : queues_) GiveTurn(queue);
      if (messages_ != before) {
        warned_.clear();
      } else if (options_.follow) {
        PauseUnlessInterrupted(kIdlePauseMs);
      } else if (pass > 0) {
        break;
      }
    }
    return options_.follow ? Status() : AwaitStatistics();
  }

  [[nodiscard]] std::string Report() const {
    Json list = Json::array();
    Table table({{"QUEUE"}, {"MOVED", Align::kRight}, {"LEFT", Align::kRight}, {"NOTE"}});
    for (const auto& [name, queue] : queues_) {
      const SourceDepth& depth = queue.mover.depth();
      const Status error = Outcome(queue);
      list.push_back({{"name", name},
                      {"moved", queue.mover.moved()},
                      {"left", depth.ready},
                      {"source_consumers", depth.consumers},
                      {"error", error.ok() ? Json() : Json(error.message())}});
      const std::string note = !error.ok()           ? std::string(error.message())
                               : depth.consumers > 0 ? "consumers at the source may hold more"
                                                     : "";
      table.AddRow({name, std::to_string(queue.mover.moved()), std::to_string(depth.ready), note});
    }
    if (global_.output == OutputFormat::kTable) return table.Render(UseColour(1));
    return DumpJson(Json::object({{"moved", messages_.load()}, {"queues", std::move(list)}}), -1);
  }

  // The first reason why the source may still have messages.
  [[nodiscard]] Status FirstError() const {
    for (const auto& [name, queue] : queues_) {
      if (Status error = Outcome(queue); !error.ok())
        return InContext("queue " + QuoteText(name), error);
    }
    return {};
  }
  [[nodiscard]] uint64_t moved() const { return messages_; }

 private:
  struct Queue {
    QueueMover mover;
    Status error = {};
    bool stream = false;
    bool drops_returned = false;
    uint64_t withheld = 0;  // as listed
    bool given_up = false;  // Another attempt would only use up deliveries of its first message.
  };

  // A client of basic.get holds messages without being a consumer.
  static bool IsWithholding(const Queue& queue) {
    return queue.withheld > 0 && queue.mover.depth().consumers == 0;
  }

  // The listing may still count the messages that this run has held.
  Status AwaitStatistics() {
    const auto end = std::chrono::steady_clock::now() + kStatisticsPatience;
    const auto withholds = [](const auto& each) { return IsWithholding(each.second); };
    while (std::ranges::any_of(queues_, withholds) && !Interrupted() &&
           std::chrono::steady_clock::now() < end) {
      PauseUnlessInterrupted(5 * kIdlePauseMs);
      next_listing_ = {};
      if (Status status = Survey(); !status.ok()) return status;
    }
    return {};
  }

  [[nodiscard]] Status Outcome(const Queue& queue) const {
    if (!queue.error.ok()) return queue.error;
    if (queue.mover.depth().ready == 0 && !options_.follow && IsWithholding(queue))
      return SourceError(Reason::QUEUE_NOT_EMPTY,
                         "the source has " + std::to_string(queue.withheld) +
                             " messages that are unacknowledged or wait as dead letters",
                         "Stop the clients that hold them, or give the dead letters a target.");
    if (queue.mover.depth().ready == 0) return {};
    if (queue.stream)
      return SourceError(Reason::QUEUE_NOT_EMPTY, "it is a stream, which cannot be moved",
                         "Copy what you need of it into a topic, and delete it.");
    if (queue.drops_returned)
      return SourceError(Reason::QUEUE_NOT_EMPTY,
                         "it has a delivery limit, or the management API does not show its "
                         "policies, so the source could drop messages if this command fails",
                         "Remove delivery-limit from its policy in RabbitMQ 3, or set it to -1 in "
                         "RabbitMQ 4. If the queue's arguments have the limit, let its consumers "
                         "empty it, or give --accept-last-delivery.");
    return SourceError(Reason::QUEUE_NOT_EMPTY, "the source still has messages",
                       "Stop its publishers and consumers and run the command again.");
  }

  Queue& Add(const std::string& name) {
    return queues_.try_emplace(name, Queue{QueueMover(parts_, name)}).first->second;
  }

  void Warn(const Status& why) {
    if (options_.follow && warned_.emplace(why.message()).second)
      WriteErrLine("warning: " + std::string(why.message()));
  }

  bool WaitAfter(const Status& why) {
    if (!options_.follow || Interrupted()) return false;
    Warn(why);
    PauseUnlessInterrupted(5 * kIdlePauseMs);
    return true;
  }

  Status List() {
    const auto now = std::chrono::steady_clock::now();
    if (now < next_listing_) return {};
    const Result<int> version = parts_.source.RabbitMqVersion();
    if (!version.ok()) return version.status();
    // Only the listing shows RabbitMQ's delivery limits.
    const bool needs_limits = *version > 0 && !options_.accept_last_delivery;
    if (!options_.all && options_.management.empty() && !needs_limits) return {};
    const Result<std::vector<ListedQueue>> listed =
        ListSourceQueues(address_, options_.management, *version);
    if (!listed.ok()) return listed.status();
    next_listing_ = now + kListingInterval;
    std::set<std::string> names;
    for (const ListedQueue& each : *listed) {
      if (each.exclusive) continue;  // It ends with its connection, and no other one can read it.
      if (!options_.all && !queues_.contains(each.name)) continue;
      names.insert(each.name);
      Queue& queue = Add(each.name);
      queue.mover.set_may_subscribe(!each.auto_delete);
      queue.stream = each.stream;
      queue.withheld = each.withheld;
      queue.drops_returned = each.drops_returned && !options_.accept_last_delivery;
    }
    for (auto it = queues_.begin(); it != queues_.end();) {
      if (!options_.all || names.contains(it->first)) {
        ++it;
      } else {
        it = queues_.erase(it);
      }
    }
    return {};
  }

  // Finds out how many messages each queue has at the source.
  Status Survey() {
    if (Status status = List(); !status.ok()) return status;
    uint64_t waiting = 0;
    for (auto& [name, queue] : queues_) {
      if (queue.given_up) continue;
      const Status measured = queue.mover.Measure();
      if (!measured.ok() && measured.reason().find("QUEUE") == std::string_view::npos)
        return measured;
      if (!measured.ok() || queue.mover.depth().ready == 0 || options_.follow)
        queue.error = measured;
      if (!measured.ok()) Warn(InContext("queue " + QuoteText(name), measured));
      waiting += queue.mover.depth().ready;
    }
    total_ = messages_ + waiting;
    return {};
  }

  void GiveTurn(Queue& queue) {
    if (queue.drops_returned && queue.mover.depth().ready > 0)
      Warn(InContext("queue " + QuoteText(queue.mover.name()), Outcome(queue)));
    if (queue.stream || queue.drops_returned) return;
    QueueMover& mover = queue.mover;
    const uint64_t end = options_.follow ? mover.moved() + kTurnMessages : UINT64_MAX;
    while (queue.error.ok() && mover.depth().ready > 0 && mover.moved() < end && !Interrupted()) {
      const Result<uint64_t> moved = mover.MoveRound();
      if (moved.ok() && *moved == 0) break;
      if (moved.ok()) continue;
      queue.error = moved.status();
      const std::string_view reason = queue.error.reason();
      queue.given_up =
          mover.keeps_failing() || (!queue.error.retryable() && reason != "UNKNOWN_QUEUE" &&
                                    reason != "QUEUE_ACCESS_REFUSED");
      Warn(InContext("queue " + QuoteText(mover.name()), queue.error));
    }
  }

  const GlobalOptions& global_;
  const QueueMoveOptions& options_;
  const SourceAddress address_;
  const QueueMover::Parts parts_;
  std::map<std::string, Queue> queues_;
  std::chrono::steady_clock::time_point next_listing_;
  std::set<std::string> warned_;
  // The progress line's thread reads these.
  std::atomic<uint64_t> messages_ = 0;
  std::atomic<uint64_t> bytes_ = 0;
  std::atomic<uint64_t> total_ = 0;
};

Result<SourceAddress> AddressOf(const QueueMoveOptions& options) {
  Result<SourceAddress> address = ParseSourceUrl(options.from);
  if (!address.ok()) return address;
  if (!address->tls && !(options.tls.ca_file + options.tls.certificate_file).empty())
    return UsageError("TLS files were given, but the URL of --from has no TLS", "Write amqps://.");
  address->ca_file = options.tls.ca_file;
  address->certificate_file = options.tls.certificate_file;
  address->key_file = options.tls.key_file;
  if (options.password_file.empty()) return address;
  const Result<std::string> password = ReadPasswordFile(options.password_file);
  if (!password.ok()) return password.status();
  address->password = *password;
  return address;
}

CommandEnd MoveQueues(const GlobalOptions& global, const QueueMoveOptions& options,
                      bool virtual_host_given) {
  if (!options.all && options.queues.empty())
    return UsageError("no queue was named", "Name the queues, or give --all.");
  const Result<SourceAddress> address = AddressOf(options);
  if (!address.ok()) return address.status();
  const Result<std::unique_ptr<MessageSource>> source = OpenMessageSource(*address);
  if (!source.ok()) return source.status();
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  QueueClient target(*client, virtual_host_given ? global.virtual_host : address->virtual_host);

  std::signal(SIGPIPE, SIG_IGN);  // OpenSSL would raise it when the source goes away.
  CatchInterrupts();
  MoveRun run(global, options, *address, **source, target);
  Status error = run.Run();
  if (!error.ok() && run.moved() == 0) return error;
  if (Status written = WriteOut(run.Report()); !written.ok()) return written;
  if (error.ok()) error = run.FirstError();
  return error.ok() ? CommandEnd() : CommandEnd(kExitPartial, error);
}

void AddSourceOptions(CLI::App& command, QueueMoveOptions& options) {
  const auto add_file = [&command](const char* name, std::string& target, const char* help) {
    return command.add_option(name, target, help)->type_name("FILE");
  };
  command.add_option("--from", options.from, "The source: amqp[s]://USER:PASSWORD@HOST:PORT/VHOST")
      ->type_name("URL")
      ->required();
  add_file("--from-password-file", options.password_file, "Replaces the password of --from");
  add_file("--from-ca", options.tls.ca_file, "Authorities to trust; default: the system's");
  CLI::Option* certificate =
      add_file("--from-cert", options.tls.certificate_file, "Client certificate for the source");
  CLI::Option* key = add_file("--from-key", options.tls.key_file, "Its private key");
  certificate->needs(key);
  key->needs(certificate);
}

}  // namespace

void AddQueueMove(CLI::App& queue, CommandContext& context) {
  auto options = std::make_shared<QueueMoveOptions>();
  CLI::App* command =
      AddCommand(queue, "move", "Move messages from RabbitMQ into the queues of the same names",
                 {"varve queue move --from amqp://ops@rabbit/shop --from-password-file pw jobs",
                  "varve queue move --from amqp://ops:secret@rabbit --all --follow"});
  CLI::Option* names = command->add_option("QUEUE", options->queues, "Queues to move");
  AddSourceOptions(*command, *options);
  CLI::Option* all =
      command->add_flag("--all", options->all, "Move every queue of the source's virtual host");
  all->excludes(names);
  command
      ->add_option("--management", options->management,
                   "The API that lists them; default: the source's port 15672, or 15671 with TLS")
      ->type_name("URL");
  command->add_flag("--follow", options->follow, "Keep moving new messages until interrupted");
  command->add_flag(
      "--accept-last-delivery", options->accept_last_delivery,
      "Also move queues that drop messages at a delivery limit if this command fails");
  AddCommonOptions(*command, context.options, {"table", "json"});
  command->callback([&context, options, command] {
    context.action = [&context, options, virtual_host_given = command->count("--vhost") > 0] {
      return MoveQueues(context.options, *options, virtual_host_given);
    };
  });
}

}  // namespace varve::cli
