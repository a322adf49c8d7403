// The list of differences between simulated clusters, and the commands that rest on it.
#include <gmock/gmock.h>

#include "server/api/rpc_table.h"
#include "tests/server/mirror/mirror_fixture.h"
#include "varve/state/v1/mirror.pb.h"

namespace varve::server::mirror {
namespace {

using ::testing::HasSubstr;

class ComparisonTest : public MirrorTest {
 protected:
  // One line for each difference.
  std::string Differences(const api::CheckMirrorRequest& request) {
    const auto reply = Call<api::CheckMirrorReply>(Rpc::kCheckMirror, request);
    if (!reply.ok()) return reply.status().ToString();
    std::string text;
    for (const api::MirrorProblem& one : reply->problems())
      if (one.difference()) text += StrCat(one.code(), " ", one.topic(), ": ", one.message(), "\n");
    return text;
  }
  std::string Differences() {
    api::CheckMirrorRequest request;
    request.set_mirror("m");
    return Differences(request);
  }
  api::PromoteMirrorReply PromoteStage(const std::string& topics) {
    auto request = Named<api::PromoteMirrorRequest>();
    request.set_topics(topics);
    return Call<api::PromoteMirrorReply>(Rpc::kPromoteMirror, request).value();
  }
  void DeleteHere(const std::string& topic) {
    ASSERT_TRUE(copy.Ask(0, kDeleteTopicCall, kDeletionOf(topic)).ok());
  }
  absl::Status DeleteMirror() {
    return Call<api::ChangeMirrorReply>(Rpc::kDeleteMirror, Named<api::DeleteMirrorRequest>())
        .status();
  }
};

TEST_F(ComparisonTest, AnEmptyListCoversWhatTheSourceHadAtTheCall) {
  ASSERT_TRUE(source.CreateTopic("u", 1, 1).ok());
  Write("u", 3);
  Commit("u", 2);
  EXPECT_EQ(Differences(), "");
  EXPECT_EQ(Read(copy, "u"), Read(source, "u"));
  EXPECT_EQ(Committed().offset, Offset(2));
}

TEST_F(ComparisonTest, WhatIsNotKnownIsADifferenceAndNoZero) {
  EXPECT_EQ(Describe().lag_records(), 0);
  Pause();
  EXPECT_THAT(Differences(), HasSubstr("the mirror is paused"));
  EXPECT_EQ(Describe().lag_records(), -1);
  EXPECT_TRUE(Describe().problems(0).difference());
  Resume();
  EXPECT_EQ(Differences(), "");
  source.node(0).Crash();
  EXPECT_THAT(Differences(), HasSubstr("source_unavailable"));
  EXPECT_EQ(Describe().lag_records(), -1);
}

TEST_F(ComparisonTest, ACopyThatStaysBehindIsADifference) {
  api::DeleteMirrorRequest remove = Named<api::DeleteMirrorRequest>();
  remove.set_keep_topics(true);
  ASSERT_TRUE(Call<api::ChangeMirrorReply>(Rpc::kDeleteMirror, remove).ok());
  DeleteHere("t");
  Write("t", 40, std::string(20'000, 'x'));
  ASSERT_EQ(Create(/*max_rate=*/20'000), absl::OkStatus());
  EXPECT_THAT(Differences(), HasSubstr("not_copied_yet t: partition 0 is copied up to offset"));
  ASSERT_TRUE(AwaitCopy("t"));
  EXPECT_TRUE(RunUntil([&] { return Differences().empty(); }));
}

TEST_F(ComparisonTest, ATopicThatIsRolledBackIsCopiedAgain) {
  ASSERT_EQ(PromoteStage("t").topics_size(), 1);
  Write("t", 3, "after the rollback");
  EXPECT_THAT(TryPromote(), HasSubstr("promoted at offset 5, and reaches 8"));
  DeleteHere("t");
  EXPECT_THAT(DeleteMirror().ToString(), HasSubstr("\"t\" is not promoted"));
  EXPECT_TRUE(AwaitCopy("t"));
  Promote();
  EXPECT_EQ(DeleteMirror(), absl::OkStatus());
}

TEST_F(ComparisonTest, ARepeatedPromotionDoesNotAnswerForADeletedTopic) {
  ASSERT_EQ(PromoteStage("t").topics_size(), 1);
  DeleteHere("t");
  ASSERT_TRUE(RunUntil([&] { return PromoteStage("t").waiting_for().empty(); }));
  ASSERT_NE(CopyOf("t"), nullptr);
  EXPECT_EQ(Read(copy, "t"), Read(source, "t"));
}

TEST_F(ComparisonTest, ATopicOfTheSameNameIsNoCopy) {
  Promote();
  ASSERT_TRUE(source.CreateTopic("tuesday", 1, 1).ok() && copy.CreateTopic("tuesday", 1, 1).ok());
  EXPECT_EQ(Differences(), "");
  Write("tuesday", 1);
  EXPECT_THAT(DeleteMirror().ToString(), HasSubstr("tuesday: the topic was written"));
  EXPECT_TRUE(RunUntil([&] { return !Conditions().empty(); }));
  EXPECT_THAT(Conditions(), HasSubstr("incomplete: mirror m: tuesday"));
}

TEST_F(ComparisonTest, ACheckReadsEveryPartition) {
  api::CheckMirrorRequest request;
  *request.mutable_spec() = Describe().spec();
  request.mutable_spec()->set_topics("wide");
  Pause();
  ASSERT_TRUE(source.CreateTopic("wide", 6, 1).ok() && source.Append("wide", 5, "victim").ok());
  EXPECT_EQ(Differences(request), "");
  tamper = [](std::string* frame) {
    if (const size_t at = frame->find("victim"); at != std::string::npos) (*frame)[at] = 'V';
  };
  EXPECT_THAT(Differences(request), HasSubstr("source_invalid wide: partition 5"));
  tamper = nullptr;
}

class ForcedPromotionTest : public ::testing::TestWithParam<int64_t> {};

// The leaders copy records between the look at their ends and the promotion.
TEST_P(ForcedPromotionTest, StoresTheEndOfTheCopy) {
  Mirrored both(1, 1, 3);
  ASSERT_TRUE(both.source.CreateTopic("t", 1, 1).ok());
  both.Write("t", 300, std::string(20'000, 'x'));
  ASSERT_EQ(both.Create(/*max_rate=*/1'000'000), absl::OkStatus());
  both.Pass(kSecond);
  both.copy.network.SetDelay(80 * kMillisecond, 80 * kMillisecond);
  both.Pass(kSecond);
  auto request = Mirrored::Named<api::PromoteMirrorRequest>();
  request.set_force(true);
  request.set_offset_gap(GetParam());
  both.Begin(Rpc::kPromoteMirror, request, [](const absl::StatusOr<std::string>&) {});
  ASSERT_TRUE(both.RunUntil([&] { return !both.CopyOf("t")->mirrored; }));
  const int64_t early = both.CopyOf("t")->mirror->promoted_ends(0);
  both.Pass(5 * kSecond);
  const auto reply = both.Call<api::PromoteMirrorReply>(Rpc::kPromoteMirror, request).value();
  const int64_t end = std::get<0>(Mirrored::Read(both.copy, "t")->back()) + 1;
  ASSERT_GT(end, early);
  EXPECT_EQ(both.CopyOf("t")->mirror->promoted_ends(0), end);
  EXPECT_THAT(reply.DebugString(), HasSubstr(StrCat("offsets ", end, " to 299")));
}
INSTANTIATE_TEST_SUITE_P(Gaps, ForcedPromotionTest, ::testing::Values(0, 1000));

}  // namespace
}  // namespace varve::server::mirror
