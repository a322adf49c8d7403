#include "server/cluster/replica_lag.h"

#include <gtest/gtest.h>

#include "raft/shell/packet.h"
#include "server/cluster/mark_note.h"

namespace varve::server {
namespace {

TEST(ReplicaLagTest, AFewGroupsAreNamedExactly) {
  ReplicaLag lag;
  lag.Set(NodeId{1}, SummarizeLag({{NodeId{3}, {GroupId{5}, GroupId{7}}}}));
  EXPECT_TRUE(lag.Lags(NodeId{1}, GroupId{7}, NodeId{3}));
  EXPECT_FALSE(lag.Lags(NodeId{1}, GroupId{6}, NodeId{3}));
  EXPECT_FALSE(lag.Lags(NodeId{1}, GroupId{7}, NodeId{2}));
  EXPECT_FALSE(lag.Lags(NodeId{2}, GroupId{7}, NodeId{3}));
}

TEST(ReplicaLagTest, ALargeReportFitsAHeartbeatAndOmitsNoReplica) {
  for (const uint32_t followers : {1u, 5u, 24u, 25u}) {
    std::map<NodeId, std::set<GroupId>> lagging;
    for (uint32_t i = 0; i < 500; ++i)
      lagging[NodeId{2 + i % followers}].insert(GroupId{uint64_t{i} * i});
    MarkNote note;
    note.peer_address = std::string(300, 'h');
    note.lag = SummarizeLag(lagging);
    const std::string bytes = EncodeMarkNote(note);
    EXPECT_LE(bytes.size(), raft::kMaxNoteBytes);
    ReplicaLag lag;
    lag.Set(NodeId{1}, DecodeMarkNote(bytes, NodeId{1}, NodeId{2})->lag);
    for (const auto& [follower, groups] : lagging) {
      for (const GroupId group : groups) ASSERT_TRUE(lag.Lags(NodeId{1}, group, follower));
    }
  }
}

}  // namespace
}  // namespace varve::server
