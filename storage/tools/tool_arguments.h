// What the offline tools (inspect, recover) share: their arguments and their exit codes.
#ifndef VARVE_STORAGE_TOOLS_TOOL_ARGUMENTS_H_
#define VARVE_STORAGE_TOOLS_TOOL_ARGUMENTS_H_

#include <initializer_list>
#include <span>
#include <string>
#include <string_view>

#include "absl/status/status.h"

namespace varve::storage {

struct ToolSwitch {
  std::string_view name;  // "--json"
  bool* given;            // set to true if the switch is among the arguments
  std::string* value =
      nullptr;  // if not null, the switch takes one: "--name=VALUE" or "--name VALUE"
};

struct ToolArguments {
  std::string directory;
  bool help = false;
  std::string error;  // what is wrong with the arguments; empty if nothing is
};

// Takes one directory, the given switches and --help in any order. "--" ends the switches.
ToolArguments ParseToolArguments(std::span<const std::string> arguments,
                                 std::initializer_list<ToolSwitch> switches);

// The exit code of a tool that failed with `status`.
int ToolExitCode(const absl::Status& status);

}  // namespace varve::storage

#endif  // VARVE_STORAGE_TOOLS_TOOL_ARGUMENTS_H_
