// LoadModel: the disks and the traffic of the modelled brokers, and their load reports.
#ifndef VARVE_TESTS_SIM_SCALE_LOAD_MODEL_H_
#define VARVE_TESTS_SIM_SCALE_LOAD_MODEL_H_

#include <cstdint>
#include <map>
#include <memory>
#include <set>

#include "tests/sim/scale/lone_controller.h"

namespace varve::scalesim {

// Every fourth disk is twice as large as the others. Partitions are empty and idle until Fill.
class LoadModel {
 public:
  explicit LoadModel(LoneController& controller) : controller_(controller) {}

  // Gives the partitions sizes and, independently, traffic by Zipf's law with exponent 1. The disks
  // are then 40 % full on average. No partition has more than 10 % of a small disk, or more than
  // `busiest` times the mean traffic of a broker; 0 is no limit.
  void Fill(double busiest);
  // Sends the reports that are due. Rates vary by up to 20 % from one report to the next, and sizes
  // by up to 5 % over time.
  void Report();

  [[nodiscard]] double SizeOf(GroupId group) const;
  // By the target assignments.
  [[nodiscard]] std::map<NodeId, double> AssignedBytes() const;
  // In percentage points.
  [[nodiscard]] double FullestDiskAboveMean() const;
  // Relative to the mean, without the leaders of partitions that alone exceed 1.2 times the mean.
  [[nodiscard]] double BusiestLeader() const;

 private:
  struct Load {
    double bytes = 0;
    double rate = 0;
    double variation = 1;  // of the size
  };
  using Replicas = std::map<GroupId, server::ReplicaLoad>;

  static double DiskOf(NodeId node);
  [[nodiscard]] std::set<NodeId> Live() const;
  double Noise(double most);
  std::map<NodeId, Replicas> Measure(double seconds);
  void Send(NodeId node, const Replicas& replicas);

  LoneController& controller_;
  std::unique_ptr<Random> random_ = SeededRandom(3);
  std::map<GroupId, Load> loads_;
  std::map<NodeId, Replicas> reported_;  // to the present controller
  MonoTime reported_at_;
};

}  // namespace varve::scalesim

#endif  // VARVE_TESTS_SIM_SCALE_LOAD_MODEL_H_
