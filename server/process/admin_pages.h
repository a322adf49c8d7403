// The pages of the HTTP door, made from a broker that may not be there yet.
#ifndef VARVE_SERVER_PROCESS_ADMIN_PAGES_H_
#define VARVE_SERVER_PROCESS_ADMIN_PAGES_H_

#include <atomic>
#include <map>
#include <string>

#include "common/env/file_system.h"
#include "common/env/shortage.h"
#include "server/api/amqp_metrics.h"
#include "server/api/kafka_metrics.h"
#include "server/api/mirror_service.h"
#include "server/broker/broker.h"
#include "server/listeners/http/http_server.h"
#include "server/process/descriptor_budget.h"

namespace varve::server {

// What the pages look at; outlives the HTTP server. Thread-safe.
struct AdminView {
  FileSystem& files;
  std::string data_dir;
  WallTime started;
  size_t dirty_budget_bytes = 0;
  ConnectionBudgets connections{DescriptorPlan{}};
  const ShortageWaiter* shortage = nullptr;  // of storage
  const CertificateStore* tls = nullptr;     // null without TLS
  // Null unless the external listeners have a store of their own.
  const CertificateStore* external_tls = nullptr;
  // Set when the broker is open; it then outlives the HTTP server.
  std::atomic<Broker*> broker{nullptr};
  const MirrorService* mirrors = nullptr;           // set before `broker`
  uint64_t unclean_stops = 0;                       // likewise
  std::atomic<const KafkaMetrics*> kafka{nullptr};  // the same, if Kafka is served
  std::atomic<const AmqpMetrics*> amqp{nullptr};    // the same, if AMQP is served
  // 0 for a protocol that is not served, or not yet.
  struct Ports {
    void Set(const std::string& amqp_address, int http_port, int grpc_port,
             const std::string& kafka_address);
    std::atomic<int> amqp{0}, http{0}, grpc{0}, kafka{0};
  };
  Ports ports = {};
  std::string commit = "unknown";  // of the build
  std::atomic<bool> draining{false};
  std::shared_ptr<std::atomic<size_t>> http_memory = std::make_shared<std::atomic<size_t>>(0);
};

// The shortage of connections, descriptors or memory that keeps the broker from serving for now;
// empty if there is none.
std::string DescribeShortage(const AdminView& view);
// Adds the broker's readiness and its disk's free space.
void DescribeProcess(const AdminView& view, BrokerSight* sight);

// /metrics, /healthz (503 once the disk failed), /readyz (503 while the broker starts, drains or is
// suspended, and during a shortage),
// /admin/fold?group=N (position of a fold and hash of its content, JSON).
std::map<std::string, HttpHandler> AdminPages(AdminView& view);

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_ADMIN_PAGES_H_
