#include "server/process/descriptor_budget.h"

#include <sys/resource.h>

#include <algorithm>
#include <utility>

#include "common/base/strings.h"
#include "server/net/tls/relay.h"

namespace varve::server {

uint64_t RaiseOpenFiles() {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return 1024;
  rlimit raised = limit;
  raised.rlim_cur = raised.rlim_max;
  if (setrlimit(RLIMIT_NOFILE, &raised) == 0) limit = raised;
  return limit.rlim_cur;
}

DescriptorPlan PlanDescriptors(uint64_t limit, uint32_t open_segments, uint32_t clients,
                               uint32_t per_connection, bool has_object_store) {
  const auto total = static_cast<uint32_t>(std::clamp<uint64_t>(limit, kMinOpenFiles, 1U << 22));
  // Listeners, the journal, RocksDB (up to 64), and files that are open for one operation.
  // Each of the object store's twelve threads has a file or a connection open.
  const uint32_t fixed = std::clamp(total / 4, 48U, 256U) + (has_object_store ? 12 : 0);
  const uint32_t files = (total - fixed) / 3;
  const uint32_t sockets = (total - fixed - files) / per_connection;
  DescriptorPlan plan{.limit = limit};
  plan.open_segments = std::min(open_segments, files / 2);
  plan.deleted_files = std::min(files / 8, 4096U);
  plan.unsynced_segments = files - plan.open_segments - plan.deleted_files;
  plan.http = std::clamp(sockets / 16, 4U, 256U);
  plan.peers = std::clamp(sockets / 8, 8U, 2048U);
  const uint32_t set_aside = plan.http + 2 * plan.peers;
  plan.clients = std::min(clients, std::max(sockets, set_aside + 4) - set_aside);
  const uint32_t for_clients = (sockets - std::min(sockets, set_aside)) * per_connection;
  plan.relayed_clients =
      std::min(plan.clients, std::max(for_clients / kDescriptorsPerRelayedConnection, 4U));
  return plan;
}

ConnectionBudgets::ConnectionBudgets(const DescriptorPlan& plan)
    : clients(std::make_shared<ConnectionBudget>(plan.clients, plan.relayed_clients)),
      peers(std::make_shared<ConnectionBudget>(plan.peers)),
      http(std::make_shared<ConnectionBudget>(plan.http)) {}

std::vector<ListenerReport> ConnectionBudgets::Report() const {
  std::vector<ListenerReport> all;
  for (ConnectionBudget* budget : {clients.get(), peers.get(), http.get()})
    for (ListenerReport& report : budget->Report()) all.push_back(std::move(report));
  return all;
}

std::string ConnectionBudgets::WhyNotAccepting() const {
  for (ConnectionBudget* budget : {clients.get(), peers.get(), http.get()}) {
    for (const ListenerReport& report : budget->Report(/*count_open=*/false)) {
      const std::string subject = StrCat("the ", report.name, " listener accepts no connections: ");
      if (!report.failure.empty()) return subject + report.failure;
      // A health check that asks has got its HTTP connection, even if that was the last one.
      if (report.full && budget != http.get())
        return StrCat(subject, "all ", report.limit, " are in use");
    }
  }
  return "";
}

}  // namespace varve::server
