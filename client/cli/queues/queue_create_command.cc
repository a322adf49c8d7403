// varve queue create
#include <unistd.h>

#include <map>
#include <memory>

#include "client/cli/core/command_options.h"
#include "client/cli/core/terminal.h"
#include "client/cli/queues/queue_commands.h"
#include "client/cli/queues/queue_output.h"
#include "common/base/text.h"
#include "varve/queue.h"

namespace varve::cli {
namespace {

struct QueueCreateOptions {
  std::vector<std::string> names;
  NewQueue queue;
  std::string dead_letter_queue;
  // What AddDuration and AddSize have parsed, which the setting takes if its option was given.
  std::map<std::string, std::chrono::nanoseconds> durations;
  uint64_t max_length_bytes = 0;
  std::vector<std::pair<const CLI::Option*, std::function<void()>>> given;
};

// It comes first, so that no dead letter lacks its target.
Status EnsureDeadLetterQueue(const GlobalOptions& global, QueueClient& queues,
                             const QueueCreateOptions& options) {
  const std::string& name = options.dead_letter_queue;
  if (name.empty()) return Status();
  Status found = queues.Describe(name).status();
  if (!HasReason(found, Reason::UNKNOWN_QUEUE)) return found;
  const bool dry_run = options.queue.validate_only;
  Status created = queues.Create({.name = name, .validate_only = dry_run}).status();
  if (created.ok())
    Note(global,
         "dead-letter queue " + QuoteText(name) + (dry_run ? " would be" : "") + " created");
  return created;
}

Status CheckNewQueues(QueueClient& queues, const QueueCreateOptions& options) {
  NewQueue queue = options.queue;
  queue.validate_only = true;
  for (const std::string& name : options.names) {
    if (name == options.dead_letter_queue)
      return UsageError("queue " + QuoteText(name) + " cannot be its own dead-letter queue",
                        "Give --dead-letter-queue another name.");
    queue.name = name;
    if (const Result<bool> valid = queues.Create(queue); !valid.ok())
      return StoppedAt(name, options.names, /*dry_run=*/true, valid.status());
  }
  return Status();
}

CommandEnd CreateQueues(const GlobalOptions& global, QueueCreateOptions options) {
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  QueueClient queues(*client, global.virtual_host);
  if (!options.dead_letter_queue.empty()) {
    options.queue.settings.dead_letter_exchange = "";
    options.queue.settings.dead_letter_routing_key = options.dead_letter_queue;
    if (Status status = CheckNewQueues(queues, options); !status.ok()) return status;
    if (Status status = EnsureDeadLetterQueue(global, queues, options); !status.ok()) return status;
  }
  std::vector<QueueDescription> described;
  for (const std::string& name : options.names) {
    options.queue.name = name;
    const Result<bool> created = queues.Create(options.queue);
    if (!created.ok())
      return StoppedAt(name, options.names, options.queue.validate_only, created.status());
    if (!*created) Note(global, "queue " + QuoteText(name) + " already exists with these settings");
    if (options.queue.validate_only) {
      if (*created) Note(global, "queue " + QuoteText(name) + " would be created");
      continue;
    }
    Result<QueueDescription> queue = queues.Describe(name);
    if (!queue.ok()) return StoppedAt(name, options.names, /*dry_run=*/false, queue.status());
    if (!queue->safe_defaults)
      Note(global, "warning: queue " + QuoteText(name) +
                       " has RabbitMQ's defaults and may drop messages, because " +
                       (*created ? "the cluster is below feature level 13"
                                 : "it was created with them. A policy can change its settings."));
    described.push_back(std::move(*queue));
  }
  if (options.queue.validate_only) return Status();
  return WriteOut(RenderQueueList(described, global.output, UseColour(STDOUT_FILENO)));
}

// Declares the options that set an optional setting.
class QueueSettingOptions {
 public:
  QueueSettingOptions(CLI::App& command, QueueCreateOptions& options, std::string group)
      : command_(command), options_(options), group_(std::move(group)) {}

  void Duration(const std::string& name, QueueSettings::Duration& setting,
                const std::string& help) {
    std::chrono::nanoseconds& parsed = options_.durations[name];
    Finish(AddDuration(command_, name, parsed, help),
           [&setting, &parsed] { setting = std::chrono::ceil<std::chrono::milliseconds>(parsed); });
  }
  void Size(const std::string& name, std::optional<int64_t>& setting, const std::string& help) {
    uint64_t& parsed = options_.max_length_bytes;
    Finish(AddSize(command_, name, parsed, help), [&setting, &parsed] {
      setting = static_cast<int64_t>(std::min<uint64_t>(parsed, INT64_MAX));
    });
  }
  template <class T>
  CLI::Option* Value(const std::string& name, std::optional<T>& setting, const std::string& type,
                     const std::string& help) {
    return AddOptional(command_, name, type, setting, help)->group(group_);
  }
  CLI::Option* Flag(const std::string& name, bool& setting, const std::string& help) {
    return command_.add_flag(name, setting, help)->group(group_);
  }

 private:
  void Finish(CLI::Option* option, std::function<void()> take) {
    option->group(group_);
    options_.given.emplace_back(option, std::move(take));
  }

  CLI::App& command_;
  QueueCreateOptions& options_;
  const std::string group_;
};

void AddRetrySettings(CLI::App& command, QueueCreateOptions& options) {
  constexpr char kGroup[] = "Retries and dead letters";
  QueueSettings& settings = options.queue.settings;
  QueueSettingOptions add(command, options, kGroup);
  add.Value("--delivery-limit", settings.delivery_limit, "N",
            "Retries of a message before it is a dead letter; default: no limit, but 20 in "
            "a quorum queue that has a dead-letter target");
  add.Duration("--backoff", settings.backoff,
               "Wait before the first retry, doubled for each further one; default 1s");
  add.Duration("--backoff-max", settings.backoff_max,
               "Longest wait; default 1h with --backoff, otherwise 1m");
  CLI::Option* exchange = add.Value("--dead-letter-exchange", settings.dead_letter_exchange, "NAME",
                                    "Exchange that gets the dead letters");
  CLI::Option* key = add.Value("--dead-letter-routing-key", settings.dead_letter_routing_key, "KEY",
                               "Routing key of dead letters; default: their own");
  key->needs(exchange);
  AddValue(command, "--dead-letter-queue", "NAME", options.dead_letter_queue,
           "Queue that gets the dead letters; it is created if it is missing")
      ->excludes(exchange)
      ->group(kGroup);
  add.Duration("--dedup-window", settings.deduplication_window,
               "Drop a message whose id was seen within this time");
}

void AddLimitSettings(CLI::App& command, QueueCreateOptions& options) {
  constexpr char kGroup[] = "Limits";
  static const std::map<std::string, QueueOverflow> overflows = {
      {"drop-head", QueueOverflow::kDropHead},
      {"reject-publish", QueueOverflow::kRejectPublish},
      {"reject-publish-dlx", QueueOverflow::kRejectPublishDlx}};
  QueueSettings& settings = options.queue.settings;
  QueueSettingOptions add(command, options, kGroup);
  add.Duration("--message-ttl", settings.message_ttl, "Time after which a ready message expires");
  add.Value("--max-length", settings.max_length, "N", "Most ready messages");
  add.Size("--max-length-bytes", settings.max_length_bytes, "Largest total size of ready messages");
  command
      .add_option_function<std::string>(
          "--overflow",
          [&settings](const std::string& name) { settings.overflow = overflows.at(name); },
          "What happens at a length limit; default reject-publish")
      ->type_name("MODE")
      ->check(CLI::IsMember(
          std::vector<std::string>{"drop-head", "reject-publish", "reject-publish-dlx"}))
      ->group(kGroup);
  add.Value("--max-priority", settings.max_priority, "N", "Highest priority, up to 255");
  add.Duration("--expires", settings.expires, "Delete the queue when it was unused for this time");
  add.Flag("--auto-delete", options.queue.auto_delete,
           "Delete the queue when its last consumer has gone");
  add.Flag("--single-active-consumer", settings.single_active_consumer,
           "Deliver to one consumer at a time");
}

void AddTopicSettings(CLI::App& command, QueueCreateOptions& options) {
  QueueSettings& settings = options.queue.settings;
  QueueSettingOptions add(command, options, "Working off a topic");
  CLI::Option* topic = add.Value("--topic", settings.topic, "NAME",
                                 "Make each committed record of this topic a message");
  add.Flag("--topic-from-latest", settings.topic_from_latest,
           "Skip the records that the topic has now")
      ->needs(topic);
  add.Value("--content-type", settings.content_type, "TYPE",
            "Content type for records that have none")
      ->needs(topic);
}

}  // namespace

void AddQueueCreate(CLI::App& queue, CommandContext& context) {
  auto options = std::make_shared<QueueCreateOptions>();
  CLI::App* command = AddCommand(
      queue, "create", "Create queues; one that exists with the same settings is accepted",
      {"varve queue create mail",
       "varve queue create jobs --delivery-limit 5 --dead-letter-queue jobs.dead",
       "varve queue create packing --topic orders --content-type application/json"});
  AddStrings(*command, "NAME", options->names, "Names of the queues")->required();
  command->add_flag("--transient", options->queue.transient,
                    "Match AMQP clients that declare the queue with durable=false");
  command
      ->add_option_function<std::string>(
          "--type",
          [&queue = options->queue](const std::string& type) {
            queue.arguments.push_back({"x-queue-type", type});
          },
          "RabbitMQ's queue type, which decides the policies that apply")
      ->type_name("TYPE")
      ->check(CLI::IsMember(std::vector<std::string>{"classic", "quorum"}));
  command->add_flag("--dry-run", options->queue.validate_only,
                    "Validate the request; create nothing");
  AddRetrySettings(*command, *options);
  AddLimitSettings(*command, *options);
  AddTopicSettings(*command, *options);
  AddCommonOptions(*command, context.options, {"table", "json", "jsonl"});
  command->callback([&context, options] {
    for (const auto& [option, take] : options->given)
      if (option->count() > 0) take();
    context.action = [&context, options] { return CreateQueues(context.options, *options); };
  });
}

}  // namespace varve::cli
