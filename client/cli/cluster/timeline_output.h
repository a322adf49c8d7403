// How events are printed.
#ifndef VARVE_CLIENT_CLI_CLUSTER_TIMELINE_OUTPUT_H_
#define VARVE_CLIENT_CLI_CLUSTER_TIMELINE_OUTPUT_H_

#include <string>
#include <vector>

#include "client/cli/cluster/timeline.h"
#include "client/cli/core/status_json.h"

namespace varve::cli {

// One line with its line end. Control characters are escaped.
std::string RenderEvent(const v1::ClusterEvent& event, bool colour);
// The lines for standard error. Of the brokers' starts, they name only the latest.
std::vector<std::string> TimelineNotes(const Timeline& timeline);

Json EventJson(const v1::ClusterEvent& event);
// An object with `events` and `gaps`.
Json TimelineJson(const Timeline& timeline);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CLUSTER_TIMELINE_OUTPUT_H_
