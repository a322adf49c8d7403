#include "server/cluster/planned_restarts.h"

namespace varve::server {

void PlannedRestarts::NotePhase(NodeId node, ProcessPhase phase, MonoTime now) {
  Restart& restart = restarts_[node];
  const bool away = restart.stage == RestartStage::kAway;
  switch (phase) {
    case ProcessPhase::kStopping:
      // The time counts from the first announcement, so that a stop that hangs is reported.
      if (!away) restart = {RestartStage::kAway, now};
      break;
    case ProcessPhase::kStarting:
      if (!away) restart = {};
      break;
    case ProcessPhase::kRunning:
      if (!away) break;
      restart = now - restart.since < kGrace ? Restart{RestartStage::kReturned, now} : Restart{};
      break;
  }
}

void PlannedRestarts::NoteDown(NodeId node) {
  if (restarts_[node].stage != RestartStage::kAway) Forget(node);
}

RestartStage PlannedRestarts::StageOf(NodeId node, MonoTime now) const {
  const auto at = restarts_.find(node);
  if (at == restarts_.end() || now - at->second.since >= kGrace) return RestartStage::kNone;
  return at->second.stage;
}

}  // namespace varve::server
