// ShareWindows: the durable state of one share group on its partitions. docs/internals/groups.md
// has the rules.
#ifndef VARVE_SERVER_GROUPS_SHARE_WINDOWS_H_
#define VARVE_SERVER_GROUPS_SHARE_WINDOWS_H_

#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "server/groups/group_core.h"
#include "server/groups/group_state.h"
#include "server/groups/share_messages.h"

namespace varve::server {

// A view of one group in a GroupCore, which holds all state. It lives for one request.
class ShareWindows {
 public:
  // `name` must outlive the view. The group need not exist.
  ShareWindows(GroupCore& core, const std::string& name);

  // UNKNOWN_GROUP unless `group` is a share group.
  static absl::Status CheckGroup(const std::string& name, const Group* group);

  // --- For the leaders of partitions. share_messages.h describes the results.

  absl::StatusOr<const StoredWindow*> Read(const TopicPartition& partition, Term leader_epoch);
  absl::Status Write(WallTime now, WriteShareStateRequest::Item item);

  // --- For members

  // GROUP_FULL unless the coordinator has the memory for the windows of these topics.
  [[nodiscard]] absl::Status CheckCapacity(const std::set<std::string>& topics) const;
  // Sets the start offset of a window that has none and still has `state_epoch`. The offset
  // holds only for the records of `leader_epoch` and of earlier epochs.
  void Start(WallTime now, const TopicPartition& partition, uint64_t state_epoch, Offset start,
             Term leader_epoch);
  // Notes that the start offset of such a window could not be found at `now`.
  void PostponeStart(WallTime now, const TopicPartition& partition, uint64_t state_epoch);

  // --- For operators. Both require an empty group: UNKNOWN_GROUP, GROUP_NOT_EMPTY.

  // Creates the group if necessary. GROUP_FULL, STARTING.
  absl::Status Alter(const GroupTimes& times, const std::vector<OffsetToCommit>& offsets);
  // Returns the topics, of those given, that had windows.
  absl::StatusOr<std::set<TopicId>> Delete(const std::set<TopicId>& topics);

 private:
  friend class GroupCore;
  friend class GroupHistories;

  // Adds the missing windows of the topics that the group subscribes to or has windows of.
  // `since` is for StoredWindow::written.
  void Open(WallTime since);
  void OpenTopic(TopicId topic, WallTime since);
  absl::Status Create(WallTime now);
  // Forgets the progress. With `keeps`, an existing window stays. Returns whether it was set.
  bool Reset(WallTime now, const TopicPartition& partition, Offset start, bool keeps = false,
             Term leader_epoch = {});
  void DropDeletedTopics(const TopicTable& before);
  absl::Status Load(const TopicPartition& partition, std::string_view value);

  [[nodiscard]] absl::Status CheckCapacityFor(const std::set<TopicId>& topics) const;
  // OVERLOADED if this change of a window takes the group beyond its bound.
  [[nodiscard]] absl::Status CheckRanges(const ShareProgress& from, const ShareProgress& to) const;
  void CountRanges(const ShareProgress& from, const ShareProgress& to);
  [[nodiscard]] bool HasTopic(TopicId topic) const;
  StoredWindow* Find(const TopicPartition& partition);
  void EraseIf(absl::FunctionRef<bool(const TopicPartition&, const StoredWindow&)> erased);
  void SetProgress(ShareProgress progress, StoredWindow* window);
  void Changed(const TopicPartition& partition);

  GroupCore& core_;
  const std::string& name_;
  Group* group_ = nullptr;  // null: there is no share group of this name
};

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_SHARE_WINDOWS_H_
