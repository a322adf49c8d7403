// Storm: the faults of one run, drawn from its seed.
#ifndef VARVE_TESTS_SIM_CLUSTER_STORM_H_
#define VARVE_TESTS_SIM_CLUSTER_STORM_H_

#include <array>
#include <functional>
#include <memory>
#include <set>
#include <vector>

#include "tests/sim/cluster/world.h"

namespace varve::clustersim {

// Driven from outside events: Step every few milliseconds of simulated time.
class Storm {
 public:
  explicit Storm(World& world);
  // Ends what is over, and begins what is due.
  void Step();
  static constexpr uint64_t kRoomyDisk = 1ULL << 40;  // bytes

  // Ends everything: brokers run, links are whole, disks have room.
  void End();
  // Brokers that cannot start are started again, as an operator would.
  void Revive();
  // One more fault of a broker that the others must get over; it lasts until End.
  void Strike(size_t node);
  [[nodiscard]] const std::array<uint64_t, kFaultKinds>& counts() const { return counts_; }
  [[nodiscard]] bool wiped(size_t node) const { return wiped_ && node == victim_; }

 private:
  struct Active {
    MonoTime until;
    size_t node;
    std::function<void()> finish;
  };
  // In place of a broker: faults of the whole network, one of each at a time.
  static constexpr size_t kNoBroker = SIZE_MAX, kRing = SIZE_MAX - 1;
  [[nodiscard]] FaultKind Draw();
  bool Begin(FaultKind kind);
  bool BeginOnBroker(FaultKind kind, size_t node);
  bool BeginOnLinks(FaultKind kind, size_t node);
  bool BeginRing();
  bool BeginOnDisk(FaultKind kind, size_t node);
  bool FailDisk(size_t node);
  bool DisturbReads(FaultKind kind, size_t node);
  bool BreakSector(size_t node);
  void Isolate(size_t node);
  void Crash(size_t node, bool power_loss);
  // Whether all others have what it has.
  [[nodiscard]] bool MayLoseData(size_t node) const;
  // One file of a broker that does not run.
  void Damage(SimFileSystem& disk);
  // Whether what was damaged before is repaired.
  [[nodiscard]] bool IsWhole(size_t node);
  void Until(Nanos most, size_t node, std::function<void()> finish);
  Nanos Below(Nanos most);

  World& world_;
  const std::unique_ptr<Random> random_;
  const size_t victim_;  // the only one that loses what it had acknowledged
  bool wiped_ = false;
  MonoTime disk_replaced_;   // the last one that failed
  std::set<size_t> served_;  // at any time
  // One died while its directory was being made: it comes back with another, and without data.
  bool homeless_ = false;
  MonoTime next_;
  std::vector<Active> active_;
  std::set<size_t> busy_;
  std::array<uint64_t, kFaultKinds> counts_{};
  MonoTime revived_;
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_STORM_H_
