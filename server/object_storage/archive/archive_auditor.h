// ArchiveAuditor: runs a broker's checks of archived segments, for evictions and restore points.
#ifndef VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_ARCHIVE_AUDITOR_H_
#define VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_ARCHIVE_AUDITOR_H_

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/api/broker_service.h"
#include "server/object_storage/archive/archive_check.h"
#include "server/object_storage/archive/archive_parts.h"
#include "server/partition/log/archive.h"
#include "server/partition/log/shard_timer.h"
#include "varve/state/v1/backup.pb.h"

namespace varve::server {

// Its findings name the first fault of each log among its evicted records, and the first among its
// local ones. It also has the losses.
using ArchiveFindings = varve::state::v1::BackupAnswer;

// Confined to the archive's executor.
class ArchiveAuditor {
 public:
  // An audit that takes longer goes on, and its caller gets the findings of the one before.
  static constexpr Nanos kPatience = 60 * kSecond;

  // `found` is called for each fault of an audit.
  ArchiveAuditor(const ArchiveParts& parts, std::function<void(const SegmentFault&)> found)
      : parts_(parts), found_(std::move(found)) {}

  // As Archive::Check.
  void Check(ArchivedRange range, Reply<std::optional<SegmentFault>> reply);
  // Takes the error of a read. The next audit reads the object that it names.
  void Suspect(const absl::Status& error);
  // Audits the whole lists of the ranges. Audits run one after another. `damaged`: the keys that a
  // verification could not read.
  void Audit(std::vector<ArchivedRange> ranges, std::set<std::string> damaged,
             Reply<ArchiveFindings> reply);

 private:
  struct Eviction {
    ArchivedRange range;
    Reply<std::optional<SegmentFault>> reply;
  };
  struct Request {
    std::vector<ArchivedRange> ranges;
    Reply<ArchiveFindings> reply;
  };

  [[nodiscard]] std::string identity_key() const;
  void BeginChecks();
  AsyncOr<std::optional<SegmentFault>> FindFirstFault(ArchivedRange range);
  void BeginAudit();
  AsyncStatus RunAudit(std::vector<ArchivedRange> ranges);
  void EndAudit(const absl::Status& status);
  void NoteAudit(const ArchiveCheck& audit, const std::vector<ArchivedRange>& ranges);
  void AnswerOverdue();
  ArchiveFindings TakeFindings();

  const ArchiveParts& parts_;
  const std::function<void(const SegmentFault&)> found_;
  const AsyncStore store_{parts_.store, parts_.home};
  ColdProbe probe_{store_, &parts_.clock};
  std::set<std::string> damaged_;
  std::set<std::string> suspects_;
  std::set<std::string> audited_suspects_;  // by the audit in flight
  std::deque<Eviction> evictions_;          // that wait for a check
  size_t checks_ = 0;                       // in flight
  std::map<GroupId, varve::state::v1::SegmentFinding> earlier_;
  std::deque<Request> requests_;  // unless the audit is overdue, the first one is being served
  RowContents contents_;
  bool auditing_ = false;
  bool overdue_ = false;      // The callers of the audit in flight have been answered.
  ArchiveFindings findings_;  // of the latest audit that ended
  ShardTimer timer_{parts_.home, parts_.clock};
  AsyncScope scope_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_ARCHIVE_AUDITOR_H_
