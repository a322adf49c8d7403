// PackWriter: gathers the bytes of many logs into few objects.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_PACK_WRITER_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_PACK_WRITER_H_

#include <string>
#include <string_view>

#include "common/object_store/object_store.h"
#include "server/object_storage/backup/backup_parts.h"
#include "server/object_storage/backup/manifest.h"

namespace varve::server {

bool IsLogOfQueues(GroupId group);

// Confined to the backup's executor. It holds one open pack and at most kPutsAtOnce full ones.
class PackWriter {
 public:
  static constexpr size_t kPutsAtOnce = 3;

  // `first`: the name of the first pack.
  PackWriter(const BackupParts& parts, DirectoryId generation, stored::PackSlice first);

  // Call it before the bytes of each log. A log of queues gets packs of its own, so that no other
  // log keeps its deleted messages in the store. It ends as AwaitRoom does.
  AsyncStatus BeginLog(GroupId group);
  // Adds bytes to the open pack, and returns where they will be.
  stored::PackSlice Add(std::string_view bytes);
  // Sends the open pack if it is full, and ends when more may be added, or with the first error of
  // the store. No other call may be made meanwhile.
  AsyncStatus AwaitRoom();
  // Sends the open pack now, unless it is empty or too many are on their way.
  void Seal();
  // Ends when everything that was added is durable in the store.
  AsyncStatus Finish();
  [[nodiscard]] uint32_t next_number() const { return name_.number(); }

 private:
  void Send();
  void Review();

  const BackupParts& parts_;
  const DirectoryId generation_;
  stored::PackSlice name_;
  std::string open_;
  size_t puts_ = 0;
  absl::Status status_;
  GroupId group_;          // of the last BeginLog
  bool flushing_ = false;  // The open pack must be sent although it is not full.
  bool finishing_ = false;
  ObjectStore::Done waiting_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_PACK_WRITER_H_
