// PartitionLedger against real brokers.
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <future>
#include <map>
#include <stdexcept>
#include <thread>

#include "tests/integration/support/wait_until.h"
#include "tests/testing/cluster_steps.h"

namespace varve::testing {
namespace {

class LedgerTest : public ::testing::Test {
 protected:
  using Balances = std::map<std::string, int>;
  using Accounts = PartitionLedger<Balances>;
  using Decision = std::vector<ConditionalRecord>;

  LedgerTest() { CreateTopic(client_, "t", 1); }

  static Status Add(Balances& balances, const ReadRecord& record) {
    balances[std::string(record.key.value_or(""))] += std::stoi(std::string(*record.value));
    return {};
  }
  Accounts Opened(LedgerSnapshot<Balances> start = {}, LedgerOptions options = {}) {
    return *Accounts::Create(client_, {"t", 0}, Add, std::move(start), options);
  }
  // Counts its calls, and refuses to overdraw.
  Accounts::Decide Book(const std::string& account, int amount) {
    return [this, account, amount](const Balances& balances) -> Decision {
      ++decisions_;
      if ((balances.contains(account) ? balances.at(account) : 0) + amount < 0) return {};
      return {{.key = account, .value = std::to_string(amount)}};
    };
  }

  TestCluster cluster_ = Started();
  const Client client_ = ClientOf(cluster_);
  std::atomic<int> decisions_ = 0;
};

TEST_F(LedgerTest, ThreadsThatShareLedgersNeverOverdraw) {
  Accounts ledgers[] = {Opened(), Opened()};
  ExpectOk(ledgers[0].Change(Book("a", 25)).status());
  std::atomic<size_t> accepted = 0;
  std::vector<std::jthread> threads;
  threads.reserve(4);
  for (int i = 0; i < 4; ++i) {
    threads.emplace_back([&, i] {
      for (int n = 0; n < 10; ++n) accepted += ledgers[i % 2].Change(Book("a", -1))->size();
    });
  }
  threads.clear();
  EXPECT_EQ(accepted, 25);
  for (Accounts& each : ledgers) EXPECT_EQ(each.Snapshot().value().state, (Balances{{"a", 0}}));
}

TEST_F(LedgerTest, AConflictDecidesAgainButALostAnswerDoesNot) {
  Accounts ledger = Opened();
  Accounts other = Opened();
  ExpectOk(cluster_.FailAnswers("Produce", 2));
  EXPECT_EQ(ledger.Change(Book("a", 5))->size(), 1);
  EXPECT_EQ(decisions_, 1);
  const auto overtaken = [&](const Balances& balances) {
    if (balances.at("a") == 5) ExpectOk(other.Change(Book("a", -1)).status());
    return Book("a", -5)(balances);
  };
  EXPECT_TRUE(ledger.Change(overtaken)->empty());
  EXPECT_EQ(ledger.Snapshot().value().state, (Balances{{"a", 4}}));
}

TEST_F(LedgerTest, AnUnknownOutcomeEndsTheChange) {
  Accounts ledger = Opened();
  ExpectOk(cluster_.FailAnswers("Produce", 1'000'000));
  std::stop_source stop;
  auto changed = std::async([&] {
    const StopScope scope(stop.get_token());
    return ledger.Change(Book("a", 5)).status();
  });
  EXPECT_TRUE(WaitUntil([&] { return !ledger.Snapshot().value().state.empty(); }, kPatience));
  stop.request_stop();
  EXPECT_EQ(changed.get().outcome(), RequestOutcome::kUnknown);
  EXPECT_EQ(decisions_, 1);
  ExpectOk(cluster_.FailAnswers("Produce", 0));
  ExpectOk(ledger.Change(Book("a", 1)).status());
  EXPECT_EQ(ledger.Snapshot().value().state, (Balances{{"a", 6}}));
}

TEST_F(LedgerTest, AFailureInTheMiddleOfApplyCountsNoRecordTwice) {
  Send(client_, "t", {"1", "2", "4"});
  int calls = 0;
  const auto apply = [&](Balances& balances, const ReadRecord& record) {
    ExpectOk(Add(balances, record));
    if (++calls == 2) throw std::runtime_error("interrupted");
    return calls == 4 ? Status({.reason = "INVALID_VALUE"}) : Status();
  };
  Accounts ledger = *Accounts::Create(client_, {"t", 0}, apply, {{{"", 100}}, {}});
  EXPECT_THROW((void)ledger.Change(Book("a", 1)), std::runtime_error);
  EXPECT_EQ(ledger.Snapshot().status().reason(), "INVALID_VALUE");
  const auto throwing = [](const Balances&) -> Decision { throw std::logic_error("refused"); };
  EXPECT_THROW((void)ledger.Change(throwing), std::logic_error);
  ExpectOk(ledger.Read([&](const Balances& balances) {
    EXPECT_EQ(balances.at(""), 107);
    EXPECT_EQ(ledger.Snapshot().status().reason(), "INVALID_REQUEST");
  }));
  EXPECT_EQ(calls, 7);
}

TEST_F(LedgerTest, ItDecidesOnlyAfterAnOpenTransaction) {
  auto producer = *TransactionalProducer::Create(client_, {.transactional_id = "x"});
  ExpectOk(producer.Begin(kPatience));
  ExpectOk(producer.SendSync({.topic = "t", .key = "a", .value = "5"}).status());
  Accounts hasty = Opened({}, {.timeout = std::chrono::milliseconds(300)});
  const Status late = hasty.Change(Book("a", 1)).status();
  EXPECT_EQ(late.reason(), "DEADLINE_EXCEEDED");
  EXPECT_EQ(late.outcome(), RequestOutcome::kNotApplied);
  Accounts ledger = Opened();
  auto changed = std::async([&] { return ledger.Change(Book("a", -5))->size(); });
  ExpectOk(producer.Commit(kPatience));
  EXPECT_EQ(changed.get(), 1);
  EXPECT_LE(decisions_, 2);  // The marker may follow the first decision.
}

TEST_F(LedgerTest, ASnapshotContinuesOnlyInItsOwnHistory) {
  Accounts first = Opened();
  ExpectOk(first.Change(Book("a", 5)).status());
  const LedgerSnapshot<Balances> saved = *first.Snapshot();
  ExpectOk(cluster_.KillBroker(1));
  ExpectOk(cluster_.StartBroker(1));
  ExpectOk(first.Change(Book("a", 1)).status());
  EXPECT_EQ(Opened(saved).Snapshot().value().state, (Balances{{"a", 6}}));
  ExpectOk(Admin(client_).DeleteTopic("t"));
  CreateTopic(client_, "t", 1);
  Send(client_, "t", {"1"});
  EXPECT_EQ(Opened(saved).Snapshot().status().reason(), "UNKNOWN_TOPIC");
  for (int i = 0; i < 2; ++i) EXPECT_EQ(first.Snapshot().status().reason(), "UNKNOWN_TOPIC");
}

TEST_F(LedgerTest, ItFollowsAKeyThatCompactionHasMoved) {
  const NewTopic topic{.name = "c", .named_settings = {{"cleanup.policy", "compact"}}};
  ExpectOk(Admin(client_).CreateTopic(topic).status());
  Producer producer = *Producer::Create(client_);
  const auto put = [&](std::string_view key, std::string_view value) {
    ExpectOk(producer.SendSync({.topic = "c", .key = key, .value = value}).status());
  };
  // The reader's window of 8 MiB ends before the record of "moved".
  const std::string large = "0" + std::string(900'000, ' ');
  for (int i = 0; i < 16; ++i) put(std::to_string(i), large);
  put("moved", "1");
  const auto apply = [&](Balances& balances, const ReadRecord& record) {
    if (!balances.empty()) return Add(balances, record);
    for (int i = 0; i < 4; ++i) put("filler" + std::to_string(i), large);
    put("moved", "2");
    const auto compacted = [&] {
      ExpectOk(Admin(client_).CompactTopic("c").status());
      return ValuesOf(client_, "c").size() == 21;
    };
    EXPECT_TRUE(WaitUntil(compacted, kPatience, std::chrono::milliseconds(300)));
    return Add(balances, record);
  };
  const auto snapshot = Accounts::Create(client_, {"c", 0}, apply)->Snapshot();
  EXPECT_TRUE(snapshot->state.contains("moved"));
}

TEST_F(LedgerTest, ItNeverKeepsAKeyWhoseTombstoneHasExpired) {
  const NewTopic topic{
      .name = "c", .named_settings = {{"cleanup.policy", "compact"}, {"delete.retention.ms", "1"}}};
  ExpectOk(Admin(client_).CreateTopic(topic).status());
  Producer producer = *Producer::Create(client_);
  const auto apply = [](Balances& table, const ReadRecord& record) {
    if (!record.value) table.erase(std::string(*record.key));
    return record.value ? Add(table, record) : Status();
  };
  ExpectOk(producer.SendSync({.topic = "c", .key = "a", .value = "1"}).status());
  const LedgerSnapshot<Balances> saved = *Accounts::Create(client_, {"c", 0}, apply)->Snapshot();
  ExpectOk(producer.SendSync({.topic = "c", .key = "a"}).status());
  const auto compacted = [&] {  // Only new records cause another pass.
    ExpectOk(producer.SendSync({.topic = "c", .key = "b", .value = "0"}).status());
    ExpectOk(Admin(client_).CompactTopic("c").status());
    return std::ranges::all_of(ValuesOf(client_, "c"), [](const auto& one) { return one == "0"; });
  };
  ASSERT_TRUE(WaitUntil(compacted, kPatience, std::chrono::milliseconds(300)));
  Accounts resumed = *Accounts::Create(client_, {"c", 0}, apply, saved);
  EXPECT_EQ(resumed.Snapshot().status().reason(), "OFFSET_OUT_OF_RANGE");
  EXPECT_EQ(resumed.Snapshot().status().reason(), "OFFSET_OUT_OF_RANGE");
  EXPECT_EQ(Accounts::Create(client_, {"c", 0}, apply)->Snapshot().value().state,
            (Balances{{"b", 0}}));
}

TEST_F(LedgerTest, BadInputIsRefused) {
  EXPECT_EQ(Accounts::Create(client_, {"", 0}, Add).status().reason(), "INVALID_REQUEST");
  EXPECT_EQ(Accounts::Create(client_, {"t", 0}, Add, {{}, {-1}}).status().reason(),
            "INVALID_REQUEST");
  EXPECT_EQ(Accounts::Create(client_, {"t", 0}, Add, {}, {.timeout = {}}).status().reason(),
            "INVALID_CONFIG");
  EXPECT_EQ(Accounts::Create(client_, {"t", 1}, Add)->Snapshot().status().reason(),
            "UNKNOWN_PARTITION");
  EXPECT_EQ(Opened({{}, {7}}).Snapshot().status().reason(), "OFFSET_OUT_OF_RANGE");
}

TEST_F(LedgerTest, ChangesOfDifferentKeysNeitherConflictNorWaitForEachOther) {
  Accounts ledger = Opened();
  Accounts other = Opened();
  ExpectOk(ledger.Change(Book("a", 5), LedgerCondition::kKeys).status());
  const auto overtaken_by = [&](const std::string& account) {
    return [&, account, first = true](const Balances& balances) mutable {
      if (std::exchange(first, false))
        ExpectOk(other.Change(Book(account, 1), LedgerCondition::kKeys).status());
      return Book("a", -1)(balances);
    };
  };
  ExpectOk(ledger.Change(overtaken_by("b"), LedgerCondition::kKeys).status());
  EXPECT_EQ(decisions_, 3);
  ExpectOk(ledger.Change(overtaken_by("a"), LedgerCondition::kKeys).status());
  EXPECT_EQ(decisions_, 6);

  ExpectOk(cluster_.DelayAnswers("Produce", 1, std::chrono::minutes(5)));
  std::stop_source stop;
  auto slow = std::async([&] {
    const StopScope scope(stop.get_token());
    return ledger.Change(Book("slow", 1), LedgerCondition::kKeys).status();
  });
  EXPECT_TRUE(
      WaitUntil([&] { return ledger.Snapshot().value().state.contains("slow"); }, kPatience));
  ExpectOk(ledger.Change(Book("quick", 1), LedgerCondition::kKeys).status());
  stop.request_stop();
  EXPECT_EQ(slow.get().reason(), "CANCELLED");
}

}  // namespace
}  // namespace varve::testing
