#include "server/listeners/kafka/mirror/source_watch.h"

#include <algorithm>
#include <set>

#include "server/listeners/kafka/mirror/copier.h"
#include "server/listeners/kafka/mirror/hidden_names.h"
#include "server/listeners/kafka/mirror/partition_copy.h"

namespace varve::server::mirror {
namespace {

// `end` is that of one of the topic's partitions at the source.
std::optional<Problem> CompareWithPromotion(const TopicEntry& topic, uint32_t partition, Offset end,
                                            bool recreated) {
  const auto& promoted = topic.mirror->promoted_ends();
  const auto number = static_cast<int>(partition);
  const int64_t copied = number >= 0 && number < promoted.size() ? promoted[number] : 0;
  if (copied < 0)
    return Problem{kNotChecked,
                   StrCat("whether the source has later records: partition ", number,
                          " had no leader here at the promotion"),
                   topic.name, false};
  // A forgotten producer may have created the topic again, after it was deleted at the source.
  if (end > Offset{0} && (recreated || end < Offset(copied)))
    return Problem{kSourceWritten,
                   StrCat("the source has replaced the log of partition ", number,
                          ", and the new one reaches offset ", end),
                   topic.name, false};
  if (end <= Offset(copied)) return std::nullopt;
  return Problem{kSourceWritten,
                 StrCat("partition ", number, " was promoted at offset ", copied, ", and reaches ",
                        end, " at the source"),
                 topic.name, false};
}

}  // namespace

std::vector<SourceRoute> RoutesOf(const std::vector<TopicRef>& topics,
                                  const SourceMetadata& metadata) {
  std::vector<SourceRoute> routes;
  for (const TopicRef& topic : topics)
    if (const auto at = metadata.topics.find(topic->name); at != metadata.topics.end())
      routes.insert(routes.end(), at->second.partitions.begin(), at->second.partitions.end());
  return routes;
}

Problem Unwatched(const absl::Status& why) {
  return {kNotChecked, StrCat("whether the source has later records: ", MessageOf(why)), {}, false};
}

Async<SourceOffsets> WatchSource(MirrorScope& scope, MirrorRef mirror,
                                 const SourceMetadata& metadata, Problems* problems) {
  const std::vector<TopicRef> topics = scope.local.TopicsOf(scope.spec.name());
  std::vector<SourceRoute> routes = RoutesOf(topics, metadata);
  std::set<std::string> absent;
  for (const auto& [name, topic] : metadata.topics) {
    if (!mirror->promoted() || !scope.Selects(name) ||
        scope.local.catalogue().Find(name) != nullptr)
      continue;
    absent.insert(name);
    routes.insert(routes.end(), topic.partitions.begin(), topic.partitions.end());
  }
  SourceOffsets ends =
      co_await scope.source.ListOffsets(routes, SourceClient::Bound::kHighWatermark);
  const bool watches = mirror->promoted() || !mirror->promoted_topics().empty();
  if (!ends.status.ok() && watches) problems->push_back(Unwatched(ends.status));
  for (const auto& [name, end] : ends.offsets)
    if (end > Offset{0} && absent.erase(name.first) > 0)
      problems->push_back({kSourceWritten,
                           "the topic was written at the source, and does not exist here",
                           name.first, false});
  for (const TopicRef& topic : topics) {
    if (topic->mirrored) continue;
    const std::optional<Problem> other = CheckSameTopic(*topic, metadata);
    const bool recreated = other && other->code == kSourceRecreated;
    for (auto at = ends.offsets.lower_bound({topic->name, 0});
         at != ends.offsets.end() && at->first.first == topic->name; ++at)
      if (auto problem = CompareWithPromotion(*topic, at->first.second, at->second, recreated))
        problems->push_back(*std::move(problem));
  }
  co_return ends;
}

Async<Problems> FindRecordsLeftBehind(MirrorScope& scope, MirrorRef mirror) {
  Problems problems;
  const std::optional<std::vector<std::string>> all;
  const absl::StatusOr<SourceMetadata> metadata = co_await scope.source.Metadata(all);
  if (!metadata.ok()) {
    problems.push_back(Unwatched(metadata.status()));
  } else if (const auto other = CheckSameCluster(mirror->source_cluster_id(), *metadata)) {
    problems.push_back(Unwatched(MakeErrorText(Reason::MIRROR_REFUSED, other->message)));
  } else {
    co_await WatchSource(scope, mirror, *metadata, &problems);
    const HiddenNames hidden = co_await FindHiddenNames(scope);
    problems.insert(problems.end(), hidden.problems.begin(), hidden.problems.end());
  }
  std::stable_partition(problems.begin(), problems.end(),
                        [](const Problem& one) { return one.code == kSourceWritten; });
  co_return problems;
}

}  // namespace varve::server::mirror
