// LogTail: the entries that a restore appends to a log before the log is opened.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_LOG_TAIL_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_LOG_TAIL_H_

#include <string_view>
#include <vector>

#include "common/log/log_state.h"
#include "server/partition/state_machine/keyed_log.h"

namespace varve::server {

// A plain value. All its entries have one term, and the append time of the entry before them.
class LogTail {
 public:
  LogTail(GroupId group, Term term, const LogEnd& end) : group_(group), term_(term), end_(end) {}

  // With more than one index, the entry stands for compacted ones too.
  void Add(EntryKind kind, std::string_view payload, uint32_t records = 0, uint64_t indices = 1);
  // Adds as many batches as the changes need.
  absl::Status AddChanges(const std::vector<KeyedChange>& changes);
  // Adds a batch without records that covers so many offsets. The log must then count as compacted.
  void AddGap(int64_t offsets);
  // The entries so far count as compacted: no state between them is shown to anybody.
  void MarkCompacted() { consistent_from_ = end_.last_index; }

  [[nodiscard]] Term term() const { return term_; }
  [[nodiscard]] const LogEnd& end() const { return end_; }
  [[nodiscard]] Index consistent_from() const { return consistent_from_; }
  std::vector<Entry> TakeEntries() { return std::move(entries_); }

 private:
  GroupId group_;
  Term term_;
  LogEnd end_;
  Index consistent_from_;
  std::vector<Entry> entries_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_LOG_TAIL_H_
