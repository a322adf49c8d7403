// varve vhost create | list | delete
#include <unistd.h>

#include <algorithm>
#include <memory>

#include "client/cli/core/command_options.h"
#include "client/cli/core/hidden_names.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/status_json.h"
#include "client/cli/core/terminal.h"
#include "client/cli/queues/queue_commands.h"
#include "client/cli/queues/queue_output.h"
#include "common/base/table.h"
#include "common/base/text.h"
#include "varve/queue.h"
#include "varve/virtual_hosts.h"

namespace varve::cli {
namespace {

struct VirtualHostOptions {
  NewVirtualHost host;
  bool if_exists = false;
  bool dry_run = false;
  bool yes = false;
};

Status ShowVirtualHosts(const GlobalOptions& global,
                        const std::vector<VirtualHostDescription>& hosts) {
  std::vector<Json> objects;
  Table table({{"VHOST"}, {"CREATED"}, {"DESCRIPTION"}});
  for (const VirtualHostDescription& host : hosts) {
    const std::string created = host.created_ms == 0 ? "-" : FormatTime(host.created_ms);
    table.AddRow({host.name, created, host.description.empty() ? "-" : host.description});
    objects.push_back(Json::object({{"name", host.name},
                                    {"created", host.created_ms == 0 ? Json() : Json(created)},
                                    {"description", host.description}}));
  }
  return WriteOut(global.output == OutputFormat::kTable ? table.Render(UseColour(STDOUT_FILENO))
                                                        : DumpJson(objects, global.output));
}

CommandEnd RunVirtualHostCreate(const GlobalOptions& global, const Client& client,
                                const VirtualHostOptions& options) {
  const NewVirtualHost& host = options.host;
  const Result<bool> created = VirtualHostClient(client).Create(host);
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
  return hosts.ok() ? ShowVirtualHosts(global, *hosts) : hosts.status();
}

Result<DeletedVirtualHost> PreviewVirtualHostDeletion(const Client& client,
                                                      const std::string& name) {
  const auto queues = QueueClient(client, name).List();
  if (!queues.ok()) return queues.status();
  DeletedVirtualHost deleted{.queues = queues->size()};
  for (const QueueDescription& queue : *queues)
    deleted.messages +=
        queue.statistics.ready + queue.statistics.delayed + queue.statistics.unacknowledged;
  return deleted;
}

CommandEnd RunVirtualHostDelete(const GlobalOptions& global, const Client& client,
                                const VirtualHostOptions& options) {
  const std::string& name = options.host.name;
  if (name.empty() || name == "/")
    return UsageError("the virtual host \"/\" cannot be deleted",
                      "Name another one of 'varve vhost list'.");
  if (!options.yes && !options.dry_run) {
    Status status = ConfirmDeletion(
        "Delete " + ShellQuote(name) + " with all its queues, messages, exchanges and ACLs?",
        "deleting a virtual host deletes its queues and their messages");
    if (!status.ok()) return status;
  }
  const Result<DeletedVirtualHost> deleted = options.dry_run
                                                 ? PreviewVirtualHostDeletion(client, name)
                                                 : VirtualHostClient(client).Delete(name);
  if (options.if_exists && deleted.status().reason() == "UNKNOWN_VIRTUAL_HOST") {
    Note(global, "virtual host " + QuoteText(name) + " does not exist");
    return Status();
  }
  if (!deleted.ok()) return deleted.status();
  const bool incomplete = options.dry_run && WarnOfHiddenNames(client, {AclResource::kQueue}, name,
                                                               "the count may be incomplete");
  Note(global, "virtual host " + QuoteText(name) + (options.dry_run ? " would be" : "") +
                   (incomplete ? " deleted (at least " : " deleted (") +
                   std::to_string(deleted->queues) +
                   (deleted->queues == 1 ? " queue, " : " queues, ") +
                   MessageCountText(deleted->messages) + ")");
  if (global.output == OutputFormat::kTable) return Status();
  Json json = Json::object({{"name", name},
                            {"queues", deleted->queues},
                            {"messages", deleted->messages},
                            {"dry_run", options.dry_run}});
  if (incomplete) json["incomplete"] = true;
  return WriteOut(DumpJson(json, -1));
}

using VirtualHostAction = CommandEnd (*)(const GlobalOptions&, const Client&,
                                         const VirtualHostOptions&);

// Gives the command its action and its common options, and returns the options that it will get.
VirtualHostOptions& SetVirtualHostAction(CLI::App& command, CommandContext& context,
                                         VirtualHostAction action) {
  auto options = std::make_shared<VirtualHostOptions>();
  AddCommonOptions(command, context.options, {"table", "json", "jsonl"});
  command.callback([&context, options, action] {
    context.action = [&context, options, action]() -> CommandEnd {
      const Result<Client> client = Connect(context.options);
      if (!client.ok()) return client.status();
      return action(context.options, *client, *options);
    };
  });
  return *options;
}

}  // namespace

// An empty value is most likely an unset variable, and must not select "/".
CLI::Option* AddVirtualHostOption(CLI::App& command, std::string& target,
                                  const std::string& description) {
  return command.add_option("--vhost", target, description)
      ->type_name("VHOST")
      ->check([](const std::string& name) { return name.empty() ? "the name is empty" : ""; });
}

void AddVirtualHostCommands(CLI::App& root, CommandContext& context) {
  CLI::App* group = root.add_subcommand("vhost", "Manage virtual hosts, which keep queues apart");
  group->require_subcommand(1);

  CLI::App* create = AddCommand(
      *group, "create", "Create a virtual host, unless it exists",
      {"varve vhost create shop", "varve vhost create shop --description 'The web shop'"});
  VirtualHostOptions& created = SetVirtualHostAction(*create, context, RunVirtualHostCreate);
  create->add_option("NAME", created.host.name, "Name of the virtual host")->required();
  create->add_option("--description", created.host.description, "A text for 'varve vhost list'")
      ->type_name("TEXT");
  create->add_flag("--dry-run", created.host.validate_only, "Check the request; create nothing");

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
