// PendingStarts: the partitions without a commit in which a member's start is still to be found.
#ifndef VARVE_SERVER_COORDINATOR_PENDING_STARTS_H_
#define VARVE_SERVER_COORDINATOR_PENDING_STARTS_H_

#include <cstddef>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "server/api/peer_service.h"
#include "server/groups/group_core.h"
#include "server/groups/reading_position.h"

namespace varve::server {

// A partition is listed from the moment of its assignment, so that a member that fails on its first
// record and leaves at once still gets its start stored. Confined to the coordinator's shard.
class PendingStarts {
 public:
  using Key = std::pair<std::string, TopicPartition>;  // The string is the group's name.
  struct Start {
    ReadingPosition position;
    WallTime since;  // The member got the partition after this time.
    MonoTime listed;
    WallTime kept_from;  // see GroupCursor
  };

  [[nodiscard]] bool empty() const { return rebalancing_.empty() && starts_.empty(); }

  // The group's members get partitions after `since`.
  void NoteRebalance(const std::string& group, WallTime since) {
    rebalancing_.try_emplace(group, since);
  }
  // Lists the new partitions of the groups that have rebalanced.
  void Collect(const GroupCore& core, MonoTime now, bool only_stable);
  // Returns up to `limit` starts, and goes on behind them the next time.
  std::vector<std::pair<Key, Start>> Next(size_t limit);
  // Stores the start if the leader's answer settles it. `asked` comes from Next. Returns whether it
  // gave the group a cursor at an estimate of a Kafka member's start.
  bool Settle(const Key& key, const Start& asked, const LookUpResult& found, MonoTime now,
              GroupCore& core);
  void Drop(const Key& key) { starts_.erase(key); }

 private:
  void List(const GroupCore& core, const std::string& name, const Group& group, WallTime since,
            MonoTime now);

  std::map<std::string, WallTime> rebalancing_;
  std::map<Key, Start> starts_;
  Key last_asked_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_COORDINATOR_PENDING_STARTS_H_
