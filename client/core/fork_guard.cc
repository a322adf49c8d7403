#include "client/core/fork_guard.h"

#include <grpcpp/version_info.h>
#include <pthread.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>
#include <string_view>
#include <thread>

#include "client/core/status_mapping.h"

namespace varve::client {
namespace {

// gRPC shuts down on threads of its own after its last use, usually within 50 ms.
constexpr std::chrono::seconds kLongestGrpcShutdown{2};
constexpr std::chrono::milliseconds kGrpcShutdownCheck{5};
// gRPC has no call that tells whether it runs. Linux cuts a thread's name to 15 characters.
constexpr std::string_view kGrpcThreadPrefixes[] = {
    "grpc_", "event_engine", "lifeguard", "timer_manager", "default-executo", "resolver-execut"};

std::atomic<uint32_t> fork_generation{0};
std::atomic<int> grpc_users{0};
std::atomic<std::chrono::steady_clock::time_point> last_grpc_use;  // its end; zero before the first
// Why gRPC cannot work in this process, and why it cannot in the child of the thread's fork.
std::atomic<const char*> fork_obstacle{nullptr};
thread_local const char* obstacle_of_child = nullptr;

bool IsGrpcRunning() {
  std::error_code error;
  for (std::filesystem::directory_iterator thread("/proc/self/task", error), end; thread != end;
       thread.increment(error)) {
    std::string name;
    std::ifstream(thread->path() / "comm") >> name;
    if (std::ranges::any_of(kGrpcThreadPrefixes, [&](auto each) { return name.starts_with(each); }))
      return true;
  }
  return false;
}

// Early releases never close their epoll descriptor, so its heirs take each other's events.
bool GrpcKeepsItsPoller() {
  const char* const strategy = std::getenv("GRPC_POLL_STRATEGY");
  return GRPC_CPP_VERSION_MINOR < 60 &&
         (strategy == nullptr || std::string_view(strategy) != "poll");
}

// A fork during gRPC's shutdown can hang or abort the child, so this waits for its end.
const char* FindObstacleOfChild() {
  if (grpc_users > 0)
    return "this process was forked while its parent had a connected Client, and gRPC does not "
           "work after such a fork";
  const auto used = last_grpc_use.load();
  if (used == std::chrono::steady_clock::time_point()) return nullptr;
  if (GrpcKeepsItsPoller())
    return "this process was forked after a Client had been used, and gRPC below 1.60 can hang "
           "after that unless the environment has GRPC_POLL_STRATEGY=poll";
  while (IsGrpcRunning()) {
    if (std::chrono::steady_clock::now() - used > kLongestGrpcShutdown)
      return "this process was forked while gRPC was still running in its parent";
    std::this_thread::sleep_for(kGrpcShutdownCheck);
  }
  return nullptr;
}

void BeforeFork() { obstacle_of_child = FindObstacleOfChild(); }

void OnForkInChild() {
  ++fork_generation;
  if (obstacle_of_child != nullptr) fork_obstacle = obstacle_of_child;
}

Status ForkError(const char* cause) {
  return WithAdvice(Error(Reason::INVALID_REQUEST, cause),
                    "Fork before the first Client is created, or call exec in the child.");
}

}  // namespace

uint32_t ForkGeneration() {
  [[maybe_unused]] static const int registered = pthread_atfork(BeforeFork, nullptr, OnForkInChild);
  return fork_generation.load(std::memory_order_relaxed);
}

Status InheritedThroughFork() {
  return ForkError("the Client was created before a fork, and only the parent process can use it");
}

GrpcUse::GrpcUse() { ++grpc_users; }
GrpcUse::~GrpcUse() {
  last_grpc_use = std::chrono::steady_clock::now();
  --grpc_users;
}

Status GrpcUse::CheckUsable() {
  const char* const obstacle = fork_obstacle;
  return obstacle == nullptr ? Status() : ForkError(obstacle);
}

}  // namespace varve::client
