// Repacker: moves what the logs still need out of packs that also hold deleted data.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_REPACKER_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_REPACKER_H_

#include <map>
#include <string>
#include <vector>

#include "server/object_storage/backup/backup_round.h"
#include "server/object_storage/backup/pack_writer.h"

namespace varve::server {

// Exists for one term of the metadata log. Confined to the backup's executor.
//
// It changes and deletes no object. It copies slices into new packs, which the next point names in
// place of the old ones, and the Collector deletes those with the last point that needs them.
class Repacker {
 public:
  explicit Repacker(const BackupParts& parts) : parts_(parts) {}

  // Call it after the uploads of `round`, with the images that the round has advanced. It rewrites
  // the packs from before round `before` that have unused bytes, or all such packs if a topic was
  // deleted since the last point. It stops after a few seconds, and later rounds continue.
  // `images` changes only when the new packs are durable, and not at all after an error.
  AsyncStatus Run(RoundId round, RoundId before, const RoundResult& result, LogImages& images);

 private:
  // One use of a pack: an extent, or without one the state of the image.
  struct Use {
    GroupId group;
    const stored::LogImage* image = nullptr;
    stored::PackSlice* slice = nullptr;
    stored::LogExtent* extent = nullptr;
    stored::PackSlice copy = {};
  };
  using Uses = std::map<std::string, std::vector<Use>>;  // by the key of the pack

  [[nodiscard]] Uses FindUses(RoundId before, const RoundResult& result, LogImages& images) const;
  AsyncStatus LearnSizes(const Uses& uses);
  [[nodiscard]] bool IsDue(const std::string& key, const std::vector<Use>& uses) const;
  // Fails unless all the uses are sound.
  AsyncOr<SharedBytes> ReadPack(std::string key, const std::vector<Use>& uses);
  static AsyncStatus Copy(SharedBytes pack, std::vector<Use>& uses, PackWriter& packs);

  const BackupParts& parts_;
  PackSizes sizes_;                           // of the packs in use; 0: not in the store
  std::map<std::string, MonoTime> retry_at_;  // of the packs that could not be read
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_REPACKER_H_
