#include "server/object_storage/backup/archive_audits.h"

#include <memory>
#include <mutex>
#include <utility>

#include "common/base/error.h"
#include "server/object_storage/archive/broker_archive.h"
#include "server/partition/partition_host.h"

namespace varve::server {
namespace {

constexpr Nanos kAuditTimeout = ArchiveAuditor::kPatience + 10 * kSecond;

void AddFinding(const SegmentFault& fault, bool earlier, stored::BackupAnswer* answer) {
  stored::SegmentFinding& finding = *answer->add_findings();
  finding.set_group_id(fault.group.value());
  finding.set_key(fault.key);
  finding.set_cause(fault.cause);
  finding.set_created_ms(fault.row.id.created.value());
  finding.set_local(fault.local);
  finding.set_earlier(earlier);
}

void AddRemoteLoss(GroupId group, OffsetRange offsets, stored::BackupAnswer* answer) {
  stored::RemoteLoss& loss = *answer->add_remote_losses();
  loss.set_group_id(group.value());
  loss.mutable_offsets()->set_first(offsets.from.value());
  loss.mutable_offsets()->set_next(offsets.to.value());
}

void AddAuditAnswer(const stored::BackupAnswer& answer, SegmentFindings* all) {
  all->faults.insert(all->faults.end(), answer.findings().begin(), answer.findings().end());
  all->losses.insert(all->losses.end(), answer.remote_losses().begin(),
                     answer.remote_losses().end());
  all->overdue = all->overdue || answer.audit_overdue();
}

}  // namespace

ArchivedRange WholeArchiveOf(const Partition& partition) {
  const std::shared_ptr<const ArchiveList>& list = partition.archived();
  return {partition.group(), list, list->start, list->end()};
}

void AuditArchives(const BackupParts& parts, const stored::BackupCall& call,
                   std::vector<ArchivedRange> ranges, Reply<stored::BackupAnswer> reply) {
  // These segments are not all in the store yet, and NoteUncopiedHistory makes the point say so.
  if (const auto inherited = parts.catalogue.inherited_history())
    std::erase_if(ranges, [&](const ArchivedRange& range) {
      return inherited->groups.contains(range.group);
    });
  parts.archive->Audit(
      std::move(ranges), {call.unreadable_keys().begin(), call.unreadable_keys().end()},
      [reply = std::move(reply)](const absl::StatusOr<ArchiveFindings>& findings) mutable {
        if (!findings.ok()) return reply(findings.status());
        stored::BackupAnswer answer;
        for (const SegmentFault& fault : findings->faults) AddFinding(fault, false, &answer);
        for (const SegmentFault& fault : findings->earlier) AddFinding(fault, true, &answer);
        for (const auto& [group, lost] : findings->losses)
          for (const OffsetRange& offsets : lost) AddRemoteLoss(group, offsets, &answer);
        answer.set_audit_overdue(findings->overdue);
        reply(std::move(answer));
      });
}

void AuditLedArchives(const BackupParts& parts, const stored::BackupCall& call,
                      Reply<stored::BackupAnswer> reply) {
  struct Gathered {
    std::mutex mutex;
    std::vector<ArchivedRange> ranges;
  };
  const auto gathered = std::make_shared<Gathered>();
  parts.host.ForEach(
      [gathered](const Partition& partition) {
        if (!partition.serving() || partition.archived() == nullptr) return;
        const std::lock_guard lock(gathered->mutex);
        gathered->ranges.push_back(WholeArchiveOf(partition));
      },
      [parts, call, gathered, reply = std::move(reply)]() mutable {
        AuditArchives(parts, call, std::move(gathered->ranges), std::move(reply));
      });
}

void AskForAudits(const CallBroker& call, const std::set<NodeId>& nodes, RoundId round,
                  const std::vector<std::string>& unreadable, Reply<SegmentFindings> reply) {
  if (nodes.empty()) return reply(SegmentFindings());
  struct Answers {
    size_t awaited = 0;
    Reply<SegmentFindings> reply;
    SegmentFindings findings;
    absl::Status status;
  };
  const auto answers = std::make_shared<Answers>();
  answers->awaited = nodes.size();
  answers->reply = std::move(reply);
  stored::BackupCall audit;
  audit.set_kind(stored::BackupCall::KIND_AUDIT_ARCHIVES);
  audit.set_term(round.term);
  audit.set_round(round.number);
  for (const std::string& key : unreadable) audit.add_unreadable_keys(key);
  for (const NodeId node : nodes) {
    call(node, audit, kAuditTimeout,
         [answers, node, round](const absl::StatusOr<stored::BackupAnswer>& answer) {
           if (answer.ok()) {
             AddAuditAnswer(*answer, &answers->findings);
           } else if (round != RoundId{}) {
             answers->status.Update(AddContext(answer.status(), StrCat("node ", node)));
           }
           if (--answers->awaited > 0) return;
           if (!answers->status.ok()) return answers->reply(answers->status);
           answers->reply(std::move(answers->findings));
         });
  }
}

}  // namespace varve::server
