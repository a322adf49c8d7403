// TopicRisk: the records that a change can reach in one topic, and their count from the answers of
// the partitions' leaders. Pure.
#ifndef VARVE_SERVER_SERVICE_TOPIC_LOSS_H_
#define VARVE_SERVER_SERVICE_TOPIC_LOSS_H_

#include <optional>
#include <span>
#include <vector>

#include "server/api/peer_service.h"
#include "server/cluster/topic_defaults.h"
#include "server/cluster/topic_entry.h"
#include "varve/v1/topic.pb.h"

namespace varve::server {

// A record that a new age limit reaches so soon counts as lost. This catches a week that was given
// in seconds, and lets a limit of an hour pass on new records.
inline constexpr int64_t kLossHorizonMs = int64_t{15} * 60 * 1000;

struct TopicRisk {
  TopicRef topic;
  std::vector<PartitionId> partitions;
  std::vector<Shortening> shortenings;
  std::optional<Offset> before = {};  // of a trim: no record from this offset on is reached
  bool deletes_topic = false;         // That is a loss without any record.

  // What to ask the leaders. The items of each partition are adjacent.
  [[nodiscard]] std::vector<LookUpItem> Questions(WallTime now) const;
  [[nodiscard]] size_t question_count() const;
  // Both take the answers to these questions. The first returns nothing if nothing would be lost.
  [[nodiscard]] std::optional<v1::TopicLoss> CountLoss(std::span<const LookUpResult> answers) const;
  void AddTrims(std::span<const LookUpResult> answers, v1::PreviewTopicChangeReply* reply) const;
};

// For all partitions.
TopicRisk RiskOf(TopicRef topic, std::vector<Shortening> shortenings);

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_TOPIC_LOSS_H_
