// varve demo
#include <memory>

#include "client/cli/cluster/demo_run.h"
#include "client/cli/core/command_options.h"

namespace varve::cli {
namespace {

constexpr uint32_t kKills = 5;

CommandEnd Demo(const GlobalOptions& global, DemoOptions options, bool kill) {
  if (options.partitions == 0 || options.partitions > 100)
    return UsageError("--partitions must be between 1 and 100", "Choose a number in that range.");
  if (options.rate == 0 || options.rate > 100'000)
    return UsageError("--rate must be between 1 and 100000 records/s",
                      "Choose a rate in that range.");
  if (kill && options.kills == 0) options.kills = kKills;
  DemoRun run(global, std::move(options));
  return run.Run();
}

}  // namespace

void AddDemoCommand(CLI::App& root, CommandContext& context) {
  auto options = std::make_shared<DemoOptions>();
  auto kill = std::make_shared<bool>(false);
  CLI::App* command = AddCommand(
      root, "demo", "Run three local brokers under load; with --kill, kill leaders meanwhile",
      {"varve demo", "varve demo --kill", "varve demo --seconds 20 --rate 5000 --keep"});
  command->add_flag("--kill", *kill, "Kill 5 leaders with -9, and account for every record");
  AddValue(*command, "--kills", "N", options->kills, "Number of leaders to kill; implies --kill");
  AddValue(*command, "--seconds", "N", options->seconds,
           "Minimum run time; default: until the kills are done, or until Ctrl-C");
  AddNumber(*command, "--partitions", options->partitions, "Partitions of the topic");
  AddNumber(*command, "--rate", options->rate, "Records per second");
  AddValue(*command, "--varved", "PROGRAM", options->varved,
           "Path of varved; default: next to this program, or on PATH");
  command->add_flag("--keep", options->keep, "Keep the brokers' data and logs");
  AddCommonOptions(*command, context.options, {"table", "json"});
  SetLocalAction(*command, context, Demo, options, kill);
}

}  // namespace varve::cli
