// ReplicaSyncProbe: tells a rolling restart whether this broker's partitions are fully replicated.
#ifndef VARVE_SERVER_PROCESS_REPLICA_SYNC_PROBE_H_
#define VARVE_SERVER_PROCESS_REPLICA_SYNC_PROBE_H_

#include <memory>
#include <string>

namespace varve::server {

class Broker;

// Thread-safe. Callers need no login, so the shards check their replicas at most once a second, and
// the answer names no topic.
class ReplicaSyncProbe {
 public:
  enum class Question {
    kInSync,    // Are all replicas of the partitions that this broker leads in sync now?
    kCaughtUp,  // Have this broker's own replicas caught up once? See CatchUpCheck.
  };
  explicit ReplicaSyncProbe(Question question);
  ~ReplicaSyncProbe() { Reset(); }

  // Returns an empty string if the answer is yes. Blocks for at most half a second.
  std::string FindProblem(Broker& broker);
  // Call while the broker does not serve. Its replicas must then catch up again.
  void Reset();

 private:
  struct State;
  const Question question_;
  const std::shared_ptr<State> state_;  // shared with the shards, which may answer late
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_REPLICA_SYNC_PROBE_H_
