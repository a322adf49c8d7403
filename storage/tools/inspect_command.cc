// The command around the inspection: arguments, output, exit code.
#include <ostream>
#include <utility>

#include "common/base/error.h"
#include "storage/tools/inspect.h"
#include "storage/tools/tool_arguments.h"

namespace varve::storage {
namespace {

constexpr std::string_view kInspectHelp =
    R"(usage: varved inspect DIR [--json | --entries] [--commits] [--no-verify]

Dumps and verifies a data directory. Reads only; the broker may run.

  --json       one JSON object, every commit included
  --entries    one JSON object a line for each entry of each replica's segments, instead
  --commits    one line per journal commit and frame
  --no-verify  headers and structure only; payloads are not read

exit code: 0 no damage (torn ends that recovery cuts included), 10 damage found, 2 wrong usage,
3 no such directory or no data directory, 5 not permitted, 11 files of another cluster or node,
78 written by a newer varve, 1 otherwise
)";

}  // namespace

int RunInspect(FileSystem& files, std::span<const std::string> arguments, std::ostream& out,
               std::ostream& err, FoldReader look_at_folds) {
  bool json = false, commits = false, entries = false, no_verify = false;
  ToolArguments parsed = ParseToolArguments(arguments, {{"--json", &json},
                                                        {"--commits", &commits},
                                                        {"--entries", &entries},
                                                        {"--no-verify", &no_verify}});
  if (parsed.error.empty() && entries && (json || no_verify))
    parsed.error =
        "--entries cannot be combined with other options: it reads every payload and prints "
        "nothing else";
  if (!parsed.error.empty()) {
    err << "varved inspect: " << parsed.error << '\n' << kInspectHelp;
    return kInspectUsage;
  }
  if (parsed.help) {
    out << kInspectHelp;
    return kInspectClean;
  }
  InspectOptions options;
  options.verify = !no_verify;
  options.look_at_folds = std::move(look_at_folds);
  if (entries)
    options.on_entry = [&out](const InspectedEntry& entry) { WriteEntryJson(entry, out); };
  const absl::StatusOr<InspectReport> report = InspectDirectory(files, parsed.directory, options);
  if (!report.ok()) {
    err << "varved inspect: " << MessageOf(report.status()) << '\n';
    return ToolExitCode(report.status());
  }
  if (json) {
    WriteInspectJson(*report, out);
  } else if (!entries) {
    WriteInspectText(*report, commits, out);
  }
  if (report->CountDamage() != 0) return kInspectDamage;
  return report->recovery.starts ? kInspectClean : report->recovery.refusal_exit_code;
}

}  // namespace varve::storage
