// The controller's audit of the archived segments that the partitions name.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_ARCHIVE_AUDITS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_ARCHIVE_AUDITS_H_

#include <set>
#include <string>
#include <vector>

#include "server/object_storage/backup/backup_round.h"
#include "server/partition/log/archive.h"

namespace varve::server {

class Partition;

// The whole list of a partition that has one.
ArchivedRange WholeArchiveOf(const Partition& partition);

// Answers KIND_AUDIT_ARCHIVES for these lists. `reply` runs on any executor.
void AuditArchives(const BackupParts& parts, const stored::BackupCall& call,
                   std::vector<ArchivedRange> ranges, Reply<stored::BackupAnswer> reply);
// The same for the partitions that this broker leads now.
void AuditLedArchives(const BackupParts& parts, const stored::BackupCall& call,
                      Reply<stored::BackupAnswer> reply);

// Has the brokers audit the lists that they noted in the round, and fails if one of them does. With
// round 0 they audit their present lists, and errors are ignored. The answers are merged.
AsyncOr<stored::BackupAnswer> AskForAudits(const CallBroker& call, std::set<NodeId> nodes,
                                           RoundId round, std::vector<std::string> unreadable);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_ARCHIVE_AUDITS_H_
