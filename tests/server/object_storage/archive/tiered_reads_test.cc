// Reads of tiered topics on simulated brokers.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/base/error_detail.h"
#include "tests/server/object_storage/archive/tiered_topic_test.h"
#include "tests/server/queues/service/queue_client.h"

namespace varve::server {
namespace {

using testing::HasSubstr;

TEST_F(TieredTopicTest, EveryReplicaEvictsAndEverythingIsStillRead) {
  Start(3);
  WriteAndSettle(100);
  EXPECT_EQ(live_->Start("t"), Offset(0));
  EXPECT_EQ(live_->LocalStart("t"), Offset(96));
  for (size_t node = 0; node < 3; ++node) EXPECT_LT(LocalBytes(node), 70'000) << node;
  EXPECT_EQ(live_->Values("t"), values_);
  EXPECT_EQ(live_->Values("t", Offset(17)), ValuesFrom(Offset(17)));
  EXPECT_EQ(live_->Find("t", TierQuery::kArchiveEnd).value().offset, Offset(96));
}

TEST_F(TieredTopicTest, AFollowerServesArchivedRecords) {
  Start(3);
  WriteAndSettle(20);
  FetchRequest request;
  request.partitions.push_back({"t", PartitionId(0), Offset(1), 0, {}, ReadSource::kAnyReplica});
  const auto reply = live_->sim.Ask((live_->Leader("t") + 1) % 3, &BrokerService::Fetch, request);
  ASSERT_EQ(reply.value().results.front().status, absl::OkStatus());
  EXPECT_EQ(reply->results.front().entries.at(0).header.base_offset, Offset(1));
}

TEST_F(TieredTopicTest, TransactionsThatSpanSegmentsKeepTheirOutcome) {
  Start(1);
  const ProducerPair kept = live_->Open("kept").value();
  const ProducerPair dropped = live_->Open("dropped").value();
  for (int32_t i = 0; i < 10; ++i) {
    values_.push_back(StrCat(i, std::string(10'000, 'k')));
    ASSERT_TRUE(live_->Write({"t", values_.back(), 0, "kept", kept, i}).ok());
    ASSERT_TRUE(live_->Write({"t", std::string(10'000, 'd'), 0, "dropped", dropped, i}).ok());
  }
  ASSERT_TRUE(live_->Finish("kept", kept, true).ok());
  live_->RunFor(3 * kSecond);
  EXPECT_EQ(live_->LocalStart("t"), Offset(0)) << "a transaction is still open";
  ASSERT_TRUE(live_->Finish("dropped", dropped, false).ok());
  live_->RunFor(3 * kSecond);
  EXPECT_EQ(live_->LocalStart("t"), Offset(18)) << "both span the boundary";
  EXPECT_EQ(live_->Values("t"), values_);
  WriteAndSettle(12);
  Restart(0);
  EXPECT_EQ(live_->Values("t"), values_);
  EXPECT_EQ(FetchOnce(Offset(0), {}, Isolation::kReadUncommitted).entries.at(1).header.base_offset,
            Offset(1));
}

TEST_F(TieredTopicTest, TimesAreFoundInBothTiersAndBehindATrim) {
  Start(1);
  std::vector<int64_t> stamps;
  std::vector<WallTime> appended;
  for (int64_t i = 0; i < 500; ++i) {
    stamps.push_back(i == 250 || i == 300 ? 90'000 : 1000 + 10 * i + (i * 37) % 50);
    appended.push_back(
        live_->Write({"t", std::string(10'000, 'x'), stamps.back()}).value().append_time);
    live_->RunFor(2 * kMillisecond);
  }
  live_->RunFor(3 * kSecond);
  ASSERT_EQ(live_->Archived("t").rows.at(kArchivePageRows).level, 1);
  for (const int64_t start : {0, 251, 301}) {
    ASSERT_TRUE(live_->Trim("t", Offset(start)).ok());
    const auto offset_of = [&](auto at) { return Offset(at - stamps.begin()); };
    EXPECT_EQ(live_->Find("t", MaxTimestampQuery{}).value().offset,
              offset_of(std::max_element(stamps.begin() + start, stamps.end())));
    for (size_t i = 0; i < stamps.size(); i += 83) {
      EXPECT_EQ(live_->Find("t", RecordTimeQuery{WallTime(stamps[i])}).value().offset,
                offset_of(std::find_if(stamps.begin() + start, stamps.end(),
                                       [&](int64_t stamp) { return stamp >= stamps[i]; })));
      EXPECT_EQ(live_->List("t", TimePosition{appended[i]}).value().offset,
                Offset(std::max(start, static_cast<int64_t>(i))));
    }
    EXPECT_FALSE(live_->Find("t", RecordTimeQuery{WallTime(90'001)}).has_value());
  }
}

TEST_F(TieredTopicTest, EpochsOfEvictedSegmentsAreRemembered) {
  Start(1);
  std::vector<Term> terms;
  for (int i = 0; i < 3; ++i) {
    WriteAndSettle(20);
    terms.push_back(FetchOnce(Offset(0)).leader_epoch);
    if (i < 2) Restart(0);
  }
  const OffsetMatch end = live_->Find("t", EpochEndQuery{terms[0]}).value();
  EXPECT_EQ(end.offset, Offset(20));
  EXPECT_EQ(end.epoch, terms[0]);
  EXPECT_EQ(live_->Find("t", EpochEndQuery{terms[1]}).value().offset, Offset(40));
  EXPECT_EQ(FetchOnce(Offset(20), terms[0]).status, absl::OkStatus());
  for (const int64_t offset : {21, 60}) {
    const absl::Status diverged = FetchOnce(Offset(offset), terms[0]).status;
    EXPECT_EQ(ReasonOf(diverged), Reason::LOG_DIVERGED);
    EXPECT_EQ(ErrorDetail("divergent_offset", diverged), "20");
  }
}

TEST_F(TieredTopicTest, AFetchDownloadsForAllItsPartitionsAtOnce) {
  Start(1);
  ASSERT_TRUE(live_->CreateTopic("wide", Tiered(), 20).ok());
  FetchRequest request;
  request.max_bytes = 8 << 20;
  for (uint32_t partition = 0; partition < 20; ++partition) {
    for (int i = 0; i < 3; ++i)
      ASSERT_TRUE(
          live_->Write({.topic = "wide", .value = std::string(40'000, 'x'), .partition = partition})
              .ok());
    request.partitions.push_back({"wide", PartitionId(partition), Offset(0), 0});
  }
  live_->RunFor(3 * kSecond);
  live_->bucket().faults().delay = 400 * kMillisecond;
  const MonoTime begun = live_->sim.scheduler.Now();
  const FetchReply reply = live_->sim.Ask(0, &BrokerService::Fetch, request).value();
  for (const FetchResult& result : reply.results)
    EXPECT_FALSE(result.entries.empty()) << result.status;
  EXPECT_GT(live_->sim.scheduler.Now() - begun, 400 * kMillisecond)
      << "nothing came from the store";
  EXPECT_LT(live_->sim.scheduler.Now() - begun, kSecond)
      << "more than an index and a part in a row";
}

// "t" has archived records in a slow store, and "live" is not tiered.
class MixedReadTest : public TieredTopicTest {
 protected:
  void SetUp() override {
    Start(1);
    WriteAndSettle(20);
    ASSERT_TRUE(live_->CreateTopic("live", {}).ok());
    live_->RunFor(kSecond);
    live_->bucket().faults().delay = kSecond;
  }

  // Asks for the start of both topics.
  void BeginFetch() {
    FetchRequest request;
    request.partitions = {{"t", PartitionId(0), Offset(0), 0},
                          {"live", PartitionId(0), Offset(0), 0}};
    reply_.reset();
    service().Fetch(Context(), request,
                    [this](absl::StatusOr<FetchReply> got) { reply_ = std::move(got).value(); });
  }
  bool Answered(Nanos within) {
    return live_->sim.scheduler.RunUntil([this] { return reply_.has_value(); }, within);
  }
  BrokerService& service() { return live_->sim.node(0).broker().service(); }
  RequestContext Context() { return live_->sim.Context(); }

  std::optional<FetchReply> reply_;
};

TEST_F(MixedReadTest, LocalRecordsDoNotWaitForADownloadWhichGoesOn) {
  ASSERT_TRUE(live_->Write({"live", "new"}).ok());
  BeginFetch();
  ASSERT_TRUE(Answered(20 * kMillisecond));
  const FetchResult skipped = reply_->results[0];
  EXPECT_EQ(skipped.status, absl::OkStatus());
  EXPECT_EQ(skipped.next_offset, Offset(0));
  EXPECT_EQ(skipped.bounds.high_watermark, Offset(20));
  EXPECT_EQ(reply_->results[1].entries.size(), 1);
  live_->RunFor(3 * kSecond);
  BeginFetch();
  ASSERT_TRUE(Answered(20 * kMillisecond));
  EXPECT_EQ(reply_->results[0].entries.at(0).header.base_offset, Offset(0));
}

TEST_F(MixedReadTest, ReadsThatWereGivenUpAreDecodedOnce) {
  ASSERT_TRUE(live_->Write({"live", "new"}).ok());
  for (int i = 0; i < 20; ++i) {
    BeginFetch();
    ASSERT_TRUE(Answered(20 * kMillisecond));
  }
  live_->RunFor(3 * kSecond);
  const uint64_t decoded = live_->sim.node(0).broker().archive_metrics().read_bytes.value();
  EXPECT_GT(decoded, 30'000);
  EXPECT_LT(decoded, 40'000) << "more than one part";
}

TEST_F(MixedReadTest, AFetchWaitsForADownloadUntilALocalRecordArrives) {
  BeginFetch();
  ASSERT_FALSE(Answered(200 * kMillisecond));
  ASSERT_TRUE(live_->Write({"live", "new"}).ok());
  EXPECT_TRUE(Answered(20 * kMillisecond));
}

TEST_F(MixedReadTest, AMissingObjectIsReportedBesideABusyLocalPartition) {
  for (const std::string& key : live_->Keys(".index")) live_->bucket().objects().erase(key);
  ASSERT_TRUE(live_->Write({"live", "new"}).ok());
  BeginFetch();
  live_->RunFor(3 * kSecond);
  live_->bucket().faults().delay = 100 * kMillisecond;
  BeginFetch();
  ASSERT_TRUE(Answered(kSecond));
  EXPECT_EQ(ReasonOf(reply_->results[0].status), Reason::DATA_LOSS);
  EXPECT_EQ(reply_->results[1].entries.size(), 1);
}

struct SubscribedOffsets final : SubscribeEvents {
  void OnOpened(uint32_t, uint64_t, const Opened&) override {}
  void OnData(uint32_t handle, uint64_t, Data data) override {
    EXPECT_EQ(data.entries.front().header.base_offset, next[handle]);
    next[handle] = data.next_offset;
    ++messages;
  }
  void OnProgress(uint32_t, uint64_t, const ReadPoint&, const LogBounds&) override {}
  void OnRefused(Request, uint32_t, uint64_t, absl::Status why) override { ADD_FAILURE() << why; }
  void OnEnd(uint32_t, uint64_t, const ReadPoint&, absl::Status why) override {
    ADD_FAILURE() << why;
  }
  std::array<Offset, 2> next = {};
  int messages = 0;
};

TEST_F(MixedReadTest, ASubscriptionDeliversLocalRecordsDuringADownload) {
  SubscribedOffsets seen;
  const auto session = service().OpenSubscribe(Context(), {}, seen).value();
  session->AddCredit({1 << 30, 1 << 30});
  session->Add({0, "t", PartitionId(0), StartPosition{}});
  session->Add({1, "live", PartitionId(0), StartPosition{}});
  live_->RunFor(100 * kMillisecond);
  ASSERT_TRUE(live_->Write({"live", "new"}).ok());
  live_->RunFor(20 * kMillisecond);
  EXPECT_EQ(seen.next, (std::array{Offset(0), Offset(1)}));
  live_->RunFor(10 * kSecond);
  EXPECT_EQ(seen.next[0], Offset(20));
}

TEST_F(MixedReadTest, BothTiersShareTheCreditOfASubscription) {
  live_->bucket().faults().delay = 10 * kMillisecond;
  for (int i = 0; i < 20; ++i) ASSERT_TRUE(live_->Write({"live", "new"}).ok());
  SubscribedOffsets seen;
  const auto session = service().OpenSubscribe(Context(), {1, {}, {}}, seen).value();
  session->Add({0, "t", PartitionId(0), StartPosition{}});
  session->Add({1, "live", PartitionId(0), StartPosition{}});
  for (int granted = 1; granted <= 20; ++granted) {
    session->AddCredit({1 << 20, 1});
    live_->RunFor(100 * kMillisecond);
    ASSERT_EQ(seen.messages, granted);
  }
  EXPECT_GE(seen.next[0], Offset(5));
  EXPECT_GE(seen.next[1], Offset(5));
}

TEST_F(TieredTopicTest, ASequentialReaderDownloadsEachByteOnceInLargeRanges) {
  constexpr size_t kCacheBytes = 16 << 20;
  Start(1, Tiered({{"segment.bytes", "16000000"}}), {.interval = 0, .cache_bytes = kCacheBytes});
  WriteAndSettle(330, 100'000);
  live_->bucket().counts() = {};
  for (Offset at; at < Offset(330); at = FetchOnce(at).next_offset)
    ASSERT_LE(live_->sim.node(0).broker().archive_metrics().cached_bytes.load(), kCacheBytes);
  EXPECT_GT(live_->bucket().counts().get_bytes, 31'000'000);
  EXPECT_LT(live_->bucket().counts().get_bytes, 33'000'000);
  EXPECT_LT(live_->bucket().counts().gets, 40);
}

TEST_F(TieredTopicTest, TheCacheKeepsOnlyRangesThatAreStillRead) {
  Start(1);
  WriteAndSettle(100);
  const auto& cached_bytes = live_->sim.node(0).broker().archive_metrics().cached_bytes;
  EXPECT_EQ(live_->Values("t"), values_);
  const size_t everything = cached_bytes.load();
  const auto read_the_start = [this] {
    for (int i = 0; i < 5; ++i) {
      ASSERT_EQ(FetchOnce(Offset(0)).status, absl::OkStatus());
      live_->RunFor(30 * kSecond);
    }
  };
  read_the_start();
  EXPECT_LT(cached_bytes.load(), everything);
  const uint64_t downloaded = live_->bucket().counts().get_bytes;
  read_the_start();
  EXPECT_EQ(live_->bucket().counts().get_bytes, downloaded);
  live_->RunFor(120 * kSecond);
  EXPECT_EQ(cached_bytes.load(), 0U);
  EXPECT_EQ(live_->Values("t"), values_);
}

TEST_F(TieredTopicTest, ACacheThatIsSmallerThanABlockStillServes) {
  Start(1, Tiered(), {.interval = 0, .cache_bytes = 1000});
  WriteAndSettle(30);
  EXPECT_EQ(live_->Values("t"), values_);
}

TEST_F(TieredTopicTest, AStoreThatIsDownOrSilentGivesARetriableError) {
  Start(1);
  WriteAndSettle(20);
  live_->bucket().faults().down = true;
  EXPECT_EQ(ReasonOf(FetchOnce(Offset(0)).status), Reason::OFFSET_NOT_AVAILABLE);
  EXPECT_EQ(FetchOnce(Offset(18)).entries.size(), 2);
  live_->bucket().faults() = {};
  StoredObjects unmounted = std::exchange(live_->bucket().objects(), {});
  EXPECT_EQ(ReasonOf(FetchOnce(Offset(0)).status), Reason::OFFSET_NOT_AVAILABLE);
  live_->bucket().objects() = std::move(unmounted);
  live_->bucket().faults().delay = 6 * kSecond;
  EXPECT_THAT(std::string(MessageOf(FetchOnce(Offset(0)).status)), HasSubstr("has not answered"));
  const MonoTime known_silent = live_->sim.scheduler.Now();
  EXPECT_EQ(ReasonOf(FetchOnce(Offset(7)).status), Reason::OFFSET_NOT_AVAILABLE);
  EXPECT_LT(live_->sim.scheduler.Now() - known_silent, 100 * kMillisecond);
  live_->RunFor(10 * kSecond);
  live_->bucket().faults().delay = 3 * kSecond;
  EXPECT_EQ(live_->Values("t"), values_);
}

TEST_F(TieredTopicTest, AStartWithoutTheMountGivesARetriableError) {
  Start(1);
  WriteAndSettle(20);
  StoredObjects mounted = std::exchange(live_->bucket().objects(), {});
  Restart(0);
  live_->RunFor(5 * kSecond);
  const absl::Status status = FetchOnce(Offset(0)).status;
  EXPECT_EQ(ReasonOf(status), Reason::OFFSET_NOT_AVAILABLE) << status;
  EXPECT_THAT(std::string(MessageOf(status)), testing::Not(HasSubstr("://")));
  EXPECT_THAT(ConditionOfLeader(ConditionCode::kArchiveFailing), HasSubstr("mount it"));
  live_->bucket().objects() = std::move(mounted);
  EXPECT_EQ(live_->Values("t"), values_);
  EXPECT_EQ(ConditionOfLeader(ConditionCode::kArchiveFailing), "");
}

TEST_F(TieredTopicTest, AMissingOrDamagedObjectIsNamedUntilItIsBack) {
  Start(1);
  WriteAndSettle(7);
  for (const std::string_view suffix : {".index", ".0"}) {
    const std::string key = live_->Keys(suffix).at(0);
    const std::string whole = live_->bucket().objects().at(key);
    std::string flipped = whole;
    flipped[100] ^= 1;
    for (const std::string& bytes : {std::string(), whole.substr(0, 50), flipped}) {
      live_->bucket().objects()[key] = bytes;
      if (bytes.empty()) live_->bucket().objects().erase(key);
      const absl::Status status = FetchOnce(Offset(0)).status;
      EXPECT_EQ(ReasonOf(status), Reason::DATA_LOSS) << status;
      EXPECT_EQ(MessageOf(status).find(key), std::string_view::npos) << status;
      EXPECT_THAT(std::string(MessageOf(status)), HasSubstr("begins at offset 6"));
      EXPECT_EQ(ErrorDetail("archived", status), "true");
      EXPECT_THAT(ErrorDetail("advice", status), HasSubstr("object store"));
      EXPECT_THAT(ConditionOfLeader(ConditionCode::kArchiveFailing), HasSubstr(key));
    }
    live_->bucket().objects()[key] = whole;
  }
  EXPECT_EQ(live_->Values("t"), values_);
  EXPECT_EQ(ConditionOfLeader(ConditionCode::kArchiveFailing), "");
}

TEST_F(TieredTopicTest, LagCountsFromTheArchivedStartAlsoWithoutTheStore) {
  Start(1);
  WriteAndSettle(20);
  ASSERT_TRUE(live_->Await<bool>(BackedUpCluster::Commit("g", "t", Offset(2))).ok());
  for (const bool down : {true, false}) {
    live_->bucket().faults().down = down;
    const auto group = live_->Await<DescribeGroupReply>(
        BackedUpCluster::Method(&Broker::groups, &GroupService::DescribeGroup, {"g", {}}));
    EXPECT_EQ(group.value().partitions.at(0).lag_records, 18);
    EXPECT_GE(group->partitions.at(0).lag, 3 * kSecond);
  }
}

TEST_F(TieredTopicTest, AQueueWorksOffTheWholeHistory) {
  Start(1);
  WriteAndSettle(40);
  SimQueueClient client(live_->sim, 0);
  client.Declare("work", {{"x-varve-topic", "t"}});
  client.Consume("work");
  live_->RunFor(5 * kSecond);
  std::vector<std::string> bodies;
  for (const ChannelDelivery& delivery : client.seen->deliveries)
    bodies.push_back(delivery.message.body());
  EXPECT_EQ(bodies, values_);
}

}  // namespace
}  // namespace varve::server
