#include "server/object_storage/backup/restore/restored_mirrors.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "server/cluster/new_history.h"
#include "varve/state/v1/mirror.pb.h"

namespace varve::server {
namespace {

Offset EndInPoint(const TopicEntry& topic, size_t partition, const Manifest& point) {
  const stored::LogImage* image = FindImage(point, topic.partitions[partition].group);
  if (image == nullptr) return Offset{};
  int64_t end = image->cut().start_offset();
  for (const stored::LogExtent& extent : image->extents())
    end = std::max<int64_t>(end, extent.next_offset());
  return Offset(end);
}

bool EndsBeforeClientOffsets(const TopicEntry& topic, size_t partition, const Manifest& point) {
  const auto& firsts = topic.mirror->first_client_offsets();
  return std::cmp_less(partition, firsts.size()) &&
         EndInPoint(topic, partition, point) < Offset(firsts[static_cast<int>(partition)]);
}

}  // namespace

int64_t WithPendingGap(int64_t gap, const TopicEntry& topic, const Manifest& point) {
  if (gap == 0 || topic.mirror == nullptr || topic.mirror->offset_gap() == 0) return gap;
  bool pending = topic.mirrored;
  for (size_t i = 0; !pending && i < topic.partitions.size(); ++i)
    pending = EndsBeforeClientOffsets(topic, i, point);
  return pending ? gap + topic.mirror->offset_gap() : gap;
}

void RecordPendingGap(int64_t gap, const Manifest& point, TopicEntry* topic) {
  if (topic->mirror == nullptr) return;
  auto mirror = std::make_shared<stored::TopicMirror>(*topic->mirror);
  if (topic->mirrored) {
    mirror->set_offset_gap(WithPendingGap(gap, *topic, point));
    mirror->clear_first_client_offsets();
  }
  for (size_t i = 0; i < topic->partitions.size(); ++i) {
    if (topic->mirrored) {
      // The promotion keeps this offset if the partition then has no leader to tell a later end.
      PlaceGapAfter(EndInPoint(*topic, i, point), i, mirror.get());
    } else if (EndsBeforeClientOffsets(*topic, i, point)) {
      mirror->set_first_client_offsets(static_cast<int>(i), 0);
    }
  }
  topic->mirror = std::move(mirror);
}

}  // namespace varve::server
