// MirrorService: the methods of varve.v1.MirrorService, and what the broker reports of its mirrors.
#ifndef VARVE_SERVER_API_MIRROR_SERVICE_H_
#define VARVE_SERVER_API_MIRROR_SERVICE_H_

#include <cstdint>
#include <string>
#include <vector>

#include "server/api/broker_service.h"
#include "server/api/gate.h"

namespace varve::server {

// Of the partitions that this broker leads.
struct MirrorMetrics {
  std::string mirror;
  int64_t lag_ms = 0;
  int64_t lag_records = 0;
  uint64_t stopped_partitions = 0;
  uint64_t copied_bytes = 0;
};

struct MirrorHealth {
  std::vector<MirrorMetrics> mirrors;
  // The causes of the conditions of these names; empty if they do not hold.
  std::string stopped;
  std::string behind;
  std::string incomplete;
};

// Thread-safe. Answers come on any executor, never from within the call.
class MirrorService {
 public:
  virtual ~MirrorService() = default;
  // Takes and returns the method's serialized messages, because brokers pass them on as they are.
  virtual void Call(RequestContext context, Rpc rpc, std::string request,
                    Reply<std::string> reply) = 0;
  // As of a moment ago.
  [[nodiscard]] virtual MirrorHealth Health() const = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_MIRROR_SERVICE_H_
