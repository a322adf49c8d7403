// Promotes mirrors between simulated clusters, and watches their sources afterwards.
#include <gmock/gmock.h>

#include "common/base/murmur2.h"
#include "server/api/rpc_table.h"
#include "server/service/batch_intake.h"
#include "tests/server/mirror/mirror_fixture.h"

namespace varve::server::mirror {
namespace {

using ::testing::HasSubstr;

TEST_F(MirrorTest, ASlowProducerHoldsUpThePromotionAndALateOneTheDeletion) {
  for (int i = 0; i < 4; ++i) {
    Write("t", 1);
    Pass(9 * kSecond);
  }
  EXPECT_THAT(TryPromote(), HasSubstr("must stand still"));
  Promote();
  Write("t", 1);
  const auto remove = [&] {
    return Call<api::ChangeMirrorReply>(Rpc::kDeleteMirror, Named<api::DeleteMirrorRequest>())
        .status();
  };
  EXPECT_THAT(remove().ToString(), HasSubstr("promoted at offset 9, and reaches 10"));
  ASSERT_TRUE(source.CreateTopic("late", 1, 1).ok());
  Write("late", 1);
  EXPECT_THAT(remove().ToString(), HasSubstr("late: the topic was written"));
  Pass(10 * kSecond);
  source.node(0).Crash();
  EXPECT_TRUE(AwaitProblem("not_checked"));
  EXPECT_TRUE(AwaitProblem("source_written"));
  EXPECT_THAT(remove().ToString(), HasSubstr("(not_checked); to delete the mirror anyway"));
  Pause();
  EXPECT_TRUE(remove().ok());
}

TEST_F(MirrorTest, APromotionNoticesAPartitionOrTopicThatIsAddedMeanwhile) {
  const auto promote_during = [&](const std::function<void()>& change) {
    std::string reply;
    Begin(Rpc::kPromoteMirror, Named<api::PromoteMirrorRequest>(),
          [&](const auto& got) { reply = got.value(); });
    Pass(300 * kMillisecond);
    change();
    EXPECT_TRUE(RunUntil([&] { return !reply.empty(); }));
    return reply;
  };
  const auto more = AdditionOf("t", 2);
  EXPECT_THAT(promote_during([&] { ASSERT_TRUE(source.Ask(0, kAddPartitionsCall, more).ok()); }),
              HasSubstr("t has new partitions"));
  ASSERT_TRUE(source.Append("t", 1, "late").ok());
  EXPECT_THAT(promote_during([&] { ASSERT_TRUE(source.CreateTopic("u", 1, 1).ok()); }),
              HasSubstr("u has new partitions"));
  Promote();
  EXPECT_TRUE(AwaitCopy("t", 1));
  EXPECT_NE(CopyOf("u"), nullptr);
}

TEST_F(MirrorTest, OneStageOfAMoveDoesNotForgetTheSlowProducersOfTheNext) {
  ASSERT_TRUE(source.CreateTopic("first", 1, 1).ok() && source.CreateTopic("idle", 2, 1).ok());
  for (int i = 0; i < 4; ++i) {
    Write("t", 1);
    Pass(9 * kSecond);
  }
  auto stage = Named<api::PromoteMirrorRequest>();
  stage.set_topics("first");
  EXPECT_EQ(Call<api::PromoteMirrorReply>(Rpc::kPromoteMirror, stage).value().topics_size(), 1);
  EXPECT_THAT(TryPromote(), HasSubstr("must stand still"));
}

TEST_F(MirrorTest, APromotionFindsMembersAtASourceThatListsNoGroupStates) {
  Commit("t", 2);
  Pause();
  // The entry of ListGroups in an ApiVersions response then ends at version 3, as in Kafka 2.5.
  bool lowered = false;
  tamper = [&](std::string* frame) {
    for (size_t at = 14; frame->size() % 6 == 2 && at < frame->size(); at += 6) {
      if (frame->compare(at, 5, std::string("\0\x10\0\0\0", 5)) != 0 || (*frame)[at + 5] < 4)
        continue;
      (*frame)[at + 5] = 3;
      lowered = true;
    }
  };
  Resume();
  const ClassicJoinRequest join{.group = "g",
                                .session_timeout = 20 * kSecond,
                                .rebalance_timeout = 20 * kSecond,
                                .protocol_type = "consumer",
                                .protocols = {{"range", ""}}};
  ASSERT_TRUE(AskCoordinator(source, &KafkaGroupService::Join, join));
  EXPECT_THAT(TryPromote(), HasSubstr("still has members"));
  EXPECT_TRUE(lowered);
  Promote();
  tamper = nullptr;
}

TEST_F(MirrorTest, ACheckWaitsBrieflyForCoordinatorsThatAreLoading) {
  Pause();
  api::CheckMirrorRequest request;
  *request.mutable_spec() = Describe().spec();
  int refusals = 0;
  // This is a ListGroups response of version 4 without groups.
  tamper = [&](std::string* frame) {
    if (frame->size() != 17 || !frame->ends_with(std::string("\0\0\1\0", 4)) || refusals == 0)
      return;
    --refusals;
    (*frame)[14] = static_cast<char>(kafka::ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
  };
  const auto check = [&](int count) {
    refusals = count;
    std::string text;
    const auto reply = Call<api::CheckMirrorReply>(Rpc::kCheckMirror, request).value();
    for (const auto& problem : reply.problems()) text += problem.message();
    return text;
  };
  EXPECT_THAT(check(3), testing::Not(HasSubstr("cannot be listed")));
  EXPECT_EQ(refusals, 0);
  EXPECT_THAT(check(1000), HasSubstr("cannot be listed"));
  tamper = nullptr;
}

TEST_F(MirrorTest, AConditionRefusesTheKeysThatMovedBeforeTheTopicWasCopied) {
  Pause();
  ASSERT_TRUE(source.CreateTopic("grown", 2, 1).ok());
  ASSERT_TRUE(source.CreateTopic("whole", 4, 1).ok());
  for (const uint32_t count : {3u, 4u})
    ASSERT_TRUE(source.Ask(0, kAddPartitionsCall, AdditionOf("grown", count)).ok());
  ASSERT_TRUE(source.Append("grown", 3, "last").ok());
  Resume();
  ASSERT_TRUE(AwaitCopy("grown", 3));
  Promote();
  EXPECT_THAT(CopyOf("grown")->earlier_partition_counts, testing::ElementsAre(2, 3));

  const auto accepts = [&](const std::string& name, const std::string& key) {
    const TopicRef topic = CopyOf(name);
    const auto batch = BuildBatch(*topic, {{key, "value"}}, WallTime(1), {});
    return HashConditionKeys(*topic, PartitionId(PartitionForKey(key, 4)), batch->payload_view())
        .ok();
  };
  for (int i = 0; i < 20; ++i) {
    const std::string key = StrCat("key", i);
    EXPECT_EQ(accepts("grown", key), PartitionForKey(key, 2) == PartitionForKey(key, 4)) << key;
    EXPECT_TRUE(accepts("whole", key)) << key;
  }
}

TEST_F(MirrorTest, RetentionStartsAtThePromotion) {
  Pause();
  ASSERT_TRUE(copy.Ask(0, kAlterTopicCall, AlterationOf("t", {{"retention.ms", "1000"}})).ok());
  Pass(20 * kSecond);
  EXPECT_EQ(Read(copy, "t")->size(), 6u);
  EXPECT_EQ(TryPromote(/*force=*/true), "");
  EXPECT_TRUE(RunUntil([&] { return Read(copy, "t")->size() == 1; }));
}

TEST_F(MirrorTest, AGroupsOffsetStaysWithinTheCopyAndLosesItsEpoch) {
  Commit("t", 8);
  EXPECT_TRUE(RunUntil([&] { return Committed().offset == Offset(5); }));
  Write("t", 5);
  EXPECT_TRUE(RunUntil([&] { return Committed().offset == Offset(8); }));
  Commit("t", 2);
  Promote();
  EXPECT_EQ(Committed().offset, Offset(2));
  EXPECT_EQ(Committed().metadata, "note");
  EXPECT_EQ(Committed().leader_epoch, 0u);
  Commit("t", 9);
  Pass(10 * kSecond);
  EXPECT_EQ(Committed().offset, Offset(2));
}

TEST_F(MirrorTest, APromotionWaitsForTheProducers) {
  std::string reply;
  Begin(Rpc::kPromoteMirror, Named<api::PromoteMirrorRequest>(),
        [&](const auto& got) { reply = got.value(); });
  Pass(500 * kMillisecond);
  Write("t", 1);
  Pass(2 * kSecond);
  EXPECT_THAT(reply, HasSubstr("still receives records"));
  EXPECT_TRUE(CopyOf("t")->mirrored);
}

TEST_F(MirrorTest, ALostSourceIsNamedAndNeedsForce) {
  source.node(0).Crash();
  EXPECT_TRUE(AwaitProblem("source_unavailable"));
  Pass(62 * kSecond);
  EXPECT_THAT(Conditions(),
              HasSubstr("stopped: mirror m: t/0: source broker node1:9092: connection refused"));
  EXPECT_THAT(Conditions(), HasSubstr("behind: mirror m is 6"));
  EXPECT_THAT(TryPromote(), HasSubstr("connection refused"));
  EXPECT_EQ(TryPromote(/*force=*/true), "");
  EXPECT_EQ(copy.Append("t", 0, "own").value().base_offset, Offset(5));
  Pass(10 * kSecond);
  EXPECT_EQ(Conditions(), "");
}

TEST_F(MirrorTest, AForcedPromotionNamesWhatItLeavesBehindAmongManyPartitions) {
  ASSERT_TRUE(source.CreateTopic("a", 25, 1).ok() && copy.CreateTopic("taken", 1, 1).ok() &&
              source.CreateTopic("taken", 1, 1).ok());
  ASSERT_TRUE(AwaitProblem("topic_refused") && AwaitCopy("a", 24));
  source.node(0).Crash();
  Pass(15 * kSecond);
  auto request = Named<api::PromoteMirrorRequest>();
  request.set_force(true);
  request.set_offset_gap(0);
  const auto reply = Call<api::PromoteMirrorReply>(Rpc::kPromoteMirror, request).value();
  std::vector<std::string> codes;
  for (const api::MirrorProblem& warning : reply.warnings()) codes.push_back(warning.code());
  EXPECT_THAT(codes, ::testing::UnorderedElementsAre("topic_refused", "not_checked"));
  EXPECT_EQ(reply.topics_size(), 2);
  const auto repeat = [&] {
    return Call<api::PromoteMirrorReply>(Rpc::kPromoteMirror, request).value().DebugString();
  };
  EXPECT_EQ(repeat(), reply.DebugString());
  RestartCopy();
  EXPECT_THAT(repeat(), HasSubstr("its warnings are not known"));
}

TEST_F(MirrorTest, APromotionWaitsForEveryGroupCoordinatorOfTheSource) {
  Commit("t", 2);
  ASSERT_TRUE(RunUntil([&] { return Committed().offset == Offset(2); }));
  // One entry of a FindCoordinator response: key, node, host, port and error code.
  tamper = [](std::string* frame) {
    const std::string key = "mirror-probeAC";
    const size_t at = frame->find(key);
    if (at == std::string::npos) return;
    const size_t host = at + key.size() + sizeof(int32_t);
    (*frame)[host + static_cast<size_t>((*frame)[host]) + sizeof(int32_t) + 1] =
        static_cast<char>(kafka::ErrorCode::COORDINATOR_NOT_AVAILABLE);
  };
  EXPECT_THAT(TryPromote(), HasSubstr("some groups have no coordinator"));
  tamper = nullptr;
  EXPECT_EQ(TryPromote(), "");
}

TEST_F(MirrorTest, RecordsInATopicThatIsCreatedAgainAfterThePromotionAreReported) {
  Promote();
  ASSERT_TRUE(source.Ask(0, kDeleteTopicCall, kDeletionOf("t")).ok());
  ASSERT_TRUE(source.CreateTopic("t", 1, 1).ok());
  Write("t", 5, "forgotten");
  EXPECT_THAT(Call<api::ChangeMirrorReply>(Rpc::kDeleteMirror, Named<api::DeleteMirrorRequest>())
                  .status()
                  .ToString(),
              HasSubstr("replaced the log of partition 0"));
}

}  // namespace
}  // namespace varve::server::mirror
