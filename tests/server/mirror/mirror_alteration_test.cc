// Changes of a running mirror, and promotions that leave topics out.
#include "server/api/rpc_table.h"
#include "tests/server/mirror/mirror_fixture.h"

namespace varve::server::mirror {
namespace {

class MirrorAlterationTest : public MirrorTest {
 protected:
  absl::Status Alter(const api::MirrorSpec& spec, const std::vector<std::string>& fields,
                     bool keep_topics = false) {
    api::AlterMirrorRequest request;
    *request.mutable_spec() = spec;
    request.mutable_spec()->set_name("m");
    request.mutable_fields()->Add(fields.begin(), fields.end());
    request.set_keep_topics(keep_topics);
    return Call<api::ChangeMirrorReply>(Rpc::kAlterMirror, request).status();
  }
  absl::Status Exclude(const std::string& pattern, bool keep_topics = false) {
    api::MirrorSpec spec;
    spec.set_exclude_topics(pattern);
    return Alter(spec, {"exclude_topics"}, keep_topics);
  }
  void AddTopic(const std::string& name) {
    ASSERT_TRUE(source.CreateTopic(name, 1, 1).ok());
    Write(name, 2);
  }
};

TEST_F(MirrorAlterationTest, ANewRateNeedsNoSourceAndKeepsTheCopy) {
  const TopicId id = CopyOf("t")->id;
  source.node(0).Stop();
  api::MirrorSpec spec;
  spec.set_max_bytes_per_second(1'000'000);
  spec.set_topics("not among the fields");
  ASSERT_EQ(Alter(spec, {"max_bytes_per_second"}), absl::OkStatus());
  source.node(0).Start();
  ASSERT_TRUE(source.AwaitReady());
  Write("t", 3);
  ASSERT_TRUE(AwaitCopy("t"));
  RestartCopy();
  EXPECT_EQ(Describe().spec().max_bytes_per_second(), 1'000'000u);
  EXPECT_EQ(Describe().spec().topics(), ".*");
  EXPECT_EQ(CopyOf("t")->id, id);
}

TEST_F(MirrorAlterationTest, AWiderPatternAddsTopicsUnlessANameIsTaken) {
  ASSERT_EQ(Exclude("new|taken"), absl::OkStatus());
  AddTopic("new");
  AddTopic("taken");
  ASSERT_TRUE(copy.CreateTopic("taken", 1, 1).ok());
  Pass(10 * kSecond);
  EXPECT_EQ(CopyOf("new"), nullptr);
  EXPECT_THAT(Exclude("").ToString(), ::testing::HasSubstr("taken: a topic of this name exists"));
  ASSERT_EQ(Exclude("taken"), absl::OkStatus());
  EXPECT_TRUE(AwaitCopy("new"));
}

TEST_F(MirrorAlterationTest, ACopiedTopicLeavesOnlyOnRequest) {
  EXPECT_THAT(Exclude("t").ToString(), ::testing::HasSubstr("--keep-topics"));
  EXPECT_TRUE(CopyOf("t")->mirrored);
  ASSERT_EQ(Exclude("t", /*keep_topics=*/true), absl::OkStatus());
  Write("t", 3);
  Pass(10 * kSecond);
  EXPECT_TRUE(copy.Append("t", 0, "own").ok());
  EXPECT_EQ(std::get<0>(Read(copy, "t")->back()), 5);
  EXPECT_EQ(Describe().topic_count(), 0u);
  EXPECT_EQ(Conditions(), "");
}

TEST_F(MirrorAlterationTest, ACopyThatMayBeIncompleteNeedsTheChoiceOfAGap) {
  auto remove = Named<api::DeleteMirrorRequest>();
  remove.set_keep_topics(true);
  const auto expect_refusals = [&] {
    EXPECT_THAT(Exclude("t", /*keep_topics=*/true).ToString(),
                ::testing::HasSubstr("--offset-gap"));
    EXPECT_THAT(Call<api::ChangeMirrorReply>(Rpc::kDeleteMirror, remove).status().ToString(),
                ::testing::HasSubstr("--offset-gap"));
    EXPECT_TRUE(CopyOf("t")->mirrored);
  };
  Pause();
  expect_refusals();
  api::MirrorSpec slow;
  slow.set_max_bytes_per_second(20'000);
  ASSERT_EQ(Alter(slow, {"max_bytes_per_second"}), absl::OkStatus());
  Write("t", 100, std::string(20'000, 'x'));
  Resume();
  expect_refusals();
  source.node(0).Crash();
  EXPECT_THAT(Call<api::ChangeMirrorReply>(Rpc::kDeleteMirror, remove).status().ToString(),
              ::testing::HasSubstr("--offset-gap"));
}

TEST_F(MirrorAlterationTest, APromotedTopicLeavesOnlyIfItLacksNothing) {
  AddTopic("whole");
  ASSERT_TRUE(AwaitCopy("whole"));
  Promote();
  Write("t", 1);
  EXPECT_THAT(Exclude("t").ToString(), ::testing::HasSubstr("reaches 6 at the source"));
  Pause();
  EXPECT_THAT(Exclude("whole").ToString(), ::testing::HasSubstr("paused"));
  Resume();
  EXPECT_EQ(Exclude("whole"), absl::OkStatus());
  EXPECT_EQ(Exclude("whole|t", /*keep_topics=*/true), absl::OkStatus());
}

TEST_F(MirrorAlterationTest, BadChangesAreRefused) {
  api::MirrorSpec spec;
  spec.set_groups("(");
  spec.set_replicas(2);
  for (const char* field : {"name", "colour", "groups", "topics", "servers"})
    EXPECT_EQ(ReasonOf(Alter(spec, {field})), Reason::INVALID_REQUEST) << field;
  EXPECT_EQ(ReasonOf(Alter(spec, {})), Reason::INVALID_REQUEST);
  EXPECT_EQ(ReasonOf(Alter(spec, {"replicas"})), Reason::MIRROR_REFUSED);
  spec = Describe().spec();
  spec.add_servers("mistyped:9092");
  EXPECT_EQ(ReasonOf(Alter(spec, {"servers"})), Reason::SOURCE_FAILED);
  EXPECT_EQ(Describe().spec().servers_size(), 1);
}

TEST_F(MirrorAlterationTest, APromotionLeavesOutATopicThatNeverStandsStill) {
  AddTopic("heartbeats");
  ASSERT_TRUE(AwaitCopy("heartbeats"));
  auto request = Named<api::PromoteMirrorRequest>();
  request.set_exclude_topics("heart.*");
  std::optional<absl::StatusOr<std::string>> answer;
  Begin(Rpc::kPromoteMirror, request,
        [&](absl::StatusOr<std::string> got) { answer = std::move(got); });
  ASSERT_TRUE(RunUntil([&] {
    Write("heartbeats", 1);
    return answer.has_value();
  }));
  EXPECT_FALSE(CopyOf("t")->mirrored);
  EXPECT_TRUE(CopyOf("heartbeats")->mirrored);
  Write("heartbeats", 1);
  EXPECT_TRUE(AwaitCopy("heartbeats"));
  ASSERT_EQ(Exclude("heartbeats", /*keep_topics=*/true), absl::OkStatus());
  Write("heartbeats", 1);
  EXPECT_EQ(
      Call<api::ChangeMirrorReply>(Rpc::kDeleteMirror, Named<api::DeleteMirrorRequest>()).status(),
      absl::OkStatus());
}

}  // namespace
}  // namespace varve::server::mirror
