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

namespace varve::server {

// Sends a call to a broker, which may be this one. It never ends within the call.
using CallBroker =
    std::function<AsyncOr<stored::BackupAnswer>(NodeId, const stored::BackupCall&, Nanos timeout)>;
struct BrokerCall {
  NodeId node;
  AsyncOr<stored::BackupAnswer> answer;
};
// Sends the call to all the brokers at once.
std::vector<BrokerCall> CallBrokers(const CallBroker& send, const std::vector<NodeId>& nodes,
                                    const stored::BackupCall& call, Nanos timeout);

struct RoundOptions {
  RoundId id;
  Nanos hold = 0;
  bool accepts_gaps = false;  // else nothing is uploaded unless every partition is in the cut
  RoundId oldest_point = {};  // an image from before it must shed what compaction has removed
  RoundId recent_point = {};  // the same for a small log of queues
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
// round fails afterwards. The holds and pins of a cancelled round lapse by themselves.
class BackupRound {
 public:
  BackupRound(const BackupParts& parts, CallBroker call, RoundOptions options, LogImages& images);

  AsyncOr<RoundResult> Run();

 private:
  [[nodiscard]] stored::BackupCall NewCall(stored::BackupCall::Kind kind, Nanos limit) const;
  AsyncStatus TakeCut();
  AsyncStatus AwaitMetadata();
  absl::Status PlanUploads();
  AsyncStatus UploadAll();
  AsyncStatus Upload(NodeId node, MonoTime until);
  // Ends only with an error.
  AsyncStatus WatchUploaders();

  const BackupParts& parts_;
  const CallBroker call_;
  const RoundOptions options_;
  LogImages& images_;
  RoundResult result_;
  std::string absent_;  // why a live broker has no share in the cut
  std::map<NodeId, stored::NotedCuts> noted_;
  std::optional<Catalogue::Snapshot> metadata_;
  std::map<NodeId, std::deque<stored::UploadTask>> tasks_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_BACKUP_ROUND_H_
