#include "server/object_storage/backup/restore/queue_image.h"

#include <algorithm>

#include "common/base/error.h"
#include "common/base/murmur2.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/cluster/internal_topics.h"
#include "server/object_storage/backup/restore/point_source.h"
#include "server/partition/state_machine/keyed_log.h"
#include "server/queues/core/chunk.h"
#include "server/queues/core/message.h"
#include "server/queues/core/stored_keys.h"

namespace varve::server {
namespace {

using queues::BacklogKind;
using queues::KeyKind;

constexpr size_t kRestoredBatchBytes = size_t{1} << 20;
constexpr size_t kRestoredBatchMessages = 1000;
constexpr size_t kCachedQueueExtents = 4;

absl::Status BadQueueRecord() {
  return MakeError(Reason::DATA_LOSS, "a record of the queue in the restore point does not parse");
}

absl::StatusOr<stored::QueueChunkIndex> IndexOfChunk(const std::string& key,
                                                     const std::string& value) {
  VARVE_ASSIGN_OR_RETURN(std::string kept, queues::StoredValueOf(key, value, Offset{}));
  return queues::ChunkIndexIn({key, std::move(kept)});
}

absl::StatusOr<stored::QueuePublish> PublishOf(std::string_view chunk,
                                               const queues::MessageRef& ref) {
  stored::QueueMessage message;
  if (uint64_t{ref.position} + ref.size > chunk.size() ||
      !message.ParseFromArray(chunk.data() + ref.position, static_cast<int>(ref.size)))
    return BadQueueRecord();
  VARVE_ASSIGN_OR_RETURN(stored::QueuePublish publish,
                         queues::MakePublish(message, queues::PublishOrigin::kBroker));
  publish.set_held(message.has_hold());
  return publish;
}

}  // namespace

AsyncStatus QueueImage::Open(std::string virtual_host, std::string queue) {
  if (virtual_host.empty()) virtual_host = queues::kDefaultVirtualHost;
  VARVE_CO_RETURN_IF_ERROR(co_await FindDefinition(virtual_host, queue));
  KeyedValues values;
  int extent = 0;
  const auto note = [&](const std::vector<Entry>& entries) {
    return NoteKeys(entries, extent++, &values);
  };
  VARVE_CO_RETURN_IF_ERROR(co_await Scan(group_, note));
  VARVE_CO_RETURN_IF_ERROR(ReadProgress(values));
  VARVE_CO_ASSIGN_OR_RETURN(values, co_await ReadValues(kRoutesPartition, 'r'));
  for (const auto& [key, value] : values) {
    stored::RouteChange route;
    if (!route.ParseFromString(value)) co_return BadQueueRecord();
    if (route.binding().queue_id() == id_) bindings_.push_back(route.binding());
  }
  co_return absl::OkStatus();
}

AsyncStatus QueueImage::Scan(GroupId group, ImageReader::Take take) const {
  const stored::LogImage* image = FindImage(point_, group);
  if (image == nullptr) co_return absl::OkStatus();
  ImageReader reader(store_, NameOf(point_).generation, *image);
  co_return co_await reader.ReadEach(std::move(take));
}

AsyncOr<KeyedValues> QueueImage::ReadValues(GroupId group, char kind) const {
  KeyedValues values;
  const auto keeps = [kind](std::string_view key) { return key.starts_with(kind); };
  const auto apply = [&](const std::vector<Entry>& entries) {
    return ApplyKeyedEntries(entries, &values, keeps);
  };
  VARVE_CO_RETURN_IF_ERROR(co_await Scan(group, apply));
  co_return values;
}

// The partition of a queue depends on its stored name, which may include the id of a virtual host
// that no longer exists. The plain name gives the right partition at least for "/".
AsyncStatus QueueImage::FindDefinition(const std::string& virtual_host, const std::string& queue) {
  for (uint32_t tried = 0; tried < kQueuesPartitions; ++tried) {
    group_ = kFirstQueuesPartition +
             (PartitionForKey(queue, kQueuesPartitions) + tried) % kQueuesPartitions;
    VARVE_CO_ASSIGN_OR_RETURN(const KeyedValues values,
                              co_await ReadValues(group_, static_cast<char>(KeyKind::kDefinition)));
    for (const auto& [key, value] : values) {
      stored::QueueDefinitionValue defined;
      if (!defined.ParseFromString(value)) co_return BadQueueRecord();
      const std::string& name = defined.definition().name();
      if (defined.has_deleted_ms() || queues::PlainName(name) != queue ||
          queues::VirtualHostNameOf(name) != virtual_host)
        continue;
      id_ = queues::NumberAt(key, 1);
      definition_ = defined.definition();
      co_return absl::OkStatus();
    }
  }
  co_return WithAdvice(MakeError(Reason::UNKNOWN_QUEUE, "restore point ",
                                 FormatPointTime(WallTime(point_.time_ms())), " has no queue ",
                                 QuoteText(queue), " in virtual host ", QuoteText(virtual_host),
                                 "; name a point before its deletion with --point"),
                       kSeeBackupList);
}

absl::Status QueueImage::NoteKeys(const std::vector<Entry>& entries, int extent,
                                  KeyedValues* values) {
  const std::string backlog = queues::Key(KeyKind::kBacklog, id_);
  const std::string taken = queues::Key(KeyKind::kTaken, id_);
  const std::string progress = queues::Key(KeyKind::kProgress, id_);
  const std::string totals = queues::Key(KeyKind::kTotals);
  for (const Entry& entry : entries) {
    VARVE_ASSIGN_OR_RETURN(std::vector<KeyedChange> changes, DecodeKeyedEntry(entry));
    for (KeyedChange& change : changes) {
      const std::string& key = change.key;
      const bool shared = key.starts_with(static_cast<char>(KeyKind::kSharedChunk));
      if (!change.value) {
        chunks_.erase(key);
        values->erase(key);
      } else if (shared || (key.starts_with(backlog) && queues::IsChunkKey(key))) {
        chunks_[key] = extent;
      } else if (key.starts_with(taken) || key == progress || key == totals) {
        (*values)[key] = *std::move(change.value);
      }
    }
  }
  return absl::OkStatus();
}

absl::Status QueueImage::ReadProgress(const KeyedValues& values) {
  for (const auto& [key, value] : values) {
    stored::QueueTotalsValue totals;
    stored::QueueTakenValue taken;
    const auto kind = static_cast<KeyKind>(key.front());
    const bool parsed = kind == KeyKind::kTotals  ? totals.ParseFromString(value)
                        : kind == KeyKind::kTaken ? taken.ParseFromString(value)
                                                  : progress_.ParseFromString(value);
    if (!parsed) return BadQueueRecord();
    clock_ahead_ms_ += totals.clock().ahead_ms();
    for (const stored::QueueTakenValue::Entry& entry : taken.entries())
      taken_.insert(queues::NumberAt(key, 1 + queues::kKeyNumberBytes) - entry.before_last());
  }
  next_ = chunks_.begin();
  return absl::OkStatus();
}

bool QueueImage::IsInLane(uint64_t id) const {
  return std::ranges::any_of(progress_.lanes(), [id](const stored::QueueLaneProgress& lane) {
    return lane.head() <= id && id < lane.next();
  });
}

// A purge leaves chunks behind until they are swept.
bool QueueImage::MayHaveMessages(const std::string& key) const {
  const uint64_t number = queues::NumberAt(key, queues::kBacklogPrefixBytes);
  if (key.starts_with(queues::BacklogKey(id_, BacklogKind::kDelayed)))
    return number == progress_.delayed().generation();
  if (!key.starts_with(queues::BacklogKey(id_, BacklogKind::kChunk))) return false;
  const auto behind = taken_.upper_bound(number);
  return IsInLane(number) ||
         (behind != taken_.begin() && number - *std::prev(behind) < queues::kMaxChunkMessages);
}

AsyncOr<const std::string*> QueueImage::ReadChunk(std::string key) {
  const auto place = chunks_.find(key);
  if (place == chunks_.end()) co_return BadQueueRecord();
  const auto cached =
      std::ranges::find(extents_, place->second, &std::pair<int, KeyedValues>::first);
  if (cached != extents_.end()) {
    std::rotate(cached, std::next(cached), extents_.end());
  } else {
    VARVE_CO_RETURN_IF_ERROR(co_await ReadExtent(place->second));
  }
  const auto value = extents_.back().second.find(key);
  if (value == extents_.back().second.end()) co_return BadQueueRecord();
  co_return &value->second;
}

AsyncStatus QueueImage::ReadExtent(int number) {
  const stored::LogExtent& extent = FindImage(point_, group_)->extents(number);
  const DirectoryId generation = NameOf(point_).generation;
  VARVE_CO_ASSIGN_OR_RETURN(const SharedBytes bytes,
                            co_await ReadSlice(store_, generation, extent.slice()));
  VARVE_CO_ASSIGN_OR_RETURN(const std::vector<Entry> entries, DecodeExtent(group_, extent, bytes));
  if (extents_.size() == kCachedQueueExtents) extents_.pop_front();
  const auto is_chunk = [this](std::string_view key) { return chunks_.contains(std::string(key)); };
  co_return ApplyKeyedEntries(entries, &extents_.emplace_back(number, KeyedValues()).second,
                              is_chunk);
}

AsyncStatus QueueImage::AddMessages(const std::string& key) {
  VARVE_CO_ASSIGN_OR_RETURN(const std::string* chunk, co_await ReadChunk(key));
  VARVE_CO_ASSIGN_OR_RETURN(const stored::QueueChunkIndex index, IndexOfChunk(key, *chunk));
  const bool delayed = key.starts_with(queues::BacklogKey(id_, BacklogKind::kDelayed));
  std::vector<queues::MessageRef> messages;
  queues::ListMessages(index, queues::NumberAt(key, queues::kBacklogPrefixBytes), 0, &messages);
  std::erase_if(messages, [&](const queues::MessageRef& ref) {
    return !delayed && !IsInLane(ref.id) && !taken_.contains(ref.id);
  });
  if (index.shared() != 0 && !messages.empty()) {
    VARVE_CO_ASSIGN_OR_RETURN(
        chunk, co_await ReadChunk(queues::Key(KeyKind::kSharedChunk, index.shared())));
  }
  const auto due = static_cast<int64_t>(
      queues::NumberAt(key, queues::kBacklogPrefixBytes + queues::kKeyNumberBytes));
  for (const queues::MessageRef& ref : messages) {
    VARVE_CO_ASSIGN_OR_RETURN(batch_.emplace_back(), PublishOf(*chunk, ref));
    if (delayed)
      batch_.back().set_delay_ms(std::max<int64_t>(due - clock_ahead_ms_ - now_.value(), 0));
    batch_bytes_ += ref.size;
  }
  co_return absl::OkStatus();
}

AsyncOr<std::vector<stored::QueuePublish>> QueueImage::Next() {
  for (; next_ != chunks_.end() && batch_bytes_ < kRestoredBatchBytes &&
         batch_.size() < kRestoredBatchMessages;
       ++next_)
    if (MayHaveMessages(next_->first)) VARVE_CO_RETURN_IF_ERROR(co_await AddMessages(next_->first));
  batch_bytes_ = 0;
  co_return std::exchange(batch_, {});
}

}  // namespace varve::server
