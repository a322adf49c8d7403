#include "client/core/fork_guard.h"

#include <pthread.h>

#include <atomic>

#include "client/core/status_mapping.h"

namespace varve::client {
namespace {

std::atomic<uint32_t> fork_generation{0};
std::atomic<int> grpc_users{0};
std::atomic<bool> grpc_inherited{false};

void OnForkInChild() {
  ++fork_generation;
  if (grpc_users > 0) grpc_inherited = true;
}

Status ForkError(const char* cause) {
  return WithAdvice(Error(Reason::INVALID_REQUEST, cause),
                    "Fork before the first Client is created or after the last one is destroyed, "
                    "or call exec in the child.");
}

}  // namespace

uint32_t ForkGeneration() {
  [[maybe_unused]] static const int registered = pthread_atfork(nullptr, nullptr, OnForkInChild);
  return fork_generation.load(std::memory_order_relaxed);
}

Status InheritedThroughFork() {
  return ForkError("the Client was created before a fork, and only the parent process can use it");
}

GrpcUse::GrpcUse() { ++grpc_users; }
GrpcUse::~GrpcUse() { --grpc_users; }

Status GrpcUse::CheckUsable() {
  if (!grpc_inherited) return {};
  return ForkError(
      "this process was forked while its parent had a connected Client, and gRPC does not work "
      "after such a fork");
}

}  // namespace varve::client
