// TopicOffsets: gives consumer groups their offsets in a topic that is being restored.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_TOPIC_OFFSETS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_TOPIC_OFFSETS_H_

#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "server/object_storage/backup/backup_round.h"
#include "server/object_storage/backup/restore/point_state.h"

namespace varve::server {

// Answers KIND_RESTORE_OFFSETS. `reply` runs on the shard of the call's partition.
void StoreRestoredOffsets(PartitionHost& host, const stored::BackupCall& call,
                          Reply<stored::BackupAnswer> reply);

// Runs on the controller, confined to the backup's executor. The offsets are committed before the
// topic exists, so no consumer can begin by its reset policy first.
class TopicOffsets {
 public:
  // The offsets [start, end] at which a group may continue in a partition.
  struct Bounds {
    Offset start;
    Offset end;
    int64_t gap = 0;  // A group at the end continues behind it, and so has no lag.
  };

  // With a `report`, the reading goes on behind lost extents.
  struct Source {
    AsyncStore store;
    const Manifest& point;
    const TopicEntry& topic;
    const PendingMarkers& markers;
    const LossReport& report;
  };

  TopicOffsets(const BackupParts& parts, CallBroker call) : parts_(parts), call_(std::move(call)) {}

  // Reads the offsets of the point's topic. A group that subscribed to it without an offset gets
  // the start.
  AsyncStatus Read(const Source& from);
  // Commits what Read has found, if it has run. A running group that subscribes to the topic and
  // then lacks an offset gets the partition's start. `bounds` has an element for each partition.
  AsyncStatus Commit(const TopicEntry& topic, const std::vector<Bounds>& bounds);
  [[nodiscard]] uint64_t groups() const { return groups_ - skipped_.size(); }
  // A warning for each group that has changed its type since the point, and so got no offsets.
  [[nodiscard]] const std::set<std::string>& skipped() const { return skipped_; }

 private:
  AsyncStatus ReadPartition(const Source& from, const stored::LogImage& image);
  void AddCalls(const TopicEntry& topic, GroupId coordinator, const stored::RestoredGroup& group);
  AsyncStatus Send(const stored::BackupCall& call);

  const BackupParts& parts_;
  const CallBroker call_;
  std::map<GroupId, std::vector<stored::RestoredGroup>> found_;  // by their partition of @groups
  std::deque<stored::BackupCall> calls_;
  int offsets_in_last_call_ = 0;
  uint64_t groups_ = 0;
  std::set<std::string> skipped_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_TOPIC_OFFSETS_H_
