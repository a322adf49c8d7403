// Mirrors from one simulated cluster into another.
#include <gmock/gmock.h>

#include "common/record/record_batch_builder.h"
#include "common/record/record_batch_thin.h"
#include "server/api/kafka_group_service.h"
#include "server/cluster/topic_settings.h"
#include "tests/server/listeners/kafka/mirror/mirrored_clusters.h"

namespace varve::server::mirror {
namespace {

namespace api = varve::v1;
using ::testing::HasSubstr;

// Offset, timestamp and value.
using SeenRecords = std::vector<std::tuple<int64_t, int64_t, std::string>>;

class Mirrored : public MirroredClusters {
 public:
  using MirroredClusters::MirroredClusters;

  absl::Status Create(uint64_t max_rate = 0) {
    api::CreateMirrorRequest request;
    request.mutable_spec()->set_name("m");
    request.mutable_spec()->set_topics(".*");
    request.mutable_spec()->set_max_bytes_per_second(max_rate);
    for (const NodeId node : source.Ids())
      request.mutable_spec()->add_servers(SimNode::KafkaAddress(node));
    return Call<api::CheckMirrorReply>(Rpc::kCreateMirror, request).status();
  }
  template <class Request>
  static Request Named() {
    Request request;
    request.set_name("m");
    return request;
  }
  api::Mirror Describe() {
    return Call<api::Mirror>(Rpc::kDescribeMirror, Named<api::DescribeMirrorRequest>())
        .value_or(api::Mirror());
  }
  void Pause() {
    ASSERT_TRUE(
        Call<api::ChangeMirrorReply>(Rpc::kPauseMirror, Named<api::PauseMirrorRequest>()).ok());
  }
  void Resume(bool accept_loss = false) {
    auto request = Named<api::ResumeMirrorRequest>();
    request.set_accept_loss(accept_loss);
    ASSERT_EQ(Call<api::ChangeMirrorReply>(Rpc::kResumeMirror, request).status(), absl::OkStatus());
  }
  // Why one attempt has not promoted; empty if it has.
  std::string TryPromote(bool force = false) {
    auto request = Named<api::PromoteMirrorRequest>();
    request.set_force(force);
    const auto reply = Call<api::PromoteMirrorReply>(Rpc::kPromoteMirror, request);
    if (!reply.ok()) return reply.status().ToString();
    return reply->waiting_for().empty() ? "" : reply->waiting_for(0);
  }
  void Promote() {
    std::string why;
    ASSERT_TRUE(RunUntil([&] { return (why = TryPromote()).empty(); })) << why;
  }
  api::VerifyMirrorReply Verify(const std::string& topic, int64_t to) {
    auto request = Named<api::VerifyMirrorRequest>();
    request.set_topic(topic);
    request.set_to_offset(to);
    const auto reply = Call<api::VerifyMirrorReply>(Rpc::kVerifyMirror, request);
    EXPECT_TRUE(reply.ok()) << reply.status();
    return reply.value_or(api::VerifyMirrorReply());
  }
  bool AwaitProblem(const std::string& code) {
    return RunUntil([&] {
      const api::Mirror mirror = Describe();
      return std::ranges::any_of(mirror.problems(),
                                 [&](const auto& problem) { return problem.code() == code; });
    });
  }

  void Write(const std::string& topic, int count, const std::string& prefix = "r") {
    for (int i = 0; i < count; ++i) ASSERT_TRUE(source.Append(topic, 0, StrCat(prefix, i)).ok());
  }
  void CreateKeyed(const std::string& tombstone_ms) {
    CreateTopicRequest request{.name = "keyed"};
    request.settings = {{"cleanup.policy", "compact"},
                        {"segment.ms", "1000"},
                        {"delete.retention.ms", tombstone_ms},
                        {"min.cleanable.dirty.ratio", "0"}};
    ASSERT_TRUE(source.Ask(0, &BrokerService::CreateTopic, request).ok());
  }
  void Put(const std::string& key, std::optional<std::string> value) {
    ProduceRequest one{.topic = "keyed"};
    one.items.push_back({PartitionId(0), std::vector<PlainRecord>{{key, std::move(value)}}});
    ASSERT_TRUE(source.Ask(0, &BrokerService::Produce, std::move(one))->results[0].status.ok());
    Pass(2 * kSecond);
  }
  void Trim(const std::string& topic, int64_t before) {
    const DeleteRecordsRequest request{{{topic, PartitionId(0), Offset(before)}}};
    ASSERT_TRUE(source.Ask(*source.LeaderOf(topic, 0), &BrokerService::DeleteRecords, request)
                    ->results[0]
                    .status.ok());
  }
  // Nothing while the partition has no leader.
  static std::optional<SeenRecords> Read(SimCluster& cluster, const std::string& topic,
                                         uint32_t partition = 0) {
    const auto leader = cluster.LeaderOf(topic, partition);
    if (!leader) return std::nullopt;
    const auto start =
        cluster.Ask(*leader, &BrokerService::ListOffsets,
                    ListOffsetsRequest{{{topic, PartitionId(partition), StartPosition{}}}});
    if (!start.ok() || !start->results[0].status.ok()) return std::nullopt;
    SeenRecords records = {{start->results[0].offset.value(), 0, "log start"}};
    for (Offset at = start->results[0].offset;;) {
      const auto reply =
          cluster.Ask(*leader, &BrokerService::Fetch,
                      FetchRequest{.partitions = {{topic, PartitionId(partition), at, 0}},
                                   .plain_records = true});
      if (!reply.ok() || !reply->results[0].status.ok()) return std::nullopt;
      for (const PlainRecord& record : reply->results[0].records)
        records.emplace_back(record.offset.value(), record.timestamp_ms,
                             record.value.value_or("null"));
      if (reply->results[0].next_offset == at) return records;
      at = reply->results[0].next_offset;
    }
  }
  ::testing::AssertionResult AwaitCopy(const std::string& topic, uint32_t partition = 0) {
    const auto equal = [&] {
      const auto wanted = Read(source, topic, partition);
      return wanted && wanted == Read(copy, topic, partition);
    };
    if (RunUntil(equal)) return ::testing::AssertionSuccess();
    return ::testing::AssertionFailure() << Describe().DebugString();
  }

  // Asks every broker, since only the coordinator answers.
  template <class Answer, class Request>
  std::optional<Answer> AskCoordinator(SimCluster& cluster,
                                       void (KafkaGroupService::*method)(RequestContext, Request,
                                                                         Reply<Answer>),
                                       Request request) {
    for (size_t i = 0; i < cluster.size(); ++i) {
      if (!cluster.node(i).ready()) continue;
      std::optional<absl::StatusOr<Answer>> answer;
      (cluster.node(i).broker().kafka_groups().*method)(
          cluster.Context(), request, [&](absl::StatusOr<Answer> got) { answer = std::move(got); });
      cluster.scheduler.RunUntil([&] { return answer.has_value(); });
      if (answer->ok()) return **answer;
    }
    return std::nullopt;
  }
  void Commit(const std::string& topic, int64_t offset) {
    const KafkaCommitRequest request{
        .group = "g", .offsets = {{topic, {}, PartitionId(0), Offset(offset), "note", 7}}};
    ASSERT_TRUE(RunUntil([&] {
      return AskCoordinator(source, &KafkaGroupService::CommitOffsets, request).has_value();
    }));
  }
  CommittedOffset Committed() {
    const auto reply =
        AskCoordinator(copy, &KafkaGroupService::FetchOffsets, KafkaFetchOffsetsRequest{"g"});
    return reply && !reply->offsets.empty() ? *reply->offsets[0].committed
                                            : CommittedOffset{Offset(-1)};
  }
  TopicRef CopyOf(const std::string& topic) {
    return copy.node(0).broker().catalogue().Find(topic);
  }
};

// One broker on each side, and a topic "t" whose five records are copied.
class MirrorTest : public ::testing::Test, public Mirrored {
 protected:
  MirrorTest() : Mirrored(1, 1, 1) {}
  void SetUp() override {
    ASSERT_TRUE(source.CreateTopic("t", 1, 1).ok());
    Write("t", 5);
    ASSERT_EQ(Create(), absl::OkStatus());
    ASSERT_TRUE(AwaitCopy("t"));
  }
  void RestartCopy() {
    copy.node(0).Crash();
    copy.node(0).Start();
    Pass(2 * kSecond);
  }
  // The source loses the records that it takes in `meanwhile`, after they were copied.
  void RollSourceBack(const std::function<void()>& meanwhile) {
    source.node(0).Stop();
    const DiskImage image = source.node(0).TakeImage();
    source.node(0).Start();
    ASSERT_TRUE(source.AwaitReady());
    meanwhile();
    ASSERT_TRUE(AwaitCopy("t"));
    Pause();
    source.node(0).Stop();
    source.node(0).RestoreImage(image);
    source.node(0).Start();
    ASSERT_TRUE(source.AwaitReady());
  }
};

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
  const DeleteRecordsRequest trim{{{"t", PartitionId(0), Offset(1)}}};
  EXPECT_EQ(ReasonOf(copy.Ask(0, &BrokerService::DeleteRecords, trim)->results[0].status),
            Reason::TOPIC_MIRRORED);
  EXPECT_EQ(ReasonOf(copy.Ask(0, &BrokerService::AddPartitions,
                              AddPartitionsRequest{.name = "t", .partitions = 2})
                         .status()),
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
  EXPECT_EQ(CopyOf("t")->mirror, nullptr);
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
  ASSERT_TRUE(source
                  .Ask(0, &BrokerService::AlterTopic,
                       AlterTopicRequest{.name = "t", .set = {{"delete.retention.ms", "12345"}}})
                  .ok());
  ASSERT_TRUE(
      source
          .Ask(0, &BrokerService::AddPartitions, AddPartitionsRequest{.name = "t", .partitions = 2})
          .ok());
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
  const AlterTopicRequest off{.name = "keyed", .set = {{"cleanup.policy", "delete"}}};
  ASSERT_TRUE(source.Ask(0, &BrokerService::AlterTopic, off).ok());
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
  const AddPartitionsRequest more{.name = "t", .partitions = 2};
  EXPECT_THAT(
      promote_during([&] { ASSERT_TRUE(source.Ask(0, &BrokerService::AddPartitions, more).ok()); }),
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

TEST_F(MirrorTest, RetentionStartsAtThePromotion) {
  Pause();
  ASSERT_TRUE(copy.Ask(0, &BrokerService::AlterTopic,
                       AlterTopicRequest{.name = "t", .set = {{"retention.ms", "1000"}}})
                  .ok());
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
  ASSERT_TRUE(copy.Ask(0, &BrokerService::DeleteTopic, DeleteTopicRequest{"t"}).ok());
  EXPECT_TRUE(AwaitCopy("t"));
  EXPECT_EQ(Verify("t", 11).records(), 3);
}

TEST_F(MirrorTest, ARecreatedTopicStopsOnlyItself) {
  ASSERT_TRUE(source.Ask(0, &BrokerService::DeleteTopic, DeleteTopicRequest{"t"}).ok());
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

TEST(MirrorCreationTest, ATakenNameAndAnOldFeatureLevelRefuseTheMirror) {
  Mirrored both(1, 1, 1);
  ASSERT_TRUE(both.source.CreateTopic("t", 1, 1).ok() && both.copy.CreateTopic("t", 1, 1).ok());
  EXPECT_THAT(both.Create().ToString(), HasSubstr("t: a topic of this name exists here"));
  both.copy.node(0).Crash();
  both.copy.node(0).Wipe();
  both.copy.node(0).SetMaxFeatureLevel(kFeatureLevel8);
  both.copy.node(0).Start();
  EXPECT_EQ(ReasonOf(both.Create()), Reason::UNSUPPORTED_FEATURE);
}

}  // namespace
}  // namespace varve::server::mirror
