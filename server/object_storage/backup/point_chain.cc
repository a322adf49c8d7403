#include "server/object_storage/backup/point_chain.h"

#include <algorithm>
#include <utility>

namespace varve::server {

PointChain::PointChain(Manifest newest) : head_(std::move(newest)) { ResetImages(); }

void PointChain::ResetImages() {
  images_.clear();
  for (const stored::LogImage& image : head_.logs())
    images_.emplace(GroupId(image.cut().group_id()), image);
}

std::set<GroupId> PointChain::DistrustPacks(const std::set<std::string>& packs) {
  std::set<GroupId> groups;
  for (const stored::LogImage& image : head_.logs()) {
    PackSizes needed;
    AddPacksOf(NameOf(head_).generation, image, &needed);
    if (std::ranges::any_of(needed, [&](const auto& pack) { return packs.contains(pack.first); }))
      groups.emplace(image.cut().group_id());
  }
  distrusted_.insert(groups.begin(), groups.end());
  return groups;
}

PackSizes PointChain::PacksInUse(const DirectoryId& generation) const {
  PackSizes packs = PacksOf(head_);
  for (const auto& [group, image] : images_) AddPacksOf(generation, image, &packs);
  return packs;
}

LogImages& PointChain::BeginRound() {
  for (const GroupId group : std::exchange(distrusted_, {})) images_.erase(group);
  return images_;
}

// A log with a gap keeps the image of the head, since an unfinished one may not be restorable.
void PointChain::AddLogs(const RoundResult& result, Manifest* next) const {
  for (const auto& [group, name] : PartitionNames(*next)) {
    const auto gap = result.gaps.find(group);
    const auto image = images_.find(group);
    const auto note_stale = [next, id = group, &shown = name](const std::string& cause) {
      stored::StalePartition& stale = *next->add_stale();
      stale.set_group_id(id.value());
      stale.set_name(shown);
      stale.set_cause(cause);
      return &stale;
    };
    if (gap == result.gaps.end() && image != images_.end()) {
      *next->add_logs() = image->second;
      if (result.lacking.contains(group))
        note_stale(result.lacking.at(group))->set_awaits_copy(result.awaiting_copy.contains(group));
      continue;
    }
    note_stale(gap != result.gaps.end() ? gap->second : "it was not uploaded");
    if (const stored::LogImage* earlier = FindImage(head_, group)) *next->add_logs() = *earlier;
  }
}

void PointChain::AddDeletedTopics(WallTime horizon, Manifest* next) const {
  for (const stored::DeletedTopic& topic : head_.deleted())
    if (WallTime(topic.last_point_ms()) >= horizon) *next->add_deleted() = topic;
  const std::map<GroupId, std::string> present = PartitionNames(*next);
  for (const stored::ManifestTopic& topic : head_.topics()) {
    if (topic.group_ids().empty() || present.contains(GroupId(topic.group_ids(0)))) continue;
    stored::DeletedTopic& deleted = *next->add_deleted();
    deleted.set_name(topic.name());
    deleted.set_last_point_ms(head_.time_ms());
  }
}

void PointChain::Advance(Manifest header, const RoundResult& result, WallTime horizon) {
  Manifest next = std::move(header);
  // A point's time is also its name.
  const bool repeats = result.time.value() == head_.time_ms();
  next.set_time_ms(result.time.value() + (repeats ? 1 : 0));
  for (const TopicRef& topic : result.topics) {
    stored::ManifestTopic& added = *next.add_topics();
    added.set_name(topic->name);
    for (const PartitionPlacement& placement : topic->partitions)
      added.add_group_ids(placement.group.value());
  }
  AddLogs(result, &next);
  AddDeletedTopics(horizon, &next);
  // The point's own time stands in for earlier manifests that lack the value or are damaged.
  int64_t newest_upload_ms = std::max(head_.newest_upload_ms(), next.time_ms());
  for (const stored::LogImage& image : next.logs())
    newest_upload_ms = std::max(newest_upload_ms, image.cut().newest_upload_ms());
  next.set_newest_upload_ms(newest_upload_ms);
  // A gap brings back the head's image, also one that was dropped as damaged.
  for (const auto& [group, cause] : result.gaps)
    if (!images_.contains(group)) Distrust(group);
  head_ = std::move(next);
  ResetImages();
}

}  // namespace varve::server
