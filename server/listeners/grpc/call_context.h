// What the calls and streams of the gRPC listener share.
#ifndef VARVE_SERVER_LISTENERS_GRPC_CALL_CONTEXT_H_
#define VARVE_SERVER_LISTENERS_GRPC_CALL_CONTEXT_H_

#include <grpcpp/grpcpp.h>

#include <cstddef>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <unordered_map>

#include "common/env/executor.h"
#include "server/api/broker_service.h"
#include "server/api/gate.h"
#include "server/api/work_pool.h"
#include "server/listeners/grpc/convert/convert_groups.h"
#include "server/listeners/grpc/convert/convert_transactions.h"
#include "server/listeners/grpc/convert/status_codec.h"
#include "server/listeners/grpc/open_streams.h"

namespace varve::server {

class CallLogins;
class ExternalRewriter;
class Forwarder;
class LocalCalls;

// The ClientShare of each connection that has something in flight. gRPC shows no connections, so
// they are told apart by the peer's address and port. Thread-safe.
class ClientShares {
 public:
  ClientRef Of(const std::string& peer);

 private:
  std::mutex mutex_;
  std::unordered_map<std::string, std::weak_ptr<ClientShare>> shares_;
  size_t sweep_at_ = 0;  // the size at which expired entries are removed
};

// What the doors need of their surroundings.
struct DoorParts {
  BrokerService& service;
  Gate& gate;
  WorkPool& workers;
  const Clock& clock;
  Executor& timers;
  OpenStreams& streams;
  ClientShares& clients;
  CallLogins* logins = nullptr;                // set when the port opens
  LocalCalls* local_calls = nullptr;           // every unary method is added to it
  const ExternalRewriter* external = nullptr;  // null on the main listener
  Forwarder* forwarder = nullptr;              // null: this broker answers every call itself
};

// Takes the values of varve-client-id and traceparent, which may be any bytes.
void SetClientMetadata(std::string_view client_id, std::string_view trace, RequestContext* context);
// Empty if the call lacks the metadata `name`.
std::string_view MetadataValue(const grpc::CallbackServerContext& call, const char* name);
// Whether the call's metadata `name` is "true", or `absent` without it. INVALID_REQUEST for an
// unknown value.
absl::StatusOr<bool> MetadataFlag(const grpc::CallbackServerContext& call, const char* name,
                                  bool absent = false);

RequestContext ContextOf(const grpc::CallbackServerContext& call, const DoorParts& parts);
// The same, with UsedRights.
RequestContext StreamContextOf(const grpc::CallbackServerContext& call, const DoorParts& parts);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_CALL_CONTEXT_H_
