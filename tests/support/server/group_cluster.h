// Groups on three simulated brokers, asked as clients ask.
#ifndef VARVE_TESTS_SUPPORT_SERVER_GROUP_CLUSTER_H_
#define VARVE_TESTS_SUPPORT_SERVER_GROUP_CLUSTER_H_

#include <gtest/gtest.h>

#include <optional>
#include <string>

#include "common/base/error.h"
#include "common/base/murmur2.h"
#include "tests/support/server/group_calls.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {

class GroupCluster : public testing::Test {
 protected:
  GroupCluster() {
    EXPECT_TRUE(cluster.AwaitReady());
    cluster.scheduler.RunFor(3 * kSecond);
    EXPECT_TRUE(cluster.CreateTopic("orders", 4, 3).ok());
  }
  template <class Answer, class Request>
  absl::StatusOr<Answer> AskNode(size_t i,
                                 void (GroupService::*method)(RequestContext, Request,
                                                              Reply<Answer>),
                                 Request request) {
    return AskGroups(cluster.scheduler, cluster.node(i).broker().groups(), method,
                     std::move(request));
  }
  // As a client does that tries again while it makes sense.
  template <class Answer, class Request>
  absl::StatusOr<Answer> Ask(void (GroupService::*method)(RequestContext, Request, Reply<Answer>),
                             const Request& request) {
    absl::StatusOr<Answer> last = absl::UnavailableError("no broker");
    for (int attempt = 0; attempt < 300; ++attempt) {
      const size_t i = static_cast<size_t>(attempt) % cluster.size();
      if (!cluster.node(i).ready() || cut_off_ == i) continue;
      last = AskNode(i, method, request);
      if (last.ok() || !InfoOf(ReasonOf(last.status())).retryable) return last;
      cluster.scheduler.RunFor(20 * kMillisecond);
    }
    return last;
  }
  absl::Status Beat(ServiceMember& member) {
    return member.Beat(
        [this](const HeartbeatRequest& request) { return Ask(&GroupService::Heartbeat, request); });
  }
  absl::Status Commit(const CommitOffsetsRequest& request) {
    const auto reply = Ask(&GroupService::CommitOffsets, request);
    return reply.ok() ? reply->results.at(0).status : reply.status();
  }
  static FetchOffsetsRequest FetchOf(uint32_t partition) {
    return {"g", {{"orders", {}, {PartitionId(partition)}}}, {}};
  }
  Offset Committed(uint32_t partition) {
    const auto reply = Ask(&GroupService::FetchOffsets, FetchOf(partition));
    EXPECT_TRUE(reply.ok()) << reply.status();
    return reply->offsets.at(0).committed.value_or(CommittedOffset{Offset(-1)}).offset;
  }
  size_t Coordinator() {
    const uint32_t partition = PartitionForKey("g", kGroupsPartitions);
    for (int i = 0; i < 200; ++i) {
      if (const auto leader = cluster.LeaderOf(std::string(kGroupsTopic), partition))
        if (cut_off_ != *leader) return *leader;
      cluster.scheduler.RunFor(50 * kMillisecond);
    }
    ADD_FAILURE() << "no coordinator";
    return 0;
  }

  // It is up to date, or soon will be.
  void MoveCoordinator(size_t to) {
    absl::Status moved = absl::UnavailableError("");
    for (int i = 0; i < 100 && !moved.ok(); ++i) {
      cluster.scheduler.RunFor(10 * kMillisecond);
      cluster.OnReplica(Coordinator(), group, [&](Partition* replica) {
        moved = replica->TransferTo(cluster.node(to).id());
      });
    }
    ASSERT_TRUE(moved.ok()) << moved;
    const uint32_t partition = PartitionForKey("g", kGroupsPartitions);
    ASSERT_TRUE(cluster.scheduler.RunUntil(
        [&] { return cluster.LeaderOf(std::string(kGroupsTopic), partition) == to; },
        10 * kSecond));
  }

  // What the coordinator of group "g" leads.
  const GroupId group = kFirstGroupsPartition + PartitionForKey("g", kGroupsPartitions);
  SimCluster cluster{7, 3};
  std::optional<size_t> cut_off_;
};

}  // namespace varve::server

#endif  // VARVE_TESTS_SUPPORT_SERVER_GROUP_CLUSTER_H_
