// What may go wrong in a simulated cluster.
#ifndef VARVE_TESTS_SIM_CLUSTER_FAULT_KIND_H_
#define VARVE_TESTS_SIM_CLUSTER_FAULT_KIND_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace varve::clustersim {

enum class FaultKind : uint8_t {
  kProcessCrash,  // what was written stays
  kPowerLoss,     // what was not synced is kept, lost or torn
  kCleanRestart,
  kFreeze,  // the process runs nothing for a while
  kIsolate,
  kOneWayCut,
  kLaneCut,           // of one direction
  kRing,              // each broker hears only its two neighbours; of four brokers or more
  kBreakConnections,  // between two brokers: what is under way may be lost
  kSlowNetwork,       // everywhere
  kDiskStall,         // writes and syncs take long
  kDiskFull,
  kDiskError,   // reads, writes or syncs fail; later the broker is started again, on a disk that
                // works
  kClockStep,   // of one broker's wall clock
  kWipe,        // the disk is another, empty one; up to here any run may draw them
  kDamage,      // of one file: a bit flips, the end goes, or all of it
  kReadErrors,  // for a while; the broker keeps running
  kBadSector,   // in a segment, until its file is replaced
  kHangingReads,
};
inline constexpr size_t kFaultKinds = 19;
inline constexpr std::array<std::string_view, kFaultKinds> kFaultNames = {
    "process crash", "power loss",  "clean restart", "freeze",       "isolate",
    "one-way cut",   "lane cut",    "ring",          "broken links", "slow net",
    "disk stall",    "disk full",   "disk error",    "clock step",   "wiped disk",
    "damaged file",  "read errors", "bad sector",    "hanging reads"};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_FAULT_KIND_H_
