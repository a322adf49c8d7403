#include "server/mirror/source_watch.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "server/cluster/catalogue.h"
#include "server/mirror/partition_copy.h"

namespace varve::server::mirror {
namespace {

// Whether the topic here is a copy of the source's, by this mirror or by another one.
bool HasCopy(const MirrorScope& scope, const std::string& name, const SourceMetadata& metadata) {
  const TopicRef topic = scope.local.catalogue().Find(name);
  if (topic == nullptr || topic->mirror == nullptr) return false;
  const MirrorRef mirror = scope.local.catalogue().FindMirror(topic->mirror->mirror());
  return mirror != nullptr && mirror->source_cluster_id() == metadata.cluster_id;
}

// `end` is that of one of the topic's partitions at the source.
std::optional<Problem> CompareWithPromotion(const TopicEntry& topic, uint32_t partition, Offset end,
                                            bool recreated) {
  const int64_t copied = PromotedEndOf(topic, partition);
  if (copied < 0)
    return Warning(kNotChecked,
                   StrCat("whether the source has later records: partition ", partition,
                          " had no leader here at the promotion"),
                   topic.name);
  // A forgotten producer may have created the topic again, after it was deleted at the source.
  if (end > Offset{0} && (recreated || end < Offset(copied)))
    return Warning(kSourceWritten,
                   StrCat("the source has replaced the log of partition ", partition,
                          ", and the new one reaches offset ", end),
                   topic.name);
  if (end <= Offset(copied)) return std::nullopt;
  return Warning(kSourceWritten,
                 StrCat("partition ", partition, " was promoted at offset ", copied,
                        ", and reaches ", end, " at the source"),
                 topic.name);
}

// Clients write only in the terms of the new history, so a copy ends where these begin. Returns
// whether every partition has answered. An end is -1 if the log no longer shows it.
Async<bool> FindEndsOfCopies(LocalCluster& local, const std::vector<TopicRef>& topics,
                             std::map<GroupId, int64_t>* ends) {
  std::vector<LookUpItem> items;
  size_t wanted = 0;
  for (const TopicRef& topic : topics) {
    const Term first(topic->mirror->first_term());
    if (first == Term{}) continue;
    wanted += topic->partitions.size();
    for (const PartitionPlacement& partition : topic->partitions)
      if (const auto leader = local.view().LeaderOf(partition.group);
          leader && leader->term >= first && !ends->contains(partition.group))
        items.push_back({partition.group, Offset(INT64_MAX), first - 1});
  }
  const auto found = co_await local.LookUp(items);
  for (size_t i = 0; found.ok() && i < items.size(); ++i) {
    const LookUpResult& one = (*found)[i];
    if (!one.status.ok() || one.offset > one.bounds.high_watermark) continue;
    const bool trimmed = one.offset > Offset{0} && one.offset <= one.bounds.log_start;
    (*ends)[items[i].group] = trimmed ? -1 : one.offset.value();
  }
  co_return ends->size() == wanted;
}

}  // namespace

int64_t PromotedEndOf(const TopicEntry& topic, uint32_t partition) {
  const auto& ends = topic.mirror->promoted_ends();
  return std::cmp_less(partition, ends.size()) ? ends[static_cast<int>(partition)] : 0;
}

std::vector<SourceRoute> RoutesOf(const std::vector<TopicRef>& topics,
                                  const SourceMetadata& metadata) {
  std::vector<SourceRoute> routes;
  for (const TopicRef& topic : topics)
    if (const auto at = metadata.topics.find(topic->name); at != metadata.topics.end())
      routes.insert(routes.end(), at->second.partitions.begin(), at->second.partitions.end());
  return routes;
}

Problem Unwatched(const absl::Status& why) {
  return Warning(kNotChecked, StrCat("whether the source has later records: ", MessageOf(why)));
}

Async<SourceOffsets> WatchSource(MirrorScope& scope, MirrorRef mirror,
                                 const SourceMetadata& metadata, Problems* problems) {
  const std::vector<TopicRef> topics = scope.local.TopicsOf(scope.spec.name());
  std::vector<SourceRoute> routes;
  for (const auto& [name, topic] : metadata.topics)
    if (mirror->promoted() && scope.Selects(name) && !HasCopy(scope, name, metadata))
      routes.insert(routes.end(), topic.partitions.begin(), topic.partitions.end());
  for (const SourceRoute& route : RoutesOf(topics, metadata)) routes.push_back(route);
  SourceOffsets ends =
      co_await scope.source.ListOffsets(routes, SourceClient::Bound::kHighWatermark);
  std::set<std::string> named;
  std::vector<TopicRef> passed;
  for (const SourceRoute& route : routes) {
    const auto& [name, partition] = route.name;
    const TopicRef topic = scope.local.catalogue().Find(name);
    const bool owned = topic != nullptr && scope.Owns(*topic);
    const auto end = ends.offsets.find(route.name);
    if (owned && topic->mirrored) continue;
    std::optional<Problem> problem;
    if (end == ends.offsets.end()) {
      problem = Unwatched(ends.status);
    } else if (owned) {
      const std::optional<Problem> other = CheckSameTopic(*topic, metadata);
      problem = CompareWithPromotion(*topic, partition, end->second,
                                     other && other->code == kSourceRecreated);
      if (problem && named.insert(name).second) passed.push_back(topic);
    } else if (end->second > Offset{0} && named.insert(name).second) {
      problem =
          Warning(kSourceWritten, "the topic was written at the source, and has no copy here");
    }
    if (problem) problems->emplace_back(*std::move(problem)).topic = name;
  }
  // The promotion does this too, but a partition may have had no leader then.
  co_await CorrectPromotedEnds(scope.local, passed, 0);
  co_return ends;
}

Job CorrectPromotedEnds(LocalCluster& local, std::vector<TopicRef> topics, Nanos patience) {
  const MonoTime give_up = local.Now() + patience;
  std::map<GroupId, int64_t> ends;
  for (;;) {
    const bool complete = co_await FindEndsOfCopies(local, topics, &ends);
    if (complete || local.Now() >= give_up) break;
    co_await Sleep(local.runtime(), 50 * kMillisecond);
  }
  const auto raise = [ends](const TopicEntry& topic, stored::TopicMirror& mirror) {
    for (int i = 0; i < mirror.promoted_ends_size(); ++i)
      if (const auto end = ends.find(topic.partitions[i].group); end != ends.end())
        mirror.set_promoted_ends(i, std::max(mirror.promoted_ends(i), end->second));
    return true;
  };
  std::erase_if(topics, [&](const TopicRef& topic) {
    stored::TopicMirror raised = *topic->mirror;
    raise(*topic, raised);
    return std::ranges::equal(raised.promoted_ends(), topic->mirror->promoted_ends());
  });
  const LocalCluster::TopicEdit edit = raise;
  // The next look at the source repeats an edit that fails.
  const absl::Status edited = co_await local.EditTopics(topics, edit);
  edited.IgnoreError();
}

}  // namespace varve::server::mirror
