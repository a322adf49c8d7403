// The planted defects of shell, storage join, membership and groups, by name.
#ifndef VARVE_TESTS_SIM_CLUSTER_DEFECTS_H_
#define VARVE_TESTS_SIM_CLUSTER_DEFECTS_H_

#include <cstdint>
#include <span>
#include <string_view>
#include <variant>

#include "raft/shell/shell_defect.h"
#include "server/api/defect.h"
#include "server/groups/group_defect.h"
#include "tests/sim/cluster/options.h"

namespace varve::clustersim {

struct ClusterDefect {
  std::string_view name;  // "acknowledged-when-accepted"
  std::variant<raft::ShellDefect, server::Defect, server::GroupDefect> at;
  uint64_t seed = 1;  // that noticed it last; the test begins with it
  ClusterOptions (*options)(uint64_t seed) = DrawOptions;  // whose runs notice it
};

std::span<const ClusterDefect> ClusterDefects();
// Null when there is none of this name.
const ClusterDefect* DefectNamed(std::string_view name);

// Every broker of the process is wrong in this way while it lives; one at a time.
class PlantedDefect final {
 public:
  explicit PlantedDefect(const ClusterDefect& defect);
  PlantedDefect(const PlantedDefect&) = delete;
  PlantedDefect& operator=(const PlantedDefect&) = delete;
  ~PlantedDefect();
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_DEFECTS_H_
