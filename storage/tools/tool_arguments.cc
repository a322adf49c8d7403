#include "storage/tools/tool_arguments.h"

#include <algorithm>

#include "common/base/error.h"

namespace varve::storage {

ToolArguments ParseToolArguments(std::span<const std::string> arguments,
                                 std::initializer_list<ToolSwitch> switches) {
  ToolArguments parsed;
  bool switches_ended = false;
  for (size_t i = 0; i < arguments.size(); ++i) {
    const std::string& argument = arguments[i];
    const size_t equals = argument.find('=');
    const auto* known = std::find_if(switches.begin(), switches.end(), [&](const ToolSwitch& one) {
      return one.name == (one.value == nullptr ? argument : argument.substr(0, equals));
    });
    if (switches_ended || !argument.starts_with('-')) {
      if (!parsed.directory.empty())
        parsed.error = StrCat("one directory at a time, not ", parsed.directory, " and ", argument);
      parsed.directory = argument;
    } else if (known != switches.end()) {
      *known->given = true;
      if (equals != std::string::npos)
        *known->value = argument.substr(equals + 1);
      else if (known->value != nullptr && i + 1 < arguments.size())
        *known->value = arguments[++i];
    } else if (argument == "--help" || argument == "-h") {
      parsed.help = true;
    } else if (argument == "--") {
      switches_ended = true;
    } else {
      parsed.error = StrCat("unknown option ", argument);
    }
    if (!parsed.error.empty()) return parsed;
  }
  if (parsed.directory.empty() && !parsed.help) parsed.error = "which directory?";
  return parsed;
}

int ToolExitCode(const absl::Status& status) {
  if (ReasonOf(status) != Reason::INTERNAL) return InfoOf(ReasonOf(status)).exit_code;
  if (absl::IsNotFound(status)) return InfoOf(Reason::UNKNOWN_TOPIC).exit_code;
  if (absl::IsPermissionDenied(status)) return InfoOf(Reason::PERMISSION_DENIED).exit_code;
  return InfoOf(Reason::INTERNAL).exit_code;
}

}  // namespace varve::storage
