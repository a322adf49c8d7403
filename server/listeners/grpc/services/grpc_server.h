// GrpcServer: the gRPC door: varve.v1 on the in-process service, with health and reflection.
#ifndef VARVE_SERVER_LISTENERS_GRPC_SERVICES_GRPC_SERVER_H_
#define VARVE_SERVER_LISTENERS_GRPC_SERVICES_GRPC_SERVER_H_

#include <memory>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "common/env/executor.h"
#include "server/api/broker_service.h"
#include "server/api/gate.h"
#include "server/api/group_service.h"
#include "server/api/transaction_service.h"
#include "server/api/work_pool.h"
#include "server/listeners/grpc/answer_faults.h"
#include "server/listeners/grpc/services/diagnostics_sources.h"
#include "server/net/connection_budget.h"

namespace varve::server {

class CertificateStore;
class ExternalRewriter;
class Forwarder;
class LocalCalls;
class MirrorService;
class SecurityService;
class QueueService;

struct GrpcServerOptions {
  std::string address;                       // "127.0.0.1:9640"; port 0 takes a free one
  AnswerFaults* faults = nullptr;            // of a test
  std::shared_ptr<ConnectionBudget> budget;  // null: one of its own
  CertificateStore* tls = nullptr;           // null: plaintext
  size_t relay_threads = 1;                  // used with TLS or authentication
  SecurityService* security = nullptr;       // null: varve.v1.SecurityService is not served
  QueueService* queues = nullptr;            // null: varve.v1.QueueService is not served
  MirrorService* mirrors = nullptr;          // null: varve.v1.MirrorService is not served
  // Absent: varve.v1.DiagnosticsService is not served.
  std::optional<DiagnosticsSources> diagnostics = {};
  // Makes this the external listener. It must outlive the server.
  const ExternalRewriter* external = nullptr;
  // Takes unary calls to the leaders. It must outlive the server. Null: there are no other brokers.
  Forwarder* forwarder = nullptr;
};

// Everything here is gRPC's callback API: its threads parse, copy and hand over, and never wait.
// Limits that stand before parsing: message size, metadata size, concurrent streams per connection,
// and those of DecodeRequest.
class GrpcServer {
 public:
  // Listens at once; the service's gate refuses what comes before the broker is ready.
  // ADDRESS_IN_USE, INVALID_CONFIG. All references must outlive the server; `timers` must not be
  // destroyed before it.
  static absl::StatusOr<std::unique_ptr<GrpcServer>> Start(GrpcServerOptions options,
                                                           BrokerService& service,
                                                           GroupService& groups,
                                                           TransactionService& transactions,
                                                           Gate& gate, WorkPool& workers,
                                                           const Clock& clock, Executor& timers);
  virtual ~GrpcServer() = default;
  [[nodiscard]] virtual int port() const = 0;
  // The unary methods, for BrokerCalls. Shutdown closes it.
  virtual LocalCalls& local_calls() = 0;
  // What grpc.health.v1 answers: "" is the process, "varve.v1.LogService" and "ready" follow this.
  virtual void SetServing(bool serving) = 0;
  // Tells streams to move, refuses new calls, waits up to `grace` for those in flight, and closes
  // the connections. Blocks; only local calls are left afterwards. Idempotent. Without grace
  // connections break at once, and nobody is told.
  virtual void Drain(Nanos grace) = 0;
  // Drains, and ends the local calls within the same `grace`.
  virtual void Shutdown(Nanos grace) = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_SERVICES_GRPC_SERVER_H_
