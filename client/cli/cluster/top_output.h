// How `varve top` shows a frame.
#ifndef VARVE_CLIENT_CLI_CLUSTER_TOP_OUTPUT_H_
#define VARVE_CLIENT_CLI_CLUSTER_TOP_OUTPUT_H_

#include <cstddef>
#include <cstdint>
#include <string>

#include "client/cli/cluster/top_sampler.h"

namespace varve::cli {

struct TopView {
  std::string section = "all";  // or brokers, topics, groups, queues
  std::string sort = "load";    // or name
};

// A heading and a table for each section. The sections share `max_lines`, and each says how many
// of its rows are left out.
std::string RenderTop(const TopFrame& frame, const TopView& view, bool colour,
                      size_t max_lines = SIZE_MAX);
// One line with all sections.
std::string RenderTopJson(const TopFrame& frame);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CLUSTER_TOP_OUTPUT_H_
