// ObjectVerifier: reads one object of the backup, and checks every byte.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_OBJECT_VERIFIER_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_OBJECT_VERIFIER_H_

#include <string_view>
#include <vector>

#include "server/object_storage/backup/audit/point_needs.h"
#include "server/object_storage/backup/store_calls.h"

namespace varve::server {

// Checks that the untrusted bytes consist of whole entry frames and derived states. DATA_LOSS.
absl::Status VerifyPack(std::string_view bytes);

// Confined to the store's executor.
class ObjectVerifier {
 public:
  explicit ObjectVerifier(AsyncStore store) : store_(store) {}

  // ObjectStateOf classifies the result. A pack is also compared with the manifest of one of
  // `points`, which ascend and are used only within the call.
  AsyncStatus Verify(NeededObject object, const std::vector<PointName>& points);

 private:
  // `users` are the points that need the pack, the oldest first.
  AsyncStatus VerifyPackOf(const NeededObject& pack, std::vector<PointName> users);

  const AsyncStore store_;
  Manifest manifest_;  // the last one read, since neighbouring packs belong to one point
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_OBJECT_VERIFIER_H_
