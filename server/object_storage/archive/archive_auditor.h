// ArchiveAuditor: runs a broker's checks of archived segments, for evictions and restore points.
#ifndef VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_ARCHIVE_AUDITOR_H_
#define VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_ARCHIVE_AUDITOR_H_

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/object_storage/archive/archive_check.h"
#include "server/partition/shard_timer.h"

namespace varve::server {

struct ArchiveFindings {
  std::vector<SegmentFault> faults;
  // What the checks before evictions have found since the last audit. Older points may need these.
  std::vector<SegmentFault> earlier;
  SegmentLosses losses = {};
  bool overdue = false;  // these are the findings of an earlier audit, if there was one
};

// Confined to the archive's executor.
class ArchiveAuditor {
 public:
  // An audit that takes longer goes on, and its caller gets the findings of the one before.
  static constexpr Nanos kPatience = 60 * kSecond;

  // `found` is called for each fault of an audit.
  ArchiveAuditor(const ArchiveParts& parts, std::function<void(const SegmentFault&)> found)
      : parts_(parts),
        found_(std::move(found)),
        verifier_(parts.store, parts.home),
        timer_(parts.home, parts.clock) {}

  // As Archive::Check.
  void Check(ArchivedRange range, Reply<std::optional<SegmentFault>> reply);
  // Takes the error of a read. The next audit reads the object that it names.
  void Suspect(const absl::Status& error);
  // Audits run one after another. `unreadable`: the keys that a verification found damaged.
  void Audit(std::vector<ArchivedRange> ranges, std::set<std::string> unreadable,
             Reply<ArchiveFindings> reply);

 private:
  struct Request {
    std::vector<ArchivedRange> ranges;
    Reply<ArchiveFindings> reply;
  };

  void AddSuspect(const std::string& key);
  void BeginAudit();
  void EndAudit(const absl::StatusOr<std::vector<SegmentFault>>& faults);
  void AnswerOverdue();
  ArchiveFindings TakeFindings();

  const ArchiveParts& parts_;
  const std::function<void(const SegmentFault&)> found_;
  SegmentVerifier verifier_;
  std::set<std::string> unreadable_;
  std::set<std::string> suspects_;          // keys
  std::set<std::string> audited_suspects_;  // by the audit in flight
  std::map<uint64_t, ArchiveCheck> checks_;
  uint64_t last_check_ = 0;
  std::map<GroupId, SegmentFault> earlier_;
  std::deque<Request> requests_;  // unless the audit is overdue, the first one is being served
  std::unique_ptr<ArchiveCheck> audit_;
  bool overdue_ = false;
  ArchiveCheck::Pages pages_;
  std::vector<SegmentFault> faults_;  // of the latest audit that ended
  SegmentLosses losses_;              // the same
  ShardTimer timer_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_ARCHIVE_AUDITOR_H_
