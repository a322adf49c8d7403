// The steps that the tests of mirrors share.
#ifndef VARVE_TESTS_SERVER_MIRROR_MIRROR_FIXTURE_H_
#define VARVE_TESTS_SERVER_MIRROR_MIRROR_FIXTURE_H_

#include <gmock/gmock.h>

#include "server/api/kafka_group_service.h"
#include "server/api/rpc_table.h"
#include "server/cluster/catalogue.h"
#include "tests/server/mirror/mirrored_clusters.h"

namespace varve::server::mirror {

namespace api = varve::v1;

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
    if (force) request.set_offset_gap(0);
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
    auto request = CreationOf("keyed", 0, 0,
                              {{"cleanup.policy", "compact"},
                               {"segment.ms", "1000"},
                               {"delete.retention.ms", tombstone_ms},
                               {"min.cleanable.dirty.ratio", "0"}});
    ASSERT_TRUE(source.Ask(0, kCreateTopicCall, request).ok());
  }
  void Put(const std::string& key, std::optional<std::string> value) {
    ProduceRequest one{.topic = "keyed"};
    one.items.push_back({PartitionId(0), std::vector<PlainRecord>{{key, std::move(value)}}});
    ASSERT_TRUE(source.Ask(0, &BrokerService::Produce, std::move(one))->results[0].status.ok());
    Pass(2 * kSecond);
  }
  void Trim(const std::string& topic, int64_t before) {
    const auto request = TrimRequestOf(topic, Offset(before));
    ASSERT_EQ(ItemStatusOf(source.Ask(*source.LeaderOf(topic, 0), kDeleteRecordsCall, request)),
              absl::OkStatus());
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

}  // namespace varve::server::mirror

#endif  // VARVE_TESTS_SERVER_MIRROR_MIRROR_FIXTURE_H_
