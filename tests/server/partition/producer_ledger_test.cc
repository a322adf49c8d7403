// Each row of docs/internals/idempotence.md, "What the leader decides".
#include "server/partition/producers/producer_ledger.h"

#include <gtest/gtest.h>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/record/record_batch_builder.h"

namespace varve::server {
namespace {

constexpr int64_t kProducer = 7;

class ProducerLedgerTest : public testing::Test {
 protected:
  // What Judge says, in a word.
  std::string Judge(const ProducedBatch& batch) const {
    const ProducerLedger::Verdict verdict = ledger.Judge(batch, false, {}, {}, sequence_may_skip);
    if (std::holds_alternative<ProducerLedger::Append>(verdict)) return "append";
    if (std::holds_alternative<ProducerLedger::NotYet>(verdict)) return "not yet";
    if (const auto* appended = std::get_if<ProducerLedger::Appended>(&verdict))
      return StrCat("at ", appended->base_offset);
    if (const auto* under_way = std::get_if<ProducerLedger::UnderWay>(&verdict))
      return StrCat("with ", under_way->original);
    return std::string(InfoOf(ReasonOf(std::get<absl::Status>(verdict))).name);
  }
  std::string Judge(int16_t epoch, int32_t first, int32_t last) const {
    return Judge({kProducer, epoch, first, last});
  }
  // A batch that the leader appends; its index and offset are its number.
  raft::ProposalId Propose(int16_t epoch, int32_t first, int32_t last) {
    const raft::ProposalId id{++number_};
    ledger.Proposed(id, {kProducer, epoch, first, last});
    return id;
  }
  void Accept(raft::ProposalId id) {
    ledger.Accepted(id, Index{id.value()}, Offset(static_cast<int64_t>(id.value())), WallTime{1});
  }
  void Fold(int64_t producer, int16_t epoch, int32_t first, int32_t last, int64_t offset) {
    ProducerState state = FindProducer(folded, producer).value_or(ProducerState{});
    state.Add({producer, epoch, first, last}, Offset{offset}, WallTime{1});
    folded.Put(StateSection::kProducers, ProducerKey(producer), EncodeProducer(state));
  }

  // Appends a batch or marker to the log behind `folded`.
  void Log(const std::string& batch) {
    EntryHeader header;
    header.kind = EntryKind::kData;
    header.group = log_.position().group;
    header.first_index = header.last_index = log_.position().index + 1;
    header.term = Term{1};
    header.base_offset = header.last_offset = log_.position().next_offset;
    ASSERT_TRUE(log_.Apply(FrameBuffer::Copy(batch).Seal(header)).ok());
    folded = log_.items();
  }
  static std::string Batch(int16_t epoch, int32_t sequence, bool transactional) {
    RecordBatchBuilder builder({.producer_id = kProducer,
                                .producer_epoch = epoch,
                                .base_sequence = sequence,
                                .transactional = transactional});
    EXPECT_TRUE(builder.Add(WallTime{1}, {}, "x").ok());
    return *builder.Build();
  }
  static std::string Marker(int16_t epoch, uint64_t decision, bool keeps_epoch = false) {
    return EncodeMarker({{kProducer, epoch}, TransactionOutcome::kAborted, decision, keeps_epoch},
                        WallTime{1});
  }
  static ProducedBatch Parsed(const std::string& batch) {
    return ProducedBatchOf(*RecordBatchView::Parse(batch));
  }

  StateItems folded;
  ProducerLedger ledger{folded};
  bool sequence_may_skip = false;

 private:
  uint64_t number_ = 0;
  DerivedState log_{GroupId{70'000}, AllStateFolds()};
};

TEST_F(ProducerLedgerTest, AStrangerBeginsAtSequenceZero) {
  EXPECT_EQ(Judge(0, 0, 4), "append");
  EXPECT_EQ(Judge(0, 5, 9), "PRODUCER_STATE_LOST");
}

TEST_F(ProducerLedgerTest, AKafkaStrangerBeginsAnywhere) {
  EXPECT_TRUE(std::holds_alternative<ProducerLedger::Append>(
      ledger.Judge({kProducer, 0, 5, 9}, /*any_first_sequence=*/true)));
  Fold(kProducer, 0, 5, 9, 100);
  EXPECT_TRUE(std::holds_alternative<absl::Status>(ledger.Judge({kProducer, 0, 20, 21}, true)));
}

TEST_F(ProducerLedgerTest, NothingOvertakesTheMarkerOfAnOpenTransaction) {
  for (const bool in_log : {false, true}) {
    if (in_log) {
      ledger.Clear();
      Log(Batch(0, 0, true));
    } else {
      ledger.Proposed(raft::ProposalId{1}, Parsed(Batch(0, 0, true)));
      Accept(raft::ProposalId{1});
    }
    EXPECT_EQ(Judge(Parsed(Batch(1, 0, false))), "CONCURRENT_TRANSACTIONS");
    EXPECT_EQ(Judge(Parsed(Batch(1, 0, true))), "CONCURRENT_TRANSACTIONS");
    EXPECT_EQ(Judge(Parsed(Batch(0, 1, false))), "INVALID_TRANSACTION_STATE");
    EXPECT_EQ(Judge(Parsed(Marker(1, 2))), "CONCURRENT_TRANSACTIONS");
    EXPECT_EQ(Judge(Parsed(Marker(0, 1))), "append");
  }
  Log(Marker(0, 1));
  EXPECT_EQ(Judge(Parsed(Batch(1, 0, false))), "append");
}

// Logs of the first release may hold such a batch.
TEST_F(ProducerLedgerTest, AMarkerIsAppendedAlsoWhereABatchOvertookIt) {
  Log(Batch(0, 0, true));
  Log(Batch(1, 0, false));
  EXPECT_EQ(Judge(Parsed(Marker(0, 1))), "append");
}

TEST_F(ProducerLedgerTest, APlainBatchIsNotTheOriginalOfATransactionalOne) {
  Log(Batch(0, 0, false));
  EXPECT_EQ(Judge(Parsed(Batch(0, 0, true))), "INVALID_TRANSACTION_STATE");
  ledger.Proposed(raft::ProposalId{1}, Parsed(Batch(0, 1, true)));
  EXPECT_EQ(Judge(Parsed(Batch(0, 0, true))), "INVALID_TRANSACTION_STATE") << "no offset yet";
  ledger.Clear();
  Log(Batch(0, 1, true));
  EXPECT_EQ(Judge(Parsed(Batch(0, 0, true))), "INVALID_TRANSACTION_STATE");
  EXPECT_EQ(Judge(Parsed(Batch(0, 1, true))), "at 1");
}

TEST_F(ProducerLedgerTest, ClassicMarkersKeepSequencesAndAreToldApartByNumber) {
  Log(Batch(0, 0, true));
  Log(Marker(0, 1, /*keeps_epoch=*/true));
  EXPECT_EQ(Judge(Parsed(Batch(0, 1, true))), "append");
  Log(Batch(0, 1, true));
  EXPECT_EQ(Judge(Parsed(Marker(0, 1, true))), "at 0") << "late: it is not appended";
  EXPECT_EQ(Judge(Parsed(Marker(0, 2, true))), "append");
  Log(Marker(0, 2));  // a timeout
  EXPECT_EQ(Judge(Parsed(Batch(0, 2, true))), "PRODUCER_FENCED");
  EXPECT_EQ(Judge(Parsed(Batch(1, 0, true))), "append");
}

TEST_F(ProducerLedgerTest, WhatTheLogHasDecides) {
  Fold(kProducer, 2, 0, 9, 100);
  Fold(kProducer, 2, 10, 14, 110);
  EXPECT_EQ(Judge(1, 0, 0), "PRODUCER_FENCED");
  EXPECT_EQ(Judge(3, 0, 0), "append");
  EXPECT_EQ(Judge(3, 1, 1), "OUT_OF_ORDER_SEQUENCE");
  EXPECT_EQ(Judge(2, 0, 9), "at 100");
  EXPECT_EQ(Judge(2, 10, 14), "at 110");
  EXPECT_EQ(Judge(2, 15, 15), "append");
  EXPECT_EQ(Judge(2, 16, 16), "OUT_OF_ORDER_SEQUENCE");
  EXPECT_EQ(Judge(2, 3, 5), "DUPLICATE_SEQUENCE");
  EXPECT_EQ(Judge(2, 12, 16), "OUT_OF_ORDER_SEQUENCE") << "half of it was appended";
}

TEST_F(ProducerLedgerTest, SequencesGoOnFromTheLargestToZero) {
  Fold(kProducer, 0, 2'147'483'640, 2'147'483'647, 100);
  EXPECT_EQ(Judge(0, 0, 3), "append");
  EXPECT_EQ(Judge(0, 2'147'483'640, 2'147'483'647), "at 100");
  EXPECT_EQ(Judge(0, 2'147'483'000, 2'147'483'001), "DUPLICATE_SEQUENCE");
  EXPECT_EQ(Judge(0, 1, 3), "OUT_OF_ORDER_SEQUENCE");
}

TEST_F(ProducerLedgerTest, ABatchUnderWayAnswersItsRepetition) {
  const raft::ProposalId first = Propose(0, 0, 4);
  EXPECT_EQ(Judge(0, 0, 4), "with 1");
  EXPECT_EQ(Judge(0, 5, 9), "not yet");
  Accept(first);
  EXPECT_EQ(Judge(0, 0, 4), "with 1");
  EXPECT_EQ(Judge(0, 5, 9), "append");
  ledger.Committed(first);
  EXPECT_EQ(Judge(0, 0, 4), "at 1") << "committed, and not folded yet";
  Fold(kProducer, 0, 0, 4, 1);
  ledger.Folded(Index{1});
  EXPECT_EQ(Judge(0, 0, 4), "at 1");
  EXPECT_EQ(Judge(0, 5, 9), "append");
}

TEST_F(ProducerLedgerTest, ARefusedBatchLeavesNoGapBehind) {
  Accept(Propose(0, 0, 4));
  const raft::ProposalId refused = Propose(0, 5, 9);
  EXPECT_EQ(Judge(0, 10, 14), "not yet");
  ledger.Refused(refused);
  EXPECT_EQ(Judge(0, 10, 14), "OUT_OF_ORDER_SEQUENCE");
  EXPECT_EQ(Judge(0, 5, 9), "append");
  EXPECT_EQ(ledger.unsettled(), 0u);
}

TEST_F(ProducerLedgerTest, FiveBatchesAreUnderWayAtMost) {
  std::vector<raft::ProposalId> ids;
  for (int32_t i = 0; i < 5; ++i) {
    ids.push_back(Propose(0, i, i));
    Accept(ids.back());
  }
  EXPECT_EQ(Judge(0, 5, 5), "OVERLOADED");
  ledger.Committed(ids.front());
  EXPECT_EQ(Judge(0, 5, 5), "append");
}

TEST_F(ProducerLedgerTest, ANewLeadershipKnowsTheLogAlone) {
  Accept(Propose(0, 0, 4));
  Propose(0, 5, 9);
  ledger.Clear();
  EXPECT_EQ(ledger.unsettled(), 0u);
  EXPECT_EQ(Judge(0, 0, 4), "append");
  ledger.Committed(raft::ProposalId{1});
  ledger.Refused(raft::ProposalId{2});
  EXPECT_EQ(Judge(0, 0, 4), "append") << "late results change nothing";
}

// What the leader states in a segment start is what every replica has folded by then.
TEST_F(ProducerLedgerTest, TheDigestAheadIsThatOfTheFold) {
  Fold(kProducer, 0, 0, 4, 50);
  Accept(Propose(0, 5, 9));
  Accept(Propose(1, 0, 0));
  const StateDigest ahead = ledger.DigestAhead();
  EXPECT_NE(ahead, folded.digest());
  Fold(kProducer, 0, 5, 9, 1);
  Fold(kProducer, 1, 0, 0, 2);
  EXPECT_EQ(ahead, folded.digest());
  ledger.Folded(Index{2});
  EXPECT_EQ(ledger.DigestAhead(), folded.digest());
}

TEST_F(ProducerLedgerTest, TheRetryOfALostTransactionalOrFirstBatchIsRefused) {
  const auto refused = [this](const ProducedBatch& batch, int64_t lost_until) {
    const auto verdict = ledger.Judge(batch, false, {}, WallTime{lost_until});
    const auto* status = std::get_if<absl::Status>(&verdict);
    return status != nullptr && ReasonOf(*status) == Reason::PRODUCER_STATE_LOST;
  };
  Fold(kProducer, 0, 0, 4, 10);
  AddUnknownOutcomes(Offset{15}, Offset{17}, &folded);
  for (const ProducedBatch& batch :
       {ProducedBatch{kProducer, 0, 5, 6, true}, ProducedBatch{kProducer, 1, 0, 1, true},
        ProducedBatch{kProducer, 1, 0, 1}, ProducedBatch{kProducer + 1, 0, 0, 1}}) {
    EXPECT_TRUE(refused(batch, 5));
    EXPECT_FALSE(refused(batch, 0)) << "it was created after the loss";
  }
  EXPECT_FALSE(refused({kProducer, 0, 5, 7, true}, 5)) << "it is larger than the loss";
  Fold(kProducer, 0, 5, 6, 17);
  EXPECT_FALSE(refused({kProducer, 0, 7, 8, true}, 5)) << "the producer has written since";
}

TEST_F(ProducerLedgerTest, ACounterForTheTopicMaySkipAhead) {
  sequence_may_skip = true;
  EXPECT_EQ(Judge(0, 40, 41), "append") << "the partition's first batch";
  const raft::ProposalId first = Propose(0, 40, 41);
  EXPECT_EQ(Judge(0, 40, 41), StrCat("with ", first));
  EXPECT_EQ(Judge(0, 90, 90), "not yet");
  Accept(first);
  EXPECT_EQ(Judge(0, 90, 90), "append");
  EXPECT_EQ(Judge(0, 30, 30), "OUT_OF_ORDER_SEQUENCE") << "it was overtaken by a batch in flight";
  ledger.Clear();  // The next leader has only the log.
  Fold(kProducer, 0, 40, 41, 100);
  EXPECT_EQ(Judge(0, 40, 41), "at 100");
  EXPECT_EQ(Judge(0, 42, 42), "append");
  EXPECT_EQ(Judge(0, INT32_MAX - 1, INT32_MAX - 1), "append") << "no sequence is too far ahead";
}

TEST_F(ProducerLedgerTest, WithACounterForTheTopicOnlyARememberedBatchIsADuplicate) {
  sequence_may_skip = true;
  for (int32_t number = 1; number <= 6; ++number)
    Fold(kProducer, 0, 10 * number, 10 * number + 1, number);
  EXPECT_EQ(Judge(0, 20, 21), "at 2");
  EXPECT_EQ(Judge(0, 10, 11), "OUT_OF_ORDER_SEQUENCE") << "appended, but forgotten";
  EXPECT_EQ(Judge(0, 55, 56), "OUT_OF_ORDER_SEQUENCE") << "never appended";
  EXPECT_EQ(Judge(0, 60, 62), "OUT_OF_ORDER_SEQUENCE") << "it overlaps";
  Fold(kProducer, 0, INT32_MAX - 1, INT32_MAX - 1, 7);
  EXPECT_EQ(Judge(0, 0, 0), "OUT_OF_ORDER_SEQUENCE") << "sequences do not wrap";
}

TEST_F(ProducerLedgerTest, EachTransactionMayBeginAtAnySequenceOfTheTopic) {
  sequence_may_skip = true;
  Log(Batch(0, 8, true));
  EXPECT_EQ(Judge(Parsed(Batch(0, 8, true))), "at 0");
  EXPECT_EQ(Judge(Parsed(Batch(0, 20, true))), "append");
  EXPECT_EQ(Judge(Parsed(Batch(1, 3, true))), "CONCURRENT_TRANSACTIONS");
  Log(Marker(0, 1));
  EXPECT_EQ(Judge(Parsed(Batch(0, 20, true))), "PRODUCER_FENCED") << "a late copy";
  EXPECT_EQ(Judge(Parsed(Batch(1, 8, true))), "append");
  EXPECT_EQ(Judge(Parsed(Batch(5, 3, true))), "append");
}

TEST_F(ProducerLedgerTest, ACounterForTheTopicHidesNoLossAndAdmitsNewProducers) {
  sequence_may_skip = true;
  Fold(kProducer, 0, 0, 4, 10);
  AddUnknownOutcomes(Offset{15}, Offset{17}, &folded);
  EXPECT_EQ(Judge(0, 30, 31), "PRODUCER_STATE_LOST");
  const ProducedBatch first{kProducer + 1, 0, 30, 31};
  EXPECT_EQ(Judge(first), "append") << "it was created after the loss";
  EXPECT_TRUE(
      std::holds_alternative<absl::Status>(ledger.Judge(first, false, {}, WallTime{5}, true)));
}

}  // namespace
}  // namespace varve::server
