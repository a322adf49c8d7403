// BackupRound: one attempt of the controller to bring the images of all logs to one cut.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_BACKUP_ROUND_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_BACKUP_ROUND_H_

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/api/broker_service.h"
#include "server/cluster/catalogue.h"
#include "server/object_storage/backup/backup_parts.h"
#include "server/object_storage/backup/manifest.h"
#include "server/partition/log/shard_timer.h"

namespace varve::server {

// Sends a call to a broker, which may be this one. The reply runs later, on the backup's executor.
using CallBroker = std::function<void(NodeId, const stored::BackupCall&, Nanos timeout,
                                      Reply<stored::BackupAnswer>)>;

struct RoundOptions {
  RoundId id;
  Nanos hold = 0;
  bool accepts_gaps = false;  // else nothing is uploaded unless every partition is in the cut
  RoundId oldest_point = {};  // an image from before it must shed what compaction has removed
};

struct RoundResult {
  WallTime time;                           // all that was acknowledged before it is in the cut
  std::vector<TopicRef> topics;            // at the cut
  std::map<GroupId, std::string> gaps;     // logs whose image does not reach the cut, and why
  bool behind = false;                     // the time for uploads was too short
  std::set<NodeId> archiving;              // the leaders of logs with archived segments
  std::map<GroupId, std::string> lacking;  // logs that name a segment which the store has lost
  std::set<GroupId> awaiting_copy;         // those of them that only wait for a HistoryCopy
};

// Confined to the backup's executor. It advances `images` as uploads become durable, also if the
// round fails afterwards. Destroying it abandons the round; holds and pins lapse by themselves.
class BackupRound {
 public:
  BackupRound(const BackupParts& parts, CallBroker call, RoundOptions options, LogImages& images);

  // `reply` may destroy the round.
  void Run(Reply<RoundResult> reply);

 private:
  [[nodiscard]] stored::BackupCall NewCall(stored::BackupCall::Kind kind, Nanos limit) const;
  void Release();
  void AwaitMetadata(MonoTime until);
  void PlanUploads();
  void WatchUploaders();
  void Upload(NodeId node, uint32_t first_pack);
  void OnUploaded(NodeId node, const absl::StatusOr<stored::BackupAnswer>& answer);
  void Finish(const absl::Status& status);

  const BackupParts& parts_;
  const CallBroker call_;
  const RoundOptions options_;
  LogImages& images_;
  Reply<RoundResult> reply_;
  RoundResult result_;
  size_t awaited_ = 0;  // brokers, in the current step
  std::vector<NodeId> holding_;
  std::string absent_;  // why a live broker has no share in the cut
  std::map<NodeId, stored::NotedCuts> noted_;
  std::optional<Catalogue::Snapshot> metadata_;
  std::map<NodeId, std::deque<stored::UploadTask>> tasks_;
  MonoTime uploads_end_;
  absl::Status upload_status_;
  ShardTimer timer_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_BACKUP_ROUND_H_
