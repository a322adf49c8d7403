// The steps of the simulated operator, and the counts of what they have reached.
#ifndef VARVE_TESTS_SIM_CLUSTER_STEP_H_
#define VARVE_TESTS_SIM_CLUSTER_STEP_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

namespace varve::clustersim {

enum class OperatorStep : uint8_t {
  // Operations.
  kGrow,
  kDecommission,
  kReplace,
  kMaintenance,
  kRollingRestart,
  kRebalance,
  kChangeReplication,
  kChangeTopics,
  kTwoOperators,
  // Mishaps.
  kMissingVolume,
  kOldMachine,
  kOldImage,
  kFullDisk,
  kSmallDisks,
  kIsolation,
  kRepeatedStalls,
  kLaggingSurvivor,
  kLostMajority,
};
inline constexpr size_t kOperatorSteps = static_cast<size_t>(OperatorStep::kLostMajority) + 1;
inline constexpr std::array<std::string_view, kOperatorSteps> kOperatorStepNames = {
    "grow",
    "decommission",
    "replace",
    "maintenance",
    "rolling restart",
    "rebalance",
    "change of replication",
    "change of topics",
    "two operators",
    "missing volume",
    "old machine",
    "old image",
    "full disk",
    "small disks",
    "isolation",
    "repeated stalls",
    "lagging survivor",
    "lost majority"};

// How often each step ran, and how often a run reached the situation that a check is about.
class OperatorCounts {
 public:
  static constexpr std::string_view kStopsWhileHealthy = "stops while healthy";
  static constexpr std::string_view kRacksSilenced = "racks silenced";
  static constexpr std::string_view kStopsRefused = "stops refused for a reservation";
  static constexpr std::string_view kRecoveriesChecked = "recoveries checked";
  static constexpr std::string_view kRetiredProcesses = "exits of retired directories";
  static constexpr std::string_view kMovesTakenBack = "moves taken back";
  static constexpr std::string_view kRepairsThatWaited = "repairs that waited";
  static constexpr std::string_view kPartitionsExcused = "partitions that may have lost records";

  // `what` must be a literal.
  void Count(std::string_view what, uint64_t times = 1) { counts_[what] += times; }
  [[nodiscard]] uint64_t Of(std::string_view what) const;
  void Add(const OperatorCounts& other);
  // Empty if nothing was counted.
  [[nodiscard]] std::string Summary() const;

 private:
  std::map<std::string_view, uint64_t> counts_;
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_STEP_H_
