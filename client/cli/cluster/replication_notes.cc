#include "client/cli/cluster/replication_notes.h"

#include <algorithm>
#include <set>

#include "absl/strings/numbers.h"
#include "common/base/condition.h"
#include "common/base/strings.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

// 'topic "a" has', or 'topics "a", "b" and 7 more have'.
std::string TopicsHaveText(const std::vector<std::string>& names) {
  constexpr size_t kNamed = 5;
  std::string text = names.size() == 1 ? "topic " : "topics ";
  for (size_t i = 0; i < std::min(names.size(), kNamed); ++i)
    text += (i == 0 ? "" : ", ") + QuoteText(names[i]);
  if (names.size() > kNamed) text += StrCat(" and ", names.size() - kNamed, " more");
  return text + (names.size() == 1 ? " has" : " have");
}

}  // namespace

size_t MinInsyncOf(const TopicDescription& topic) {
  const auto at =
      std::ranges::find(topic.named_settings, "min.insync.replicas", &TopicSetting::name);
  size_t value = 0;
  return at != topic.named_settings.end() && absl::SimpleAtoi(at->value, &value) ? value : 1;
}

std::vector<std::string> ReplicationNotes(const ClusterStatus& cluster,
                                          const std::vector<TopicDescription>& topics) {
  if (cluster.brokers.size() < kTolerantReplicas) return {};
  std::set<std::string> reported;
  for (const Condition& condition : cluster.conditions) {
    const auto code = ConditionNamed(condition.code);
    if (code == ConditionCode::kSingleReplica || code == ConditionCode::kTwoReplicas ||
        code == ConditionCode::kBelowDefaultReplication)
      reported.insert(condition.topic);
  }
  std::vector<std::string> single, strict, notes;
  for (const TopicDescription& topic : topics) {
    if (reported.contains(topic.name) || MinInsyncOf(topic) < topic.replication_factor) continue;
    (topic.replication_factor == 1 ? single : strict).push_back(topic.name);
  }
  if (!single.empty())
    notes.push_back(TopicsHaveText(single) +
                    " one replica, so a partition is unavailable while its broker is down, and is "
                    "lost with that broker's disk");
  if (!strict.empty())
    notes.push_back(TopicsHaveText(strict) +
                    " a min.insync.replicas that requires every replica, so writes fail while any "
                    "of them is down");
  return notes;
}

std::optional<std::string> UnknownMachinesNote(const ClusterStatus& cluster) {
  constexpr uint32_t kLevelOfMachines = 12;
  // A broker without a controller may not know the level yet.
  if (cluster.controller_node == 0 || cluster.feature_level >= kLevelOfMachines ||
      cluster.brokers.size() < kTolerantReplicas)
    return std::nullopt;
  return StrCat("at feature level ", cluster.feature_level,
                ", doctor cannot tell whether brokers share a machine; it can after 'varve cluster "
                "finalize-upgrade'");
}

}  // namespace varve::cli
