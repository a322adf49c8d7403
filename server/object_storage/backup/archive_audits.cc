#include "server/object_storage/backup/archive_audits.h"

#include <memory>
#include <mutex>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/object_storage/archive/broker_archive.h"
#include "server/partition/partition_host.h"

namespace varve::server {
namespace {

constexpr Nanos kAuditTimeout = ArchiveAuditor::kPatience + 10 * kSecond;

}  // namespace

ArchivedRange WholeArchiveOf(const Partition& partition) {
  const std::shared_ptr<const ArchiveList>& list = partition.archived();
  return {partition.group(), list, list->start, list->end()};
}

void AuditArchives(const BackupParts& parts, const stored::BackupCall& call,
                   std::vector<ArchivedRange> ranges, Reply<stored::BackupAnswer> reply) {
  // These segments are not all in the store yet, and the point says so.
  if (const auto inherited = parts.catalogue.inherited_history())
    std::erase_if(ranges, [&](const ArchivedRange& range) {
      return inherited->groups.contains(range.group);
    });
  parts.archive->Audit(std::move(ranges),
                       {call.unreadable_keys().begin(), call.unreadable_keys().end()},
                       std::move(reply));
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

AsyncOr<stored::BackupAnswer> AskForAudits(const CallBroker& call, std::set<NodeId> nodes,
                                           RoundId round, std::vector<std::string> unreadable) {
  stored::BackupCall audit;
  audit.set_kind(stored::BackupCall::KIND_AUDIT_ARCHIVES);
  audit.set_term(round.term);
  audit.set_round(round.number);
  for (const std::string& key : unreadable) audit.add_unreadable_keys(key);
  const std::vector<BrokerCall> calls =
      CallBrokers(call, {nodes.begin(), nodes.end()}, audit, kAuditTimeout);
  stored::BackupAnswer findings;
  absl::Status status;
  for (const BrokerCall& asked : calls) {
    const absl::StatusOr<stored::BackupAnswer> answer = co_await asked.answer;
    if (answer.ok()) {
      findings.MergeFrom(*answer);
    } else if (round != RoundId{}) {
      status.Update(AddContext(answer.status(), StrCat("node ", asked.node)));
    }
  }
  VARVE_CO_RETURN_IF_ERROR(status);
  co_return findings;
}

}  // namespace varve::server
