// BackupService: the operator's calls about the backup. The fields mean what those of
// proto/varve/v1/backup.proto mean.
#ifndef VARVE_SERVER_API_BACKUP_SERVICE_H_
#define VARVE_SERVER_API_BACKUP_SERVICE_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "common/base/types.h"
#include "server/api/broker_service.h"
#include "server/api/request_context.h"

namespace varve::server {

struct RestorePointInfo {
  WallTime time;
  bool complete = true;
  uint64_t partitions = 0;
  uint64_t bytes = 0;
  std::vector<std::string> stale_partitions = {};
  std::vector<std::string> losses = {};  // only of a restored topic
  // These are only of a restored topic or queue.
  uint64_t groups = 0;
  uint64_t messages = 0;
  uint64_t bindings = 0;
  std::vector<std::string> warnings = {};
};

struct CreateRestorePointRequest {
  bool adopt_store = false;
  std::string drop_branch = {};
  std::string drop_generation = {};
  bool force = false;
  std::vector<std::string> required_features = {};
};
struct ListRestorePointsRequest {
  uint32_t limit = 0;
  bool other_generations = false;
  std::vector<std::string> required_features = {};
};
struct BackupBranchInfo {
  std::string id;
  std::vector<WallTime> times;
};
struct BackupGenerationInfo {
  std::string id;
  std::vector<WallTime> times;
  bool ancestor = false;
};
struct ListRestorePointsReply {
  std::vector<RestorePointInfo> points;
  std::string store_url;
  std::string generation;
  std::string failure;
  std::vector<WallTime> damaged = {};
  std::vector<BackupBranchInfo> other_branches = {};
  std::vector<WallTime> unchecked = {};
  std::string unchecked_cause = {};
  std::vector<std::string> lost_records = {};
  std::vector<BackupGenerationInfo> other_generations = {};
};
struct VerifyRestorePointRequest {
  WallTime time;
  std::vector<std::string> required_features = {};
};
// In place of a number of unused offsets: the restore chooses one.
inline constexpr int64_t kRandomOffsetGap = -1;
// The most offsets that an operator may ask a restore to leave unused in a partition.
inline constexpr int64_t kMaxRestoreOffsetGap = 1'000'000'000;

struct RestoreSource {
  std::string store_url = {};
  std::string generation = {};
  std::string branch = {};
  bool operator==(const RestoreSource&) const = default;
};
struct RestoreQueueRequest {
  std::string queue;
  std::string new_name = {};
  std::string virtual_host = {};
  WallTime time = {};
  RestoreSource source = {};
  std::vector<std::string> required_features = {};
};
struct RestoreTopicRequest {
  std::string topic;
  std::string new_name = {};
  WallTime time = {};
  bool accept_loss = false;
  RestoreSource source = {};
  std::vector<TopicSetting> settings = {};
  std::optional<bool> offsets = {};
  int64_t offset_gap = 0;
  std::vector<std::string> required_features = {};
};

// Thread-safe. Answers come on any executor, never from within the call.
class BackupService {
 public:
  virtual ~BackupService() = default;
  virtual void CreateRestorePoint(RequestContext context, CreateRestorePointRequest request,
                                  Reply<RestorePointInfo> reply) = 0;
  virtual void ListRestorePoints(RequestContext context, ListRestorePointsRequest request,
                                 Reply<ListRestorePointsReply> reply) = 0;
  virtual void VerifyRestorePoint(RequestContext context, VerifyRestorePointRequest request,
                                  Reply<RestorePointInfo> reply) = 0;
  virtual void RestoreTopic(RequestContext context, RestoreTopicRequest request,
                            Reply<RestorePointInfo> reply) = 0;
  virtual void RestoreQueue(RequestContext context, RestoreQueueRequest request,
                            Reply<RestorePointInfo> reply) = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_BACKUP_SERVICE_H_
