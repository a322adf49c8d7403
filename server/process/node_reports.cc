#include "server/process/node_reports.h"

#include <unistd.h>

#include <nlohmann/json.hpp>

#include <algorithm>
#include <functional>
#include <string>

#include "common/base/error.h"
#include "server/api/broker_memory.h"
#include "server/api/queue_service.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/listeners/forward/broker_calls.h"
#include "server/listeners/http/metrics/process_stats.h"
#include "server/listeners/management/management_api.h"
#include "server/net/tls/certificate_store.h"

namespace varve::server {
namespace {

using NodeReport = absl::StatusOr<std::string>;

NodeReport ReportResources(const AdminView& view, Broker& broker, const RequestContext& caller) {
  VARVE_RETURN_IF_ERROR(broker.gate().Authorize(caller, Operation::kDescribe, kClusterResource));
  const ProcessStats process = ReadProcessStats();
  const size_t limit = broker.gate().memory().plan.limit;
  const auto machine = static_cast<size_t>(::sysconf(_SC_PHYS_PAGES) * ::sysconf(_SC_PAGESIZE));
  uint64_t connections = 0;
  for (const ListenerReport& listener : view.connections.clients->Report())
    connections += listener.open;
  nlohmann::json report = {{"fd_total", process.max_fds},
                           {"fd_used", process.open_fds},
                           {"mem_limit", limit != 0 ? limit : machine},
                           {"mem_used", process.resident_bytes},
                           {"sockets_total", view.connections.clients->limit()},
                           {"sockets_used", connections}};
  if (const absl::StatusOr<SpaceInfo> disk = view.files.Space(view.data_dir); disk.ok())
    report["disk_free"] = disk->free_bytes;
  return report.dump();
}

NodeReport ReportReadiness(const AdminView& view, Broker& broker, const RequestContext& caller) {
  VARVE_RETURN_IF_ERROR(broker.gate().Authorize(caller, Operation::kNone, kClusterResource));
  nlohmann::json report = {
      {"serving", broker.serving() && !view.draining.load() && broker.directory().health().ok()},
      {"connections_full", false},
      {"listeners", nlohmann::json::array()}};
  for (const ListenerReport& listener : view.connections.clients->Report(/*count_open=*/false))
    if (listener.full) report["connections_full"] = true;
  for (const CertificateStore* store : {view.tls, view.external_tls}) {
    if (store == nullptr) continue;
    const int64_t expiry = store->FirstToExpire().expiry;
    report["certificate_expiry"] = std::min(expiry, report.value("certificate_expiry", expiry));
  }
  const auto add = [&](const char* plain, const char* secure, int port) {
    if (port != 0 && (view.tls == nullptr || view.tls->accepts_plaintext()))
      report["listeners"].push_back({{"protocol", plain}, {"port", port}});
    if (port != 0 && view.tls != nullptr)
      report["listeners"].push_back({{"protocol", secure}, {"port", port}});
  };
  add("amqp", "amqp/ssl", view.ports.amqp.load());
  add("http", "https", view.ports.http.load());
  add("grpc", "grpc/ssl", view.ports.grpc.load());
  add("kafka", "kafka/ssl", view.ports.kafka.load());
  const NodeId self = broker.directory().identity().node;
  report["live"].push_back(self.value());
  for (const auto& other : broker.cluster_view().brokers())
    if (other.node != self && broker.cluster_view().IsLive(other.node))
      report["live"].push_back(other.node.value());
  return report.dump();
}

NodeReport ReportExchanges(Broker& broker, const RequestContext& caller) {
  nlohmann::json report = nlohmann::json::array();
  const Security* security = broker.gate().security();
  for (const auto& [stored, traffic] : broker.services().queues->Exchanges()) {
    const std::string_view host = queues::VirtualHostNameOf(stored),
                           name = queues::PlainName(stored);
    if (!security->WasDeleted(queues::VirtualHost::Of(stored)) &&
        broker.gate().Allows(
            caller, Operation::kDescribe,
            {Resource::Kind::kExchange, name.empty() ? "amq.default" : name, host}))
      report.push_back({host, name, traffic.published, traffic.routed});
  }
  return report.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

}  // namespace

void AddNodeReports(BrokerCalls& calls, const AdminView& view) {
  calls.AddMethod(management::kResourcesReport, std::bind_front(ReportResources, std::cref(view)));
  calls.AddMethod(management::kReadinessReport, std::bind_front(ReportReadiness, std::cref(view)));
  calls.AddMethod(management::kExchangesReport, ReportExchanges);
}

}  // namespace varve::server
