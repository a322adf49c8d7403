// varve queue list | describe | purge | delete | redrive
#include "client/cli/queues/queue_commands.h"

#include <unistd.h>

#include <algorithm>
#include <memory>
#include <set>

#include "client/cli/core/command_options.h"
#include "client/cli/core/consent.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/status_json.h"
#include "client/cli/core/terminal.h"
#include "client/cli/queues/consumer_output.h"
#include "client/cli/queues/effective_settings.h"
#include "client/cli/queues/queue_output.h"
#include "client/cli/queues/shown_queues.h"
#include "common/base/text.h"
#include "varve/queue.h"

namespace varve::cli {
namespace {

struct QueueOptions {
  std::vector<std::string> names;
  std::string name;  // of a command that takes one queue; for list, the prefix
  DeleteQueueOptions deletion;
  RedriveOptions redrive;
  bool all_virtual_hosts = false;
  bool kept = false;  // for purge
  bool if_exists = false;
  bool dry_run = false;
  bool yes = false;
};

CommandEnd ListQueues(const GlobalOptions& global, QueueClient& queues,
                      const QueueOptions& options) {
  const Result<std::vector<QueueDescription>> all =
      options.all_virtual_hosts ? queues.ListAll(options.name) : queues.List(options.name);
  if (!all.ok()) return all.status();
  return PrintList(
      global, *all, RenderQueueList,
      "no queues; create one: varve queue create NAME" +
          (global.virtual_host == "/" ? "" : " --vhost " + ShellQuote(global.virtual_host)));
}

void WarnUnreachable(const GlobalOptions& global, const QueueConsumerList& list) {
  for (const uint32_t node : list.unreachable_nodes)
    Note(global,
         "warning: node " + std::to_string(node) + " did not answer, so its consumers are missing");
}

CommandEnd ListConsumers(const GlobalOptions& global, QueueClient& queues,
                         const QueueOptions& options) {
  Result<QueueConsumerList> list = queues.Consumers(options.name);
  if (!list.ok()) return list.status();
  WarnUnreachable(global, *list);
  std::ranges::stable_sort(list->consumers, {}, &QueueConsumerDescription::queue);
  if (global.output != OutputFormat::kTable)
    return WriteOut(DumpJson(EachAsJson(list->consumers, ConsumerJson), global.output));
  if (list->consumers.empty()) {
    Note(global, "no consumers");
    return Status();
  }
  return WriteOut(
      RenderConsumerTable(list->consumers, /*with_queue=*/true, UseColour(STDOUT_FILENO)));
}

CommandEnd DescribeQueues(const GlobalOptions& global, QueueClient& queues,
                          const QueueOptions& options) {
  std::vector<DescribedQueue> described;
  for (const std::string& name : options.names) {
    Result<QueueDescription> queue = queues.Describe(name);
    if (!queue.ok()) return queue.status();
    described.push_back({std::move(*queue), QueueConsumerList()});
    // An idle queue needs no answer from the other brokers, one of which may be down.
    const QueueStatistics& now = described.back().queue.statistics;
    if (now.consumers == 0 && now.unacknowledged == 0) continue;
    Result<QueueConsumerList> consumers = queues.Consumers(name);
    if (consumers.ok()) {
      WarnUnreachable(global, *consumers);
      described.back().consumers = std::move(*consumers);
    } else {
      Note(global,
           "warning: the consumers are not known: " + std::string(consumers.status().message()));
      described.back().consumers.reset();
    }
  }
  return WriteOut(RenderQueueDescriptions(described, global.output, UseColour(STDOUT_FILENO)));
}

// Other queues pass their dead letters on, also after a deletion.
bool EndsWithItsLetters(const QueueDescription& queue) {
  return IsDelayQueue(queue) || SettingOf(queue, "dead-letter-exchange") == nullptr;
}

struct RemovedCounts {
  uint64_t messages = 0;
  uint64_t outliving_letters = 0;  // Only a preview knows them.
};

// What a purge or a deletion would remove, or why it would fail.
Result<RemovedCounts> PreviewRemoval(QueueClient& queues, const std::string& name,
                                     const QueueOptions& options, bool deletes,
                                     ShownQueues& shown) {
  const Result<QueueDescription> queue = queues.Describe(name);
  if (!queue.ok()) return queue.status();
  shown.Add(*queue);
  if (options.kept) return RemovedCounts{.messages = queue->dead_letters};
  const DeleteQueueOptions& conditions = options.deletion;
  const auto refused = [&](const char* reason, const char* what) {
    return RefusalError(reason, "queue " + QuoteText(name) + " has " + what,
                        "It would not be deleted with this condition.");
  };
  const uint64_t messages =
      queue->statistics.ready + queue->statistics.delayed +
      ((deletes ? EndsWithItsLetters(*queue) : IsDelayQueue(*queue)) ? queue->dead_letters : 0);
  if (conditions.if_unused && queue->statistics.consumers > 0)
    return refused("QUEUE_IN_USE", "consumers");
  if (conditions.if_empty && messages + queue->statistics.unacknowledged + queue->dead_letters > 0)
    return refused("QUEUE_NOT_EMPTY", "messages");
  if (const uint64_t held = queue->statistics.unacknowledged; held > 0)
    WriteErrLine("note: the count leaves out " + CountText(held, "message") +
                 " that consumers of " + QuoteText(name) + " hold");
  return RemovedCounts{messages, deletes && !EndsWithItsLetters(*queue) ? queue->dead_letters : 0};
}

struct Removal {
  const char* question;     // before the names
  const char* consequence;  // for ConfirmDeletion
  const char* done;         // after the name
  std::function<Result<uint64_t>(const std::string&)> run;
  bool deletes = false;  // the queue itself
};

// `shown` is null if nobody was asked.
Result<RemovedCounts> RunRemoval(QueueClient& queues, const std::string& name,
                                 const Removal& removal, const ShownQueues* shown) {
  if (shown != nullptr) {
    const Result<QueueDescription> queue = queues.Describe(name);
    if (Status same = queue.ok() ? shown->Check(*queue) : queue.status(); !same.ok()) return same;
  }
  const Result<uint64_t> messages = removal.run(name);
  if (!messages.ok()) return messages.status();
  return RemovedCounts{.messages = *messages};
}

std::string RemovedCountsText(const RemovedCounts& counts) {
  std::string text = CountText(counts.messages, "message");
  if (counts.outliving_letters > 0)
    text += ", and " + CountText(counts.outliving_letters, "kept dead letter") +
            " unless a target takes them within an hour";
  return text;
}

// A dry run fills `shown`, and the run that follows the question checks it.
CommandEnd RemoveEach(const GlobalOptions& global, QueueClient& queues, const QueueOptions& options,
                      const Removal& removal, ShownQueues& shown) {
  const Status agreed = PreviewAndConfirm(
      global, options,
      [&](const GlobalOptions& aloud, const QueueOptions& dry) {
        return RemoveEach(aloud, queues, dry, removal, shown);
      },
      removal.question + (" " + ShellQuoteAll(options.names)) + "?", removal.consequence);
  if (!agreed.ok()) return agreed;
  std::vector<Json> removed;
  CommandEnd end;
  for (const std::string& name : options.names) {
    const Result<RemovedCounts> counts =
        options.dry_run ? PreviewRemoval(queues, name, options, removal.deletes, shown)
                        : RunRemoval(queues, name, removal, options.yes ? nullptr : &shown);
    if (options.if_exists && HasReason(counts.status(), Reason::UNKNOWN_QUEUE)) {
      Note(global, "queue " + QuoteText(name) + " does not exist");
      continue;
    }
    if (!counts.ok()) {
      end = StoppedAt(name, options.names, options.dry_run, counts.status());
      if (removed.empty()) return end;
      end.exit_code = kExitPartial;
      break;
    }
    removed.push_back(Json::object(
        {{"name", name}, {"messages", counts->messages}, {"dry_run", options.dry_run}}));
    if (counts->outliving_letters > 0) removed.back()["dead_letters"] = counts->outliving_letters;
    Note(global, "queue " + QuoteText(name) + (options.dry_run ? " would be " : " ") +
                     removal.done + " (" + RemovedCountsText(*counts) + ")");
  }
  if (global.output == OutputFormat::kTable) return end;
  const Status written = WriteOut(DumpJson(removed, global.output));
  return written.ok() ? end : CommandEnd(written);
}

CommandEnd PurgeQueues(const GlobalOptions& global, QueueClient& queues,
                       const QueueOptions& options) {
  const auto run = [&](const std::string& name) {
    return options.kept ? queues.PurgeKept(name) : queues.Purge(name);
  };
  ShownQueues shown;
  return RemoveEach(
      global, queues, options,
      {options.kept ? "Delete the kept dead letters of" : "Delete the waiting messages of",
       "purging a queue deletes its messages", "purged", run},
      shown);
}

// The deletion itself reports a queue that does not exist, or a missing right.
void WarnOfDeadLetterSources(const GlobalOptions& global, QueueClient& queues,
                             const QueueOptions& options) {
  const std::set<std::string> deleted(options.names.begin(), options.names.end());
  // Each look-up goes through all queues of the virtual host.
  constexpr size_t kMaxLookUps = 100;
  size_t look_ups = 0;
  for (const std::string& name : options.names) {
    if (++look_ups > kMaxLookUps)
      return Note(global, "only the first " + CountText(kMaxLookUps, "queue") +
                              " were checked for being the target of dead letters");
    const Result<DeadLetterSources> sources = queues.ListDeadLetterSources(name);
    if (sources.status().retryable()) return;
    if (!sources.ok()) continue;
    std::string list;
    for (const std::string& source : sources->queues)
      if (!deleted.contains(source)) list += (list.empty() ? "" : ", ") + QuoteText(source);
    if (sources->unlisted > 0)
      list += (list.empty() ? "" : " and ") + CountText(sources->unlisted, "other queue");
    if (!list.empty())
      Note(global, "warning: queue " + QuoteText(name) + " gets the dead letters of " + list);
    if (!sources->incomplete) continue;
    return Note(global, "warning: some queues could not be asked where their dead letters go");
  }
}

CommandEnd DeleteQueues(const GlobalOptions& global, QueueClient& queues,
                        const QueueOptions& options) {
  WarnOfDeadLetterSources(global, queues, options);
  const auto run = [&](const std::string& name) { return queues.Delete(name, options.deletion); };
  ShownQueues shown;
  return RemoveEach(global, queues, options,
                    {"Delete, with all messages,", "deleting a queue deletes its messages",
                     "deleted", run, /*deletes=*/true},
                    shown);
}

Result<RedriveResult> PreviewRedrive(QueueClient& queues, const QueueOptions& options) {
  const Result<QueueDescription> queue = queues.Describe(options.name);
  if (!queue.ok()) return queue.status();
  if (!options.redrive.target.empty()) {
    if (Status status = queues.Describe(options.redrive.target).status(); !status.ok())
      return status;
  }
  RedriveResult result;
  result.moved = options.redrive.kept ? queue->dead_letters : queue->statistics.ready;
  if (options.redrive.max_messages > 0)
    result.moved = std::min(result.moved, options.redrive.max_messages);
  return result;
}

void NoteKeptLetters(const GlobalOptions& global, QueueClient& queues, const std::string& name) {
  const Result<QueueDescription> queue = queues.Describe(name);
  if (!queue.ok() || queue->statistics.refused_dead_letters == 0) return;
  Note(global, "note: queue " + QuoteText(name) + " keeps " +
                   CountText(queue->statistics.refused_dead_letters, "dead letter") +
                   "; add --kept to move those");
}

CommandEnd RedriveQueue(const GlobalOptions& global, QueueClient& queues,
                        const QueueOptions& options) {
  const Result<RedriveResult> result = options.dry_run
                                           ? PreviewRedrive(queues, options)
                                           : queues.Redrive(options.name, options.redrive);
  if (!result.ok()) return result.status();
  const std::string& target = options.redrive.target;
  Note(global, (options.dry_run ? "would move up to " : "moved ") +
                   CountText(result->moved, "message") + " from " + QuoteText(options.name) +
                   (target.empty() ? " back" : " to " + QuoteText(target)));
  if (global.output != OutputFormat::kTable) {
    const Json json = Json::object({{"name", options.name},
                                    {"moved", result->moved},
                                    {"skipped", result->skipped},
                                    {"dry_run", options.dry_run}});
    if (Status written = WriteOut(DumpJson(json, -1)); !written.ok()) return written;
  }
  if (result->moved + result->skipped == 0 && !options.redrive.kept)
    NoteKeptLetters(global, queues, options.name);
  if (result->skipped == 0 || result->first_skip.ok()) return Status();
  const Status why =
      InContext(CountText(result->skipped, "message") + " stayed", result->first_skip);
  return result->moved > 0 ? CommandEnd(kExitPartial, why) : CommandEnd(why);
}

using QueueAction = CommandEnd (*)(const GlobalOptions&, QueueClient&, const QueueOptions&);

// Gives the command its action and its common options, and returns the options that it will get.
QueueOptions& SetQueueAction(CLI::App& command, CommandContext& context, QueueAction action) {
  auto options = std::make_shared<QueueOptions>();
  AddCommonOptions(command, context.options, {"table", "json", "jsonl"});
  const auto run = [options, action](const GlobalOptions& global, const Client& client) {
    QueueClient queues(client, global.virtual_host);
    return action(global, queues, *options);
  };
  SetClientAction(command, context, run);
  return *options;
}

void AddQueueViews(CLI::App& queue, CommandContext& context) {
  CLI::App* list =
      AddCommand(queue, "list", "List the queues with their depth and consumers",
                 {"varve queue list", "varve queue list --prefix celery -o jsonl | jq .ready"});
  QueueOptions& listed = SetQueueAction(*list, context, ListQueues);
  AddValue(*list, "--prefix", "TEXT", listed.name, "Only queues whose name begins with this text");
  list->add_flag("--all-vhosts", listed.all_virtual_hosts, "List the queues of every virtual host");
  CLI::App* describe = AddCommand(
      queue, "describe", "Show settings, counts, rates, bindings and consumers of queues",
      {"varve queue describe jobs", "varve queue describe jobs -o json | jq '.[0].ready'"});
  AddStrings(*describe, "NAME", SetQueueAction(*describe, context, DescribeQueues).names,
             "Names of the queues")
      ->required();
  CLI::App* consumers = AddCommand(
      queue, "consumers", "List who consumes queues and who holds their messages",
      {"varve queue consumers", "varve queue consumers jobs -o jsonl | jq .oldest_held_ms"});
  consumers->add_option("NAME", SetQueueAction(*consumers, context, ListConsumers).name,
                        "Name of the queue; default: all");
}

QueueOptions& AddRemovalOptions(CLI::App& command, CommandContext& context, QueueAction action) {
  QueueOptions& options = SetQueueAction(command, context, action);
  AddStrings(command, "NAME", options.names, "Names of the queues")->required();
  command.add_flag("-y,--yes", options.yes, "Do not ask; required without a terminal");
  command.add_flag("--dry-run", options.dry_run, "Show what would be deleted; delete nothing");
  return options;
}

void AddQueueRemovals(CLI::App& queue, CommandContext& context) {
  CLI::App* purge =
      AddCommand(queue, "purge", "Delete the ready and delayed messages of queues",
                 {"varve queue purge jobs --dry-run", "varve queue purge jobs --yes"});
  purge->add_flag("--kept", AddRemovalOptions(*purge, context, PurgeQueues).kept,
                  "Delete the dead letters that the queues keep instead");
  CLI::App* remove =
      AddCommand(queue, "delete", "Delete queues with all their messages",
                 {"varve queue delete jobs --dry-run", "varve queue delete jobs --if-empty --yes"});
  QueueOptions& options = AddRemovalOptions(*remove, context, DeleteQueues);
  remove->add_flag("--if-exists", options.if_exists, "Succeed if the queue does not exist");
  remove->add_flag("--if-empty", options.deletion.if_empty, "Fail if the queue has messages");
  remove->add_flag("--if-unused", options.deletion.if_unused, "Fail if the queue has consumers");
}

void AddQueueRedrive(CLI::App& queue, CommandContext& context) {
  CLI::App* command =
      AddCommand(queue, "redrive", "Move dead letters back to the queues in which they died",
                 {"varve queue redrive jobs.dead", "varve queue redrive jobs.dead --to jobs -n 10",
                  "varve queue redrive jobs --kept"});
  QueueOptions& options = SetQueueAction(*command, context, RedriveQueue);
  command->add_option("NAME", options.name, "Queue that holds the dead letters")->required();
  AddValue(*command, "--to", "QUEUE", options.redrive.target, "Move all of them to this queue");
  AddValue(*command, "-n,--count", "N", options.redrive.max_messages, "Move at most this many")
      ->check(CLI::Range(uint64_t{1}, uint64_t{UINT64_MAX}).description(""));
  command->add_flag("--kept", options.redrive.kept,
                    "Move the dead letters that the queue keeps, not its ready messages");
  command->add_flag("--dry-run", options.dry_run, "Show how many would be moved; move nothing");
}

}  // namespace

void AddQueueCommands(CLI::App& root, CommandContext& context) {
  CLI::App* queue =
      root.add_subcommand("queue", "Manage work queues, and send and receive messages");
  queue->require_subcommand(1);
  AddQueueCreate(*queue, context);
  AddQueueViews(*queue, context);
  AddQueueSend(*queue, context);
  AddQueueReceive(*queue, context);
  AddQueuePeek(*queue, context);
  AddQueueRemovals(*queue, context);
  AddQueueRedrive(*queue, context);
  AddQueueMove(*queue, context);
  AddQueueRestore(*queue, context);
  for (CLI::App* command : queue->get_subcommands([](CLI::App*) { return true; })) {
    CLI::Option* option = AddVirtualHostOption(*command, context.options.virtual_host);
    if (CLI::Option* all = command->get_option_no_throw("--all-vhosts")) option->excludes(all);
  }
}

}  // namespace varve::cli
