// The window against a model of brokers that refuse, lose, delay and forget: whatever happens, an
// acknowledged record is in the log once and in order, and a failed one not at all, unless its
// outcome is said to be unknown.
#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <map>
#include <string>
#include <vector>

#include "client/core/status_mapping.h"
#include "client/producer/partition_window.h"
#include "common/env/random.h"
#include "tests/client/support/producer_table.h"

namespace varve::client {
namespace {

using testing::ProducerTable;
using testing::StreamOrder;

class World {
 public:
  explicit World(uint64_t seed)
      : random_(SeededRandom(seed)), streams_explain_gaps_(seed % 2 == 0) {
    connections_.emplace_back();
  }

  void Run() {
    for (int i = 0; i < 400; ++i) Step();
    calm_ = true;
    for (int i = 0; i < 2'000 && !(window_.empty() && in_transit() == 0); ++i) Step();
    ASSERT_TRUE(window_.empty()) << "a batch waits for ever";
    ASSERT_TRUE(window_.HasRoom()) << "the next one would wait for ever";
  }

  void Check() const {
    std::map<int, int> copies;
    int newest = -1;
    for (const int record : log_) {
      ++copies[record];
      if (fates_.at(record) != RequestOutcome::kApplied) continue;
      EXPECT_GT(record, newest) << "out of order";
      newest = record;
    }
    ASSERT_EQ(fates_.size(), static_cast<size_t>(next_record_)) << "each record has one report";
    for (const auto& [record, fate] : fates_) {
      const int there = copies[record];
      if (fate == RequestOutcome::kApplied) {
        EXPECT_EQ(there, 1) << "record " << record;
      } else if (fate == RequestOutcome::kNotApplied) {
        EXPECT_EQ(there, 0) << "record " << record;
      } else {
        EXPECT_LE(there, 1) << "record " << record;
      }
    }
  }

  // What happened, so that a test can tell that the world was not a quiet one.
  struct Seen {
    int applied = 0, refused = 0, unknown = 0, duplicates = 0, pairs = 0, late = 0;
  };
  Seen seen;

 private:
  struct Message {
    uint64_t attempt = 0;
    std::string batch;
  };
  struct Reply {
    uint64_t attempt = 0;
    Status status;
    int64_t offset = -1;
  };
  struct Connection {
    std::deque<Message> requests;
    std::deque<Reply> replies;
    StreamOrder order;
  };

  [[nodiscard]] size_t in_transit() const {
    return connections_.back().requests.size() + connections_.back().replies.size();
  }

  void Step() {
    now_ = now_ + kMillisecond;
    switch (random_->Below(calm_ ? 3 : 9)) {
      case 0:
      case 3:
        return ClientSends();
      case 1:
      case 4:
        return BrokerReads(connections_.back());
      case 2:
      case 5:
        return ClientReads();
      case 6:  // what a broken connection still holds reaches the broker late, or never
        return BrokerReads(connections_[random_->Below(connections_.size())]);
      case 7:
        if (random_->OneIn(4)) Disturb();
        return;
      default:
        return End(window_.Expire(now_), -1);
    }
  }

  void Disturb() {
    // A producer is forgotten long after its last batch.
    const bool silent = std::all_of(connections_.begin(), connections_.end(),
                                    [](const Connection& each) { return each.requests.empty(); });
    if (silent && window_.empty() && random_->OneIn(3)) return table_.Forget();
    connections_.emplace_back();  // the leader moved, or the connection broke
    End(window_.OnLost(Error(Reason::OUTCOME_UNKNOWN, "lost")), -1);
  }

  void ClientSends() {
    if (!window_.HasRepeat() && (calm_ || !window_.HasRoom())) return;
    if (window_.NeedsPair()) {
      ++seen.pairs;
      window_.Adopt({window_.pair().id + 1, 0});
    }
    if (!window_.HasRepeat()) window_.Add(NewBatch());
    const PartitionWindow::Attempt attempt = window_.Send();
    connections_.back().requests.push_back({attempt.number, *attempt.batch->bytes});
  }

  std::unique_ptr<ProducerBatch> NewBatch() {
    auto batch = std::make_unique<ProducerBatch>(BatchOptions{});
    batch->records = 1 + static_cast<uint32_t>(random_->Below(2));
    for (uint32_t i = 0; i < batch->records; ++i) {
      EXPECT_TRUE(
          batch->builder.Add(WallTime{1}, std::nullopt, std::to_string(next_record_++)).ok());
    }
    batch->created = now_;
    batch->deadline = now_ + 60 * kMillisecond;
    window_.Number(*batch);
    EXPECT_TRUE(batch->Build().ok());
    return batch;
  }

  void BrokerReads(Connection& connection) {
    if (connection.requests.empty()) return;
    const Message message = std::move(connection.requests.front());
    connection.requests.pop_front();
    if (&connection != &connections_.back() && random_->OneIn(3)) return;  // fell with its stream
    const RecordBatchView batch = *RecordBatchView::Parse(message.batch);
    Reply reply = Append(batch);
    if (!reply.status.ok() && streams_explain_gaps_) {
      const Reason reason = connection.order.Explain(ReasonNamed(reply.status.reason()));
      if (reason == Reason::PRECEDING_BATCH_FAILED) reply.status = Error(reason, "model");
    }
    connection.order.Answered(reply.status.ok());
    reply.attempt = message.attempt;
    connection.replies.push_back(std::move(reply));
  }

  Reply Append(const RecordBatchView& batch) {
    const uint64_t luck = calm_ ? 0 : random_->Below(30);
    if (luck == 1) return {0, Error(Reason::OVERLOADED, "model")};
    if (luck == 2) return {0, Error(Reason::INVALID_TIMESTAMP, "model")};
    if (luck == 3) return {0, Error(Reason::OUTCOME_UNKNOWN, "model")};
    const ProducerTable::Verdict verdict = table_.Judge(batch);
    if (verdict.reason != Reason::OK) return {0, Error(verdict.reason, "model")};
    const int64_t offset = verdict.original.value_or(static_cast<int64_t>(log_.size()));
    if (verdict.original) {
      ++seen.duplicates;
    } else {
      table_.Appended(batch, offset);
      RecordBatchReader reader(batch);
      while (const RecordView* record = reader.Next()) {
        log_.push_back(std::stoi(std::string(*record->value)));
      }
    }
    if (luck == 4) return {0, Error(Reason::OUTCOME_UNKNOWN, "model")};
    return {0, {}, offset};
  }

  void ClientReads() {
    std::deque<Reply>& replies = connections_.back().replies;
    if (replies.empty()) return;
    const Reply reply = std::move(replies.front());
    replies.pop_front();
    const bool there = reply.status.reason() == "DUPLICATE_SEQUENCE";
    auto endings = window_.OnAnswer(reply.attempt, there ? Status() : reply.status);
    if (endings.empty() && reply.status.ok()) ++seen.late;
    End(std::move(endings), reply.offset);
  }

  void End(PartitionWindow::Endings endings, int64_t offset) {
    for (const PartitionWindow::Ending& ending : endings) {
      const RecordBatchView batch = *RecordBatchView::Parse(*ending.batch->bytes);
      RecordBatchReader reader(batch);
      while (const RecordView* record = reader.Next()) {
        const int number = std::stoi(std::string(*record->value));
        EXPECT_TRUE(fates_.emplace(number, ending.status.outcome()).second) << "reported twice";
        if (!ending.status.ok() || offset < 0) continue;
        EXPECT_EQ(log_.at(static_cast<size_t>(offset++)), number) << "acknowledged for another";
      }
      seen.applied += ending.status.ok();
      seen.refused += ending.status.outcome() == RequestOutcome::kNotApplied;
      seen.unknown += ending.status.outcome() == RequestOutcome::kUnknown;
    }
  }

  const std::unique_ptr<Random> random_;
  const bool streams_explain_gaps_;  // with PRECEDING_BATCH_FAILED
  PartitionWindow window_{{}};
  MonoTime now_{0};
  bool calm_ = false;  // nothing fails any more
  int next_record_ = 0;
  std::map<int, RequestOutcome> fates_;  // by record
  std::deque<Connection> connections_;   // the last one lives
  ProducerTable table_;
  std::vector<int> log_;  // records by offset
};

TEST(PartitionWindowProperty, EveryRecordIsThereOnceAndInOrderOrReportedAsItIs) {
  World::Seen sum;
  for (uint64_t seed = 0; seed < 2'000 && !::testing::Test::HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    World world(seed);
    world.Run();
    world.Check();
    sum.applied += world.seen.applied;
    sum.refused += world.seen.refused;
    sum.unknown += world.seen.unknown;
    sum.duplicates += world.seen.duplicates;
    sum.pairs += world.seen.pairs;
    sum.late += world.seen.late;
  }
  EXPECT_GT(sum.applied, 10'000);
  EXPECT_GT(sum.refused, 1'000);
  EXPECT_GT(sum.unknown, 100);
  EXPECT_GT(sum.duplicates, 1'000);
  EXPECT_GT(sum.pairs, 2'000);
  EXPECT_GT(sum.late, 100) << "answers to batches that have expired";
}

}  // namespace
}  // namespace varve::client
