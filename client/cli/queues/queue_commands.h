// The commands below `varve queue` and `varve vhost`, and the check of queues that `varve doctor`
// makes.
#ifndef VARVE_CLIENT_CLI_QUEUES_QUEUE_COMMANDS_H_
#define VARVE_CLIENT_CLI_QUEUES_QUEUE_COMMANDS_H_

#include <chrono>
#include <string>

#include "client/cli/core/command.h"

namespace CLI {
class App;
class Option;
}  // namespace CLI

namespace varve::cli {

void AddQueueCommands(CLI::App& root, CommandContext& context);
void AddPolicyCommands(CLI::App& root, CommandContext& context);
void AddQueueCreate(CLI::App& queue, CommandContext& context);
void AddQueueSend(CLI::App& queue, CommandContext& context);
void AddQueueReceive(CLI::App& queue, CommandContext& context);
void AddQueuePeek(CLI::App& queue, CommandContext& context);
void AddQueueMove(CLI::App& queue, CommandContext& context);
void AddExchangeCommands(CLI::App& root, CommandContext& context);
void AddVirtualHostCommands(CLI::App& root, CommandContext& context);
// --vhost
CLI::Option* AddVirtualHostOption(CLI::App& command, std::string& target,
                                  const std::string& description = "Virtual host; default /");

// Adds a condition for each queue whose messages nobody has taken for `patience`. If the queues
// cannot be listed, it says so on standard error and adds none.
void CheckQueues(const GlobalOptions& global, std::chrono::nanoseconds patience,
                 ClusterStatus& cluster);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_QUEUES_QUEUE_COMMANDS_H_
