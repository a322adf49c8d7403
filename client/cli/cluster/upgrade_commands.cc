// varve cluster finalize-upgrade
#include "client/cli/core/command_options.h"
#include "client/cli/core/status_json.h"
#include "client/cli/core/terminal.h"
#include "common/base/strings.h"
#include "varve/placement_admin.h"

namespace varve::cli {
namespace {

CommandEnd FinalizeUpgrade(const GlobalOptions& global, const Client& client) {
  const Result<FinalizedUpgrade> done = PlacementAdmin(client).FinalizeUpgrade();
  if (HasReason(done.status(), Reason::UNSUPPORTED_FEATURE)) {
    StatusParts parts = done.status().parts();
    parts.advice = "'varve cluster describe' shows each broker's state and version.";
    return InContext("every broker must be running the new version", Status(std::move(parts)));
  }
  if (!done.ok()) return done.status();
  const auto [before, level] = *done;
  if (global.output != OutputFormat::kTable)
    return WriteOut(
        DumpJson(Json{{"previous_feature_level", before}, {"feature_level", level}}, 2));
  if (before == level)
    return WriteOut(StrCat("nothing to finalize: the cluster is at feature level ", level, "\n"));
  return WriteOut(StrCat("the feature level rose from ", before, " to ", level, "\n"));
}

}  // namespace

void AddClusterFinalizeUpgrade(CLI::App& cluster, CommandContext& context) {
  CLI::App* command =
      AddCommand(cluster, "finalize-upgrade", "Raise a held feature level, which ends the way back",
                 {"varve cluster finalize-upgrade", "varve cluster finalize-upgrade -o json"});
  AddCommonOptions(*command, context.options, {"table", "json"});
  SetClientAction(*command, context, FinalizeUpgrade);
}

}  // namespace varve::cli
