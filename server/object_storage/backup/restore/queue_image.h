// QueueImage: reads one queue from a restore point.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_QUEUE_IMAGE_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_QUEUE_IMAGE_H_

#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/object_storage/backup/image_reader.h"
#include "varve/state/v1/queue_store.pb.h"
#include "varve/state/v1/route.pb.h"

namespace varve::server {

// Confined to the store's executor. One call at a time. It keeps the keys of the queue's chunks in
// memory, and a few extents, but never all messages.
class QueueImage {
 public:
  // The point must outlive the image. `now` decides how long delayed messages still wait.
  QueueImage(AsyncStore store, const Manifest& point, WallTime now)
      : store_(store), point_(point), now_(now) {}

  // UNKNOWN_QUEUE if the point lacks the queue. The other methods require that this has succeeded.
  AsyncStatus Open(std::string virtual_host, std::string queue);
  [[nodiscard]] const stored::QueueDefinition& definition() const { return definition_; }
  [[nodiscard]] const std::vector<stored::RouteBinding>& bindings() const { return bindings_; }
  // The partition of @queues that has the queue.
  [[nodiscard]] GroupId group() const { return group_; }
  // The next messages that were not acknowledged, in their order; none at the end.
  AsyncOr<std::vector<stored::QueuePublish>> Next();

 private:
  // Passes the log's extents to `take`.
  AsyncStatus Scan(GroupId group, ImageReader::Take take) const;
  // The values of the keys that begin with this byte.
  AsyncOr<KeyedValues> ReadValues(GroupId group, char kind) const;
  AsyncStatus FindDefinition(const std::string& virtual_host, const std::string& queue);
  absl::Status NoteKeys(const std::vector<Entry>& entries, int extent, KeyedValues* values);
  absl::Status ReadProgress(const KeyedValues& values);
  [[nodiscard]] bool IsInLane(uint64_t id) const;
  [[nodiscard]] bool MayHaveMessages(const std::string& key) const;
  // The result is valid until the next call.
  AsyncOr<const std::string*> ReadChunk(std::string key);
  AsyncStatus ReadExtent(int number);
  AsyncStatus AddMessages(const std::string& key);

  const AsyncStore store_;
  const Manifest& point_;
  const WallTime now_;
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
  std::vector<stored::QueuePublish> batch_;
  size_t batch_bytes_ = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_QUEUE_IMAGE_H_
