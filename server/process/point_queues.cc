#include "server/process/point_queues.h"

#include <algorithm>
#include <map>
#include <tuple>
#include <utility>

#include "common/base/error.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/cluster/internal_topics.h"
#include "server/queues/core/stored_keys.h"
#include "varve/state/v1/queue_store.pb.h"

namespace varve::server {
namespace {

bool DescribesQueue(std::string_view key) {
  const auto kind = static_cast<queues::KeyKind>(key.empty() ? '\0' : key.front());
  return kind == queues::KeyKind::kDefinition || kind == queues::KeyKind::kProgress ||
         kind == queues::KeyKind::kTaken;
}

bool CountStoredMessages(queues::KeyKind kind, const std::string& value, QueueInPoint* queue) {
  if (kind == queues::KeyKind::kTaken) {
    stored::QueueTakenValue taken;
    if (!taken.ParseFromString(value)) return false;
    queue->messages += static_cast<uint64_t>(taken.entries_size());
    for (const auto& entry : taken.entries()) queue->bytes += entry.size();
    return true;
  }
  stored::QueueProgressValue progress;
  if (!progress.ParseFromString(value)) return false;
  queue->messages += progress.delayed().count();
  queue->bytes += progress.delayed().stored_bytes();
  for (const stored::QueueLaneProgress& lane : progress.lanes()) {
    queue->messages += lane.next() - lane.head();
    queue->bytes += lane.stored_bytes();
  }
  return true;
}

}  // namespace

PointQueues::PointQueues(AsyncStore store, const Manifest& point)
    : jobs_(store.home(), PartitionNames(point)) {
  for (uint32_t i = 0; i < kQueuesPartitions; ++i) {
    const stored::LogImage* image = FindImage(point, kFirstQueuesPartition + i);
    if (image == nullptr) continue;
    bytes_ += ImageBytes(*image);
    jobs_.Add(kFirstQueuesPartition + i, [this, store, generation = NameOf(point).generation,
                                          image] { return Read(store, generation, *image); });
  }
}

AsyncOr<std::vector<QueueInPoint>> PointQueues::Run() {
  VARVE_CO_RETURN_IF_ERROR(co_await jobs_.Run());
  co_return Queues();
}

AsyncStatus PointQueues::Read(AsyncStore store, DirectoryId generation,
                              const stored::LogImage& image) {
  ImageReader reader(store, generation, image);
  const auto apply = [this](const std::vector<Entry>& entries) {
    return ApplyKeyedEntries(entries, &values_, DescribesQueue);
  };
  co_return co_await reader.ReadEach(apply);
}

// The definitions sort before the other records.
absl::StatusOr<std::vector<QueueInPoint>> PointQueues::Queues() const {
  absl::Status unparsed = MakeError(Reason::DATA_LOSS, "a record of @queues does not parse");
  std::map<uint64_t, QueueInPoint> by_id;
  for (const auto& [key, value] : values_) {
    const auto kind = static_cast<queues::KeyKind>(key.front());
    const uint64_t id = queues::NumberAt(key, 1);
    if (kind == queues::KeyKind::kDefinition) {
      stored::QueueDefinitionValue defined;
      if (!defined.ParseFromString(value)) return unparsed;
      const std::string& name = defined.definition().name();
      if (!defined.has_deleted_ms())
        by_id[id] = {std::string(queues::VirtualHostNameOf(name)),
                     std::string(queues::PlainName(name))};
    } else if (const auto queue = by_id.find(id); queue != by_id.end()) {
      if (!CountStoredMessages(kind, value, &queue->second)) return unparsed;
    }
  }
  std::vector<QueueInPoint> all;
  all.reserve(by_id.size());
  for (auto& [id, queue] : by_id) all.push_back(std::move(queue));
  std::ranges::sort(all, [](const QueueInPoint& a, const QueueInPoint& b) {
    return std::tie(a.virtual_host, a.name) < std::tie(b.virtual_host, b.name);
  });
  return all;
}

}  // namespace varve::server
