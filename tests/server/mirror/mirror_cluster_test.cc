// Mirrors from one simulated cluster into another.
#include <gmock/gmock.h>

#include "absl/strings/str_replace.h"
#include "common/record/record_batch_builder.h"
#include "common/record/record_batch_thin.h"
#include "server/api/rpc_table.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/topic_settings.h"
#include "tests/server/mirror/mirror_fixture.h"
#include "varve/state/v1/mirror.pb.h"

namespace varve::server::mirror {
namespace {

using ::testing::HasSubstr;

class MirrorChaosTest : public ::testing::TestWithParam<uint64_t> {};

TEST_P(MirrorChaosTest, KeepsEveryOffsetWhileLeadersOnBothSidesFail) {
  Mirrored both(GetParam(), 3, 3);
  Random& random = both.source.scheduler.random();
  ASSERT_TRUE(both.source.CreateTopic("t", 3, 3).ok());
  both.Write("t", 3);
  ASSERT_EQ(both.Create(), absl::OkStatus());
  for (int round = 0; round < 8; ++round) {
    const auto write = [&] {
      for (uint32_t i = 0; i < 6; ++i)
        both.source.Append("t", i % 3, StrCat(round, "-", i)).IgnoreError();
    };
    write();
    both.source.scheduler.RunFor(static_cast<Nanos>(random.Next() % (12 * kMillisecond)));
    SimCluster& side = round % 2 == 0 ? both.source : both.copy;
    const size_t victim = side.LeaderOf("t", static_cast<uint32_t>(random.Next() % 3)).value_or(0);
    const bool cuts = random.Next() % 3 == 0;
    cuts ? side.Isolate(victim) : side.node(victim).Crash(/*power_loss=*/true);
    write();
    both.Pass(3 * kSecond);
    cuts ? side.network.Heal() : side.node(victim).Start();
    both.Pass(2 * kSecond);
  }
  both.Commit("t", 4);
  for (uint32_t i = 0; i < 3; ++i) ASSERT_TRUE(both.AwaitCopy("t", i));

  // The controller dies at some point of a promotion.
  both.Begin(Rpc::kPromoteMirror, Mirrored::Named<api::PromoteMirrorRequest>(),
             [](const absl::StatusOr<std::string>&) {});
  both.source.scheduler.RunFor(kSecond + static_cast<Nanos>(random.Next() % (30 * kMillisecond)));
  const size_t controller = both.copy.Controller().value_or(0);
  both.copy.node(controller).Crash();
  both.copy.node(controller).Start();
  both.Promote();
  for (uint32_t i = 0; i < 3; ++i) EXPECT_TRUE(both.AwaitCopy("t", i));
  EXPECT_TRUE(both.RunUntil([&] { return both.Committed().offset == Offset(4); }));
  const int64_t last = std::get<0>(Mirrored::Read(both.source, "t")->back());
  EXPECT_EQ(both.copy.Append("t", 0, "own").value().base_offset, Offset(last + 1));
}
INSTANTIATE_TEST_SUITE_P(Seeds, MirrorChaosTest, ::testing::Range<uint64_t>(1, 3));

TEST_F(MirrorTest, RefusesOtherChangesUntilThePromotion) {
  EXPECT_EQ(ReasonOf(copy.Append("t", 0, "own", 100 * kMillisecond).status()),
            Reason::TOPIC_MIRRORED);
  const auto trim = TrimRequestOf("t", Offset(1));
  EXPECT_EQ(ReasonOf(ItemStatusOf(copy.Ask(0, kDeleteRecordsCall, trim))), Reason::TOPIC_MIRRORED);
  EXPECT_EQ(ReasonOf(copy.Ask(0, kAddPartitionsCall, AdditionOf("t", 2)).status()),
            Reason::TOPIC_MIRRORED);
  EXPECT_EQ(
      ReasonOf(Call<api::ChangeMirrorReply>(Rpc::kDeleteMirror, Named<api::DeleteMirrorRequest>())
                   .status()),
      Reason::MIRROR_REFUSED);
  EXPECT_EQ(ReasonOf(Create()), Reason::ALREADY_EXISTS);
  // The marker of a refused transaction takes no offset.
  copy.OnReplica(0, CopyOf("t")->partitions[0].group, [](Partition* partition) {
    partition->Mark({{7, 0}}, [](const absl::StatusOr<AppendOutcome>&) {});
  });
  Write("t", 1);
  EXPECT_TRUE(AwaitCopy("t"));

  Promote();
  Promote();
  EXPECT_EQ(copy.Append("t", 0, "own").value().base_offset, Offset(6));
  Write("t", 1, "forgotten");
  EXPECT_TRUE(AwaitProblem("source_written"));
  EXPECT_EQ(copy.ReadAll("t", 0)->back(), "own");
  Pause();
  ASSERT_TRUE(
      Call<api::ChangeMirrorReply>(Rpc::kDeleteMirror, Named<api::DeleteMirrorRequest>()).ok());
  RestartCopy();
  EXPECT_EQ(CopyOf("t")->mirror->mirror(), "");
  EXPECT_EQ(Conditions(), "");
}

TEST_F(MirrorTest, AnAppendAtAnotherOffsetIsRefused) {
  RecordBatchBuilder builder;
  ASSERT_TRUE(builder.Add(WallTime(1), "k", "misplaced").ok());
  const std::string batch = *builder.Build();
  absl::Status status;
  copy.OnReplica(0, CopyOf("t")->partitions[0].group, [&](Partition* partition) {
    partition->Append(FrameBuffer::Copy(batch), 1,
                      [&](const auto& outcome) { status = outcome.status(); }, std::nullopt,
                      {.mirror_offset = Offset(6)});
  });
  Pass(kSecond);
  EXPECT_EQ(ReasonOf(status), Reason::PROPOSAL_LOST);
  EXPECT_TRUE(AwaitCopy("t"));
}

TEST_F(MirrorTest, TopicsPartitionsSettingsAndTheLogStartFollow) {
  ASSERT_TRUE(
      source.Ask(0, kAlterTopicCall, AlterationOf("t", {{"delete.retention.ms", "12345"}})).ok());
  ASSERT_TRUE(source.Ask(0, kAddPartitionsCall, AdditionOf("t", 2)).ok());
  ASSERT_TRUE(source.Append("t", 1, "second").ok());
  Trim("t", 3);
  Pause();
  ASSERT_TRUE(source.CreateTopic("emptied", 1, 1).ok());
  Write("emptied", 4);
  Trim("emptied", 4);
  Resume();
  EXPECT_TRUE(AwaitCopy("t", 1));
  EXPECT_TRUE(AwaitCopy("t"));
  EXPECT_TRUE(AwaitCopy("emptied"));
  EXPECT_EQ(EffectiveSetting("delete.retention.ms", CopyOf("t")->config), 12345);
  const Index revision = copy.node(0).broker().catalogue().revision();
  Pass(15 * kSecond);
  EXPECT_EQ(copy.node(0).broker().catalogue().revision(), revision);
  EXPECT_EQ(Describe().state(), "following");
}

TEST_F(MirrorTest, OffsetsBeyond32BitsAndWideGapsSurviveARestart) {
  ASSERT_TRUE(source.CreateTopic("far", 1, 1).ok());
  Pause();
  const auto skip = [&] {
    const GroupId group = source.node(0).broker().catalogue().Find("far")->partitions[0].group;
    source.OnReplica(0, group, [](Partition* partition) {
      for (int i = 0; i < 3; ++i)
        partition->Append(FrameBuffer::Copy(EmptyRecordBatch(INT32_MAX - 1)), INT32_MAX,
                          [](const absl::StatusOr<AppendOutcome>&) {});
    });
    Pass(kSecond);
  };
  skip();
  Write("far", 3);
  Trim("far", int64_t{3} * INT32_MAX + 1);
  skip();
  Resume();
  ASSERT_TRUE(AwaitCopy("far"));
  Pass(15 * kSecond);
  RestartCopy();
  Write("far", 2, "later");
  ASSERT_TRUE(AwaitCopy("far"));
  EXPECT_EQ(Verify("far", int64_t{6} * INT32_MAX + 5).records(), 4);
  Promote();
  EXPECT_EQ(copy.Append("far", 0, "own").value().base_offset, Offset(int64_t{6} * INT32_MAX + 5));
}

TEST_F(MirrorTest, AMissedTombstoneFailsTheVerificationAndHoldsUpThePromotion) {
  CreateKeyed("20000");
  for (const char* key : {"a", "b", "a", "gone"}) Put(key, "v");
  ASSERT_TRUE(AwaitCopy("keyed"));
  EXPECT_EQ(Describe().problems_size(), 0);
  Pause();
  Put("gone", std::nullopt);
  for (int i = 0; i < 30; ++i) Put("b", "w");
  Resume();
  ASSERT_TRUE(AwaitProblem("tombstones_missed"));
  Put("c", "v");
  EXPECT_EQ(Read(copy, "keyed")->back(), Read(source, "keyed")->back());
  EXPECT_THAT(Conditions(), HasSubstr("incomplete: mirror m: keyed/0"));
  EXPECT_EQ(Verify("keyed", 36).difference(), "the key at offset 3 has a value only in the copy");
  EXPECT_THAT(TryPromote(), HasSubstr("'varve mirror verify' decides"));
  Resume(/*accept_loss=*/true);
  EXPECT_EQ(Describe().problems_size(), 0);
  Promote();
}

TEST_F(MirrorTest, AVerificationDismissesAnUnfoundedDoubt) {
  CreateKeyed("20000");
  for (const char* key : {"a", "b"}) Put(key, "v");
  ASSERT_TRUE(AwaitCopy("keyed"));
  Pause();
  for (int i = 0; i < 30; ++i) Put("b", "w");
  EXPECT_EQ(Verify("keyed", 2).difference(), "");
  Resume();
  ASSERT_TRUE(AwaitProblem("tombstones_missed"));
  Pass(2 * kSecond);
  EXPECT_EQ(Verify("keyed", 2).difference(), "");
  EXPECT_EQ(Describe().problems_size(), 2);
  EXPECT_EQ(Verify("keyed", 32).difference(), "");
  Promote();
}

TEST_F(MirrorTest, AVerificationDismissesADoubtAfterCompactionWasTurnedOff) {
  CreateKeyed("20000");
  for (const char* key : {"a", "b"}) Put(key, "v");
  ASSERT_TRUE(AwaitCopy("keyed"));
  Pause();
  for (int i = 0; i < 30; ++i) Put("b", "w");
  Resume();
  ASSERT_TRUE(AwaitProblem("tombstones_missed"));
  const auto off = AlterationOf("keyed", {{"cleanup.policy", "delete"}});
  ASSERT_TRUE(source.Ask(0, kAlterTopicCall, off).ok());
  ASSERT_TRUE(RunUntil([&] { return !IsCompacted(CopyOf("keyed")->config); }));
  EXPECT_EQ(Verify("keyed", 32).difference(), "");
  Promote();
}

TEST_F(MirrorTest, AReplacedLogIsFoundAlthoughItsLastRecordWasCompacted) {
  CreateKeyed("86400000");
  Put("a", "v");
  RollSourceBack([&] {
    for (const char* key : {"a", "b"}) Put(key, "lost");
    ASSERT_TRUE(AwaitCopy("keyed"));
  });
  for (int i = 0; i < 30; ++i) Put("b", "w");
  Resume();
  Pass(5 * kSecond);
  RestartCopy();
  Pass(5 * kSecond);
  EXPECT_THAT(TryPromote(), HasSubstr("source_unconfirmed"));
  EXPECT_THAT(Verify("keyed", 31).difference(), HasSubstr("at offset 1 in the copy, and at 0"));
}

TEST_F(MirrorTest, AReplacedLogThatWasTrimmedLeavesNoWrongRecord) {
  RollSourceBack([&] { Write("t", 3, "lost"); });
  Write("t", 6, "other");
  Trim("t", 8);
  Resume();
  EXPECT_TRUE(AwaitCopy("t"));
}

TEST_F(MirrorTest, ARestartDoesNotHideWhatAnEmptyPartitionMissed) {
  ASSERT_TRUE(source.CreateTopic("u", 1, 1).ok());
  ASSERT_TRUE(AwaitCopy("u"));
  Pause();
  Write("u", 5);
  Trim("u", 3);
  RestartCopy();
  Resume();
  EXPECT_TRUE(AwaitProblem("records_missed"));
}

TEST_F(MirrorTest, AnEmptiedCopyNoticesASourceThatWentBack) {
  RollSourceBack([&] {
    Write("t", 3);
    ASSERT_TRUE(AwaitCopy("t"));
    Trim("t", 8);
  });
  Write("t", 6, "other");
  Resume();
  ASSERT_TRUE(AwaitProblem("source_truncated"));
  EXPECT_THAT(TryPromote(), HasSubstr("gone back from offset 8 to 0"));
}

TEST_F(MirrorTest, SettingsThatTheSourceHasTurnedOffDeleteNothing) {
  const auto marked =
      AlterationOf("t", {{"delete.retention.ms", "77"}, {"retention.ms", "3600000"}});
  // As Redpanda shows every topic by default, and Kafka an empty list.
  tamper = [](std::string* frame) {
    *frame =
        absl::StrReplaceAll(*frame, {{"retention.ms\00377", "retention.ms\003-1"},
                                     {"cleanup.policy\007delete", "cleanup.policy\007      "}});
  };
  ASSERT_TRUE(source.Ask(0, kAlterTopicCall, marked).ok());
  Pass(15 * kSecond);
  EXPECT_EQ(Describe().problems_size(), 0);
  EXPECT_EQ(EffectiveSetting("delete.retention.ms", CopyOf("t")->config), kLongestSettingMs);
  EXPECT_EQ(EffectiveSetting("retention.ms", CopyOf("t")->config), kUnlimited);
  tamper = nullptr;
}

TEST_F(MirrorTest, ATransactionThatStaysOpenCountsAsLag) {
  // The source's high watermark is then 9, and its last stable offset 5.
  const std::string five("\0\0\0\0\0\0\0\5", 8);
  const std::string nine("\0\0\0\0\0\0\0\11", 8);
  tamper = [&](std::string* frame) {
    *frame = absl::StrReplaceAll(*frame, {{five + five, nine + five}});
  };
  Pass(30 * kSecond);
  EXPECT_EQ(Describe().lag_records(), 4);
  EXPECT_EQ(Describe().state(), "following");
  EXPECT_TRUE(AwaitProblem("transaction_open"));
  Pass(3 * kSecond);
  EXPECT_EQ(Describe().state(), "incomplete");
  EXPECT_THAT(Conditions(), HasSubstr("behind: mirror m is 6"));
  tamper = nullptr;
  EXPECT_TRUE(RunUntil([&] { return Describe().state() == "following"; }));
}

TEST_F(MirrorTest, RecordsThatTheSourceDeletedFirstStopTheCopy) {
  Pause();
  Write("t", 5);
  Trim("t", 8);
  Resume();
  ASSERT_TRUE(AwaitProblem("records_missed"));
  RestartCopy();
  EXPECT_THAT(TryPromote(), HasSubstr("deleted offsets 5 to 7"));
  Resume();
  ASSERT_TRUE(AwaitProblem("records_missed"));
  EXPECT_EQ(Read(copy, "t")->size(), 6u);
  Resume(/*accept_loss=*/true);
  EXPECT_TRUE(AwaitCopy("t"));
  EXPECT_EQ(Describe().problems_size(), 0);
}

TEST_F(MirrorTest, ASourceThatEndsEarlierStopsTheCopy) {
  RollSourceBack([&] { Write("t", 3); });
  Resume();
  EXPECT_TRUE(AwaitProblem("source_truncated"));
  EXPECT_THAT(Verify("t", 8).difference(), HasSubstr("ends at offset 5"));
}

TEST_F(MirrorTest, ASourceThatReplacedRecordsStopsTheCopyUntilAFreshOne) {
  RollSourceBack([&] { Write("t", 3, "lost"); });
  Write("t", 6, "other");
  Resume();
  ASSERT_TRUE(AwaitProblem("source_truncated"));
  EXPECT_EQ(copy.ReadAll("t", 0)->back(), "lost2");
  EXPECT_EQ(Verify("t", 8).difference(), "the records at offset 5 differ");
  // The finding outlasts its evidence.
  Trim("t", 8);
  RestartCopy();
  Pass(5 * kSecond);
  EXPECT_EQ(Describe().state(), "stopped");
  ASSERT_TRUE(copy.Ask(0, kDeleteTopicCall, kDeletionOf("t")).ok());
  EXPECT_TRUE(AwaitCopy("t"));
  EXPECT_EQ(Verify("t", 11).records(), 3);
}

TEST_F(MirrorTest, ARecreatedTopicStopsOnlyItself) {
  ASSERT_TRUE(source.Ask(0, kDeleteTopicCall, kDeletionOf("t")).ok());
  EXPECT_TRUE(AwaitProblem("source_deleted"));
  ASSERT_TRUE(source.CreateTopic("t", 1, 1).ok() && source.CreateTopic("u", 1, 1).ok());
  Write("t", 9, "new");
  Write("u", 2);
  Commit("t", 1);
  EXPECT_TRUE(AwaitProblem("source_recreated"));
  EXPECT_TRUE(AwaitCopy("u"));
  EXPECT_EQ(copy.ReadAll("t", 0)->back(), "r4");
  EXPECT_EQ(Committed().offset, Offset(-1));
}

TEST_F(MirrorTest, ADamagedBatchStopsTheCopyBeforeIt) {
  tamper = [](std::string* frame) {
    if (const size_t at = frame->find("victim"); at != std::string::npos) (*frame)[at] = 'V';
  };
  Write("t", 1, "good");
  Write("t", 1, "victim");
  Write("t", 1, "later");
  ASSERT_TRUE(AwaitProblem("source_invalid"));
  EXPECT_THAT(Describe().problems(0).message(), HasSubstr("offset 6"));
  EXPECT_EQ(copy.ReadAll("t", 0)->back(), "good0");
  tamper = nullptr;
  Resume();
  EXPECT_TRUE(AwaitCopy("t"));
}

TEST_F(MirrorTest, AResponseWaitsForMemory) {
  Gate& gate = copy.node(0).broker().gate();
  MemoryPermit taken = gate.Charge(nullptr, MemoryUse::kRequests, 4 * gate.memory_limit());
  ASSERT_TRUE(source.Append("t", 0, std::string(900'000, 'x')).ok());
  Pass(3 * kSecond);
  copy.OnReplica(0, CopyOf("t")->partitions[0].group, [](Partition* partition) {
    EXPECT_EQ(partition->bounds().high_watermark, Offset(5));
  });
  taken = MemoryPermit();
  EXPECT_TRUE(AwaitCopy("t"));
  Pause();
  EXPECT_EQ(gate.memory_used(), 0u);
}

TEST(MirrorCreationTest, TheFirstCopyKeepsItsRateAndShowsProgress) {
  Mirrored both(1, 1, 1);
  ASSERT_TRUE(both.source.CreateTopic("t", 1, 1).ok());
  both.Write("t", 100, std::string(20'000, 'x'));
  ASSERT_EQ(both.Create(/*max_rate=*/100'000), absl::OkStatus());
  both.Pass(10 * kSecond);
  const api::Mirror halfway = both.Describe();
  EXPECT_EQ(halfway.state(), "copying");
  EXPECT_NEAR(static_cast<double>(halfway.copied_records()), 50, 8);
  EXPECT_EQ(halfway.copied_records() + halfway.lag_records(), 100);
  both.Pass(12 * kSecond);
  EXPECT_EQ(both.Describe().state(), "following");
}

TEST(MirrorCreationTest, TheFirstCopyContinuesBehindRecordsThatExpire) {
  Mirrored both(1, 1, 1);
  ASSERT_TRUE(both.source.CreateTopic("t", 1, 1).ok());
  both.Write("t", 40, std::string(20'000, 'x'));
  ASSERT_EQ(both.Create(/*max_rate=*/20'000), absl::OkStatus());
  both.Pass(5 * kSecond);
  both.Trim("t", 35);
  EXPECT_TRUE(both.AwaitCopy("t"));
  const api::Mirror mirror = both.Describe();
  ASSERT_EQ(mirror.problems_size(), 1);
  EXPECT_THAT(mirror.problems(0).message(), HasSubstr("to 34 before they were copied"));
  both.Promote();
}

TEST_F(MirrorTest, ARepartitionTopicContinuesBehindWhatItsApplicationHasPurged) {
  const std::string topic = "app-counts-repartition";
  ASSERT_TRUE(source.CreateTopic(topic, 1, 1).ok());
  ASSERT_TRUE(AwaitCopy(topic));
  Pause();
  Write(topic, 5);
  Trim(topic, 3);
  Resume();
  EXPECT_TRUE(AwaitCopy(topic));
  EXPECT_EQ(Describe().problems_size(), 0);
}

TEST(MirrorCreationTest, ASlowFirstCopyReportsAMissedTombstone) {
  Mirrored both(1, 1, 1);
  both.CreateKeyed("20000");
  both.Put("gone", "v");
  for (int i = 0; i < 40; ++i) both.Put(StrCat(i), std::string(20'000, 'x'));
  ASSERT_EQ(both.Create(/*max_rate=*/10'000), absl::OkStatus());
  both.Pass(2 * kSecond);
  both.Put("gone", std::nullopt);
  for (int i = 0; i < 30; ++i) both.Put("b", "w");
  EXPECT_TRUE(both.AwaitProblem("tombstones_missed"));
}

TEST(MirrorCreationTest, ATakenNameRefusesTheMirror) {
  Mirrored both(1, 1, 1);
  ASSERT_TRUE(both.source.CreateTopic("t", 1, 1).ok() && both.copy.CreateTopic("t", 1, 1).ok());
  EXPECT_THAT(both.Create().ToString(), HasSubstr("t: a topic of this name exists here"));
}

}  // namespace
}  // namespace varve::server::mirror
