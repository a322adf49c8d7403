// GroupHistories: keeps a group's offsets out of the part of a log that a recovery has lost and
// assigns again. docs/internals/groups.md, "After a recovery", has the rules.
#ifndef VARVE_SERVER_GROUPS_GROUP_HISTORIES_H_
#define VARVE_SERVER_GROUPS_GROUP_HISTORIES_H_

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/log/unused_offsets.h"
#include "server/groups/group_core.h"
#include "server/groups/group_state.h"

namespace varve::server {

// Asks a partition's leader where the records of `epoch` end.
struct HistoryQuestion {
  TopicPartition partition;
  Term epoch;
  Offset offset;  // of the group, when it asked
};
struct HistoryAnswer {
  Offset epoch_end;
  Offset high_watermark;
  UnusedOffsets gaps = {};
};

// A view of one group in a GroupCore, which holds all state. It lives for one request. The calls do
// nothing if the group does not exist.
class GroupHistories {
 public:
  // One call of Questions or ReviewAndStore causes writes of about this size.
  static constexpr size_t kStepBytes = 256 * 1024;

  // `name` must outlive the view.
  GroupHistories(GroupCore& core, const std::string& name);

  // The groups that have offsets to check, since the last call.
  static std::set<std::string> TakeDue(GroupCore& core);
  [[nodiscard]] static bool IsDue(const GroupCore& core, const std::string& name);

  // Marks the offsets whose history has ended for a check. After a recovery, it also removes the
  // group's Kafka members, whose positions may be of that history too.
  void Review(MonoTime now);
  // The same for the partitions of a commit. Call it before the member is looked up.
  void ReviewCommit(MonoTime now, const std::vector<OffsetToCommit>& offsets);
  // As Review. It also writes the epochs that the log lacks, and begins to watch the partitions
  // that the group reads without an offset.
  void ReviewAndStore(MonoTime now);

  // The history of an offset that a client commits. It may require a check.
  OffsetHistory OfCommit(const OffsetToCommit& item, bool by_kafka_member);

  // The next checks after that partition, of those that have a leader.
  [[nodiscard]] std::vector<HistoryQuestion> Questions(
      const std::optional<TopicPartition>& after) const;
  // Completes a check. If it moves the group back to `answer.epoch_end`, it returns from where.
  std::optional<Offset> Apply(WallTime now, const HistoryQuestion& question,
                              const HistoryAnswer& answer);

 private:
  [[nodiscard]] LogHistory HistoryOf(const TopicPartition& partition) const;
  // These two return whether the partition was recovered.
  bool ReviewOffset(const TopicPartition& partition, CommittedOffset* committed);
  bool ReviewUncommitted(const TopicPartition& partition);
  void RemoveKafkaMembers(MonoTime now);
  [[nodiscard]] bool NeedsCheck(const TopicPartition& partition, const StoredWindow& window) const;
  std::optional<Offset> ApplyToWindow(WallTime now, const HistoryQuestion& question,
                                      const HistoryAnswer& answer);
  void EraseCursor(const TopicPartition& partition);

  GroupCore& core_;
  const std::string& name_;
  Group* group_ = nullptr;  // null: it does not exist, or this version must not change it
};

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_GROUP_HISTORIES_H_
