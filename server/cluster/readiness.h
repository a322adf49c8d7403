// Readiness: decides whether a broker's copy of the metadata is current enough to serve clients.
#ifndef VARVE_SERVER_CLUSTER_READINESS_H_
#define VARVE_SERVER_CLUSTER_READINESS_H_

#include <cstdint>
#include <deque>

#include "absl/functional/function_ref.h"
#include "common/base/types.h"
#include "common/env/clock.h"
#include "common/log/config.h"

namespace varve::server {

enum class PeerContact : uint8_t {
  kConnected,  // Heartbeats pass in both directions. A broker is connected to itself.
  kStopped,    // Its host refuses connections, and that is taken for a stopped process.
  kSilent,     // It may be down, or it may be working behind a broken network.
};

// Whether a controller may be working out of this broker's reach: the silent brokers hold a
// majority of the voters, and are at least as many as the connected ones. Dead hosts look the same
// as a broken network, and the second condition keeps a few of them from stopping a large cluster.
// `members` is the configuration of the metadata log, which includes every broker.
[[nodiscard]] bool IsCutOff(const Configuration& members,
                            absl::FunctionRef<PeerContact(NodeId)> contact);

// A pure state machine, which stores nothing and is confined to one thread. It measures time by
// counting observations, so a process that was frozen or a machine that slept is not suspended for
// the time that it missed.
class Readiness {
 public:
  static constexpr Nanos kInterval = 250 * kMillisecond;
  static constexpr Nanos kPatience = 10 * kSecond;
  // The copy that a broker starts with may be of any age. This is shorter than the time for which
  // a starting broker waits for a controller, so one that starts while cut off never serves.
  static constexpr Nanos kPatienceAtStart = 3 * kSecond;

  enum class State : uint8_t { kCurrent, kCutOff, kBehind };

  struct Observation {
    bool cut_off = false;
    Index applied;  // of this broker's metadata
    // The highest committed index that a broker with a controller reports; 0 if there is none.
    Index newest;
  };

  // Call it every kInterval.
  State Update(const Observation& seen);

 private:
  struct Missing {
    Index index;
    Nanos due = 0;
  };

  [[nodiscard]] bool IsOverdue(size_t position) const;

  State state_ = State::kCurrent;
  Nanos now_ = 0;
  Nanos contact_due_ = kPatienceAtStart;
  std::deque<Missing> missing_;  // committed entries that are not applied here, oldest first
};

// The reason that clients and operators are given, which has static storage. Null for kCurrent.
[[nodiscard]] const char* SuspensionReason(Readiness::State state);

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_READINESS_H_
