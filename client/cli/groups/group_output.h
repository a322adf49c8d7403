// How consumer groups are printed. docs/reference/cli-json.md lists the JSON fields; they only
// grow.
#ifndef VARVE_CLIENT_CLI_GROUPS_GROUP_OUTPUT_H_
#define VARVE_CLIENT_CLI_GROUPS_GROUP_OUTPUT_H_

#include <string>
#include <vector>

#include "client/cli/core/command.h"
#include "varve/admin.h"

namespace varve::cli {

std::string RenderGroupList(const std::vector<GroupSummary>& groups, OutputFormat format,
                            bool bold);
std::string RenderGroup(const GroupDescription& group, OutputFormat format, bool bold);
// One row a partition; JSON: an array of these.
std::string RenderGroupLag(const GroupDescription& group, OutputFormat format, bool bold);
std::string RenderGroupSettings(const std::vector<GroupSetting>& settings, OutputFormat format,
                                bool bold);
std::string RenderResets(const std::vector<OffsetResetResult>& results, OutputFormat format,
                         bool bold);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_GROUPS_GROUP_OUTPUT_H_
