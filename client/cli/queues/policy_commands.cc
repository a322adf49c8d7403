// varve policy set | list | delete
#include <unistd.h>

#include <algorithm>
#include <deque>
#include <functional>
#include <memory>

#include "client/cli/core/command_options.h"
#include "client/cli/core/status_json.h"
#include "client/cli/core/terminal.h"
#include "client/cli/queues/policy_preview.h"
#include "client/cli/queues/queue_commands.h"
#include "client/cli/queues/queue_output.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "varve/policies.h"

namespace varve::cli {
namespace {

// An option of `varve policy set` that gives one key of the definition.
struct PolicyKeyOption {
  enum class Type { kDuration, kSize, kCount, kText };
  const char* option;
  const char* key;
  Type type;
  const char* help;
};
using KeyType = PolicyKeyOption::Type;
constexpr PolicyKeyOption kPolicyKeyOptions[] = {
    {"--message-ttl", "message-ttl", KeyType::kDuration, "Time after which a new message expires"},
    {"--expires", "expires", KeyType::kDuration, "Delete a queue when it was unused for this time"},
    {"--max-length", "max-length", KeyType::kCount, "Most ready messages"},
    {"--max-length-bytes", "max-length-bytes", KeyType::kSize,
     "Largest total size of ready messages"},
    {"--overflow", "overflow", KeyType::kText, "drop-head, reject-publish or reject-publish-dlx"},
    {"--dead-letter-exchange", "dead-letter-exchange", KeyType::kText,
     "Exchange that gets the dead letters"},
    {"--dead-letter-routing-key", "dead-letter-routing-key", KeyType::kText,
     "Routing key of dead letters"},
    {"--dead-letter-strategy", "dead-letter-strategy", KeyType::kText,
     "at-most-once or at-least-once"},
    {"--delivery-limit", "delivery-limit", KeyType::kCount,
     "Redeliveries of a message before it is dead-lettered"},
    {"--consumer-timeout", "consumer-timeout", KeyType::kDuration,
     "Longest time for which a consumer may hold a message"},
    {"--backoff", "varve-backoff-ms", KeyType::kDuration, "Wait before the first redelivery"},
    {"--backoff-max", "varve-backoff-max-ms", KeyType::kDuration, "Longest wait"},
    {"--alternate-exchange", "alternate-exchange", KeyType::kText,
     "Exchange that gets what a matching exchange cannot route"},
};

// What the option of a key has parsed. Its type selects the member.
struct PolicyKeyValue {
  const PolicyKeyOption* key = nullptr;
  const CLI::Option* option = nullptr;
  std::chrono::nanoseconds duration{0};
  uint64_t size = 0;
  int64_t count = 0;
  std::string text = {};

  [[nodiscard]] QueueValue value() const {
    if (key->type == KeyType::kDuration)
      return int64_t{std::chrono::ceil<std::chrono::milliseconds>(duration).count()};
    if (key->type == KeyType::kSize)
      return static_cast<int64_t>(std::min<uint64_t>(size, INT64_MAX));
    return key->type == KeyType::kCount ? QueueValue(count) : QueueValue(text);
  }
};

struct PolicyOptions {
  QueuePolicy policy;
  std::string json = "{}";
  std::deque<PolicyKeyValue> keys;
  bool all_virtual_hosts = false;
  bool operator_policy = false;
  bool if_exists = false;
  PolicyReview review;
};

// No key takes another type, so the broker refuses a null value and says what the key needs.
QueueValue PolicyValueOf(const Json& value) {
  if (value.is_array()) {
    QueueArray names;
    for (const Json& name : value)
      names.push_back(name.is_string() ? QueueValue(name.get<std::string>()) : QueueValue());
    return names;
  }
  if (value.is_string()) return value.get<std::string>();
  if (value.is_number_unsigned() && value.get<uint64_t>() > uint64_t{INT64_MAX}) return {};
  return value.is_number_integer() ? QueueValue(value.get<int64_t>()) : QueueValue();
}

Result<QueueTable> PolicyDefinitionOf(const PolicyOptions& options) {
  const Json json = Json::parse(options.json, nullptr, /*allow_exceptions=*/false);
  if (!json.is_object())
    return UsageError("the definition " + QuoteText(options.json) + " is not a JSON object",
                      "Write it like '{\"max-length\": 1000}', or use options like --max-length.");
  QueueTable definition;
  for (const auto& entry : json.items())
    definition.push_back({entry.key(), PolicyValueOf(entry.value())});
  for (const PolicyKeyValue& each : options.keys) {
    if (each.option->count() == 0) continue;
    if (json.contains(each.key->key))
      return UsageError(std::string(each.key->option) + " repeats a key of the definition",
                        "Give each key once.");
    definition.push_back({each.key->key, each.value()});
  }
  return definition;
}

void NoteSurprisingKeys(const GlobalOptions& global, const QueuePolicy& policy) {
  for (const QueueField& key : policy.definition) {
    const auto is_key = [&key](const PolicyKeyOption& each) { return key.name == each.key; };
    const bool fits = policy.apply_to == "all" ||
                      (key.name == "alternate-exchange") == (policy.apply_to == "exchanges");
    if (!fits || policy.apply_to == "streams" || std::ranges::none_of(kPolicyKeyOptions, is_key))
      Note(global, "the key " + QuoteText(key.name) + " is stored, and has no effect");
    else if ((key.name == "delivery-limit" || key.name == "dead-letter-strategy") &&
             policy.apply_to != "quorum_queues")
      Note(global, "because of " + key.name +
                       ", the policy does not apply to classic queues, as in RabbitMQ");
  }
}

CommandEnd RunPolicySet(const GlobalOptions& global, PolicyClient& policies,
                        const PolicyOptions& options) {
  const Result<QueueTable> definition = PolicyDefinitionOf(options);
  if (!definition.ok()) return definition.status();
  QueuePolicy policy = options.policy;
  policy.definition = *definition;
  const bool dry_run = options.review.dry_run;
  const auto set = [&](bool validate_only) {
    return options.operator_policy ? policies.SetOperatorPolicy(policy, validate_only)
                                   : policies.Set(policy, validate_only);
  };
  Result<bool> created = set(/*validate_only=*/true);
  if (!created.ok()) return created.status();
  NoteSurprisingKeys(global, policy);
  const Status agreed =
      ReviewPolicyChange(global, options.review, "Set the policy " + QuoteText(policy.name),
                         policies.PreviewSet(policy, options.operator_policy));
  if (!agreed.ok()) return agreed;
  if (!dry_run) created = set(/*validate_only=*/false);
  if (!created.ok()) return created.status();
  Note(global, "policy " + QuoteText(policy.name) + (dry_run ? " would be" : "") +
                   (*created ? " created" : " replaced"));
  if (dry_run) return Status();
  return WriteOut(RenderPolicies({policy}, global.output, UseColour(STDOUT_FILENO)));
}

CommandEnd RunPolicyList(const GlobalOptions& global, PolicyClient& policies,
                         const PolicyOptions& options) {
  const std::string& host = options.policy.virtual_host;
  const Result<std::vector<QueuePolicy>> all = [&] {
    if (options.operator_policy)
      return policies.ListOperatorPolicies(options.all_virtual_hosts ? "*" : host);
    return options.all_virtual_hosts ? policies.ListInAllVirtualHosts() : policies.List(host);
  }();
  if (!all.ok()) return all.status();
  return PrintList(global, *all, RenderPolicies,
                   "no policies; set one: varve policy set NAME PATTERN --max-length N");
}

CommandEnd RunPolicyDelete(const GlobalOptions& global, PolicyClient& policies,
                           const PolicyOptions& options) {
  const std::string& name = options.policy.name;
  const std::string& host = options.policy.virtual_host;
  const bool dry_run = options.review.dry_run;
  Status status = ReviewPolicyChange(global, options.review, "Delete the policy " + QuoteText(name),
                                     policies.PreviewDelete(name, host, options.operator_policy));
  if (status.ok() && !dry_run)
    status = options.operator_policy ? policies.DeleteOperatorPolicy(name, host)
                                     : policies.Delete(name, host);
  const bool missing = HasReason(status, Reason::UNKNOWN_POLICY);
  if (!status.ok() && !(options.if_exists && missing)) return status;
  const char* const done = dry_run ? " would be deleted" : " deleted";
  Note(global, "policy " + QuoteText(name) + (missing ? " does not exist" : done));
  if (global.output == OutputFormat::kTable || (dry_run && !missing)) return Status();
  return WriteOut(DumpJson(Json::object({{"name", name}, {"deleted", status.ok()}}), -1));
}

using PolicyAction = CommandEnd (*)(const GlobalOptions&, PolicyClient&, const PolicyOptions&);

// Gives the command its action and its common options, and returns the options that it will get.
PolicyOptions& SetPolicyAction(CLI::App& command, CommandContext& context, PolicyAction action) {
  auto options = std::make_shared<PolicyOptions>();
  AddVirtualHostOption(command, options->policy.virtual_host);
  command.add_flag("--operator", options->operator_policy,
                   "Act on operator policies, which limit queues in addition to policies");
  AddCommonOptions(command, context.options, {"table", "json", "jsonl"});
  const auto run = [options, action](const GlobalOptions& global, const Client& client) {
    PolicyClient policies(client);
    return action(global, policies, *options);
  };
  SetClientAction(command, context, run);
  return *options;
}

CLI::Option* AddPolicyKeyOption(CLI::App& command, PolicyKeyValue& value) {
  const PolicyKeyOption& key = *value.key;
  if (key.type == KeyType::kDuration)
    return AddDuration(command, key.option, value.duration, key.help);
  if (key.type == KeyType::kSize) return AddSize(command, key.option, value.size, key.help);
  if (key.type == KeyType::kCount) return AddValue(command, key.option, "N", value.count, key.help);
  return AddValue(command, key.option, "TEXT", value.text, key.help);
}

void AddPolicyReviewOptions(CLI::App& command, PolicyReview& review) {
  command.add_flag("--dry-run", review.dry_run,
                   "Show what it would do to each queue; change nothing");
  command.add_flag("-y,--yes", review.yes, "Do not ask if queues would lose messages");
}

void AddPolicySet(CLI::App& policy, CommandContext& context) {
  CLI::App* command = AddCommand(
      policy, "set", "Create or replace a policy; it changes the matching queues at once",
      {"varve policy set retries '^jobs$' --delivery-limit 5 --backoff 1s --apply-to queues",
       "varve policy set bounded '^logs' '{\"max-length\": 10000}' --priority 1"});
  PolicyOptions& options = SetPolicyAction(*command, context, RunPolicySet);
  command->add_option("NAME", options.policy.name, "Name of the policy")->required();
  command
      ->add_option("PATTERN", options.policy.pattern,
                   "Regular expression, which may match any part of a name")
      ->required();
  command->add_option("DEFINITION", options.json, "Keys as a JSON object, as for rabbitmqctl");
  AddValue(*command, "--apply-to", "KIND", options.policy.apply_to,
           "queues, classic_queues, quorum_queues, exchanges or all; default all");
  AddValue(*command, "--priority", "N", options.policy.priority,
           "Only the matching policy with the highest priority applies; default 0");
  AddPolicyReviewOptions(*command, options.review);
  for (const PolicyKeyOption& key : kPolicyKeyOptions) {
    PolicyKeyValue& value = options.keys.emplace_back();
    value.key = &key;
    value.option = AddPolicyKeyOption(*command, value)->group("Keys of the definition");
  }
}

}  // namespace

void AddPolicyCommands(CLI::App& root, CommandContext& context) {
  CLI::App* policy = AddCommandGroup(root, "policy", "Change the settings of queues by pattern");
  AddPolicySet(*policy, context);
  CLI::App* list = AddCommand(*policy, "list", "List the policies",
                              {"varve policy list", "varve policy list --all-vhosts -o json"});
  list->add_flag("--all-vhosts", SetPolicyAction(*list, context, RunPolicyList).all_virtual_hosts,
                 "List those of every virtual host");
  CLI::App* remove =
      AddCommand(*policy, "delete", "Delete a policy; the next one that matches takes its place",
                 {"varve policy delete retries", "varve policy delete bounded --if-exists"});
  PolicyOptions& options = SetPolicyAction(*remove, context, RunPolicyDelete);
  remove->add_option("NAME", options.policy.name, "Name of the policy")->required();
  remove->add_flag("--if-exists", options.if_exists, "Succeed if the policy does not exist");
  AddPolicyReviewOptions(*remove, options.review);
}

}  // namespace varve::cli
