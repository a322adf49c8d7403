// What one client can do to the in-process service: names, memory, expensive batches, plain form.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/api/work_pool.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/topic_settings.h"
#include "server/groups/group_state.h"
#include "server/service/batch_intake.h"
#include "tests/support/server/sim_broker.h"

namespace varve::server {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

class RequestLimitsTest : public ::testing::Test {
 protected:
  RequestLimitsTest() { broker_.CreateTopic("t", 6); }

  std::string Batch(const std::vector<std::string>& values, Codec codec,
                    const std::vector<RecordHeaderView>& headers = {}) {
    RecordBatchBuilder builder({.codec = codec});
    for (const std::string& value : values)
      EXPECT_TRUE(builder.Add(broker_.scheduler.clock().Wall(), {}, value, headers).ok());
    return *builder.Build();
  }
  static ProduceRequest ProduceOf(uint32_t partition, const std::string& batch) {
    ProduceRequest request;
    request.topic = "t";
    request.items.push_back({PartitionId(partition), FrameBuffer::Copy(batch)});
    return request;
  }
  absl::Status Produce(uint32_t partition, const std::string& batch) {
    const auto reply = broker_.Ask(&BrokerService::Produce, ProduceOf(partition, batch));
    return reply.ok() ? reply->results.at(0).status : reply.status();
  }
  // Bypasses the checks, as a mirror or an earlier release does.
  void StoreUnchecked(const std::string& batch, uint32_t records) {
    bool stored = false;
    const GroupId group = broker_.broker().catalogue().FindGroup("t", PartitionId(0)).value();
    broker_.broker().partitions().With(group, [&](Partition* partition) {
      partition->Append(FrameBuffer::Copy(batch), records,
                        [&](const auto& got) { stored = got.ok(); });
    });
    ASSERT_TRUE(broker_.scheduler.RunUntil([&] { return stored; }, 10 * kSecond));
  }
  // Of the first partitions, one for each offset.
  std::vector<FetchResult> FetchPlain(const std::vector<int64_t>& offsets) {
    FetchRequest request;
    request.plain_records = true;
    for (uint32_t p = 0; p < offsets.size(); ++p)
      request.partitions.push_back({"t", PartitionId(p), Offset(offsets[p])});
    return broker_.Ask(&BrokerService::Fetch, std::move(request)).value().results;
  }
  template <class Answer, class Request>
  absl::Status AskGroups(void (GroupService::*method)(RequestContext, Request, Reply<Answer>),
                         Request request) {
    std::optional<absl::Status> answer;
    (broker_.broker().groups().*method)(
        broker_.Context(), std::move(request),
        [&](const absl::StatusOr<Answer>& got) { answer = got.status(); });
    EXPECT_TRUE(broker_.scheduler.RunUntil([&] { return answer.has_value(); }, 60 * kSecond));
    return answer.value();
  }
  Gate& gate() { return broker_.broker().gate(); }

  SimBroker broker_{1};
};

TEST_F(RequestLimitsTest, AdmissionSeesEveryResourceOfACommit) {
  CommitOffsetsRequest request;
  request.group = "g";
  request.transaction = OffsetTransaction{"id", {}};
  for (const char* topic : {"a", "a", "b"}) request.offsets.emplace_back().topic = topic;
  using Kind = Resource::Kind;
  EXPECT_THAT(ScopeOf(request).resources,
              ElementsAre(Resource{Kind::kGroup, "g"}, Resource{Kind::kTransactionalId, "id"},
                          Resource{Kind::kTopic, "a"}, Resource{Kind::kTopic, "b"}));
}

TEST_F(RequestLimitsTest, TextThatIsNotUtf8IsNeverStored) {
  const std::string latin1 = "m\xfcller";
  CommitOffsetsRequest commit;
  commit.group = "g";
  commit.offsets.push_back({"t", {}, PartitionId(0), Offset(0), latin1, 0});
  EXPECT_THAT(AskGroups(&GroupService::CommitOffsets, commit).ToString(),
              HasSubstr("the metadata of an offset is not UTF-8"));
  commit.offsets[0].metadata = "fine";
  EXPECT_TRUE(AskGroups(&GroupService::CommitOffsets, commit).ok());
  commit.group = latin1;
  EXPECT_EQ(ReasonOf(AskGroups(&GroupService::CommitOffsets, commit)), Reason::INVALID_REQUEST);

  InitProducerRequest init;
  init.transactional_id = latin1;
  EXPECT_EQ(ReasonOf(broker_.Ask(&BrokerService::InitProducer, init).status()),
            Reason::INVALID_REQUEST);
  RequestContext context = broker_.Context();
  context.client_id = latin1;
  EXPECT_EQ(ReasonOf(gate().Admit(context, Rpc::kHeartbeat, {}).status()), Reason::INVALID_REQUEST);
}

TEST_F(RequestLimitsTest, AStoredClientIdThatIsNotUtf8IsRepairedWhenRead) {
  GroupMember stored, read;
  stored.client_id = "m\xfcller";
  ASSERT_TRUE(ReadMemberValue(MemberValue(stored), &read).ok());
  EXPECT_EQ(read.client_id, "m\xef\xbf\xbdller");
}

TEST_F(RequestLimitsTest, LongNamesAndManyItemsAreRefusedBeforeTheyAreMultiplied) {
  FetchOffsetsRequest fetch;
  fetch.group = "g";
  fetch.topics.push_back({std::string(100'000, 'n'), {}, std::vector<PartitionId>(10'000)});
  const absl::Status refused = AskGroups(&GroupService::FetchOffsets, fetch);
  EXPECT_EQ(ReasonOf(refused), Reason::INVALID_TOPIC_NAME);
  EXPECT_LT(refused.message().size(), 100u);
  fetch.topics = {{"t", {}, std::vector<PartitionId>(10'001)}};
  EXPECT_EQ(ReasonOf(AskGroups(&GroupService::FetchOffsets, fetch)), Reason::REQUEST_TOO_LARGE);
}

TEST_F(RequestLimitsTest, APatternThatWouldStallItsShardIsRefusedUnparsed) {
  const auto join = [&](const std::string& part, int times) {
    HeartbeatRequest request;
    request.group = "g";
    request.member = "m";
    request.session = 1;
    Subscription& wants = request.subscription.emplace();
    wants.session_timeout = wants.progress_timeout = 45 * kSecond;
    for (int i = 0; i < times; ++i) wants.pattern += part;
    return AskGroups(&GroupService::Heartbeat, request).ToString();
  };
  EXPECT_THAT(join("\\pL", 20'000), HasSubstr("too many repetitions or Unicode classes"));
  EXPECT_THAT(join("x{2,1000}", 7'000), HasSubstr("too many repetitions or Unicode classes"));
  EXPECT_EQ(join("orders-eu-.*|", 1'000), "OK");
  EXPECT_EQ(join("\\pL[a-z]{1,248}", 1), "OK");
}

TEST_F(RequestLimitsTest, ASmallRequestForALargeReplyNeedsTheMemoryFirst) {
  broker_.CreateTopic("wide", 70);
  CommitOffsetsRequest commit;
  commit.group = "g";
  for (uint32_t p = 0; p < 6; ++p)
    commit.offsets.push_back({"t", {}, PartitionId(p), Offset(0), std::string(4'096, 'm'), 0});
  ASSERT_TRUE(AskGroups(&GroupService::CommitOffsets, commit).ok());
  const auto reasons = [&] {
    FetchOffsetsRequest all, repeated;
    all.group = repeated.group = "g";
    repeated.topics.push_back({"t", {}, std::vector<PartitionId>(100)});
    DescribeGroupRequest describe;
    describe.group = "g";
    auto topic = kLookUpOf("wide");
    return std::vector{ReasonOf(AskGroups(&GroupService::FetchOffsets, all)),
                       ReasonOf(AskGroups(&GroupService::FetchOffsets, repeated)),
                       ReasonOf(AskGroups(&GroupService::DescribeGroup, describe)),
                       ReasonOf(broker_.Ask(kGetTopicCall, topic).status())};
  };
  EXPECT_THAT(reasons(), ::testing::Each(Reason::OK));
  const MemoryPermit all = gate().Charge(nullptr, MemoryUse::kReplies, limits::kReplyMemoryBytes);
  EXPECT_THAT(reasons(), ::testing::Each(Reason::OVERLOADED));
  EXPECT_TRUE(AskGroups(&GroupService::CommitOffsets, commit).ok());
}

TEST_F(RequestLimitsTest, OneConnectionGetsHalfOfABudget) {
  const auto greedy = std::make_shared<ClientShare>(), other = std::make_shared<ClientShare>();
  const size_t half = gate().memory_limit() / 2;
  const auto held = gate().Reserve(greedy, MemoryUse::kRequests, half);
  ASSERT_TRUE(held.ok());
  EXPECT_EQ(ReasonOf(gate().Reserve(greedy, MemoryUse::kRequests, 1).status()), Reason::OVERLOADED);
  EXPECT_TRUE(gate().Reserve(greedy, MemoryUse::kReplies, 1).ok());
  EXPECT_TRUE(gate().Reserve(other, MemoryUse::kRequests, half).ok());
  EXPECT_FALSE(gate().Reserve(other, MemoryUse::kRequests, half + 1).ok());
  EXPECT_EQ(gate().memory_used(), half);
}

TEST_F(RequestLimitsTest, AFetchWaitsForMemory) {
  broker_.Append("t", 0, "x");
  MemoryPermit all = gate().Charge(nullptr, MemoryUse::kReplies, 2 * limits::kReplyMemoryBytes);
  FetchRequest request;
  request.partitions.push_back({"t", PartitionId(0), Offset(0)});
  EXPECT_EQ(ReasonOf(broker_.Ask(&BrokerService::Fetch, request).status()), Reason::OVERLOADED);
  std::optional<absl::StatusOr<FetchReply>> reply;
  broker_.service().Fetch(broker_.Context(), request,
                          [&](absl::StatusOr<FetchReply> got) { reply = std::move(got); });
  EXPECT_FALSE(broker_.scheduler.RunUntil([&] { return reply.has_value(); }, kSecond));
  all = MemoryPermit();
  ASSERT_TRUE(broker_.scheduler.RunUntil([&] { return reply.has_value(); }, kSecond));
  EXPECT_EQ(reply->value().results.at(0).entries.size(), 1u);
}

TEST_F(RequestLimitsTest, FirstRecordsBeyondMaxBytesStayWithinTheConnectionsShare) {
  ASSERT_TRUE(Produce(0, Batch({std::string(900'000, 'x')}, Codec::kNone)).ok());
  ASSERT_TRUE(Produce(1, Batch({std::string(900'000, 'x')}, Codec::kZstd)).ok());
  for (const bool plain : {false, true}) {
    RequestContext context = broker_.Context();
    context.client = std::make_shared<ClientShare>();
    // Unread replies leave room for three more.
    std::vector<MemoryPermit> unread;
    unread.push_back(gate().Charge(context.client, MemoryUse::kReplies,
                                   limits::kReplyMemoryBytes / 2 - 3'000'000));
    FetchRequest request;
    request.max_bytes = 1;
    request.plain_records = plain;
    request.partitions.push_back({"t", PartitionId(plain ? 1 : 0), Offset(0)});
    int answered = 0;
    for (int i = 0; i < 6; ++i) {
      broker_.service().Fetch(context, request, [&](const absl::StatusOr<FetchReply>& reply) {
        const FetchResult& result = reply.value().results.at(0);
        answered += static_cast<int>(result.entries.size() + result.records.size());
        unread.push_back(gate().Charge(context.client, MemoryUse::kReplies, 900'000));
      });
    }
    EXPECT_FALSE(broker_.scheduler.RunUntil([&] { return answered > 3; }, kSecond));
    unread.clear();
    ASSERT_TRUE(broker_.scheduler.RunUntil([&] { return answered == 6; }, kSecond));
  }
}

TEST_F(RequestLimitsTest, ClientsTakeTurnsOnTheWorkers) {
  const std::unique_ptr<Executor> worker = broker_.scheduler.NewExecutor("worker");
  WorkPool pool({worker.get()});
  const auto busy = std::make_shared<ClientShare>(), other = std::make_shared<ClientShare>();
  std::string order;
  for (const char name : {'a', 'b', 'c'}) pool.Post(busy, [&order, name] { order += name; });
  pool.Post(other, [&] { order += 'X'; });
  pool.WhenIdle([&] { order += '.'; });
  EXPECT_TRUE(WorkPool::Busy(*busy));
  ASSERT_TRUE(broker_.scheduler.RunUntil([&] { return order.size() == 5; }, kSecond));
  EXPECT_EQ(order, "aXbc.");
  EXPECT_FALSE(WorkPool::Busy(*busy));
}

TEST_F(RequestLimitsTest, ACompressedBatchIsValidatedOnAWorkerAndIsNotOvertaken) {
  RequestContext context = broker_.Context();
  context.client = std::make_shared<ClientShare>();
  std::vector<int64_t> offsets(4, -1);
  for (size_t i = 0; i < offsets.size(); ++i) {
    broker_.service().Produce(context,
                              ProduceOf(0, Batch({"x"}, i % 2 ? Codec::kNone : Codec::kGzip)),
                              [&offsets, i](const absl::StatusOr<ProduceReply>& reply) {
                                offsets[i] = reply.value().results.at(0).base_offset.value();
                              });
    EXPECT_TRUE(WorkPool::Busy(*context.client));
  }
  ASSERT_TRUE(broker_.scheduler.RunUntil([&] { return offsets.back() >= 0; }, 10 * kSecond));
  EXPECT_THAT(offsets, ElementsAre(0, 1, 2, 3));
}

TEST_F(RequestLimitsTest, AQueuedBatchIsCountedUntilItIsDropped) {
  const RequestContext context = broker_.Context();
  broker_.service().Produce(context, ProduceOf(0, Batch({std::string(500'000, 'x')}, Codec::kNone)),
                            [](const absl::StatusOr<ProduceReply>& reply) {
                              EXPECT_EQ(ReasonOf(reply.status()), Reason::CANCELLED);
                            });
  context.cancellation->Cancel();
  EXPECT_GT(gate().memory_used(), 500'000u);
  EXPECT_TRUE(broker_.scheduler.RunUntil([&] { return gate().memory_used() == 0; }, kSecond));
  EXPECT_EQ(FetchPlain({0})[0].bounds.high_watermark, Offset(0));
}

TEST_F(RequestLimitsTest, MaxBytesBoundsAPlainReplyAndEveryPartitionGetsItsPart) {
  const std::string batch = Batch(std::vector(1'500, std::string(999, 'x')), Codec::kZstd);
  for (uint32_t p = 0; p < 6; ++p) ASSERT_TRUE(Produce(p, batch).ok());
  size_t bytes = 0;
  for (const FetchResult& result : FetchPlain({0, 0, 0, 0, 0, 0})) {
    EXPECT_GT(result.records.size(), 100u);
    EXPECT_EQ(result.next_offset, Offset(static_cast<int64_t>(result.records.size())));
    bytes += result.records.size() * 999;
  }
  EXPECT_LE(bytes, limits::kMiB);
}

TEST_F(RequestLimitsTest, ARecordTooLargeForPlainFormIsRefusedAndAStoredOneCanBePassed) {
  const std::string batch = Batch({"before", std::string(34 << 20, 'x'), "after"}, Codec::kZstd);
  EXPECT_EQ(ReasonOf(Produce(0, batch)), Reason::BATCH_TOO_LARGE);
  StoreUnchecked(batch, 3);
  broker_.Append("t", 1, "neighbour");
  EXPECT_EQ(FetchPlain({0})[0].next_offset, Offset(1));
  const std::vector<FetchResult> results = FetchPlain({1, 0});
  EXPECT_EQ(ReasonOf(results[0].status), Reason::RECORD_UNREADABLE);
  EXPECT_EQ(ErrorDetail("next_offset", results[0].status), "2");
  EXPECT_EQ(results[0].next_offset, Offset(2));
  EXPECT_EQ(results[1].records.at(0).value, "neighbour");
  EXPECT_EQ(FetchPlain({2})[0].records.at(0).value, "after");
}

TEST_F(RequestLimitsTest, AHeaderKeyThatIsNotUtf8IsRefusedAndAStoredOneCanBePassed) {
  // The long keys span the validator's window.
  std::string long_key;
  for (int i = 0; i < 50'000; ++i) long_key += "\xe2\x82\xac";
  EXPECT_TRUE(Produce(1, Batch({"x"}, Codec::kGzip, {{long_key, "\xff"}})).ok());
  EXPECT_EQ(ReasonOf(Produce(1, Batch({"x"}, Codec::kGzip, {{"\xff" + long_key, {}}}))),
            Reason::INVALID_BATCH);
  const std::string batch = Batch({"x"}, Codec::kNone, {{"m\xfcller", {}}});
  EXPECT_THAT(Produce(0, batch).ToString(), HasSubstr("a header key is not UTF-8"));

  StoreUnchecked(batch, 1);
  const FetchResult result = FetchPlain({0})[0];
  EXPECT_EQ(ReasonOf(result.status), Reason::RECORD_UNREADABLE);
  EXPECT_EQ(result.next_offset, Offset(1));
}

TEST_F(RequestLimitsTest, ATopicLimitsTheRecordsOfCompressedBatches) {
  TopicEntry topic;
  ASSERT_TRUE(SetTopicSetting("max.decompressed.message.bytes", "1000", &topic.config).ok());
  const auto check = [&](size_t bytes, Codec codec) {
    const std::string value(bytes, 'v');
    return CheckBatch(topic, Batch({value, value}, codec), broker_.scheduler.clock().Wall(), false)
        .status();
  };
  EXPECT_EQ(check(900, Codec::kGzip), absl::OkStatus());
  EXPECT_EQ(check(1'100, Codec::kNone), absl::OkStatus());
  EXPECT_EQ(ReasonOf(check(1'100, Codec::kGzip)), Reason::INVALID_BATCH);
}

}  // namespace
}  // namespace varve::server
