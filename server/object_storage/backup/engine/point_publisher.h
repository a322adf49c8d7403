// PointPublisher: turns a round into a restore point, if the store has all that the point needs.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_ENGINE_POINT_PUBLISHER_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_ENGINE_POINT_PUBLISHER_H_

#include <cstdint>
#include <set>
#include <string>

#include "server/object_storage/backup/audit/point_checker.h"
#include "server/object_storage/backup/audit/store_inventory.h"
#include "server/object_storage/backup/point_chain.h"

namespace varve::server {

// One attempt, on the controller. Confined to the backup's executor. In this order, it
//  1. has the leaders audit the archived segments that the round names,
//  2. looks for the packs that the point names, old and new,
//  3. adds the round to the cluster's lineage,
//  4. writes the manifest, and
//  5. looks for the manifest and the identity, since the store may have been exchanged meanwhile.
class PointPublisher {
 public:
  enum class Outcome : uint8_t {
    kStored,  // the chain's head is the point
    kRepeat,  // objects were lost, and another round can upload their records again
  };

  // The references must outlive the publisher.
  PointPublisher(const BackupParts& parts, const CallBroker& call, StoreMemory& memory,
                 StoreInventory& inventory, PointChain& chain)
      : parts_(parts), call_(call), memory_(memory), inventory_(inventory), chain_(chain) {}

  // It may be cancelled only together with the inventory.
  AsyncOr<Outcome> Run(RoundResult result, bool may_repeat);

 private:
  void NoteAudit(const stored::BackupAnswer& audit);
  [[nodiscard]] Manifest NewHeader() const;
  // As StoreInventory::FindUnusable, but it fails unless the store has the cluster's identity.
  AsyncOr<std::set<std::string>> FindUnusable(PackSizes objects);
  AsyncStatus WriteManifest();

  const BackupParts& parts_;
  const CallBroker& call_;
  StoreMemory& memory_;
  StoreInventory& inventory_;
  PointChain& chain_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_ENGINE_POINT_PUBLISHER_H_
