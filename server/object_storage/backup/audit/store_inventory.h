// StoreInventory: which restore points the store has now, whose they are, and which are sound.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_STORE_INVENTORY_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_STORE_INVENTORY_H_

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/object_storage/backup/audit/point_needs.h"
#include "server/object_storage/backup/store_memory.h"

namespace varve::server {

enum class PointHealth : uint8_t {
  kComplete,
  kPartial,    // it lacked records when it was made
  kDamaged,    // it needs an object that is missing or damaged
  kUnchecked,  // its manifest or one of its lists of remote segments has not been read
};

// Exists on the controller, confined to the backup's executor.
//
// A *survey* lists the generation's folder. It compares the listing with the objects that the
// points need, which it learns from their manifests: from the new ones as they are made, and from a
// few older ones each time. PointChecker does the same for remote segments.
class StoreInventory {
 public:
  // `memory` must be loaded before the first survey. `changed` is called after each survey.
  StoreInventory(const BackupParts& parts, const StoreMemory& memory,
                 std::function<void()> changed);

  // Ends after a survey that began after this call, and that read up to so many manifests.
  AsyncStatus Survey(int manifests);
  [[nodiscard]] bool surveyed() const { return surveyed_; }
  // A small folder is always due, and a large one after a time that grows with its size.
  [[nodiscard]] bool due() const { return parts_.clock.Now() >= due_at_; }

  [[nodiscard]] const Identities& identities() const { return identities_; }
  // Of this history, ascending.
  [[nodiscard]] const std::vector<PointName>& points() const { return points_; }
  [[nodiscard]] const std::vector<Branch>& other_branches() const { return others_; }
  // The points that need a missing or damaged object.
  [[nodiscard]] const std::set<RoundId>& damaged() const { return damaged_; }
  // Names such an object of the newest point; empty if that is sound.
  [[nodiscard]] const std::string& newest_damage() const { return newest_damage_; }
  [[nodiscard]] std::optional<WallTime> newest_sound() const;
  [[nodiscard]] const std::set<RoundId>& unchecked() const { return unchecked_; }
  // The records that the cluster had lost before it made the points.
  [[nodiscard]] const PointLosses& losses() const { return losses_; }
  // For the points after `published_after`, the check before their publication is enough.
  [[nodiscard]] PointHealth HealthOf(const PointName& point, RoundId published_after = {}) const;
  [[nodiscard]] size_t unread_manifests() const { return unread_manifests_; }
  // Why the last survey could not read a manifest that may be sound.
  [[nodiscard]] const absl::Status& manifest_failure() const { return manifest_failure_; }

  [[nodiscard]] PointNeeds& needs() { return needs_; }
  [[nodiscard]] ColdProbe& probe() { return probe_; }
  // None unless a point is known to need the object. A part yields its segment.
  [[nodiscard]] std::optional<NeededObject> FindObject(const std::string& key) const;
  // Whether no point needs the damaged object any more, and no later one will.
  [[nodiscard]] bool HasOutlived(const stored::StoreDamage& damage) const;

  // Returns those of the objects that a new point must not rely on. That includes one that was
  // restored from an archive storage class, since such a copy expires.
  AsyncOr<std::set<std::string>> FindUnusable(PackSizes objects);

  void NoteIdentity(const std::string& key) { identities_[key] = true; }
  // A leader has found this object of a remote segment unusable. The next audit decides.
  void NoteFault(const std::string& key);
  // Call the first before the manifest is sent, and the second when it is stored.
  void NotePublishing(const Manifest& point, uint64_t bytes);
  // `audit` is the leaders' audit of the point's remote segments.
  void NoteStored(const Manifest& manifest, const stored::BackupAnswer& audit);
  void NoteExpired(const std::set<RoundId>& rounds);
  // Call it when the memory's damage or the remote needs have changed.
  void Judge();

 private:
  // What a survey has found.
  struct Listing {
    std::map<std::string, uint64_t> sizes;  // without the objects that cannot be read
    Identities identities;
    std::vector<PointName> points;  // of this history
    std::vector<Branch> others;
    int requests = 0;
  };

  void BeginSurvey();
  AsyncStatus RunSurvey(int manifests);
  Async<void> ReadManifests(const Listing& listing, int most);
  void Apply(Listing listing);
  void Prune();
  void EndSurvey(const absl::Status& status);
  void JudgeDamage();
  void JudgeChecks();

  const BackupParts& parts_;
  const StoreMemory& memory_;
  const std::function<void()> changed_;
  const DirectoryId generation_;
  ColdProbe probe_{parts_.store(), &parts_.clock};
  std::vector<ObjectStore::Done> served_;  // by the survey in flight
  std::vector<ObjectStore::Done> waiting_;
  int manifests_ = 0;  // for the next survey
  // The points since then may be missing in the listing of the survey in flight.
  std::optional<RoundId> unlisted_from_;

  bool surveyed_ = false;
  MonoTime due_at_;
  Identities identities_;
  std::vector<PointName> points_;
  std::vector<Branch> others_;
  PointNeeds needs_{generation_};
  std::set<RoundId> unreadable_;  // manifests
  std::set<RoundId> damaged_;
  std::string newest_damage_;
  absl::Status manifest_failure_;
  size_t unread_manifests_ = 0;
  std::set<RoundId> unchecked_;
  std::set<RoundId> published_;  // until they are checked like the other points
  PointLosses losses_;
  std::set<RoundId> lacking_;  // the points with losses
  AsyncScope scope_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_STORE_INVENTORY_H_
