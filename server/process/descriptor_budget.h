// How the process divides its file descriptors, so that neither files nor the connections of one
// port can take those of the others.
#ifndef VARVE_SERVER_PROCESS_DESCRIPTOR_BUDGET_H_
#define VARVE_SERVER_PROCESS_DESCRIPTOR_BUDGET_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "server/net/connection_budget.h"

namespace varve::server {

// A broker does not start with a lower limit of open files.
inline constexpr uint64_t kMinOpenFiles = 100;

struct DescriptorPlan {
  uint64_t limit = 0;  // of the process
  // Segment files: those that are kept open, and those that wait for their sync.
  uint32_t open_segments = 0;
  uint32_t unsynced_segments = 0;
  uint32_t deleted_files = 0;  // whose blocks are being freed in steps
  // Connections. As many descriptors as `peers` are set aside for connections to other brokers.
  uint32_t clients = 0;
  uint32_t relayed_clients = 0;  // replaces `clients` if the cluster turns logins on
  uint32_t peers = 0;
  uint32_t http = 0;
};

// Raises the soft limit of open files to the hard one, and returns it.
uint64_t RaiseOpenFiles();
// `open_segments` and `clients` are the settings; the plan lowers them where `limit` requires it.
// `per_connection` is how many descriptors an accepted connection may take.
DescriptorPlan PlanDescriptors(uint64_t limit, uint32_t open_segments, uint32_t clients,
                               uint32_t per_connection = 1, bool has_object_store = false);

// The budgets of the broker's ports. Thread-safe.
struct ConnectionBudgets {
  explicit ConnectionBudgets(const DescriptorPlan& plan);
  [[nodiscard]] std::vector<ListenerReport> Report() const;
  // Names a listener that does not accept connections, and why; empty if all do.
  [[nodiscard]] std::string WhyNotAccepting() const;

  const std::shared_ptr<ConnectionBudget> clients;  // shared by all client protocols
  const std::shared_ptr<ConnectionBudget> peers;
  const std::shared_ptr<ConnectionBudget> http;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_DESCRIPTOR_BUDGET_H_
