// QueueImage: reads one queue from a restore point.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_QUEUE_IMAGE_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_QUEUE_IMAGE_H_

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/object_storage/backup/image_reader.h"
#include "varve/state/v1/queue_store.pb.h"
#include "varve/state/v1/route.pb.h"

namespace varve::server {

// Confined to `home`, where the callbacks run. One call at a time. It keeps the keys of the queue's
// chunks in memory, and a few extents, but never all messages.
class QueueImage {
 public:
  // The point must outlive the image. `now` decides how long delayed messages still wait.
  QueueImage(ObjectStore& store, Executor& home, const Manifest& point, WallTime now)
      : store_(store), home_(home), point_(point), now_(now), calls_(store, home) {}

  // UNKNOWN_QUEUE if the point lacks the queue. The other methods require that `done` has got OK.
  void Open(std::string virtual_host, std::string queue, ObjectStore::Done done);
  [[nodiscard]] const stored::QueueDefinition& definition() const { return definition_; }
  [[nodiscard]] const std::vector<stored::RouteBinding>& bindings() const { return bindings_; }
  // The partition of @queues that has the queue.
  [[nodiscard]] GroupId group() const { return group_; }
  // The next messages that were not acknowledged, in their order; none at the end.
  void Next(Reply<std::vector<stored::QueuePublish>> reply);

 private:
  // Passes the log's extents to `take`, and then runs `next`.
  void Scan(GroupId group, ImageReader::Take take, Task next);
  void FindDefinition(uint32_t tried);
  void ReadChunkKeys();
  absl::Status NoteKeys(const std::vector<Entry>& entries, int extent);
  absl::Status ReadProgress();
  void ReadBindings();
  [[nodiscard]] bool IsInLane(uint64_t id) const;
  [[nodiscard]] bool MayHaveMessages(const std::string& key) const;
  // Null if the extent with the chunk must be read first; `wanted_` then names it.
  absl::StatusOr<const std::string*> FindChunk(const std::string& key);
  // The result is false if FindChunk has returned null.
  absl::StatusOr<bool> AddMessages(const std::string& key);
  void ReadWanted(Reply<std::vector<stored::QueuePublish>> reply);

  ObjectStore& store_;
  Executor& home_;
  const Manifest& point_;
  const WallTime now_;
  StoreCalls calls_;
  std::string virtual_host_;
  std::string queue_;
  ObjectStore::Done done_;
  std::optional<ImageReader> reader_;
  KeyedValues values_;
  GroupId group_;
  uint64_t id_ = 0;
  stored::QueueDefinition definition_;
  std::vector<stored::RouteBinding> bindings_;
  stored::QueueProgressValue progress_;
  int64_t clock_ahead_ms_ = 0;
  std::set<uint64_t> taken_;           // ids
  std::map<std::string, int> chunks_;  // the extent that has each chunk's last value
  std::map<std::string, int>::const_iterator next_;
  std::deque<std::pair<int, KeyedValues>> extents_;  // the most recently used last
  int wanted_ = 0;
  std::vector<stored::QueuePublish> batch_;
  size_t batch_bytes_ = 0;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_QUEUE_IMAGE_H_
