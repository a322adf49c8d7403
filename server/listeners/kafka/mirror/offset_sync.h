// Copies the committed offsets of the source's groups, and the start offsets and settings of its
// share groups.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_MIRROR_OFFSET_SYNC_H_
#define VARVE_SERVER_LISTENERS_KAFKA_MIRROR_OFFSET_SYNC_H_

#include <map>
#include <set>
#include <string>
#include <utility>

#include "server/api/kafka_group_service.h"
#include "server/listeners/kafka/mirror/mirror_scope.h"

namespace varve::server::mirror {

struct GroupOffset {
  Offset offset;
  std::string metadata;
  bool operator==(const GroupOffset&) const = default;
};
using GroupOffsets = std::map<PartitionName, GroupOffset>;

struct SourceGroup {
  bool has_members = false;
  GroupOffsets offsets;
  bool share = false;
  std::map<std::string, std::string> settings = {};  // that a share group sets
};
using SourceGroups = std::map<std::string, SourceGroup>;

// The selected groups that have offsets for `topics`. With `require_stable`, an offset that an open
// transaction may change is a problem. A broker or group that fails leaves the others in the
// result.
Async<SourceGroups> ReadSourceGroups(MirrorScope& scope, const SourceMetadata& metadata,
                                     const std::set<std::string>& topics, bool require_stable,
                                     Problems* problems);

// Runs on the controller, and sends each group's changed offsets to its coordinator.
class OffsetSender {
 public:
  OffsetSender(MirrorScope& scope, Term term) : scope_(scope), term_(term) {}

  // An offset is lowered to its partition's end in `status`, and left out unless that partition is
  // known to match the source.
  Job Send(const SourceGroups& groups, const pb::Mirror& status, Problems* problems);
  // The next call sends every offset.
  void Forget() {
    sent_.clear();
    sent_settings_.clear();
  }

 private:
  // Returns whether the group's use here has kept an offset from being copied.
  AsyncOr<bool> SendGroup(const std::string& group, bool share, const GroupOffsets& offsets);
  Async<absl::Status> SendSettings(const std::string& group, const SourceGroup& source);

  MirrorScope& scope_;
  const Term term_;
  std::map<std::string, GroupOffsets> sent_;
  std::map<std::string, std::map<std::string, std::string>> sent_settings_;
  MonoTime forget_at_;
};

// Runs on every broker, and commits what an OffsetSender sends to its coordinators.
class OffsetReceiver {
 public:
  explicit OffsetReceiver(LocalCluster& local) : local_(local) {}
  AsyncOr<stored::MirrorAnswer> Commit(const stored::MirrorCall& call);

 private:
  AsyncOr<std::map<PartitionName, Offset>> OwnOffsets(const stored::MirrorCall& call);
  Async<absl::Status> Store(const KafkaCommitRequest& commit, bool share);

  LocalCluster& local_;
  std::map<std::string, std::pair<uint64_t, int64_t>> newest_;  // term and time, by mirror
};

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_LISTENERS_KAFKA_MIRROR_OFFSET_SYNC_H_
