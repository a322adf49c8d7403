// BackupAdmin: the restore points of a cluster, and restoring single topics and queues.
#ifndef VARVE_BACKUP_ADMIN_H_
#define VARVE_BACKUP_ADMIN_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "varve/api.h"
#include "varve/client.h"
#include "varve/status.h"

namespace varve {
inline namespace v0 {

struct RestorePoint {
  int64_t time_ms = 0;   // also its name
  bool complete = true;  // false: it lacks records or an object, or has not been checked
  // A listing leaves the following out.
  uint64_t partitions = 0;
  uint64_t bytes = 0;
  std::vector<std::string> stale_partitions = {};  // "orders/3: it had no leader"; at most 100
};

// The restore points of another copy of the cluster, such as one that was started from disk images.
struct BackupBranch {
  std::string id;
  std::vector<int64_t> times_ms;  // the newest first
};

// The backup of another cluster in the same store. Its points have not been checked.
struct BackupGeneration {
  std::string id;
  std::vector<int64_t> times_ms;  // the newest first
  bool ancestor = false;          // this cluster is known to descend from it through restores
};

struct BackupDescription {
  std::string store_url;             // empty: the cluster has no backup
  std::string generation;            // names this cluster's objects in the store
  std::string failure;               // why the latest attempt failed; empty if it succeeded
  std::vector<RestorePoint> points;  // the newest first
  std::vector<int64_t> damaged_times_ms = {};  // the points that need a missing or damaged object
  std::vector<BackupBranch> other_branches = {};
  // The points whose check did not end within the request's timeout. They are not `complete`.
  std::vector<int64_t> unchecked_times_ms = {};
  std::string unchecked_cause = {};  // empty if the check only needs more time
  // "orders/3: offsets 8 to 9 are lost (points from T1 to T2)"; at most 100.
  std::vector<std::string> lost_records = {};
};

struct TopicToRestore {
  std::string topic;
  std::string new_name = {};  // empty: the same
  // The newest point at or before this time; 0: the last before the topic's deletion, else the
  // newest.
  int64_t time_ms = 0;
};

// Another backup than the cluster's own.
struct RestoreSource {
  std::string store_url = {};   // empty: object_store.url; else one of the setting restore.sources
  std::string generation = {};  // empty: the time chooses; else the cluster's own or the only one
  std::string branch = {};      // if several copies of one cluster have written to it
};

struct TopicRestoreOptions {
  RestoreSource source = {};
  bool accept_loss = false;  // Leaves out the records whose objects are missing or damaged.
  std::vector<std::pair<std::string, std::string>> settings = {};  // replace those of the point
  // Whether consumer groups get their offsets of the point. By default they do if the topic keeps
  // its name and comes from the backup of this cluster or of one of its ancestors.
  std::optional<bool> offsets = {};
  // New records begin so many offsets after the restored ones. A restore under the topic's own name
  // requires it. Choose -1, for a large random gap, if a job stores its offsets outside the
  // cluster, and 0 if all consumers commit to their groups.
  std::optional<int64_t> offset_gap = {};
};

struct RestoredTopic {
  RestorePoint point;  // with the partitions and bytes of the topic
  // "orders/3: offsets 100 to 199 are lost (object K is missing)"; empty if nothing is.
  std::vector<std::string> losses;
  uint64_t groups = 0;  // that got offsets
  std::vector<std::string> warnings = {};
};

struct QueueToRestore {
  std::string queue;
  std::string new_name = {};      // empty: the same, and only then the bindings return
  std::string virtual_host = {};  // empty: "/"
  int64_t time_ms = 0;            // the newest point at or before this time; 0: the newest
  RestoreSource source = {};
};

struct RestoredQueue {
  RestorePoint point;  // with the bytes of the messages
  uint64_t messages = 0;
  uint64_t bindings = 0;
  std::vector<std::string> warnings = {};
};

// Thread-safe. All calls block, for at most ClientOptions::request_timeout, which should be long
// for a large backup. All but the listings fail with INVALID_CONFIG if the cluster has no object
// store or cannot use it. Listing requires kDescribe on the cluster, and all other calls kAlter.
class VARVE_API BackupAdmin {
 public:
  explicit BackupAdmin(const Client& client);

  // Returns when a point is stored that has everything that was acknowledged before the call.
  Result<RestorePoint> CreateRestorePoint();
  // The same, after making object_store.url the cluster's store, even if that location is empty.
  Result<RestorePoint> AdoptStore();
  // The same, after deleting the points that only this other branch has.
  Result<RestorePoint> DropBranch(const std::string& id);
  // The same, after deleting all objects of another generation. Without `force`, it refuses one
  // that another cluster seems to use, and any while this cluster has no complete point.
  Result<RestorePoint> DropGeneration(const std::string& id, bool force = false);
  // The one with the newest point comes first.
  Result<std::vector<BackupGeneration>> ListOtherGenerations();
  // `limit` 0: all.
  Result<BackupDescription> ListRestorePoints(uint32_t limit = 0);
  // Reads and checks the newest point at or before the time; 0: the newest. DATA_LOSS.
  Result<RestorePoint> VerifyRestorePoint(int64_t time_ms = 0);
  // UNKNOWN_TOPIC, TOPIC_EXISTS.
  Result<RestoredTopic> RestoreTopic(const TopicToRestore& topic,
                                     const TopicRestoreOptions& options = {});
  // Also requires the rights to declare and bind the queue. UNKNOWN_QUEUE, ALREADY_EXISTS.
  Result<RestoredQueue> RestoreQueue(const QueueToRestore& queue);

 private:
  std::shared_ptr<client::ClientCore> core_;
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_BACKUP_ADMIN_H_
