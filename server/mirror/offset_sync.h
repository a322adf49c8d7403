// Copies the committed offsets of the source's groups, and the start offsets and settings of its
// share groups.
#ifndef VARVE_SERVER_MIRROR_OFFSET_SYNC_H_
#define VARVE_SERVER_MIRROR_OFFSET_SYNC_H_

#include <map>
#include <string>
#include <utility>

#include "server/api/kafka_group_service.h"
#include "server/mirror/source_groups.h"

namespace varve::server::mirror {

// Adds what would keep the groups from being copied. It changes nothing, and runs on any broker.
Job CheckGroupSettings(MirrorScope& scope, const SourceGroups& groups, Problems* problems);

// Runs on the controller, and sends each group's offsets to its coordinator. It remembers nothing,
// so it also restores what was deleted here.
class OffsetSender {
 public:
  OffsetSender(MirrorScope& scope, Term term) : scope_(scope), term_(term) {}

  // An offset is lowered to its partition's end in `status`, and left out unless that partition is
  // known to match the source.
  Job Send(const SourceGroups& groups, const pb::Mirror& status, Problems* problems);

 private:
  Async<absl::Status> SendGroup(const std::string& name, const SourceGroup& group,
                                const GroupOffsets& offsets, Problems* problems);
  AsyncOr<stored::MirrorAnswer> SendOffsets(const std::string& group, bool share,
                                            const GroupOffsets& offsets);

  MirrorScope& scope_;
  const Term term_;
};

// Runs on every broker, and commits what an OffsetSender sends to its coordinators.
class OffsetReceiver {
 public:
  explicit OffsetReceiver(LocalCluster& local) : local_(local) {}
  AsyncOr<stored::MirrorAnswer> Commit(const stored::MirrorCall& call);

 private:
  AsyncOr<std::map<PartitionName, CommittedOffset>> OffsetsHere(const stored::MirrorCall& call);
  Async<absl::Status> Store(const KafkaCommitRequest& commit, bool share);

  LocalCluster& local_;
  std::map<std::string, std::pair<uint64_t, int64_t>> newest_;  // term and time, by mirror
};

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_OFFSET_SYNC_H_
