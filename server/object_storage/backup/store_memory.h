// StoreMemory: what the cluster remembers of its object store.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_STORE_MEMORY_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_STORE_MEMORY_H_

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "server/object_storage/backup/backup_parts.h"
#include "server/object_storage/backup/lineage.h"

namespace varve::server {

// The keys of a generation's identity objects, and whether each can be read.
using Identities = std::map<std::string, bool>;

// The controller's copy of the ObjectStoreValue in the metadata log: which store is the cluster's
// own, which restore points it made, and what verifications have found. Changes are durable after
// Save. Confined to the backup's executor.
class StoreMemory {
 public:
  StoreMemory(const BackupParts& parts, Term term) : parts_(parts), term_(term) {}

  // Fails until the controller has applied all earlier entries. Nothing else may be called before.
  AsyncStatus Load();
  [[nodiscard]] bool loaded() const { return loaded_; }
  AsyncStatus Save();

  [[nodiscard]] std::string identity_key() const;
  // False if the cluster has had a store, and this is another one.
  [[nodiscard]] bool MayUse(const Identities& listed) const;
  // Makes the store the cluster's own, or keeps it so.
  AsyncStatus Adopt(Identities listed);

  [[nodiscard]] const Lineage& lineage() const { return value_.lineage(); }
  RoundId NextRound();
  [[nodiscard]] RoundId last_round() const { return last_round_; }
  // Counts the round as this history's. `forked`: the store has another history too.
  void NotePoint(RoundId round, bool forked);

  [[nodiscard]] const auto& damage() const { return value_.damage(); }
  [[nodiscard]] std::vector<std::string> UnreadableKeys() const;
  // For an object that could not be read. The result is valid until the damage changes again.
  stored::StoreDamage& NoteDamage(const std::string& key);
  // The same for the object that the error names, or else for `key`.
  stored::StoreDamage& NoteFailedRead(const absl::Status& why, std::string key);
  void ForgetDamage(const std::function<bool(const stored::StoreDamage&)>& is_past);
  // The points up to this round may need damaged objects that the list had no room for.
  [[nodiscard]] RoundId damage_forgotten_through() const {
    return RoundOf(value_.damage_forgotten_through());
  }

  [[nodiscard]] const std::string& refused_read() const { return value_.refused_read(); }
  void SetRefusedRead(std::string_view error);
  [[nodiscard]] const stored::ScheduledVerification& verification() const {
    return value_.verification();
  }
  [[nodiscard]] stored::ScheduledVerification& mutable_verification() {
    return *value_.mutable_verification();
  }

  // Notes that a partition's remote segments have been copied from the source of the restore.
  void NoteHistoryCopied(GroupId group);

 private:
  [[nodiscard]] uint32_t Draw() const;

  const BackupParts& parts_;
  const Term term_;
  bool loaded_ = false;
  stored::ObjectStoreValue value_;
  std::string saved_;
  RoundId last_round_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_STORE_MEMORY_H_
