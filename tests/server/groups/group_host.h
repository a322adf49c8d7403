// GroupHost: a group core with its fold in a map, as a coordinator keeps it; and clients of it.
#ifndef VARVE_TESTS_SERVER_GROUPS_GROUP_HOST_H_
#define VARVE_TESTS_SERVER_GROUPS_GROUP_HOST_H_

#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/api/feature_level.h"
#include "server/groups/group_core.h"
#include "server/groups/group_limits.h"
#include "server/groups/group_state.h"
#include "tests/support/storage/map_state.h"

namespace varve::server {

inline TopicId TopicOf(uint8_t n) {
  TopicId id;
  id.bytes[15] = n;
  return id;
}
inline TopicPartition At(uint8_t topic, uint32_t partition) {
  return {TopicOf(topic), PartitionId(partition)};
}

// A heartbeat relies on this count instead of visiting the other members.
inline void CheckUnsettledMembers(const Group& group) {
  if (!group.unsettled_members || group.members.empty()) return;
  size_t count = 0;
  for (const auto& [name, member] : group.members)
    if (member.held.size() != member.target.size() || member.asked) ++count;
  EXPECT_EQ(*group.unsettled_members, count);
}

class GroupHost {
 public:
  GroupHost() { Failover(); }

  // Topic n is called "t<n>".
  void SetTopic(uint8_t n, uint32_t partitions) {
    auto next = std::make_shared<TopicTable>(*table);
    ++next->revision;
    next->topics["t" + std::to_string(n)] = TopicOf(n);
    next->partitions[TopicOf(n)] = partitions;
    if (partitions == 0) {
      next->topics.erase("t" + std::to_string(n));
      next->partitions.erase(TopicOf(n));
    }
    table = std::move(next);
    core->SetTopics(times.now, table);
    Fold();
  }
  void SetFeatureLevel(uint32_t level) {
    auto next = std::make_shared<TopicTable>(*table);
    ++next->revision;
    next->feature_level = level;
    table = std::move(next);
    core->SetTopics(times.now, table);
  }
  // What was decided is committed.
  void Fold() {
    for (auto& [key, value] : core->TakeChanges()) {
      ++records;
      if (value) {
        fold[key] = std::move(*value);
      } else {
        fold.erase(key);
      }
    }
    for (const auto& [name, group] : core->groups()) CheckUnsettledMembers(group);
  }
  // Another coordinator goes on from the fold, knowing these topics.
  absl::Status Failover(std::shared_ptr<const TopicTable> known) {
    core = std::make_unique<GroupCore>(3);
    VARVE_RETURN_IF_ERROR(core->Attach(std::make_shared<storage::MapState>(fold)));
    absl::Status begun = core->Begin(times.now, std::move(known));
    Fold();
    return begun;
  }
  void Failover() {
    const absl::Status status = Failover(table);
    EXPECT_TRUE(status.ok()) << status;
  }
  void Pass(Nanos time) {
    times.now = times.now + time;
    times.wall = times.wall + time / kMillisecond;
    core->Advance(times, kDefaultOffsetsRetention, [this] { return clock_is_trusted; });
    core->EndSilent(times.now);
    Fold();
  }

  std::unique_ptr<GroupCore> core;
  std::shared_ptr<const TopicTable> table = std::make_shared<TopicTable>();
  std::map<std::string, std::string> fold;
  GroupTimes times{MonoTime{} + kSecond, WallTime(1'000'000)};
  bool clock_is_trusted = true;
  size_t records = 0;  // written in all
};

// A member that does as the protocol asks.
class GroupClient {
 public:
  GroupClient(GroupHost& host, std::string name, uint64_t session = 1,
              std::set<std::string> topics = {"t1"})
      : host_(&host) {
    beat.group = "g";
    beat.member = std::move(name);
    beat.session = session;
    wants.topics = std::move(topics);
    wants.session_timeout = 10 * kSecond;
    wants.progress_timeout = 60 * kSecond;
  }
  // One heartbeat; what it takes away is given up with the next one, unless the client is `busy`.
  absl::Status Beat() {
    if (beat.epoch == GroupEpoch{}) beat.subscription = wants;
    if (!busy) held = assigned;
    beat.held = held;
    const auto answer = host_->core->Heartbeat(host_->times, beat);
    host_->Fold();
    if (!answer.ok()) return answer.status();
    beat.subscription.reset();
    beat.epoch = answer->epoch;
    if (answer->assignment) assigned = {answer->assignment->begin(), answer->assignment->end()};
    held.insert(assigned.begin(), assigned.end());
    return absl::OkStatus();
  }
  Reason BeatReason() { return ReasonOf(Beat()); }
  // Of one partition; the reason, OK when it was committed.
  Reason Commit(TopicPartition partition, int64_t offset, uint64_t number,
                std::optional<OffsetTransaction> transaction = {}) {
    OffsetsToCommit commit{beat.group, beat.member, beat.session,          beat.epoch,
                           number,     {},          std::move(transaction)};
    commit.offsets.push_back({partition, Offset(offset), "", 0});
    const auto results = host_->core->Commit(host_->times, commit);
    host_->Fold();
    return ReasonOf(results.ok() ? results->front() : results.status());
  }

  MemberHeartbeat beat;
  Subscription wants;
  std::set<TopicPartition> assigned;  // to be read
  std::set<TopicPartition> held;      // not given up yet
  bool busy = false;                  // finishes nothing

 private:
  GroupHost* host_;
};

}  // namespace varve::server

#endif  // VARVE_TESTS_SERVER_GROUPS_GROUP_HOST_H_
