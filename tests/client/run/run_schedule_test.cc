// The order in which Run starts records, and what it lets the member commit.
#include "client/run/run_schedule.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <vector>

namespace varve::client::run_schedule {
namespace {

using Job = RunSchedule::Job;
using Offsets = std::vector<int64_t>;

class RunScheduleTest : public testing::Test {
 protected:
  void Begin(size_t concurrency, size_t window = 1'000, size_t bytes = 1 << 20) {
    schedule_.emplace(RunSchedule::Limits{concurrency, window, bytes, 20 * kSecond});
    Reconcile();
  }
  void BeginBatches(size_t concurrency, size_t records, size_t window = 1'000) {
    schedule_.emplace(
        RunSchedule::Limits{concurrency, window, 1 << 20, 20 * kSecond, records, kSecond});
    Reconcile();
  }
  static Offsets OffsetsOf(const Job* first) {
    Offsets offsets;
    for (; first != nullptr; first = first->next()) offsets.push_back(first->record.offset);
    return offsets;
  }
  void SucceedBatch(Job* first) {
    while (first != nullptr) schedule_->Succeed(std::exchange(first, first->next()));
  }
  void Reconcile() { schedule_->Reconcile(holdings_, now_); }
  // One record for each character, which is its key. A space stands for no key.
  void Add(std::string_view keys, uint32_t partition = 0) {
    for (const char& key : keys) {
      ReadRecord record{.topic = "t", .partition = partition, .offset = next_[partition]++};
      if (key != ' ') record.key = std::string_view(&key, 1);
      schedule_->Add(record, now_);
    }
  }
  // Offsets of partition 1 are given as 1000 and above.
  Offsets StartAll() {
    Offsets started;
    while (Job* job = schedule_->Start(now_)) {
      started.push_back(job->record.offset + int64_t{1'000} * job->record.partition);
      running_[started.back()] = job;
    }
    return started;
  }
  Job* Take(int64_t offset) { return running_.extract(offset).mapped(); }
  void Succeed(const Offsets& offsets) {
    for (const int64_t offset : offsets) schedule_->Succeed(Take(offset));
  }
  void Fail(int64_t offset, Nanos pause = kSecond) { Retry(Take(offset), pause); }
  void Retry(Job* job, Nanos pause = kSecond) { schedule_->Retry(job, now_ + pause, now_); }
  // The first unfinished offset of partition 0, or -1.
  int64_t FirstUnfinished() {
    const ConsumerCore::LoopUpdate update = schedule_->TakeUpdate(now_);
    return update.unfinished.empty() ? -1 : update.unfinished.front().offset;
  }

  std::optional<RunSchedule> schedule_;
  std::vector<ConsumerMember::Holding> holdings_{{{"t", 0}, 1, 0}, {{"t", 1}, 2, 0}};
  std::map<uint32_t, int64_t> next_;
  std::map<int64_t, Job*> running_;
  MonoTime now_ = MonoTime{} + kSecond;
};

TEST_F(RunScheduleTest, RecordsOfOneKeyRunInOrderAndOthersPassThem) {
  Begin(8);
  Add("aba  ");
  EXPECT_EQ(StartAll(), (Offsets{0, 1, 3, 4}));
  Succeed({1, 3, 4});
  EXPECT_EQ(FirstUnfinished(), 0);
  Succeed({0});
  EXPECT_EQ(FirstUnfinished(), 2);
  EXPECT_EQ(StartAll(), Offsets{2});
  Succeed({2});
  EXPECT_EQ(FirstUnfinished(), -1);
}

TEST_F(RunScheduleTest, OnlyARecordThatOthersMayOvertakeIsCopied) {
  for (const size_t concurrency : {1, 2}) {
    Begin(concurrency);
    const char* bytes = nullptr;
    {
      const ReadRecord read{.topic = "t", .key = "key", .value = "value", .headers = {{"h", "1"}}};
      bytes = read.value->data();
      schedule_->Add(read, now_);
    }
    const ReadRecord other{.topic = "u", .key = "KEY", .value = "VALUE"};  // reuses freed memory
    const ReadRecord& kept = schedule_->Start(now_)->record;
    EXPECT_EQ(kept.value->data() == bytes, concurrency == 1);
    EXPECT_EQ(kept.key, "key");
    EXPECT_EQ(kept.value, "value");
    EXPECT_EQ(kept.headers[0].value, "1");
  }
}

TEST_F(RunScheduleTest, ARetryHoldsOnlyItsKey) {
  Begin(2);
  Add("aab");
  ASSERT_EQ(StartAll(), (Offsets{0, 2}));
  Fail(0);
  Add("c");
  EXPECT_EQ(StartAll(), Offsets{3});
  now_ = now_ + kSecond;
  EXPECT_EQ(StartAll(), Offsets{0});
  Succeed({0});
  EXPECT_EQ(StartAll(), Offsets{1});
}

TEST_F(RunScheduleTest, WithOneHandlerARetryHoldsItsPartitionAndNoOther) {
  Begin(1);
  Add("ab");
  Add("a", 1);
  ASSERT_EQ(StartAll(), (Offsets{0, 1'000}));
  Fail(0);
  Succeed({1'000});
  Add("b", 1);
  EXPECT_EQ(StartAll(), Offsets{1'001});
  EXPECT_EQ(schedule_->TakeUpdate(now_).throttled, (std::set<TopicPartition>{{"t", 0}}));
}

TEST_F(RunScheduleTest, AnOutageStartsFewRecordsUntilOneSucceeds) {
  Begin(4);
  Add(std::string(500, ' '));
  int started = 0;
  for (; Job* job = schedule_->Start(now_); ++started) Retry(job);
  EXPECT_EQ(started, 10);
  now_ = now_ + kSecond;
  schedule_->Succeed(schedule_->Start(now_));
  EXPECT_EQ(StartAll().size(), 499u);
}

TEST_F(RunScheduleTest, ThePollThatBringsTheAssignmentCannotFillTheWindow) {
  holdings_.clear();
  Begin(1, 20);
  EXPECT_EQ(schedule_->Wanted(), 1u);
}

TEST_F(RunScheduleTest, TheFirstPartitionOfAnAssignmentLeavesSpaceForTheNext) {
  holdings_.pop_back();
  Begin(4, 20);
  schedule_->ExpectMorePartitions(true);
  EXPECT_EQ(schedule_->Wanted(), 5u);
  Add(std::string(15, ' '));
  EXPECT_EQ(schedule_->TakeUpdate(now_).throttled.size(), 1u);
}

TEST_F(RunScheduleTest, ARunOfBadRecordsIsNoOutage) {
  Begin(4, 10'000);
  Add(std::string(3'000, ' '));
  Add(std::string(100, ' '), 1);
  int good = 0;
  while (Job* job = schedule_->Start(now_)) {
    good += static_cast<int>(job->record.partition);
    job->record.partition == 1u ? schedule_->Succeed(job) : Retry(job);
  }
  EXPECT_EQ(good, 100);
}

TEST_F(RunScheduleTest, AnOutageThatSparesHalfOfTheRecordsStartsFew) {
  Begin(4, 10'000);
  Add(std::string(1'000, ' '));
  Add(std::string(1'000, ' '), 1);
  int failed = 0;
  while (Job* job = schedule_->Start(now_)) {
    failed += static_cast<int>(job->record.offset % 2);
    job->record.offset % 2 == 0 ? schedule_->Succeed(job) : Retry(job);
  }
  EXPECT_EQ(failed, 12);
}

TEST_F(RunScheduleTest, RecordsThatAreKnownToBeBadHoldBackNoOthers) {
  Begin(4, 10'000);
  Add(std::string(500, ' '));
  int started = 0;
  for (; Job* job = schedule_->Start(now_); ++started) {
    job->history.is_bad = true;
    Retry(job);
  }
  EXPECT_EQ(started, 500);
}

TEST_F(RunScheduleTest, ABatchIsRetriedAsAWhole) {
  BeginBatches(2, 4);
  Add("abab");
  Retry(schedule_->Start(now_));
  EXPECT_EQ(schedule_->Start(now_), nullptr);
  now_ = now_ + kSecond;
  EXPECT_EQ(OffsetsOf(schedule_->Start(now_)), (Offsets{0, 1, 2, 3}));
}

TEST_F(RunScheduleTest, OnlyABoundedNumberOfRecordsWait) {
  Begin(4, 50'000);
  Add(std::string(30'000, ' '));
  int waiting = 0;
  while (Job* job = schedule_->Start(now_)) {
    if (job->record.offset % 20 != 0) {
      schedule_->Succeed(job);
    } else {
      Retry(job);
      ++waiting;
    }
  }
  EXPECT_EQ(waiting, 1'000);
}

TEST_F(RunScheduleTest, OnlyAConfirmedCommitFreesTheWindow) {
  holdings_.pop_back();
  Begin(2, 8);
  EXPECT_EQ(schedule_->Wanted(), 8u);
  Add("abcdefgh");
  StartAll();
  Succeed({1, 2, 3, 4, 5, 6, 7});
  EXPECT_FALSE(schedule_->TakeUpdate(now_).commit);
  Succeed({0});
  EXPECT_TRUE(schedule_->TakeUpdate(now_).commit);
  EXPECT_FALSE(schedule_->TakeUpdate(now_).commit);
  Reconcile();
  EXPECT_EQ(schedule_->Wanted(), 0u);
  holdings_[0].committed = 8;
  Reconcile();
  EXPECT_EQ(schedule_->Wanted(), 8u);
}

TEST_F(RunScheduleTest, UnfinishedBytesAreBounded) {
  Begin(2, 1'000, 5);
  Add("aaaaa");
  EXPECT_EQ(schedule_->Wanted(), 0u);
  Succeed(StartAll());
  EXPECT_GT(schedule_->Wanted(), 0u);
}

TEST_F(RunScheduleTest, AStuckPartitionLeavesPartOfTheWindowToOthers) {
  Begin(2, 10);
  EXPECT_EQ(schedule_->Wanted(), 2u);
  Add("aaaaa");
  EXPECT_TRUE(schedule_->TakeUpdate(now_).throttled.empty());
  Add("a");
  EXPECT_EQ(schedule_->TakeUpdate(now_).throttled, (std::set<TopicPartition>{{"t", 0}}));
}

TEST_F(RunScheduleTest, AStopFinishesWhatLiesBelowTheHighestStartedRecord) {
  Begin(2);
  Add("aaba");
  ASSERT_EQ(StartAll(), (Offsets{0, 2}));
  schedule_->Stop(now_ + 20 * kSecond, 0);
  Succeed({0, 2});
  EXPECT_FALSE(schedule_->Stopped(now_));
  ASSERT_EQ(StartAll(), Offsets{1});
  Succeed({1});
  EXPECT_TRUE(StartAll().empty());
  EXPECT_TRUE(schedule_->Stopped(now_));
  EXPECT_EQ(FirstUnfinished(), 3);
}

TEST_F(RunScheduleTest, AfterItsTimeAStopWaitsOnlyForRunningHandlers) {
  Begin(2);
  Add("aab");
  StartAll();
  schedule_->Stop(now_ + kSecond, 0);
  Succeed({2});
  now_ = now_ + kSecond;
  EXPECT_FALSE(schedule_->Stopped(now_));
  Succeed({0});
  EXPECT_TRUE(StartAll().empty());
  EXPECT_TRUE(schedule_->Stopped(now_));
  EXPECT_EQ(FirstUnfinished(), 1);
}

TEST_F(RunScheduleTest, AStopWaitsForARetryOnlyIfThatSavesFinishedWork) {
  Begin(2);
  Add("abc");
  StartAll();
  Fail(0);
  Succeed({1});
  Fail(2);
  schedule_->Stop(now_ + 20 * kSecond, 0);
  EXPECT_FALSE(schedule_->Stopped(now_));
  now_ = now_ + kSecond;
  ASSERT_EQ(StartAll(), Offsets{0});
  Succeed({0});
  EXPECT_TRUE(schedule_->Stopped(now_));
  EXPECT_EQ(FirstUnfinished(), 2);
}

TEST_F(RunScheduleTest, ARebalanceDrainsItsPartitionButWaitsForNoRetry) {
  Begin(4);
  Add("aabc");
  StartAll();
  Fail(2);
  Succeed({3});
  holdings_[0].taken = true;
  Reconcile();
  Add("a", 1);
  Succeed({0});
  EXPECT_EQ(FirstUnfinished(), 1);
  ASSERT_EQ(StartAll(), (Offsets{1, 1'000}));
  Succeed({1, 1'000});
  const ConsumerCore::LoopUpdate update = schedule_->TakeUpdate(now_);
  EXPECT_TRUE(update.unfinished.empty());
  ASSERT_EQ(update.put_back.size(), 1u);
  EXPECT_EQ(update.put_back[0].offset, 2);
}

TEST_F(RunScheduleTest, APartitionThatComesBackWaitsForItsEarlierHandlers) {
  Begin(4);
  Add("ab");
  StartAll();
  Job* earlier = Take(0);
  Fail(1, 0);
  holdings_[0].seek_number = 3;
  Reconcile();
  next_[0] = 0;
  Add("ab");
  EXPECT_TRUE(StartAll().empty());
  schedule_->Succeed(earlier);
  EXPECT_EQ(FirstUnfinished(), 0);
  EXPECT_EQ(StartAll(), (Offsets{0, 1}));
}

TEST_F(RunScheduleTest, SentRecordsHoldTheCommitAndADeadLetterAlsoItsKey) {
  Begin(4);
  Add("abab");
  StartAll();
  Job* sender = Take(0);
  Job* dead = Take(1);
  dead->final_error = PermanentFailure("bad");
  schedule_->Detach(sender);
  schedule_->Detach(dead);
  EXPECT_EQ(StartAll(), Offsets{2});
  EXPECT_EQ(FirstUnfinished(), 0);
  schedule_->Confirm(sender);
  EXPECT_EQ(FirstUnfinished(), 1);
  schedule_->Confirm(dead);
  EXPECT_EQ(StartAll(), Offsets{3});
}

TEST_F(RunScheduleTest, ProbesPassARunOfBadRecordsAndTheEndOfAnOutageWakesTheRest) {
  Begin(4);
  Add(std::string(50, ' '));
  while (Job* job = schedule_->Start(now_)) Retry(job, 60 * kSecond);
  schedule_->AdmitProbe();
  EXPECT_EQ(StartAll(), Offsets{10});
  schedule_->EndOutage();
  EXPECT_EQ(StartAll().size(), 49u);
}

TEST_F(RunScheduleTest, AnInheritedPartitionGetsItsShareOfAFullWindow) {
  for (const bool by_bytes : {false, true}) {
    holdings_.resize(1);
    by_bytes ? Begin(2, 1'000, 20) : Begin(2, 20);
    Add(std::string(20, 'a'));
    ASSERT_EQ(schedule_->Wanted(), 0u);
    holdings_.push_back({{"t", 1}, 2, 0});
    Reconcile();
    EXPECT_EQ(schedule_->TakeUpdate(now_).throttled, (std::set<TopicPartition>{{"t", 0}}));
    for (int i = 0; i < 10; ++i) {
      ASSERT_GT(schedule_->Wanted(), 0u);
      Add("b", 1);
    }
    EXPECT_EQ(schedule_->Wanted(), 0u);
  }
}

TEST_F(RunScheduleTest, ABatchStartsWhenItIsFullOrHasWaited) {
  BeginBatches(1, 3);
  Add("ab");
  EXPECT_EQ(schedule_->Start(now_), nullptr);
  Add("cd");
  Job* batch = schedule_->Start(now_);
  EXPECT_EQ(OffsetsOf(batch), (Offsets{0, 1, 2}));
  SucceedBatch(batch);
  EXPECT_EQ(schedule_->NextDue(), now_ + kSecond);
  EXPECT_EQ(OffsetsOf(schedule_->Start(now_ + kSecond)), Offsets{3});
}

TEST_F(RunScheduleTest, ABatchLeavesOtherKeysToOtherHandlers) {
  BeginBatches(2, 3);
  Add("abababab");
  EXPECT_EQ(OffsetsOf(schedule_->Start(now_)), (Offsets{0, 2, 4}));
  EXPECT_EQ(OffsetsOf(schedule_->Start(now_)), (Offsets{1, 3, 5}));
  EXPECT_EQ(schedule_->Start(now_ + kSecond), nullptr);
}

TEST_F(RunScheduleTest, RandomBatchesKeepEachKeysOrderAndIsolateTheBadRecords) {
  for (uint32_t seed = 1; seed <= 200; ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937 random(seed);
    next_.clear();
    const size_t concurrency = 1 + random() % 4;
    const size_t most = 2 + random() % 30;
    BeginBatches(concurrency, most);
    std::vector<Job*> running;
    std::map<std::string, int64_t> last_of_key;
    const auto is_bad = [&](int64_t offset) { return (offset + seed) % 37 == 0; };
    for (size_t step = 0, finished = 0; finished < 200; ++step) {
      ASSERT_LT(step, 20'000u);
      now_ = now_ + 100 * kMillisecond;
      for (int i = 0; i < 5 && next_[0] < 200; ++i) Add(std::string(1, "aabcde "[random() % 7]));
      Job* job = running.size() < concurrency ? schedule_->Start(now_) : nullptr;
      if (job != nullptr) running.push_back(job);
      if (running.empty() || random() % 2 == 0) continue;
      std::swap(running[random() % running.size()], running.back());
      job = running.back();
      running.pop_back();
      const Offsets offsets = OffsetsOf(job);
      ASSERT_LE(offsets.size(), most);
      if (offsets.size() > 1 && std::ranges::any_of(offsets, is_bad)) {
        schedule_->Split(job, now_ + kSecond);
        continue;
      }
      for (const Job* each = job; each != nullptr; each = each->next(), ++finished) {
        if (concurrency > 1 && !each->record.key) continue;
        const std::string key(concurrency == 1 ? std::string_view()
                                               : std::string_view(*each->record.key));
        ASSERT_GE(each->record.offset, std::exchange(last_of_key[key], each->record.offset));
      }
      SucceedBatch(job);
    }
    EXPECT_EQ(FirstUnfinished(), -1);
  }
}

// Without a failure that outlasts it, a stop leaves no finished record above the commit.
TEST_F(RunScheduleTest, RandomRunsKeepEachKeysOrderAndStopWithoutRepeats) {
  for (uint32_t seed = 1; seed <= 200; ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937 random(seed);
    next_.clear();
    holdings_[0].committed = 0;
    Begin(2 + random() % 6, 40);
    std::map<std::string, int64_t> last_of_key;
    std::set<int64_t> finished;
    for (int step = 0; !schedule_->Stopped(now_); ++step) {
      ASSERT_LT(step, 10'000);
      now_ = now_ + kMillisecond;
      if (step == 300) schedule_->Stop(now_ + 100 * kSecond, 0);
      if (schedule_->Wanted() > 0) Add(std::string(1, "aaabcdef"[random() % 8]));
      StartAll();
      const int64_t first = FirstUnfinished();
      if (random() % 9 == 0) holdings_[0].committed = first < 0 ? next_[0] : first;
      Reconcile();
      ASSERT_LE(next_[0] - holdings_[0].committed, 40);
      if (running_.empty()) continue;
      const auto [offset, job] =
          *std::next(running_.begin(), static_cast<ptrdiff_t>(random() % running_.size()));
      if (step < 200 && random() % 10 <= 5 * (seed % 2)) {
        Fail(offset, 5 * kMillisecond);
        continue;
      }
      ASSERT_GE(offset, std::exchange(last_of_key[std::string(*job->record.key)], offset));
      ASSERT_TRUE(finished.insert(offset).second);
      Succeed({offset});
    }
    const int64_t first = FirstUnfinished();
    EXPECT_EQ(static_cast<int64_t>(finished.size()), first < 0 ? next_[0] : first);
    EXPECT_EQ(*finished.rbegin() + 1, static_cast<int64_t>(finished.size()));
  }
}

}  // namespace
}  // namespace varve::client::run_schedule
