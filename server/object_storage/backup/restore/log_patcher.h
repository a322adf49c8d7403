// LogPatcher: turns the entries of an image into those of the restored log.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_LOG_PATCHER_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_LOG_PATCHER_H_

#include <optional>
#include <string>
#include <vector>

#include "common/log/derived_state.h"
#include "common/log/log_state.h"
#include "server/object_storage/backup/manifest.h"
#include "server/object_storage/backup/restore/lost_records.h"

namespace varve::server {

// Moves the entries to another group if need be, fills the place of lost extents with entries that
// have no records, and follows the derived state. Pure; the image must outlive it.
class LogPatcher {
 public:
  struct Options {
    GroupId group;
    Configuration configuration;  // for a first segment start that is lost
    WallTime point_time;          // for the entries of an image of which nothing is left
    bool follows_state = false;   // required for items(), and to accept a loss
    LossReport report;
  };
  LogPatcher(const stored::LogImage& image, Options options);

  // Takes the saved state of the image, before any entry.
  absl::Status SetSavedState(std::string state);
  // These take the extents in order.
  absl::Status Pass(std::vector<Entry>* entries);
  void NoteLost(const stored::LogExtent& extent, const absl::Status& why);
  // The entries for the lost extents at the end of the image.
  absl::StatusOr<std::vector<Entry>> Finish();
  // Follows an entry that is added behind the image.
  absl::Status Follow(const Entry& entry);

  [[nodiscard]] bool has_gaps() const { return has_gaps_; }
  // The image's saved state for the new group; empty if there is none.
  [[nodiscard]] const std::string& saved_state() const { return saved_; }
  [[nodiscard]] const StateItems& items() const { return state_.items(); }
  [[nodiscard]] std::string EncodeCurrentState() const { return state_.Encode(); }

 private:
  struct Gap {
    Index last_index;
    std::optional<Offset> next_offset;  // known for the extents of feature level 9
    absl::Status why;
  };
  // `next` is the first sound entry behind the gaps, or null.
  absl::Status FillGaps(const EntryHeader* next, std::vector<Entry>* out);
  absl::Status BeginLog(const EntryHeader* next, std::vector<Entry>* out);
  absl::Status Fill(const Gap& gap, std::vector<Entry>* out);
  absl::Status Add(Entry entry, std::vector<Entry>* out);
  void AbortOpenTransactions();

  const stored::LogImage& image_;
  const Options options_;
  std::string saved_;
  DerivedState state_;
  bool state_begun_ = false;
  std::optional<LogEnd> end_;
  std::vector<EpochStart> epochs_;
  std::vector<Gap> gaps_;  // that are not filled yet
  bool has_gaps_ = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_LOG_PATCHER_H_
