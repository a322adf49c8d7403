// PointChecker: finds out whether the store still has what each restore point needs.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_POINT_CHECKER_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_POINT_CHECKER_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/object_storage/backup/archive_audits.h"
#include "server/object_storage/backup/audit/object_verifier.h"
#include "server/object_storage/backup/audit/store_inventory.h"
#include "server/object_storage/backup/image_reader.h"

namespace varve::server {

// Remembers the findings that a listing of the store cannot show.
void NoteFindings(const stored::BackupAnswer& audit, StoreMemory* memory);

// Exists on the controller, confined to the backup's executor.
//
// A *pass* surveys the store, has the leaders read the objects that consumers failed at, and looks
// for the remote segments. It takes their lists from the points, so it also covers the segments
// that a trim, retention or the deletion of a topic has dropped. It reads a limited number of
// manifests and lists, so a new controller of a large store needs several passes. The results are
// in the inventory.
class PointChecker {
 public:
  struct Request {
    // Runs after a pass that began after the request, unless that pass fails.
    Task on_pass = {};
    // Runs when the points of that pass are checked, or with false when no more of them can be.
    absl::AnyInvocable<void(bool checked)> done;
  };

  // The references must outlive the checker. `changed` is called when the inventory has changed.
  PointChecker(const BackupParts& parts, CallBroker call, StoreMemory& memory,
               StoreInventory& inventory, std::function<void()> changed);

  // These require a loaded memory.
  void Check(Request request);
  // The same, with the argument of `done` as its result.
  Async<bool> AwaitCheck();
  // Runs one pass in the background, unless the last one was recent.
  void CheckIfDue();
  // Reads the remembered damage again after `verified` has passed a verification, and forgets what
  // is sound.
  Async<void> Recheck(RoundId verified);
  // Has the leaders audit their present lists, and waits a moment for them.
  Async<void> AskLeaders();

  // Why the last pass could not check more; empty if it was not hindered.
  [[nodiscard]] const std::string& failure() const { return failure_; }

 private:
  struct Waiter {
    Request request;
    std::optional<RoundId> through = {};  // the newest point after its first pass
  };

  // A run, and the one of its points from which its list is read.
  struct ListSource {
    PointName point;
    std::shared_ptr<PointNeeds::Run> run;
  };

  void BeginPass();
  // Returns whether the pass has made progress.
  AsyncOr<bool> RunPass();
  AsyncStatus ForgetThawed();
  AsyncStatus AuditLeaders();
  [[nodiscard]] std::vector<ListSource> PlanLists();
  // Returns how many lists it has read or found damaged. It stops at a `failure` of the store.
  AsyncOr<size_t> ReadLists(absl::Status* failure);
  // `manifest` is the latest one that was read.
  AsyncStatus ReadList(ListSource source, Manifest* manifest);
  AsyncStatus CheckSegments();
  void EndPass(const absl::StatusOr<bool>& progressed);
  Async<void> Publish();
  [[nodiscard]] bool IsDamaged(const PointName& point) const {
    return inventory_.damaged().contains(point.round);
  }

  const BackupParts& parts_;
  const CallBroker call_;
  StoreMemory& memory_;
  StoreInventory& inventory_;
  const std::function<void()> changed_;
  ObjectVerifier verifier_{parts_.store()};
  ColdProbe probe_{parts_.store()};
  bool running_ = false;
  MonoTime pass_begun_;
  MonoTime due_at_;
  std::string failure_;
  std::vector<Waiter> waiting_;  // for the next pass
  std::vector<Waiter> served_;
  AsyncScope scope_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_POINT_CHECKER_H_
