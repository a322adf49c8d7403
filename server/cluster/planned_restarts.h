// PlannedRestarts: which peers have announced a clean stop, and how long that excuses them.
#ifndef VARVE_SERVER_CLUSTER_PLANNED_RESTARTS_H_
#define VARVE_SERVER_CLUSTER_PLANNED_RESTARTS_H_

#include <cstdint>
#include <map>

#include "common/base/types.h"
#include "common/env/clock.h"

namespace varve::server {

// Heartbeats carry these numbers. An earlier release sends none, and counts as running.
enum class ProcessPhase : uint8_t { kRunning = 0, kStarting = 1, kStopping = 2 };

enum class RestartStage : uint8_t {
  kNone,
  kAway,      // The broker has announced its stop, and is not ready again yet.
  kReturned,  // It is ready again, but its replicas may still be catching up.
};

// A pure state machine. Not thread-safe.
class PlannedRestarts {
 public:
  // Each stage lasts at most this long. The alert rules and the manual assume this value.
  static constexpr Nanos kGrace = 180 * kSecond;

  // Call it for every heartbeat.
  void NotePhase(NodeId node, ProcessPhase phase, MonoTime now);
  // Call it when the node's heartbeats stop.
  void NoteDown(NodeId node);
  void Forget(NodeId node) { restarts_.erase(node); }

  [[nodiscard]] RestartStage StageOf(NodeId node, MonoTime now) const;

 private:
  struct Restart {
    RestartStage stage = RestartStage::kNone;
    MonoTime since;
  };
  std::map<NodeId, Restart> restarts_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_PLANNED_RESTARTS_H_
