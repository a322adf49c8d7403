#include "server/object_storage/backup/restore/queue_image.h"

#include <algorithm>

#include "common/base/error.h"
#include "common/base/murmur2.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/cluster/catalogue.h"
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

void QueueImage::Open(std::string virtual_host, std::string queue, ObjectStore::Done done) {
  virtual_host_ =
      virtual_host.empty() ? std::string(queues::kDefaultVirtualHost) : std::move(virtual_host);
  queue_ = std::move(queue);
  done_ = std::move(done);
  FindDefinition(0);
}

void QueueImage::Scan(GroupId group, ImageReader::Take take, Task next) {
  auto end =
      lifetime_.GuardOn(home_, [this, next = std::move(next)](const absl::Status& status) mutable {
        status.ok() ? next() : done_(status);
      });
  values_.clear();
  const stored::LogImage* image = FindImage(point_, group);
  if (image == nullptr) return end(absl::OkStatus());
  reader_.emplace(store_, home_, NameOf(point_).generation, *image)
      .ReadEach(std::move(take), std::move(end));
}

// The partition of a queue depends on its stored name, which may include the id of a virtual host
// that no longer exists. The plain name gives the right partition at least for "/".
void QueueImage::FindDefinition(uint32_t tried) {
  for (const auto& [key, value] : values_) {
    stored::QueueDefinitionValue defined;
    if (!defined.ParseFromString(value)) return done_(BadQueueRecord());
    const std::string& name = defined.definition().name();
    if (defined.has_deleted_ms() || queues::PlainName(name) != queue_ ||
        queues::VirtualHostNameOf(name) != virtual_host_)
      continue;
    id_ = queues::NumberAt(key, 1);
    definition_ = defined.definition();
    return ReadChunkKeys();
  }
  if (tried == kQueuesPartitions)
    return done_(
        WithAdvice(MakeError(Reason::UNKNOWN_QUEUE, "restore point ",
                             FormatPointTime(WallTime(point_.time_ms())), " has no queue ",
                             QuoteText(queue_), " in virtual host ", QuoteText(virtual_host_),
                             "; name a point before its deletion with --point"),
                   kSeeBackupList));
  group_ = kFirstQueuesPartition +
           (PartitionForKey(queue_, kQueuesPartitions) + tried) % kQueuesPartitions;
  const auto take = [this](const std::vector<Entry>& entries) {
    return ApplyKeyedEntries(entries, &values_, [](std::string_view key) {
      return key.starts_with(static_cast<char>(KeyKind::kDefinition));
    });
  };
  Scan(group_, take, [this, tried] { FindDefinition(tried + 1); });
}

void QueueImage::ReadChunkKeys() {
  const auto take = [this, extent = 0](const std::vector<Entry>& entries) mutable {
    return NoteKeys(entries, extent++);
  };
  Scan(group_, take, [this] {
    const absl::Status status = ReadProgress();
    status.ok() ? ReadBindings() : done_(status);
  });
}

absl::Status QueueImage::NoteKeys(const std::vector<Entry>& entries, int extent) {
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
        values_.erase(key);
      } else if (shared || (key.starts_with(backlog) && queues::IsChunkKey(key))) {
        chunks_[key] = extent;
      } else if (key.starts_with(taken) || key == progress || key == totals) {
        values_[key] = *std::move(change.value);
      }
    }
  }
  return absl::OkStatus();
}

absl::Status QueueImage::ReadProgress() {
  for (const auto& [key, value] : values_) {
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

void QueueImage::ReadBindings() {
  const auto take = [this](const std::vector<Entry>& entries) {
    return ApplyKeyedEntries(entries, &values_,
                             [](std::string_view key) { return key.starts_with('r'); });
  };
  Scan(kRoutesPartition, take, [this] {
    for (const auto& [key, value] : std::exchange(values_, {})) {
      stored::RouteChange route;
      if (!route.ParseFromString(value)) return done_(BadQueueRecord());
      if (route.binding().queue_id() == id_) bindings_.push_back(route.binding());
    }
    done_(absl::OkStatus());
  });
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

absl::StatusOr<const std::string*> QueueImage::FindChunk(const std::string& key) {
  const auto place = chunks_.find(key);
  if (place == chunks_.end()) return BadQueueRecord();
  wanted_ = place->second;
  const auto cached = std::ranges::find(extents_, wanted_, &std::pair<int, KeyedValues>::first);
  if (cached == extents_.end()) return nullptr;
  std::rotate(cached, std::next(cached), extents_.end());
  const auto value = extents_.back().second.find(key);
  if (value == extents_.back().second.end()) return BadQueueRecord();
  return &value->second;
}

absl::StatusOr<bool> QueueImage::AddMessages(const std::string& key) {
  VARVE_ASSIGN_OR_RETURN(const std::string* chunk, FindChunk(key));
  if (chunk == nullptr) return false;
  VARVE_ASSIGN_OR_RETURN(const stored::QueueChunkIndex index, IndexOfChunk(key, *chunk));
  const bool delayed = key.starts_with(queues::BacklogKey(id_, BacklogKind::kDelayed));
  std::vector<queues::MessageRef> messages;
  queues::ListMessages(index, queues::NumberAt(key, queues::kBacklogPrefixBytes), 0, &messages);
  std::erase_if(messages, [&](const queues::MessageRef& ref) {
    return !delayed && !IsInLane(ref.id) && !taken_.contains(ref.id);
  });
  if (index.shared() != 0 && !messages.empty()) {
    VARVE_ASSIGN_OR_RETURN(chunk, FindChunk(queues::Key(KeyKind::kSharedChunk, index.shared())));
    if (chunk == nullptr) return false;
  }
  const auto due = static_cast<int64_t>(
      queues::NumberAt(key, queues::kBacklogPrefixBytes + queues::kKeyNumberBytes));
  for (const queues::MessageRef& ref : messages) {
    VARVE_ASSIGN_OR_RETURN(batch_.emplace_back(), PublishOf(*chunk, ref));
    if (delayed)
      batch_.back().set_delay_ms(std::max<int64_t>(due - clock_ahead_ms_ - now_.value(), 0));
    batch_bytes_ += ref.size;
  }
  return true;
}

void QueueImage::Next(Reply<std::vector<stored::QueuePublish>> reply) {
  for (; next_ != chunks_.end() && batch_bytes_ < kRestoredBatchBytes &&
         batch_.size() < kRestoredBatchMessages;
       ++next_) {
    if (!MayHaveMessages(next_->first)) continue;
    const absl::StatusOr<bool> added = AddMessages(next_->first);
    if (!added.ok()) return reply(added.status());
    if (!*added) return ReadWanted(std::move(reply));
  }
  batch_bytes_ = 0;
  reply(std::exchange(batch_, {}));
}

void QueueImage::ReadWanted(Reply<std::vector<stored::QueuePublish>> reply) {
  const stored::LogExtent& extent = FindImage(point_, group_)->extents(wanted_);
  calls_.ReadSlice(
      NameOf(point_).generation, extent.slice(),
      [this, &extent, reply = std::move(reply)](const absl::StatusOr<SharedBytes>& bytes) mutable {
        if (!bytes.ok()) return reply(bytes.status());
        const absl::StatusOr<std::vector<Entry>> entries = DecodeExtent(group_, extent, *bytes);
        if (!entries.ok()) return reply(entries.status());
        if (extents_.size() == kCachedQueueExtents) extents_.pop_front();
        const absl::Status status = ApplyKeyedEntries(
            *entries, &extents_.emplace_back(wanted_, KeyedValues()).second,
            [this](std::string_view key) { return chunks_.contains(std::string(key)); });
        status.ok() ? Next(std::move(reply)) : reply(status);
      });
}

}  // namespace varve::server
