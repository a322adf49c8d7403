// How commands declare their options; the one header besides the commands that knows CLI11.
#ifndef VARVE_CLIENT_CLI_CORE_COMMAND_OPTIONS_H_
#define VARVE_CLIENT_CLI_CORE_COMMAND_OPTIONS_H_

#include <CLI/CLI.hpp>
#include <chrono>
#include <cstdint>
#include <initializer_list>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <vector>

#include "client/cli/core/command.h"
#include "varve/admin.h"
#include "varve/record.h"

namespace varve::cli {

// Adds a leaf command: its options come after, then its examples, each a line that runs as it
// stands.
CLI::App* AddCommand(CLI::App& parent, const std::string& name, const std::string& description,
                     std::initializer_list<const char*> examples);
// Adds a command that holds others, and requires one of them.
CLI::App* AddCommandGroup(CLI::App& parent, const std::string& name,
                          const std::string& description);

// Makes `command` call `run(global options, *options...)`.
template <class Run, class... Options>
void SetAction(CLI::App& command, CommandContext& context, Run run,
               std::shared_ptr<Options>... options) {
  const auto action = [&context, run, options...] { return run(context.options, *options...); };
  command.callback([&context, action] { context.action = action; });
}

// The same with a Client as the second argument.
template <class Run, class... Options>
void SetClientAction(CLI::App& command, CommandContext& context, Run run,
                     std::shared_ptr<Options>... options) {
  SetAction(command, context, [run, options...](const GlobalOptions& global) -> CommandEnd {
    const Result<Client> client = Connect(global);
    if (!client.ok()) return client.status();
    return run(global, *client, *options...);
  });
}

// SetAction for a command that needs no server, login or profile.
template <class Run, class... Options>
void SetLocalAction(CLI::App& command, CommandContext& context, Run run,
                    std::shared_ptr<Options>... options) {
  const auto action = [&context, run, options...] { return run(context.options, *options...); };
  command.callback([&context, action] {
    context.uses_cluster = false;
    context.action = action;
  });
}

// An option or a positional argument that takes several strings. Use it in place of add_option.
CLI::Option* AddStrings(CLI::App& command, const std::string& names,
                        std::vector<std::string>& target, const std::string& description);

// An option whose value the help calls `type`.
template <class T>
CLI::Option* AddValue(CLI::App& command, const std::string& names, const std::string& type,
                      T& target, const std::string& description) {
  if constexpr (std::is_same_v<T, std::vector<std::string>>) {
    return AddStrings(command, names, target, description)->type_name(type);
  } else {
    return command.add_option(names, target, description)->type_name(type);
  }
}

// The same for a `target` that stays absent unless the option is given.
template <class T>
CLI::Option* AddOptional(CLI::App& command, const std::string& names, const std::string& type,
                         std::optional<T>& target, const std::string& description) {
  const auto set = [&target](const T& value) { target = value; };
  return command.add_option_function<T>(names, set, description)->type_name(type);
}

// `target` holds the default, which the help shows.
template <class T>
CLI::Option* AddNumber(CLI::App& command, const std::string& names, T& target,
                       const std::string& description) {
  return AddValue(command, names, "N", target, description)->capture_default_str();
}

// --quiet and --output. Without `formats` there is no --output; else they are what it takes: table,
// json, jsonl.
void AddOutputOptions(CLI::App& command, GlobalOptions& options,
                      std::initializer_list<const char*> formats);
// The same with --server, --timeout and the security options.
void AddCommonOptions(CLI::App& command, GlobalOptions& options,
                      std::initializer_list<const char*> formats);

// Options with units; `target` holds the default, which the help shows.
CLI::Option* AddSize(CLI::App& command, const std::string& names, uint64_t& target,
                     const std::string& description);
CLI::Option* AddDuration(CLI::App& command, const std::string& names,
                         std::chrono::nanoseconds& target, const std::string& description);
CLI::Option* AddCompression(CLI::App& command, Compression& target);
// A number or "random", which becomes -1.
CLI::Option* AddOffsetGap(CLI::App& command, std::optional<int64_t>& target);
std::string_view CompressionName(Compression compression);

// NAME=VALUE each; sizes of *.bytes and durations of *.ms may have units, "unlimited" is -1.
Result<std::vector<TopicSetting>> ParseTopicSettings(const std::vector<std::string>& texts);

// "localhost:9640", or what VARVE_SERVER says.
std::string DefaultServer();

// One for each noun or verb below the root.
void AddTopicCommands(CLI::App& root, CommandContext& context);
void AddTopicAlter(CLI::App& topic, CommandContext& context);
void AddTopicDefaults(CLI::App& topic, CommandContext& context);
void AddTopicCompact(CLI::App& topic, CommandContext& context);
void AddTopicAddPartitions(CLI::App& topic, CommandContext& context);
void AddTopicDeleteRecords(CLI::App& topic, CommandContext& context);
void AddTopicRestore(CLI::App& topic, CommandContext& context);
void AddQueueRestore(CLI::App& queue, CommandContext& context);
void AddBrokerCommands(CLI::App& root, CommandContext& context);
void AddBrokerMoves(CLI::App& broker, CommandContext& context);
void AddBrokerCanStop(CLI::App& broker, CommandContext& context);
void AddBrokerMaintenance(CLI::App& broker, CommandContext& context);
void AddClusterFinalizeUpgrade(CLI::App& cluster, CommandContext& context);
void AddPartitionPins(CLI::App& partition, CommandContext& context);
void AddPartitionMoves(CLI::App& partition, CommandContext& context);
void AddPartitionRecover(CLI::App& partition, CommandContext& context);
void AddBrokerViews(CLI::App& broker, CommandContext& context);
void AddClusterCommands(CLI::App& root, CommandContext& context);
void AddClusterEvents(CLI::App& cluster, CommandContext& context);
void AddClusterSettings(CLI::App& cluster, CommandContext& context);
void AddClusterRebalance(CLI::App& cluster, CommandContext& context);
void AddDefinitionsCommands(CLI::App& root, CommandContext& context);
void AddMirrorCommands(CLI::App& root, CommandContext& context);
void AddDemoCommand(CLI::App& root, CommandContext& context);
void AddDoctorCommand(CLI::App& root, CommandContext& context);
void AddGroupCommands(CLI::App& root, CommandContext& context);
void AddTransactionCommands(CLI::App& root, CommandContext& context);
void AddProduceCommand(CLI::App& root, CommandContext& context);
void AddConsumeCommand(CLI::App& root, CommandContext& context);
void AddKeyCommands(CLI::App& root, CommandContext& context);
void AddTopCommand(CLI::App& root, CommandContext& context);
void AddCompletionCommand(CLI::App& root, CommandContext& context);
void AddManCommand(CLI::App& root, CommandContext& context);
void AddPerfCommands(CLI::App& root, CommandContext& context);
void AddPerfProduce(CLI::App& perf, CommandContext& context);
void AddPerfConsume(CLI::App& perf, CommandContext& context);
void AddPerfCommits(CLI::App& perf, CommandContext& context);
void AddPerfTransactions(CLI::App& perf, CommandContext& context);
void AddPerfFsync(CLI::App& perf, CommandContext& context);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CORE_COMMAND_OPTIONS_H_
