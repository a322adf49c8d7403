// ObjectVerifier: reads one object of the backup, and checks every byte.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_OBJECT_VERIFIER_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_OBJECT_VERIFIER_H_

#include <list>
#include <string_view>
#include <vector>

#include "server/object_storage/backup/audit/point_needs.h"
#include "server/object_storage/backup/store_calls.h"

namespace varve::server {

// Checks that the untrusted bytes consist of whole entry frames and derived states. DATA_LOSS.
absl::Status VerifyPack(std::string_view bytes);

// Confined to `home`. Destroying it abandons the work.
class ObjectVerifier {
 public:
  ObjectVerifier(ObjectStore& store, Executor& home)
      : store_(store), home_(home), calls_(store, home) {}

  // ObjectStateOf classifies the result. `done` never runs within the call.
  // A pack is also compared with the manifest of one of `points`, which ascend.
  void Verify(const NeededObject& object, const std::vector<PointName>& points,
              ObjectStore::Done done);

 private:
  // `users` are points that need the pack, the next one to try last.
  void VerifyPackOf(NeededObject pack, std::vector<PointName> users, ObjectStore::Done done);

  ObjectStore& store_;
  Executor& home_;
  Manifest manifest_;  // the last one read, since neighbouring packs belong to one point
  StoreCalls calls_;
  std::list<ArchiveCheck> checks_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_OBJECT_VERIFIER_H_
