// MarkNote: what brokers tell each other of their data directories with every heartbeat, so that a
// restored image is found out (docs/internals/recovery.md, "Restored images";
// docs/internals/peer_protocol.md, "Durable positions").
#ifndef VARVE_SERVER_CLUSTER_MARK_NOTE_H_
#define VARVE_SERVER_CLUSTER_MARK_NOTE_H_

#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "server/api/feature_level.h"
#include "server/cluster/clock_history.h"
#include "server/cluster/planned_restarts.h"
#include "server/cluster/replica_lag.h"
#include "storage/restored_image.h"

namespace varve::server {

// What the receiver needs to judge its own readiness. The defaults stand for an older release.
struct ReadinessReport {
  bool hears_receiver = true;
  Index metadata;  // the sender's applied index; 0 while it knows no controller
  bool operator==(const ReadinessReport&) const = default;
};

struct MarkNote {
  storage::NodeMarks said;                         // of the sender's directory
  storage::PeerMark remembered;                    // of the receiver's; incomplete: nothing
  uint32_t max_feature_level = kBaseFeatureLevel;  // of the sender
  std::string peer_address = {};                   // of the sender; empty: it does not say
  LagReport lag = {};                              // in the groups that the sender leads
  uint32_t disk_latency_ms = 0;                    // of the sender; 0 from an older one
  std::optional<ClockReport> clock = {};           // older releases send none
  ReadinessReport readiness = {};                  // sent only with `clock`
  bool holds_upgrade = false;                      // likewise; the sender has upgrade.hold
  ProcessPhase phase = ProcessPhase::kRunning;     // likewise
};

std::string EncodeMarkNote(const MarkNote& note);
// DATA_LOSS for what is not one (hostile input is fine). The notes name no nodes: they are `from`
// and `to`.
absl::StatusOr<MarkNote> DecodeMarkNote(std::string_view bytes, NodeId from, NodeId to);

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_MARK_NOTE_H_
