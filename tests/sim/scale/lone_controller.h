// LoneController: a real Controller with its metadata log, on a simulated disk and clock.
#ifndef VARVE_TESTS_SIM_SCALE_LONE_CONTROLLER_H_
#define VARVE_TESTS_SIM_SCALE_LONE_CONTROLLER_H_

#include <functional>
#include <memory>
#include <vector>

#include "server/api/activity_metrics.h"
#include "server/cluster/catalogue.h"
#include "server/controller/controller.h"
#include "server/controller/leader_balance.h"
#include "server/security/security_store.h"
#include "tests/support/server/sim_settings.h"
#include "tests/support/sim/sim_file_system.h"
#include "tests/support/sim/sim_scheduler.h"

namespace varve::scalesim {

// The controller is the only voter of its log, and it hosts no other replica: the caller plays all
// brokers through the view and the controller's requests. Single-threaded.
class LoneController {
 public:
  LoneController(const server::BrokerInfo& self, server::RebalanceSettings settings,
                 server::LeaderBalancer::Transfer transfer);
  ~LoneController();

  // Posts `use` to the controller's shard.
  void Post(std::function<void(server::Controller&)> use);
  // Advances the simulated time, and adds the processor time that this takes to the two below.
  void RunFor(Nanos span);
  // Stops the controller and starts another, which knows only the metadata. Loading that is not
  // timed, because a broker that takes over has it already.
  void Replace();
  // Destroys the controller, and returns the heap bytes that it and its view of the cluster held.
  size_t Destroy();

  [[nodiscard]] MonoTime Now() const { return scheduler_.Now(); }
  [[nodiscard]] const server::Catalogue& catalogue() const { return *catalogue_; }
  server::ClusterView& view() { return *view_; }
  [[nodiscard]] const server::RebalanceMetrics& metrics() const { return metrics_; }

  double cpu_seconds = 0;
  double longest_task_seconds = 0;

 private:
  Executor* NewExecutor(const char* name);
  void OpenMetadataLog(NodeId self);
  absl::Status Start();

  SimScheduler scheduler_{1};
  std::unique_ptr<Random> random_ = SeededRandom(1);
  SimFileSystem disk_{&scheduler_, {}};
  std::vector<std::unique_ptr<Executor>> executors_;
  Executor* shard_ = nullptr;
  Executor* flusher_ = nullptr;
  server::ControllerOptions options_;
  std::unique_ptr<server::Catalogue> catalogue_ = std::make_unique<server::Catalogue>();
  std::unique_ptr<server::ClusterView> view_ = std::make_unique<server::ClusterView>();
  server::SecurityStore security_;
  server::RebalanceMetrics metrics_;
  std::unique_ptr<storage::StateStore> store_;
  std::unique_ptr<storage::DataDirectory> directory_;
  std::unique_ptr<server::PartitionHost> metadata_host_;
  // It is stopped, so it refuses the replicas that the controller places on its own broker.
  std::unique_ptr<server::PartitionHost> replica_host_;
  std::unique_ptr<server::Controller> controller_;
};

}  // namespace varve::scalesim

#endif  // VARVE_TESTS_SIM_SCALE_LONE_CONTROLLER_H_
