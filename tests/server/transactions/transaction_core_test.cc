// The table "The coordinator" of docs/internals/transactions.md, row by row.
#include "server/transactions/transaction_core.h"

#include <gtest/gtest.h>

#include "common/base/error.h"
#include "tests/support/storage/map_state.h"
#include "varve/state/v1/transaction.pb.h"

namespace varve::server {
namespace {

constexpr char kPay[] = "pay";

class TransactionCoreTest : public testing::Test {
 protected:
  explicit TransactionCoreTest() {
    core.AddProducerId(7);
    core.AddProducerId(8);
  }
  ProducerPair Open() { return *core.Open(times, kPay, 10 * kSecond); }
  absl::Status Enlist(const ProducerPair& pair, uint32_t partition = 0) {
    return core.Enlist(times, {kPay, pair, {{}, PartitionId(partition)}, Index{1}});
  }
  absl::Status Verify(const ProducerPair& pair) {
    return core.Enlist(times, {kPay, pair, {}, Index{1}, /*verify_only=*/true});
  }
  absl::Status Add(const ProducerPair& pair) {
    return core.AddPartitions(times, kPay, pair, {TopicPartition{}}, Index{1});
  }
  Reason WhyNotEnd(const ProducerPair& pair, TransactionOutcome outcome) {
    return ReasonOf(core.End(times, kPay, pair, outcome).status());
  }
  void MarkAll() {
    for (const MissingMarker& missing : core.MissingMarkers()) core.Marked(missing);
  }
  // As the next coordinator finds it.
  void Reload() {
    for (auto& change : core.TakeChanges()) {
      if (change.value) {
        fold_[change.key] = *change.value;
      } else {
        fold_.erase(change.key);
      }
    }
    core = TransactionCore(3);
    ASSERT_TRUE(core.Attach(std::make_shared<storage::MapState>(fold_)).ok());
    ASSERT_TRUE(core.Begin(times.now).ok());
  }

  TransactionCore core{3};
  TransactionTimes times{MonoTime{} + kSecond, WallTime{1'000}};
  static constexpr auto kCommit = TransactionOutcome::kCommitted;
  static constexpr auto kAbort = TransactionOutcome::kAborted;

 private:
  std::map<std::string, std::string> fold_;
};

TEST_F(TransactionCoreTest, EachTransactionHasAPairOfItsOwnAlsoBeyondTheLastEpoch) {
  ProducerPair pair = Open();
  EXPECT_EQ(pair, (ProducerPair{8, 0}));
  for (int16_t epoch = 1; epoch <= 3; ++epoch) {
    pair = *core.End(times, kPay, pair, kCommit);
    EXPECT_EQ(pair, (ProducerPair{8, epoch}));
  }
  pair = *core.End(times, kPay, pair, kCommit);
  EXPECT_EQ(pair, (ProducerPair{7, 0}));
  for (int i = 0; i < 3; ++i) pair = *core.End(times, kPay, pair, kAbort);
  EXPECT_EQ(WhyNotEnd(pair, kAbort), Reason::STARTING) << "no producer id is left";
  core.AddProducerId(9);
  EXPECT_EQ(*core.End(times, kPay, pair, kAbort), (ProducerPair{9, 0}));
}

TEST_F(TransactionCoreTest, TheNextOneWaitsForTheMarkersOfTheOneBefore) {
  const ProducerPair pair = Open();
  ASSERT_TRUE(Enlist(pair, 0).ok());
  ASSERT_TRUE(Enlist(pair, 1).ok());
  ASSERT_TRUE(Enlist(pair, 1).ok()) << "again";
  const ProducerPair next = *core.End(times, kPay, pair, kCommit);
  Reload();
  ASSERT_EQ(core.MissingMarkers().size(), 2u);
  EXPECT_EQ(core.MissingMarkers()[0].marker, (TransactionMarker{pair, kCommit, 1}));
  EXPECT_EQ(ReasonOf(Enlist(next)), Reason::CONCURRENT_TRANSACTIONS);
  EXPECT_EQ(WhyNotEnd(next, kAbort), Reason::CONCURRENT_TRANSACTIONS);
  MarkAll();
  Reload();
  EXPECT_TRUE(core.MissingMarkers().empty());
  EXPECT_TRUE(Enlist(next).ok());
}

// Several decisions may become one batch of the log.
TEST_F(TransactionCoreTest, TwoTransactionsInOneBatchLeaveOnlyWhatIsMissing) {
  const ProducerPair pair = Open();
  ASSERT_TRUE(Enlist(pair).ok());
  ASSERT_TRUE(core.Abort(times, kPay).ok());
  MarkAll();
  const ProducerPair next = core.Find(kPay)->pair;
  ASSERT_TRUE(Enlist(next).ok());
  ASSERT_TRUE(core.Abort(times, kPay).ok());
  Reload();
  ASSERT_EQ(core.MissingMarkers().size(), 1u);
  EXPECT_EQ(core.MissingMarkers()[0].marker.pair, next);
  MarkAll();
  for (int64_t id = 10; id < 14; ++id) core.AddProducerId(id);
  for (size_t i = 0; i < kRememberedTransactions; ++i)
    ASSERT_TRUE(core.End(times, kPay, core.Find(kPay)->pair, kAbort).ok());
  Reload();
}

TEST_F(TransactionCoreTest, AnOutcomeIsSaidAgainAndNeverAnother) {
  const ProducerPair first = Open();
  const ProducerPair second = *core.End(times, kPay, first, kCommit);
  const ProducerPair third = *core.End(times, kPay, second, kAbort);
  Reload();
  EXPECT_EQ(*core.End(times, kPay, first, kCommit), second);
  EXPECT_EQ(*core.End(times, kPay, second, kAbort), third);
  EXPECT_EQ(WhyNotEnd(first, kAbort), Reason::TRANSACTION_COMMITTED);
  EXPECT_EQ(WhyNotEnd(second, kCommit), Reason::TRANSACTION_ABORTED);
  EXPECT_EQ(ReasonOf(Enlist(first)), Reason::TRANSACTION_COMMITTED);
  EXPECT_EQ(ReasonOf(Enlist(second)), Reason::TRANSACTION_ABORTED);
  EXPECT_EQ(WhyNotEnd({99, 0}, kCommit), Reason::PRODUCER_FENCED) << "long forgotten";
  EXPECT_EQ(WhyNotEnd({third.producer, 99}, kCommit), Reason::UNKNOWN_TRANSACTION);
  EXPECT_EQ(ReasonOf(core.End(times, "other", first, kCommit).status()),
            Reason::UNKNOWN_TRANSACTION);
}

TEST_F(TransactionCoreTest, ANewerInstanceAbortsAndFencesTheFormer) {
  const ProducerPair former = Open();
  ASSERT_TRUE(Enlist(former).ok());
  const ProducerPair newer = Open();
  ASSERT_EQ(core.MissingMarkers().size(), 1u);
  EXPECT_EQ(core.MissingMarkers()[0].marker.outcome, kAbort);
  EXPECT_EQ(ReasonOf(Enlist(former)), Reason::PRODUCER_FENCED);
  EXPECT_EQ(WhyNotEnd(former, kCommit), Reason::PRODUCER_FENCED);
  EXPECT_EQ(WhyNotEnd(former, kAbort), Reason::PRODUCER_FENCED);
  MarkAll();
  EXPECT_TRUE(Enlist(newer).ok());
  const ProducerPair newest = Open();
  EXPECT_NE(newest, newer);
}

TEST_F(TransactionCoreTest, TimeoutsAndOperatorsAbortWhatIsOpen) {
  const ProducerPair pair = Open();
  ASSERT_TRUE(Enlist(pair).ok());
  times.now = times.now + 9 * kSecond;
  core.EndOverdue(times);
  EXPECT_TRUE(core.MissingMarkers().empty());
  Reload();  // the next coordinator gives it its time again
  times.now = times.now + 9 * kSecond;
  core.EndOverdue(times);
  EXPECT_TRUE(core.MissingMarkers().empty());
  times.now = times.now + 1 * kSecond;
  core.EndOverdue(times);
  ASSERT_EQ(core.MissingMarkers().size(), 1u);
  EXPECT_EQ(WhyNotEnd(pair, kCommit), Reason::TRANSACTION_ABORTED);
  const ProducerPair next = *core.End(times, kPay, pair, kAbort);
  MarkAll();
  EXPECT_EQ(ReasonOf(core.Abort(times, kPay)), Reason::UNKNOWN_TRANSACTION) << "nothing is open";
  ASSERT_TRUE(Enlist(next).ok());
  EXPECT_TRUE(core.Abort(times, kPay).ok());
  EXPECT_EQ(core.Find(kPay)->Find(next)->by, TransactionDecider::kOperator);
}

TEST_F(TransactionCoreTest, CountsWhatWasDecidedAndByWhom) {
  const auto aborted = [](TransactionDecider by) { return static_cast<size_t>(by); };
  ProducerPair pair = Open();
  for (const auto outcome : {kCommit, kAbort, kCommit}) {
    ASSERT_TRUE(Enlist(pair).ok());
    const ProducerPair next = *core.End(times, kPay, pair, outcome);
    EXPECT_EQ(*core.End(times, kPay, pair, outcome), next) << "asked again, not counted again";
    pair = next;
    MarkAll();
  }
  ASSERT_TRUE(Enlist(pair).ok());
  (void)Open();
  const TransactionCounts counts = core.TakeCounts();
  EXPECT_EQ(counts.committed, 2u);
  ASSERT_EQ(counts.interruptions.size(), 1u);
  EXPECT_EQ(counts.interruptions[0].by, TransactionDecider::kSuccessor);
  EXPECT_EQ(counts.interruptions[0].pair, pair);
  EXPECT_EQ(counts.interruptions[0].partitions, 1u);
  EXPECT_EQ(counts.aborted[aborted(TransactionDecider::kProducer)], 1u);
  EXPECT_EQ(counts.aborted[aborted(TransactionDecider::kSuccessor)], 1u);
  EXPECT_EQ(counts.aborted[aborted(TransactionDecider::kTimeout)], 0u);
  EXPECT_EQ(core.TakeCounts().committed, 0u);
}

TEST_F(TransactionCoreTest, WhoeverIsNotHeardOfForAWeekIsForgotten) {
  const ProducerPair pair = Open();
  const auto survives_a_week = [&](bool clock_is_trusted) {
    Reload();
    times.wall = times.wall + kDefaultTransactionalIdExpiration / kMillisecond;
    core.ExpireIdle(times, kDefaultTransactionalIdExpiration, [&] { return clock_is_trusted; });
    return core.Find(kPay) != nullptr;
  };
  ASSERT_TRUE(Enlist(pair).ok());
  EXPECT_TRUE(survives_a_week(true)) << "open";
  ASSERT_TRUE(core.End(times, kPay, pair, kCommit).ok());
  EXPECT_TRUE(survives_a_week(true)) << "without its marker";
  MarkAll();
  EXPECT_TRUE(survives_a_week(false));
  EXPECT_FALSE(survives_a_week(true));
  Reload();
  EXPECT_EQ(WhyNotEnd(pair, kCommit), Reason::UNKNOWN_TRANSACTION);
}

TEST_F(TransactionCoreTest, NonsenseIsRefused) {
  EXPECT_EQ(ReasonOf(core.Open(times, "", 10 * kSecond).status()), Reason::INVALID_REQUEST);
  EXPECT_EQ(
      ReasonOf(
          core.Open(times, std::string(kMaxTransactionalIdBytes + 1, 'x'), 10 * kSecond).status()),
      Reason::INVALID_REQUEST);
  EXPECT_EQ(ReasonOf(core.Open(times, "x", 1).status()), Reason::INVALID_REQUEST);
  EXPECT_EQ(ReasonOf(core.Load("", "")), Reason::UNSUPPORTED_FEATURE);
  EXPECT_EQ(ReasonOf(core.Load(std::string("\1\1\7default", 10), "")), Reason::DATA_LOSS);
}

TEST_F(TransactionCoreTest, ClassicTransactionsShareAPair) {
  const ProducerPair pair = Open();
  EXPECT_EQ(ReasonOf(core.EndClassic(times, kPay, pair, kAbort)),
            Reason::INVALID_TRANSACTION_STATE);
  for (uint64_t number = 1; number <= 2 * kRememberedTransactions; ++number) {
    EXPECT_EQ(ReasonOf(Verify(pair)), Reason::INVALID_TRANSACTION_STATE);
    ASSERT_TRUE(Add(pair).ok());
    Reload();
    EXPECT_TRUE(Verify(pair).ok());
    EXPECT_EQ(core.Find(kPay)->current_number(), number == 1 ? 0 : number);
    ASSERT_TRUE(core.EndClassic(times, kPay, pair, kCommit).ok());
    Reload();
    ASSERT_EQ(core.MissingMarkers().size(), 1u);
    EXPECT_EQ(core.MissingMarkers()[0].marker, (TransactionMarker{pair, kCommit, number, true}));
    EXPECT_TRUE(core.EndClassic(times, kPay, pair, kCommit).ok()) << "repeated";
    EXPECT_EQ(ReasonOf(core.EndClassic(times, kPay, pair, kAbort)), Reason::TRANSACTION_COMMITTED);
    EXPECT_EQ(ReasonOf(Add(pair)), Reason::CONCURRENT_TRANSACTIONS);
    MarkAll();
    EXPECT_EQ(ReasonOf(Enlist(pair)), Reason::INVALID_TRANSACTION_STATE) << "a late write";
  }
  ASSERT_TRUE(Add(pair).ok()) << "in the same batch as the last marker";
  Reload();
  EXPECT_TRUE(core.has_open());
}

TEST_F(TransactionCoreTest, TheAcknowledgementOfAnEarlierClassicMarkerCountsForNothing) {
  const ProducerPair pair = Open();
  ASSERT_TRUE(Add(pair).ok());
  ASSERT_TRUE(core.EndClassic(times, kPay, pair, kCommit).ok());
  const MissingMarker first = core.MissingMarkers().at(0);
  MarkAll();
  ASSERT_TRUE(Add(pair).ok());
  ASSERT_TRUE(core.EndClassic(times, kPay, pair, kAbort).ok());
  core.Marked(first);
  EXPECT_EQ(core.MissingMarkers().size(), 1u);
}

TEST_F(TransactionCoreTest, ATimeoutFencesAClassicProducerUntilItAsksForANewEpoch) {
  const ProducerPair pair = Open();
  ASSERT_TRUE(Add(pair).ok());
  times.now = times.now + 11 * kSecond;
  core.EndOverdue(times);
  EXPECT_FALSE(core.MissingMarkers().at(0).marker.keeps_epoch);
  MarkAll();
  EXPECT_EQ(ReasonOf(core.EndClassic(times, kPay, pair, kCommit)), Reason::PRODUCER_FENCED);
  EXPECT_EQ(ReasonOf(Add(pair)), Reason::TRANSACTION_ABORTED);
  const auto next = core.Open(times, kPay, kSecond, pair);
  ASSERT_TRUE(next.ok()) << next.status();
  EXPECT_TRUE(Add(*next).ok());
}

TEST_F(TransactionCoreTest, AProducerRaisesItsOwnEpochUntilAnotherInstanceTakesOver) {
  const ProducerPair first = Open();
  ASSERT_TRUE(Add(first).ok());
  const ProducerPair second = *core.Open(times, kPay, kSecond, first);
  EXPECT_EQ(second, (ProducerPair{first.producer, 1}));
  EXPECT_EQ(core.MissingMarkers().at(0).marker.outcome, kAbort);
  const ProducerPair third = *core.Open(times, kPay, kSecond, second);
  Reload();
  EXPECT_EQ(*core.Open(times, kPay, kSecond, second), third) << "repeated";
  EXPECT_EQ(ReasonOf(core.Open(times, kPay, kSecond, first).status()), Reason::PRODUCER_FENCED);
  Open();
  for (const ProducerPair& former : {second, third})
    EXPECT_EQ(ReasonOf(core.Open(times, kPay, kSecond, former).status()), Reason::PRODUCER_FENCED);
}

// The sample of the stored format at feature level 2.
TEST(TransactionalIdFormat, AClassicIdIsReadAndWrittenUnchanged) {
  const std::string stored =
      "\x08\x07\x10\x02\x18\xe8\x07"                              // producer 7, epoch 2, 1,000 ms
      "\x3a\x0c\x08\x07\x10\x02\x18\x01\x28\x07\x30\x02\x40\x05"  // decision 5 kept them
      "\x40\x01"                                                  // the classic protocol
      "\x50\x07\x58\x01";                                         // before: producer 7, epoch 1
  const auto read = ReadTransactionalIdValue(stored);
  ASSERT_TRUE(read.ok()) << read.status();
  EXPECT_EQ(read->current_number(), 6u);
  EXPECT_EQ(read->previous, (ProducerPair{7, 1}));
  EXPECT_EQ(TransactionalIdValue(*read), stored);
}

// Of versions to come: nothing is decided about what is not understood.
TEST_F(TransactionCoreTest, ReservedValuesAreRefused) {
  const std::string key =
      EncodeTransactionKey({.type = TransactionEntity::kTransactionalId, .id = kPay});
  varve::state::v1::TransactionalIdValue value;
  value.set_timeout_ms(10'000);
  EXPECT_TRUE(core.Load(key, value.SerializeAsString()).ok());
  value.set_prepared(true);
  EXPECT_EQ(ReasonOf(core.Load(key, value.SerializeAsString())), Reason::UNSUPPORTED_FEATURE);
  value.set_prepared(false);
  value.set_protocol(static_cast<varve::state::v1::TransactionProtocol>(2));
  EXPECT_EQ(ReasonOf(core.Load(key, value.SerializeAsString())), Reason::UNSUPPORTED_FEATURE);
}

}  // namespace
}  // namespace varve::server
