#include "server/partition/log/log_end_cache.h"

#include <gtest/gtest.h>

#include "common/base/error.h"
#include "tests/support/server/sim_broker.h"

namespace varve::server {
namespace {

class LogEndCacheTest : public ::testing::Test {
 protected:
  static constexpr GroupId kLog{7};
  static constexpr Isolation kStable = Isolation::kReadCommitted;
  static constexpr Isolation kAll = Isolation::kReadUncommitted;

  static LogBounds Ends(int64_t last_stable, int64_t high_watermark) {
    return {Offset(0), Offset(last_stable), Offset(high_watermark)};
  }
  void Store(Isolation isolation, const LogBounds& bounds) {
    cache_.Store(kLog, {{Offset(5), Term(2)}, isolation}, {bounds, Term(3)}, scheduler_.Now());
  }
  bool Answers(int64_t offset, uint64_t epoch, Isolation isolation) {
    return cache_.Find(kLog, {{Offset(offset), Term(epoch)}, isolation}, scheduler_.Now()) !=
           nullptr;
  }
  auto NewWake() {
    return std::make_shared<const std::function<void()>>([this] { ++wakes_; });
  }
  size_t TakeWakes() {
    scheduler_.RunFor(10 * kMillisecond);
    return std::exchange(wakes_, 0);
  }

  SimScheduler scheduler_{1};
  std::unique_ptr<Executor> shard_ = scheduler_.NewExecutor("shard");
  LogEndCache cache_{*shard_};
  size_t wakes_ = 0;
};

TEST_F(LogEndCacheTest, AnswersOnlyWhatTheLeaderHasChecked) {
  Store(kAll, Ends(5, 5));
  EXPECT_TRUE(Answers(5, 2, kAll));
  EXPECT_TRUE(Answers(5, 0, kAll));
  EXPECT_FALSE(Answers(5, 1, kAll)) << "that reader's history may have diverged";
  EXPECT_FALSE(Answers(4, 2, kAll));
  EXPECT_FALSE(Answers(6, 2, kAll));
  EXPECT_FALSE(Answers(5, 2, kStable));
  Store(kStable, Ends(5, 5));
  EXPECT_TRUE(Answers(5, 2, kAll));
  Store(kStable, Ends(5, 6));
  EXPECT_FALSE(Answers(5, 2, kAll));
  EXPECT_TRUE(Answers(5, 2, kStable));
  scheduler_.RunFor(LogEndCache::kLifetime);
  EXPECT_FALSE(Answers(5, 2, kStable));
}

TEST_F(LogEndCacheTest, AnOpenTransactionWakesOnlyThoseWhoMayReadIt) {
  Store(kStable, Ends(5, 5));
  const auto wake = NewWake();
  ASSERT_TRUE(cache_.AwaitAbove(kLog, Offset(5), kStable, wake));
  ASSERT_TRUE(cache_.AwaitAbove(kLog, Offset(5), kAll, wake));
  EXPECT_TRUE(cache_.Update(kLog, Ends(5, 6)));
  EXPECT_EQ(TakeWakes(), 1u);
  EXPECT_FALSE(Answers(5, 2, kStable));
  EXPECT_FALSE(cache_.AwaitAbove(kLog, Offset(5), kAll, wake));
  EXPECT_FALSE(cache_.Update(kLog, Ends(7, 7)));
  EXPECT_EQ(TakeWakes(), 1u);
}

TEST_F(LogEndCacheTest, WaitersAreLimitedAndCancelledOnesMakeRoom) {
  Store(kAll, Ends(5, 5));
  for (int i = 0; i < 100; ++i) ASSERT_TRUE(cache_.AwaitAbove(kLog, Offset(5), kAll, NewWake()));
  const auto wake = NewWake();
  for (size_t i = 0; i < 100; ++i)
    EXPECT_EQ(cache_.AwaitAbove(kLog, Offset(5), kAll, wake), i < LogEndCache::kMaxWaitersPerRow);
  cache_.Remove(kLog);
  EXPECT_EQ(TakeWakes(), LogEndCache::kMaxWaitersPerRow);
  EXPECT_FALSE(Answers(5, 2, kAll));
}

FetchRequest FetchAtLogEnd(int64_t offset, uint32_t max_wait_ms) {
  FetchRequest request;
  request.partitions.push_back({"t", PartitionId(0), Offset(offset)});
  request.min_bytes = 1;
  request.max_wait_ms = max_wait_ms;
  return request;
}

TEST(CachedFetchTest, AnAcknowledgedRecordIsReadableAtOnce) {
  SimBroker broker(1);
  broker.CreateTopic("t", 1);
  for (int64_t offset = 0; offset < 10; ++offset) {
    ASSERT_TRUE(broker.Ask(&BrokerService::Fetch, FetchAtLogEnd(offset, 0)).ok());
    broker.Append("t", 0, "x");
    const auto reply = broker.Ask(&BrokerService::Fetch, FetchAtLogEnd(offset, 0));
    ASSERT_TRUE(reply.ok());
    EXPECT_EQ(reply->results[0].entries.size(), 1u);
  }
}

TEST(CachedFetchTest, ARecordAndADeletionWakeMoreFetchesThanARowHolds) {
  constexpr size_t kFetches = 2 * LogEndCache::kMaxWaitersPerRow;
  SimBroker broker(1);
  broker.CreateTopic("t", 1);
  std::vector<FetchResult> results;
  const auto wait_at = [&](int64_t offset) {
    results.clear();
    for (size_t i = 0; i < kFetches; ++i) {
      broker.service().Fetch(broker.Context(), FetchAtLogEnd(offset, 25'000),
                             [&](const absl::StatusOr<FetchReply>& reply) {
                               results.push_back(reply.value().results[0]);
                             });
    }
    broker.scheduler.RunFor(kSecond);
    EXPECT_TRUE(results.empty());
  };
  const auto all_answered = [&] { return results.size() == kFetches; };

  wait_at(0);
  broker.Append("t", 0, "x");
  ASSERT_TRUE(broker.scheduler.RunUntil(all_answered, kSecond));
  for (const FetchResult& result : results) EXPECT_EQ(result.entries.size(), 1u);

  wait_at(1);
  auto deletion = kDeletionOf("t");
  ASSERT_TRUE(broker.Ask(kDeleteTopicCall, deletion).ok());
  ASSERT_TRUE(broker.scheduler.RunUntil(all_answered, kSecond));
  for (const FetchResult& result : results)
    EXPECT_EQ(ReasonOf(result.status), Reason::UNKNOWN_TOPIC);
}

}  // namespace
}  // namespace varve::server
