// VerificationSchedule: reads every object of the backup once in each period, at an even pace.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_VERIFICATION_SCHEDULE_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_VERIFICATION_SCHEDULE_H_

#include <functional>
#include <optional>
#include <string>

#include "server/object_storage/backup/audit/point_checker.h"

namespace varve::server {

// Exists on the controller, confined to the backup's executor.
//
// A pass reads the needed objects in the order of their keys. Its position is in the metadata log,
// so the next controller continues it. The pass begins when 70 % of the period have passed since
// the last one began, and is spread over the next 25 %.
class VerificationSchedule {
 public:
  // The references must outlive the schedule. `changed` is called when its results have changed.
  VerificationSchedule(const BackupParts& parts, StoreMemory& memory, StoreInventory& inventory,
                       PointChecker& checker, std::function<void()> changed);

  // Call it after the first survey, and then save the memory. Further calls do nothing.
  void Start();
  // Every object has been read since this time, or is newer. None if there is no schedule.
  [[nodiscard]] std::optional<WallTime> verified_since() const;
  // Why the pass does not advance; empty if it does.
  [[nodiscard]] const std::string& failure() const { return failure_; }

 private:
  Async<void> Run();
  // Begins a pass if one is due, and returns whether one has begun.
  bool Review();
  Async<void> RunPass();
  // Damage is noted, and is no error.
  AsyncStatus Verify(const NeededObject& object);
  // The time that the pass may spend on `bytes` of the `bytes_left`.
  [[nodiscard]] Nanos ShareOfTime(uint64_t bytes, uint64_t bytes_left) const;
  void ShowFailure(std::string_view why);
  void Save();
  [[nodiscard]] int64_t PeriodMs(int percent) const;

  const BackupParts& parts_;
  StoreMemory& memory_;
  StoreInventory& inventory_;
  PointChecker& checker_;
  const std::function<void()> changed_;
  ObjectVerifier verifier_{parts_.store()};
  bool started_ = false;
  MonoTime saved_at_;
  std::string failure_;
  AsyncScope scope_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_VERIFICATION_SCHEDULE_H_
