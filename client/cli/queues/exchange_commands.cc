// varve exchange create | list | describe | delete | bind | unbind | bindings
#include <unistd.h>

#include <algorithm>
#include <map>
#include <memory>

#include "client/cli/core/command_options.h"
#include "client/cli/core/consent.h"
#include "client/cli/core/hidden_names.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/status_json.h"
#include "client/cli/core/terminal.h"
#include "client/cli/queues/effective_settings.h"
#include "client/cli/queues/exchange_output.h"
#include "client/cli/queues/queue_commands.h"
#include "client/cli/queues/queue_output.h"
#include "common/base/text.h"
#include "varve/queue.h"

namespace varve::cli {
namespace {

struct ExchangeOptions {
  std::string virtual_host;
  std::vector<std::string> names;
  std::vector<std::string> arguments;  // NAME=VALUE
  ExchangeDescription exchange;
  std::optional<std::string> alternate;
  ExchangeBinding binding;
  ExchangeFilter exchanges;
  BindingFilter bindings;
  bool transient = false;
  bool if_exists = false;
  bool if_unused = false;
  bool dry_run = false;
  bool yes = false;
};

// What is not a JSON number, string or boolean is text as it stands.
QueueValue RouteArgumentValue(const std::string& text) {
  const Json json = Json::parse(text, nullptr, /*allow_exceptions=*/false);
  if (json.is_string()) return json.get<std::string>();
  if (json.is_boolean()) return json.get<bool>();
  if (json.is_number_float() && text.find('.') != std::string::npos) return json.get<double>();
  const bool fits = !json.is_number_unsigned() || json.get<uint64_t>() <= uint64_t{INT64_MAX};
  return json.is_number_integer() && fits ? QueueValue(json.get<int64_t>()) : QueueValue(text);
}

Result<QueueTable> ParseRouteArguments(const std::vector<std::string>& texts) {
  QueueTable table;
  for (const std::string& text : texts) {
    const size_t equals = text.find('=');
    if (equals == 0 || equals == std::string::npos)
      return UsageError("the argument " + QuoteText(text) + " is not NAME=VALUE",
                        "Write it like --argument x-match=any.");
    table.push_back({text.substr(0, equals), RouteArgumentValue(text.substr(equals + 1))});
  }
  return table;
}

CommandEnd CreateExchanges(const GlobalOptions& global, ExchangeClient& client,
                           const ExchangeOptions& options) {
  Result<QueueTable> arguments = ParseRouteArguments(options.arguments);
  if (!arguments.ok()) return arguments.status();
  ExchangeDescription exchange = options.exchange;
  exchange.durable = !options.transient;
  exchange.arguments = std::move(*arguments);
  if (options.alternate) exchange.arguments.push_back({"alternate-exchange", *options.alternate});
  exchange.virtual_host = options.virtual_host.empty() ? "/" : options.virtual_host;
  std::vector<ExchangeDescription> done;
  for (const std::string& name : options.names) {
    exchange.name = name;
    const Result<bool> created = client.Create(exchange, options.dry_run);
    if (!created.ok())
      return {done.empty() || options.dry_run ? ExitCodeOf(created.status()) : kExitPartial,
              StoppedAt(name, options.names, options.dry_run, created.status())};
    if (!*created)
      Note(global, "exchange " + QuoteText(name) + " already exists with these settings");
    if (*created && options.dry_run)
      Note(global, "exchange " + QuoteText(name) + " would be created");
    done.push_back(exchange);
  }
  if (options.dry_run) return Status();
  return WriteOut(RenderExchanges(done, global.output, UseColour(STDOUT_FILENO)));
}

CommandEnd ListExchanges(const GlobalOptions& global, ExchangeClient& client,
                         const ExchangeOptions& options) {
  const Result<std::vector<ExchangeDescription>> all = client.List(options.exchanges);
  if (!all.ok()) return all.status();
  return PrintList(global, *all, RenderExchanges,
                   "no exchanges; create one: varve exchange create NAME");
}

Result<DescribedExchange> DescribeExchange(ExchangeClient& client, const std::string& name) {
  Result<ExchangeDescription> exchange = client.Describe(name);
  if (!exchange.ok()) return exchange.status();
  Result<std::vector<ExchangeBinding>> from = client.ListBindings({.source = name});
  if (!from.ok()) return from.status();
  const Result<std::vector<ExchangeBinding>> to = client.ListBindings({.destination = name});
  if (!to.ok()) return to.status();
  for (const ExchangeBinding& binding : *to)
    if (binding.to_exchange && binding.source != name) from->push_back(binding);
  return DescribedExchange{std::move(*exchange), std::move(*from)};
}

CommandEnd DescribeExchanges(const GlobalOptions& global, ExchangeClient& client,
                             const ExchangeOptions& options) {
  std::vector<DescribedExchange> all;
  for (const std::string& name : options.names) {
    Result<DescribedExchange> one = DescribeExchange(client, name);
    if (!one.ok()) return one.status();
    all.push_back(std::move(*one));
  }
  return WriteOut(RenderExchangeDescriptions(all, global.output, UseColour(STDOUT_FILENO)));
}

// Notes what the deletion would lose, or returns why it would fail.
Status PreviewExchangeDeletion(const GlobalOptions& global, ExchangeClient& client,
                               const std::string& name, bool if_unused) {
  const Result<DescribedExchange> found = DescribeExchange(client, name);
  if (!found.ok()) return found.status();
  const auto refused = [&](const char* reason, const char* why) {
    return RefusalError(reason, "exchange " + QuoteText(name) + why, "It would not be deleted.");
  };
  if (name.empty() || name.starts_with("amq.")) return refused("RESERVED_NAME", " is predeclared");
  if (if_unused && std::ranges::count(found->bindings, name, &ExchangeBinding::source) > 0)
    return refused("EXCHANGE_IN_USE", " has bindings");
  Note(global, "exchange " + QuoteText(name) + " would be deleted (" +
                   CountText(found->bindings.size(), "binding") + ")");
  return Status();
}

std::string DelayQueueOf(const std::string& exchange) { return "amq.delayed." + exchange; }

Result<uint64_t> CountDelayedMessages(const GlobalOptions& global, const std::string& virtual_host,
                                      const std::string& exchange) {
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  const Result<QueueDescription> found =
      QueueClient(*client, virtual_host).Describe(DelayQueueOf(exchange));
  if (HasReason(found.status(), Reason::UNKNOWN_QUEUE)) return uint64_t{0};
  if (!found.ok()) return found.status();
  return found->statistics.delayed + found->statistics.ready + found->dead_letters;
}

// Empty if no message waits in the exchange. `fate` follows "each".
std::string DelayedMessagesText(const std::string& exchange, const Result<uint64_t>& count,
                                const std::string& fate) {
  if (!count.ok())
    return "its delayed messages could not be counted: " + std::string(count.status().message());
  if (*count == 0) return "";
  return CountText(*count, "delayed message") + (*count == 1 ? " waits in " : " wait in ") +
         QuoteText(DelayQueueOf(exchange)) + "; each " + fate;
}

// Says how many messages wait in the exchange, and returns that number, or null if it is unknown.
Json PreviewDelayedMessages(const GlobalOptions& global, const std::string& virtual_host,
                            const std::string& name) {
  const Result<uint64_t> count = CountDelayedMessages(global, virtual_host, name);
  const std::string text = DelayedMessagesText(
      name, count,
      "would be dropped when it is due, unless the exchange is created and bound again");
  if (!text.empty()) Note(global, text);
  return count.ok() ? Json(*count) : Json(nullptr);
}

// Names the queues whose dead-letter exchange is one of those that are to be deleted.
void WarnOfDeadLetterUsers(const GlobalOptions& global, const ExchangeOptions& options) {
  const Result<Client> client = Connect(global);
  if (!client.ok()) return;
  const auto queues = QueueClient(*client, options.virtual_host).List();
  if (!queues.ok())
    return Note(global, "warning: the queues could not be asked where their dead letters go: " +
                            std::string(queues.status().message()));
  std::map<std::string, std::vector<std::string>> users;
  for (const QueueDescription& queue : *queues) {
    const std::string* const exchange = TextSettingOf(queue, "dead-letter-exchange");
    if (exchange != nullptr && !IsDelayQueue(queue)) users[*exchange].push_back(queue.name);
  }
  constexpr size_t kMostNamed = 20;
  for (const std::string& name : options.names) {
    const std::vector<std::string>& sources = users[name];
    std::string list;
    for (size_t i = 0; i < std::min(sources.size(), kMostNamed); ++i)
      list += (i == 0 ? "" : ", ") + QuoteText(sources[i]);
    if (sources.size() > kMostNamed)
      list += " and " + CountText(sources.size() - kMostNamed, "other queue");
    if (!list.empty())
      Note(global, "warning: exchange " + QuoteText(name) + " gets the dead letters of " + list);
  }
}

CommandEnd DeleteExchanges(const GlobalOptions& global, ExchangeClient& client,
                           const ExchangeOptions& options) {
  const Status agreed = PreviewAndConfirm(
      global, options,
      [&](const GlobalOptions& shown, const ExchangeOptions& dry) {
        return DeleteExchanges(shown, client, dry);
      },
      "Delete, with all bindings, " + ShellQuoteAll(options.names) + "?",
      "deleting an exchange deletes its bindings");
  if (!agreed.ok()) return agreed;
  if (options.dry_run || options.yes) WarnOfDeadLetterUsers(global, options);
  if (options.dry_run && options.if_unused)
    if (const Result<Client> caller = Connect(global); caller.ok())
      WarnOfHiddenNames(*caller, {AclResource::kQueue, AclResource::kExchange, AclResource::kTopic},
                        options.virtual_host, "bindings may have been missed");
  std::vector<Json> deleted;
  CommandEnd end;
  for (const std::string& name : options.names) {
    const Status status = options.dry_run
                              ? PreviewExchangeDeletion(global, client, name, options.if_unused)
                              : client.Delete(name, options.if_unused);
    if (options.if_exists && HasReason(status, Reason::UNKNOWN_EXCHANGE)) {
      Note(global, "exchange " + QuoteText(name) + " does not exist");
      continue;
    }
    if (!status.ok()) {
      end = StoppedAt(name, options.names, options.dry_run, status);
      if (deleted.empty()) return end;
      end.exit_code = kExitPartial;
      break;
    }
    deleted.push_back(Json::object({{"name", name}, {"dry_run", options.dry_run}}));
    if (!options.dry_run) Note(global, "exchange " + QuoteText(name) + " deleted");
    if (options.dry_run)
      deleted.back()["delayed_messages"] =
          PreviewDelayedMessages(global, options.virtual_host, name);
  }
  if (global.output == OutputFormat::kTable) return end;
  const Status written = WriteOut(DumpJson(deleted, global.output));
  return written.ok() ? end : CommandEnd(written);
}

// UNKNOWN_BINDING unless `wanted` exists.
Status FindBinding(ExchangeClient& client, const ExchangeBinding& wanted) {
  const auto found =
      client.ListBindings({.source = wanted.source, .destination = wanted.destination});
  if (!found.ok()) return found.status();
  const auto text = [](ExchangeBinding binding) {
    binding.virtual_host.clear();
    std::ranges::sort(binding.arguments, {}, &QueueField::name);
    return RenderBindings({binding}, OutputFormat::kJson, false);
  };
  if (std::ranges::count(*found, text(wanted), text) > 0) return Status();
  return RefusalError("UNKNOWN_BINDING", "the binding does not exist",
                      "'varve exchange bindings' shows its routing key and arguments.");
}

// The lines that say what else goes with the binding.
std::string UnbindingConsequences(const GlobalOptions& global, ExchangeClient& client,
                                  const ExchangeBinding& binding) {
  const Result<DescribedExchange> source = DescribeExchange(client, binding.source);
  if (!source.ok()) return "";
  std::string text;
  if (source->exchange.auto_delete &&
      std::ranges::count(source->bindings, binding.source, &ExchangeBinding::source) == 1)
    text = "exchange " + QuoteText(binding.source) +
           " would be deleted, because it is auto-delete and this is its last binding\n";
  if (source->exchange.type != "x-delayed-message") return text;
  const std::string delayed = DelayedMessagesText(
      binding.source, CountDelayedMessages(global, binding.virtual_host, binding.source),
      "would be dropped when it is due, unless another binding routes it");
  return delayed.empty() ? text : text + delayed + "\n";
}

Result<std::string> BindingLoss(const GlobalOptions& global, ExchangeClient& client,
                                const ExchangeBinding& binding) {
  if (Status found = FindBinding(client, binding); !found.ok()) return found;
  return QuoteText(binding.destination) + " would be unbound from " + QuoteText(binding.source) +
         ", and miss the messages that only this binding routes to it\n" +
         UnbindingConsequences(global, client, binding);
}

template <bool kBinds>
CommandEnd ChangeBinding(const GlobalOptions& global, ExchangeClient& client,
                         const ExchangeOptions& options) {
  Result<QueueTable> arguments = ParseRouteArguments(options.arguments);
  if (!arguments.ok()) return arguments.status();
  ExchangeBinding binding = options.binding;
  if (binding.destination.empty())
    return UsageError("the binding has no destination", "Name one with --queue or --exchange.");
  binding.arguments = std::move(*arguments);
  binding.virtual_host = options.virtual_host.empty() ? "/" : options.virtual_host;
  if (!kBinds && !options.dry_run) {
    const Status agreed = ConfirmNamedLoss(options.yes, "Remove the binding?",
                                           [&] { return BindingLoss(global, client, binding); });
    if (!agreed.ok()) return agreed;
  }
  const Status status = kBinds            ? client.Bind(binding)
                        : options.dry_run ? FindBinding(client, binding)
                                          : client.Unbind(binding);
  const bool missing = options.if_exists && HasReason(status, Reason::UNKNOWN_BINDING);
  if (!status.ok() && !missing) return status;
  Note(global, missing
                   ? "the binding does not exist"
                   : (binding.to_exchange ? "exchange " : "queue ") +
                         QuoteText(binding.destination) + (options.dry_run ? " would be" : "") +
                         (kBinds ? " bound to " : " unbound from ") + QuoteText(binding.source));
  if (options.dry_run && !missing && !global.quiet)
    WriteErr(UnbindingConsequences(global, client, binding));
  if (global.output == OutputFormat::kTable) return Status();
  return WriteOut(
      RenderBindings(std::vector<ExchangeBinding>(missing ? 0 : 1, binding), global.output, false));
}

CommandEnd ListBindings(const GlobalOptions& global, ExchangeClient& client,
                        const ExchangeOptions& options) {
  BindingFilter filter = options.bindings;
  if (!options.binding.destination.empty()) filter.destination = options.binding.destination;
  Result<std::vector<ExchangeBinding>> all = client.ListBindings(filter);
  if (!all.ok()) return all.status();
  std::erase_if(*all, [&](const ExchangeBinding& one) {
    return filter.destination && one.to_exchange != options.binding.to_exchange;
  });
  return PrintList(global, *all, RenderBindings,
                   "no bindings; add one: varve exchange bind NAME --queue QUEUE");
}

using ExchangeAction = CommandEnd (*)(const GlobalOptions&, ExchangeClient&,
                                      const ExchangeOptions&);

// Gives the command its action and its common options, and returns the options that it will get.
ExchangeOptions& SetExchangeAction(CLI::App& command, CommandContext& context,
                                   ExchangeAction action) {
  auto options = std::make_shared<ExchangeOptions>();
  AddVirtualHostOption(command, options->virtual_host);
  AddCommonOptions(command, context.options, {"table", "json", "jsonl"});
  const auto run = [options, action](const GlobalOptions& global, const Client& client) {
    ExchangeClient exchanges(client, options->virtual_host);
    return action(global, exchanges, *options);
  };
  SetClientAction(command, context, run);
  return *options;
}

void AddRouteArguments(CLI::App& command, ExchangeOptions& options) {
  AddValue(command, "--argument", "NAME=VALUE", options.arguments,
           "An AMQP argument; 7 is a number, true a boolean, and '\"7\"' text")
      ->allow_extra_args(false);
}

void AddDestination(CLI::App& command, ExchangeBinding& binding) {
  CLI::Option* queue =
      AddValue(command, "--queue", "QUEUE", binding.destination, "The destination is this queue");
  const auto to_exchange = [&binding](const std::string& name) {
    binding.destination = name;
    binding.to_exchange = true;
  };
  command
      .add_option_function<std::string>("--exchange", to_exchange,
                                        "The destination is this exchange")
      ->type_name("EXCHANGE")
      ->excludes(queue);
}

void AddAllVirtualHosts(CLI::App& command, bool& all) {
  command.add_flag("--all-vhosts", all, "List those of every virtual host")->excludes("--vhost");
}

void AddExchangeCreate(CLI::App& parent, CommandContext& context) {
  CLI::App* command = AddCommand(
      parent, "create", "Create exchanges; one that exists with the same settings is accepted",
      {"varve exchange create events --type topic",
       "varve exchange create later --type x-delayed-message --argument x-delayed-type=direct"});
  ExchangeOptions& options = SetExchangeAction(*command, context, CreateExchanges);
  AddStrings(*command, "NAME", options.names, "Names of the exchanges")->required();
  AddValue(*command, "--type", "TYPE", options.exchange.type, "How it routes; default direct")
      ->check(CLI::IsMember(std::vector<std::string>{"direct", "fanout", "topic", "headers",
                                                     "x-delayed-message", "x-consistent-hash"}));
  AddOptional(*command, "--alternate-exchange", "EXCHANGE", options.alternate,
              "Exchange that gets what this one cannot route");
  AddRouteArguments(*command, options);
  command->add_flag("--transient", options.transient,
                    "Match AMQP clients that declare the exchange with durable=false");
  command->add_flag("--auto-delete", options.exchange.auto_delete,
                    "Delete the exchange with its last binding");
  command->add_flag("--internal", options.exchange.internal, "Only other exchanges may send to it");
  command->add_flag("--dry-run", options.dry_run, "Validate the request; create nothing");
}

void AddExchangeViews(CLI::App& parent, CommandContext& context) {
  CLI::App* list = AddCommand(parent, "list", "List the exchanges",
                              {"varve exchange list", "varve exchange list --prefix amq. -o json"});
  ExchangeFilter& filter = SetExchangeAction(*list, context, ListExchanges).exchanges;
  AddValue(*list, "--prefix", "TEXT", filter.prefix,
           "Only exchanges whose name begins with this text");
  AddAllVirtualHosts(*list, filter.all_virtual_hosts);
  CLI::App* describe =
      AddCommand(parent, "describe", "Show settings and bindings of exchanges",
                 {"varve exchange describe events", "varve exchange describe amq.topic -o json"});
  AddStrings(*describe, "NAME", SetExchangeAction(*describe, context, DescribeExchanges).names,
             "Names of the exchanges")
      ->required();
}

void AddExchangeDelete(CLI::App& parent, CommandContext& context) {
  CLI::App* command = AddCommand(
      parent, "delete", "Delete exchanges with their bindings",
      {"varve exchange delete events --dry-run", "varve exchange delete events --if-unused --yes"});
  ExchangeOptions& options = SetExchangeAction(*command, context, DeleteExchanges);
  AddStrings(*command, "NAME", options.names, "Names of the exchanges")->required();
  command->add_flag("-y,--yes", options.yes, "Do not ask; required without a terminal");
  command->add_flag("--dry-run", options.dry_run, "Show what would be deleted; delete nothing");
  command->add_flag("--if-exists", options.if_exists, "Succeed if the exchange does not exist");
  command->add_flag("--if-unused", options.if_unused, "Fail if it is the source of a binding");
}

ExchangeOptions& AddBindingOptions(CLI::App& command, CommandContext& context,
                                   ExchangeAction action) {
  ExchangeOptions& options = SetExchangeAction(command, context, action);
  command.add_option("NAME", options.binding.source, "Exchange from which messages come")
      ->required();
  AddDestination(command, options.binding);
  AddValue(command, "--routing-key", "KEY", options.binding.routing_key, "Routing key or pattern");
  AddRouteArguments(command, options);
  return options;
}

void AddBindingCommands(CLI::App& parent, CommandContext& context) {
  CLI::App* bind =
      AddCommand(parent, "bind", "Route the messages of an exchange to a queue or another exchange",
                 {"varve exchange bind events --queue mail --routing-key 'order.*'",
                  "varve exchange bind amq.headers --exchange events --argument x-match=any "
                  "--argument eu=true"});
  AddBindingOptions(*bind, context, ChangeBinding<true>);
  CLI::App* unbind =
      AddCommand(parent, "unbind", "Remove a binding; give the options with which it was added",
                 {"varve exchange unbind events --queue mail --routing-key 'order.*'",
                  "varve exchange unbind amq.fanout --exchange events --if-exists"});
  ExchangeOptions& unbound = AddBindingOptions(*unbind, context, ChangeBinding<false>);
  unbind->add_flag("--if-exists", unbound.if_exists, "Succeed if the binding does not exist");
  unbind->add_flag("--dry-run", unbound.dry_run, "Show what would be removed; change nothing");
  unbind->add_flag("-y,--yes", unbound.yes, kYesToNamedLoss);
  CLI::App* list = AddCommand(
      parent, "bindings", "List bindings",
      {"varve exchange bindings events", "varve exchange bindings --queue mail -o json"});
  ExchangeOptions& options = SetExchangeAction(*list, context, ListBindings);
  list->add_option_function<std::string>(
      "NAME", [&options](const std::string& name) { options.bindings.source = name; },
      "Only those from this exchange");
  AddDestination(*list, options.binding);
  AddAllVirtualHosts(*list, options.bindings.all_virtual_hosts);
}

}  // namespace

void AddExchangeCommands(CLI::App& root, CommandContext& context) {
  CLI::App* exchange = AddCommandGroup(root, "exchange", "Manage exchanges and their bindings");
  AddExchangeCreate(*exchange, context);
  AddExchangeViews(*exchange, context);
  AddExchangeDelete(*exchange, context);
  AddBindingCommands(*exchange, context);
}

}  // namespace varve::cli
