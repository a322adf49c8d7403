// varve queue move
#include <poll.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <csignal>
#include <deque>
#include <memory>
#include <set>
#include <utility>

#include "client/cli/core/command_options.h"
#include "client/cli/core/password_input.h"
#include "client/cli/core/progress.h"
#include "client/cli/core/status_json.h"
#include "client/cli/core/terminal.h"
#include "client/cli/move/host_move.h"
#include "client/cli/queues/queue_commands.h"
#include "common/base/strings.h"
#include "common/base/table.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

constexpr auto kIdlePause = std::chrono::milliseconds(200);
constexpr auto kRetryPause = std::chrono::seconds(1);
// A message that expires at the source can reach a dead-letter queue that was already emptied.
constexpr int kPassesWithoutFollow = 3;

struct QueueMoveOptions {
  std::string from;
  bool all = false;
  MoveOptions move;
  // RabbitMQ's queues report every five seconds, and its collector reads the reports as often.
  std::chrono::nanoseconds statistics_age = std::chrono::seconds(12);
  std::string password_file;
  SourceAddress given;  // only its files and its management API
};

void PauseUnlessInterrupted(std::chrono::milliseconds time) {
  pollfd interrupt{InterruptFd(), POLLIN, 0};
  ::poll(&interrupt, 1, static_cast<int>(time.count()));
}

// One run of the command: it gives the virtual hosts their turns, and reports on them.
class MoveRun {
 public:
  MoveRun(const GlobalOptions& global, const QueueMoveOptions& options)
      : global_(global), options_(options.move), statistics_age_(options.statistics_age) {}

  void AddHost(const SourceAddress& address, QueueClient target) {
    const auto count = [this](uint64_t bytes) {
      ++messages_;
      bytes_ += bytes;
    };
    hosts_.emplace_back(
        options_, address, OpenMessageSource(address), std::move(target),
        HostMove::Events{count, [this](const Status& why) { return WaitAfter(why); },
                         [this](const Status& why) { Warn(why); }});
  }

  // An error concerns the whole source. Those of single queues are in the report.
  Status Run() {
    const Progress progress(!global_.quiet && !options_.dry_run, "moved", [this] {
      const auto total = static_cast<double>(total_);
      return ProgressSample{
          messages_, bytes_,
          options_.follow || total == 0
              ? std::nullopt
              : std::optional(std::min(1.0, static_cast<double>(messages_) / total))};
    });
    for (int pass = 0; !Interrupted(); pass = std::min(pass + 1, kPassesWithoutFollow)) {
      if (Status status = Survey(/*list_now=*/false); !status.ok()) {
        if (pass == 0 || !status.retryable() || !WaitAfter(status)) return status;
        continue;
      }
      if (!options_.follow && pass == kPassesWithoutFollow) break;
      const uint64_t before = messages_;
      for (HostMove& host : hosts_) host.GiveTurns();
      if (options_.dry_run) return {};
      if (messages_ != before) continue;
      if (options_.follow) {
        PauseUnlessInterrupted(kIdlePause);
      } else if (pass > 0) {
        break;
      }
    }
    if (options_.follow) return {};
    // The queues are counted after this, so a message that becomes due meanwhile is seen there.
    for (const HostMove& host : hosts_)
      if (options_.queues.empty() && host.error().ok() && exchange_error_.ok())
        exchange_error_ = host.CheckExchanges();
    return AwaitStatistics();
  }

  [[nodiscard]] std::string Report() const {
    Json list = Json::array();
    Table table(
        {{"VHOST"}, {"QUEUE"}, {"MOVED", Align::kRight}, {"LEFT", Align::kRight}, {"NOTE"}});
    const auto text_of = [](const Status& error) {
      return error.ok() ? Json() : Json(error.message());
    };
    Json hosts = Json::array();
    std::string unfit;
    for (const HostMove& host : hosts_) {
      hosts.push_back({{"name", host.name()}, {"error", text_of(host.error())}});
      if (!host.error().ok())
        table.AddRow({host.name(), "", "", "", std::string(host.error().message())});
      for (const auto& [name, queue] : host.queues()) {
        const SourceDepth& depth = queue.mover.depth();
        const Status error = host.Outcome(queue);
        for (const std::string& each : queue.mover.unfit())
          unfit += StrCat("  queue ", QuoteText(name), " in ", QuoteText(host.name()), ": ",
                          EscapeText(each), "\n");
        list.push_back({{"name", name},
                        {"virtual_host", host.name()},
                        {"moved", queue.mover.moved()},
                        {"left", depth.ready + depth.kept},
                        {"source_consumers", depth.consumers},
                        {"unfit", queue.mover.unfit()},
                        {"error", text_of(error)}});
        table.AddRow({host.name(), name, std::to_string(queue.mover.moved()),
                      std::to_string(depth.ready + depth.kept),
                      error.ok() ? NoteOn(queue) : std::string(error.message())});
      }
    }
    if (global_.output == OutputFormat::kTable)
      return table.Render(UseColour(1)) + (unfit.empty() ? "" : "\nLeft at the source:\n" + unfit);
    return DumpJson(Json::object({{"moved", messages_.load()},
                                  {"dry_run", options_.dry_run},
                                  {"virtual_hosts", std::move(hosts)},
                                  {"queues", std::move(list)}}),
                    -1);
  }

  // The first reason why the source may still have messages.
  [[nodiscard]] Status FirstError() const {
    for (const HostMove& host : hosts_) {
      if (!host.error().ok()) return host.error();
      for (const auto& [name, queue] : host.queues())
        if (const Status error = host.Outcome(queue); !error.ok()) return host.About(queue, error);
    }
    return exchange_error_;
  }
  [[nodiscard]] uint64_t moved() const { return messages_; }

 private:
  [[nodiscard]] std::string NoteOn(const HostMove::Queue& queue) const {
    if (options_.dry_run && queue.listed && queue.listed->auto_delete)
      return "auto-delete: the source deletes its messages when its last consumer stops";
    if (queue.mover.depth().consumers > 0) return "consumers at the source may hold more";
    return queue.listed ? "" : "without --management, messages that clients hold are not seen";
  }

  template <class Test>
  [[nodiscard]] bool AnyQueue(const Test& test) const {
    return std::ranges::any_of(hosts_, [&](const HostMove& host) {
      return std::ranges::any_of(host.queues(),
                                 [&](const auto& each) { return test(each.second); });
    });
  }

  // Only statistics show what clients hold, and they count once they are newer than the last turn.
  // Those of a busy source take longer, and may still show the messages that this run has moved.
  Status AwaitStatistics() {
    const auto began = std::chrono::steady_clock::now();
    const auto is_listed = [](const HostMove::Queue& queue) { return queue.listed.has_value(); };
    const auto withholds = [](const HostMove::Queue& queue) {
      return HostMove::Withheld(queue) > 0;
    };
    if (AnyQueue(is_listed)) Note(global_, "waiting until the source's statistics are up to date");
    for (bool more = AnyQueue(is_listed); more && !Interrupted();) {
      const auto waited = std::chrono::steady_clock::now() - began;
      if (Status status = Survey(/*list_now=*/waited >= statistics_age_); !status.ok())
        return status;
      more = waited < statistics_age_ || (waited < 2 * statistics_age_ && AnyQueue(withholds));
      if (more) PauseUnlessInterrupted(kRetryPause);
    }
    if (!Interrupted()) return {};
    return SourceError(Reason::CANCELLED,
                       "the command was interrupted before it knew that the source is empty",
                       "Run it again.");
  }

  // A virtual host that fails holds up no other, so this fails only if all do.
  Status Survey(bool list_now) {
    uint64_t waiting = 0;
    for (HostMove& host : hosts_) {
      host.Survey(list_now);
      if (!host.error().ok() && hosts_.size() > 1) Warn(host.error());
      for (const auto& [name, queue] : host.queues()) waiting += queue.mover.depth().ready;
    }
    total_ = messages_ + waiting;
    const auto works = [](const HostMove& host) { return host.error().ok(); };
    return hosts_.empty() || std::ranges::any_of(hosts_, works) ? Status() : hosts_.front().error();
  }

  // It repeats a warning at most once a minute.
  void Warn(const Status& why) {
    const auto now = std::chrono::steady_clock::now();
    if (now > warned_until_) {
      warned_.clear();
      warned_until_ = now + std::chrono::minutes(1);
    }
    if (options_.follow && warned_.emplace(why.message()).second)
      WriteErrLine("warning: " + std::string(why.message()));
  }

  bool WaitAfter(const Status& why) {
    if (!options_.follow || Interrupted()) return false;
    Warn(why);
    PauseUnlessInterrupted(kRetryPause);
    return true;
  }

  const GlobalOptions& global_;
  const MoveOptions& options_;
  const std::chrono::nanoseconds statistics_age_;
  std::deque<HostMove> hosts_;
  Status exchange_error_;
  std::set<std::string> warned_;
  std::chrono::steady_clock::time_point warned_until_;
  // The progress line's thread reads these.
  std::atomic<uint64_t> messages_ = 0;
  std::atomic<uint64_t> bytes_ = 0;
  std::atomic<uint64_t> total_ = 0;
};

Result<SourceAddress> AddressOf(const QueueMoveOptions& options) {
  Result<SourceAddress> address = ParseSourceUrl(options.from);
  if (!address.ok()) return address;
  if (!address->tls && !(options.given.ca_file + options.given.certificate_file).empty())
    return UsageError("TLS files were given, but the URL of --from has no TLS", "Write amqps://.");
  address->ca_file = options.given.ca_file;
  address->certificate_file = options.given.certificate_file;
  address->key_file = options.given.key_file;
  address->management_url = options.given.management_url;
  if (options.password_file.empty()) return address;
  const Result<std::string> password = ReadPasswordFile(options.password_file);
  if (!password.ok()) return password.status();
  address->password = *password;
  return address;
}

CommandEnd MoveQueues(const GlobalOptions& global, const QueueMoveOptions& options,
                      bool virtual_host_given) {
  const bool all_hosts = options.move.all_virtual_hosts;
  if (!options.all && !all_hosts && options.move.queues.empty())
    return UsageError("no queue was named", "Name the queues, or give --all or --all-vhosts.");
  Result<SourceAddress> address = AddressOf(options);
  if (!address.ok()) return address.status();
  if (all_hosts && (virtual_host_given || address->virtual_host != "/"))
    return UsageError("--all-vhosts was given with a virtual host",
                      "Leave it out of --from, and give no --vhost.");
  std::signal(SIGPIPE, SIG_IGN);  // OpenSSL would raise it when the source goes away.
  Result<std::vector<std::string>> names = std::vector{address->virtual_host};
  if (all_hosts) names = ListSourceVirtualHosts(*address);
  if (!names.ok()) return names.status();
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  MoveRun run(global, options);
  for (const std::string& name : *names) {
    address->virtual_host = name;
    const QueueClient target(*client, virtual_host_given ? global.virtual_host : name);
    run.AddHost(*address, target);
  }
  CatchInterrupts();
  if (options.move.follow) AcceptInterrupt();
  Status error = run.Run();
  if (!error.ok() && run.moved() == 0) return error;
  if (Status written = WriteOut(run.Report()); !written.ok()) return written;
  if (options.move.dry_run) Note(global, "nothing was moved");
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
  add_file("--from-ca", options.given.ca_file, "Authorities to trust; default: the system's");
  CLI::Option* certificate =
      add_file("--from-cert", options.given.certificate_file, "Client certificate for the source");
  CLI::Option* key = add_file("--from-key", options.given.key_file, "Its private key");
  certificate->needs(key);
  key->needs(certificate);
  command
      .add_option(
          "--management", options.given.management_url,
          "The API that lists the queues; default: the source's port 15672, or 15671 with TLS")
      ->type_name("URL");
  AddDuration(command, "--statistics-age", options.statistics_age,
              "How old that API's message counts can be; the command ends by waiting so long");
}

}  // namespace

void AddQueueMove(CLI::App& queue, CommandContext& context) {
  auto options = std::make_shared<QueueMoveOptions>();
  CLI::App* command =
      AddCommand(queue, "move", "Move messages from RabbitMQ into the queues of the same names",
                 {"varve queue move --from amqp://ops@rabbit/shop --from-password-file pw jobs",
                  "varve queue move --from amqp://ops:secret@rabbit --all-vhosts --follow"});
  CLI::Option* names = AddStrings(*command, "QUEUE", options->move.queues, "Queues to move");
  AddSourceOptions(*command, *options);
  CLI::Option* all =
      command->add_flag("--all", options->all, "Move every queue of the source's virtual host");
  all->excludes(names);
  command
      ->add_flag("--all-vhosts", options->move.all_virtual_hosts,
                 "Move every queue of every virtual host")
      ->excludes(names);
  CLI::Option* follow = command->add_flag("--follow", options->move.follow,
                                          "Keep moving new messages until interrupted");
  command
      ->add_flag("--dry-run", options->move.dry_run,
                 "Show what would move and what would stay; take no message")
      ->excludes(follow);
  command->add_flag(
      "--accept-last-delivery", options->move.accept_last_delivery,
      "Also move queues that drop messages at a delivery limit if this command fails");
  AddCommonOptions(*command, context.options, {"table", "json"});
  command->callback([&context, options, command] {
    context.action = [&context, options, virtual_host_given = command->count("--vhost") > 0] {
      return MoveQueues(context.options, *options, virtual_host_given);
    };
  });
}

}  // namespace varve::cli
