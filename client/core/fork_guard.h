// Detects fork(). The child has none of the parent's threads, neither ours nor gRPC's.
#ifndef VARVE_CLIENT_CORE_FORK_GUARD_H_
#define VARVE_CLIENT_CORE_FORK_GUARD_H_

#include <cstdint>

#include "varve/status.h"

namespace varve::client {

// Differs between a process and its forked children. Cheap.
uint32_t ForkGeneration();

// The error for an object that was created before a fork and is used in the child.
Status InheritedThroughFork();

// Counts as one user of gRPC's process-wide state for as long as it exists.
class GrpcUse {
 public:
  GrpcUse();
  GrpcUse(const GrpcUse&) = delete;
  GrpcUse& operator=(const GrpcUse&) = delete;
  ~GrpcUse();

  // Fails if gRPC cannot work because of a fork, as when a GrpcUse existed at that time.
  static Status CheckUsable();
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_FORK_GUARD_H_
