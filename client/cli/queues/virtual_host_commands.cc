// varve vhost create | alter | list | delete
#include <unistd.h>

#include <algorithm>
#include <memory>

#include "absl/strings/str_split.h"
#include "client/cli/core/columns.h"
#include "client/cli/core/command_options.h"
#include "client/cli/core/consent.h"
#include "client/cli/core/hidden_names.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "client/cli/queues/queue_commands.h"
#include "client/cli/queues/queue_output.h"
#include "client/cli/queues/shown_queues.h"
#include "common/base/text.h"
#include "varve/queue.h"
#include "varve/virtual_hosts.h"

namespace varve::cli {
namespace {

struct VirtualHostOptions {
  NewVirtualHost host;
  VirtualHostSettings settings;
  bool if_exists = false;
  bool dry_run = false;
  bool yes = false;
};

Row VirtualHostRow(const VirtualHostDescription& host) {
  return {{"name", "VHOST", host.name},
          {"created", "CREATED", NullUnless(host.created_ms != 0, TimeCell(host.created_ms))},
          {"description", "DESCRIPTION", DashIfEmpty(host.description)},
          {"default_queue_type", "QUEUE TYPE", host.default_queue_type},
          {"tags", "TAGS", ListCell(host.tags)},
          {"protected_from_deletion", "PROTECTED", host.protected_from_deletion}};
}

bool HasSettings(const VirtualHostSettings& settings) {
  return settings.description || settings.tags || settings.default_queue_type ||
         settings.protected_from_deletion;
}

// A virtual host that exists stays as it is.
Result<bool> CreateWithSettings(const Client& client, const VirtualHostOptions& options) {
  VirtualHostClient hosts(client);
  if (!HasSettings(options.settings)) return hosts.Create(options.host);
  VirtualHostSettings settings = options.settings;
  settings.description = options.host.description;
  Result<bool> missing = hosts.Configure(options.host.name, settings, /*validate_only=*/true);
  if (!missing.ok() || !*missing || options.host.validate_only) return missing;
  return hosts.Configure(options.host.name, settings);
}

CommandEnd RunVirtualHostAlter(const GlobalOptions& global, const Client& client,
                               const VirtualHostOptions& options) {
  const std::string& name = options.host.name;
  if (!HasSettings(options.settings))
    return UsageError("no option says what to change", "See 'varve vhost alter --help'.");
  VirtualHostClient hosts(client);
  Result<bool> missing = hosts.Configure(name, options.settings, /*validate_only=*/true);
  if (missing.ok() && *missing)
    return RefusalError("UNKNOWN_VIRTUAL_HOST",
                        "virtual host " + QuoteText(name) + " does not exist",
                        "Create it with 'varve vhost create'.");
  if (missing.ok() && !options.dry_run) missing = hosts.Configure(name, options.settings);
  if (!missing.ok()) return missing.status();
  Note(global,
       "virtual host " + QuoteText(name) + (options.dry_run ? " would be" : "") + " changed");
  if (global.output == OutputFormat::kTable) return Status();
  return WriteOut(DumpJson(Json::object({{"name", name}, {"dry_run", options.dry_run}}), -1));
}

CommandEnd RunVirtualHostCreate(const GlobalOptions& global, const Client& client,
                                const VirtualHostOptions& options) {
  const NewVirtualHost& host = options.host;
  const Result<bool> created = CreateWithSettings(client, options);
  if (!created.ok()) return created.status();
  const char* outcome = host.validate_only ? " would be created" : " created";
  Note(global, "virtual host " + QuoteText(host.name) +
                   (*created ? outcome : " exists already and was not changed"));
  if (global.output == OutputFormat::kTable) return Status();
  const Json json =
      Json::object({{"name", host.name}, {"existed", !*created}, {"dry_run", host.validate_only}});
  return WriteOut(DumpJson(json, -1));
}

CommandEnd RunVirtualHostList(const GlobalOptions& global, const Client& client,
                              const VirtualHostOptions& /*options*/) {
  const auto hosts = VirtualHostClient(client).List();
  return hosts.ok() ? PrintRows(global, *hosts, VirtualHostRow) : hosts.status();
}

Result<DeletedVirtualHost> PreviewVirtualHostDeletion(const Client& client, const std::string& name,
                                                      ShownQueues& shown) {
  const auto hosts = VirtualHostClient(client).List();
  if (!hosts.ok()) return hosts.status();
  for (const VirtualHostDescription& host : *hosts)
    if (host.name == name && host.protected_from_deletion)
      return RefusalError("QUEUE_PRECONDITION_FAILED",
                          "virtual host " + QuoteText(name) + " is protected from deletion",
                          "Lift that with 'varve vhost alter --no-protect'.");
  const auto queues = QueueClient(client, name).List();
  if (!queues.ok()) return queues.status();
  DeletedVirtualHost deleted;
  for (const QueueDescription& queue : *queues) {
    shown.Add(queue);
    if (IsDelayQueue(queue)) {
      deleted.messages += queue.statistics.refused_dead_letters;
    } else {
      ++deleted.queues;
      deleted.messages += queue.dead_letters;
    }
    deleted.messages +=
        queue.statistics.ready + queue.statistics.delayed + queue.statistics.unacknowledged;
  }
  return deleted;
}

// If a listing fails for good, the deletion itself reports the missing host or right.
Status CheckShownQueuesOfHost(const Client& client, const std::string& name,
                              const ShownQueues& shown) {
  const auto queues = QueueClient(client, name).List();
  if (!queues.ok()) return queues.status().retryable() ? queues.status() : Status();
  for (const QueueDescription& queue : *queues)
    if (Status same = shown.Check(queue); !same.ok()) return same;
  return Status();
}

// A dry run fills `shown`, and the run that follows the question checks it.
CommandEnd DeleteShownVirtualHost(const GlobalOptions& global, const Client& client,
                                  const VirtualHostOptions& options, ShownQueues& shown) {
  const std::string& name = options.host.name;
  if (name.empty() || name == "/")
    return UsageError("the virtual host \"/\" cannot be deleted",
                      "Name another one of 'varve vhost list'.");
  const Status agreed = PreviewAndConfirm(
      global, options,
      [&](const GlobalOptions& aloud, const VirtualHostOptions& dry) {
        return DeleteShownVirtualHost(aloud, client, dry, shown);
      },
      "Delete " + ShellQuote(name) + " with all its queues, messages, exchanges and ACLs?",
      "deleting a virtual host deletes its queues and their messages");
  if (!agreed.ok()) return agreed;
  if (!options.yes && !options.dry_run)
    if (Status same = CheckShownQueuesOfHost(client, name, shown); !same.ok()) return same;
  const Result<DeletedVirtualHost> deleted = options.dry_run
                                                 ? PreviewVirtualHostDeletion(client, name, shown)
                                                 : VirtualHostClient(client).Delete(name);
  if (options.if_exists && HasReason(deleted.status(), Reason::UNKNOWN_VIRTUAL_HOST)) {
    Note(global, "virtual host " + QuoteText(name) + " does not exist");
    return Status();
  }
  if (!deleted.ok()) return deleted.status();
  const bool incomplete = options.dry_run && WarnOfHiddenNames(client, {AclResource::kQueue}, name,
                                                               "the count may be incomplete");
  Note(global, "virtual host " + QuoteText(name) + (options.dry_run ? " would be" : "") +
                   (incomplete ? " deleted (at least " : " deleted (") +
                   CountText(deleted->queues, "queue") + ", " +
                   CountText(deleted->messages, "message") + ")");
  if (global.output == OutputFormat::kTable) return Status();
  Json json = Json::object({{"name", name},
                            {"queues", deleted->queues},
                            {"messages", deleted->messages},
                            {"dry_run", options.dry_run}});
  if (incomplete) json["incomplete"] = true;
  return WriteOut(DumpJson(json, -1));
}

CommandEnd RunVirtualHostDelete(const GlobalOptions& global, const Client& client,
                                const VirtualHostOptions& options) {
  ShownQueues shown;
  return DeleteShownVirtualHost(global, client, options, shown);
}

using VirtualHostAction = CommandEnd (*)(const GlobalOptions&, const Client&,
                                         const VirtualHostOptions&);

// Gives the command its action and its common options, and returns the options that it will get.
VirtualHostOptions& SetVirtualHostAction(CLI::App& command, CommandContext& context,
                                         VirtualHostAction action) {
  auto options = std::make_shared<VirtualHostOptions>();
  AddCommonOptions(command, context.options, {"table", "json", "jsonl"});
  SetClientAction(command, context, action, options);
  return *options;
}

void AddVirtualHostSettings(CLI::App& command, VirtualHostSettings& settings) {
  AddOptional(command, "--default-queue-type", "TYPE", settings.default_queue_type,
              "Type of the queues that are created without one")
      ->check(CLI::IsMember(std::vector<std::string>{"classic", "quorum"}));
  command
      .add_option_function<std::string>(
          "--tags",
          [&settings](const std::string& text) {
            settings.tags.emplace();
            for (const auto tag : absl::StrSplit(text, ',', absl::SkipEmpty()))
              settings.tags->emplace_back(tag);
          },
          "Labels, separated by commas")
      ->type_name("TAGS");
  command.add_flag_function(
      "--protect,!--no-protect",
      [&settings](int64_t count) { settings.protected_from_deletion = count > 0; },
      "Refuse the deletion of the virtual host");
}

void AddVirtualHostAlter(CLI::App& group, CommandContext& context) {
  CLI::App* command = AddCommand(group, "alter", "Change the settings of a virtual host",
                                 {"varve vhost alter shop --default-queue-type quorum",
                                  "varve vhost alter shop --tags production --protect"});
  VirtualHostOptions& options = SetVirtualHostAction(*command, context, RunVirtualHostAlter);
  command->add_option("NAME", options.host.name, "Name of the virtual host")->required();
  AddOptional(*command, "--description", "TEXT", options.settings.description,
              "A text for 'varve vhost list'");
  AddVirtualHostSettings(*command, options.settings);
  command->add_flag("--dry-run", options.dry_run, "Check the request; change nothing");
}

}  // namespace

// An empty value is most likely an unset variable, and must not select "/".
CLI::Option* AddVirtualHostOption(CLI::App& command, std::string& target,
                                  const std::string& description) {
  return AddValue(command, "--vhost", "VHOST", target, description)
      ->check([](const std::string& name) { return name.empty() ? "the name is empty" : ""; });
}

void AddVirtualHostCommands(CLI::App& root, CommandContext& context) {
  CLI::App* group = AddCommandGroup(root, "vhost", "Manage virtual hosts, which keep queues apart");

  CLI::App* create = AddCommand(
      *group, "create", "Create a virtual host, unless it exists",
      {"varve vhost create shop", "varve vhost create shop --description 'The web shop'"});
  VirtualHostOptions& created = SetVirtualHostAction(*create, context, RunVirtualHostCreate);
  create->add_option("NAME", created.host.name, "Name of the virtual host")->required();
  AddValue(*create, "--description", "TEXT", created.host.description,
           "A text for 'varve vhost list'");
  AddVirtualHostSettings(*create, created.settings);
  create->add_flag("--dry-run", created.host.validate_only, "Check the request; create nothing");
  AddVirtualHostAlter(*group, context);

  SetVirtualHostAction(*AddCommand(*group, "list", "List the virtual hosts",
                                   {"varve vhost list", "varve vhost list -o jsonl | jq .name"}),
                       context, RunVirtualHostList);

  CLI::App* remove =
      AddCommand(*group, "delete", "Delete a virtual host with its queues, exchanges and ACLs",
                 {"varve vhost delete shop --dry-run", "varve vhost delete shop --yes"});
  VirtualHostOptions& deleted = SetVirtualHostAction(*remove, context, RunVirtualHostDelete);
  remove->add_option("NAME", deleted.host.name, "Name of the virtual host")->required();
  remove->add_flag("-y,--yes", deleted.yes, "Do not ask; required without a terminal");
  remove->add_flag("--dry-run", deleted.dry_run, "Show what would be deleted; delete nothing");
  remove->add_flag("--if-exists", deleted.if_exists, "Succeed if the virtual host does not exist");
}

}  // namespace varve::cli
