// What `varve txn` asks the brokers for, beside what it prints.
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "client/cli/command_line.h"
#include "tests/client/support/fake_broker.h"
#include "varve/transaction.h"

namespace varve::cli {
namespace {

using Topics = std::vector<std::string>;

int RunTxn(const testing::FakeBroker& broker, std::vector<std::string> words) {
  words.insert(words.begin(), {"varve", "txn"});
  words.insert(words.end(), {"--server", broker.address()});
  std::vector<const char*> argv;
  for (const std::string& word : words) argv.push_back(word.c_str());
  CommandLine command_line;
  const auto parsed = command_line.Parse(static_cast<int>(argv.size()), argv.data());
  EXPECT_TRUE(parsed.run) << parsed.error.ToString();
  const CommandEnd end = command_line.Run();
  EXPECT_TRUE(end.error.ok()) << end.error.ToString();
  return end.exit_code;
}

TEST(TransactionCommandsTest, AskForPartitionsWhereReadersMayWait) {
  testing::FakeBroker broker;
  broker.AddTopic("t", 2);
  broker.AddTopic("other", 1);
  EXPECT_EQ(RunTxn(broker, {"list"}), 0);
  EXPECT_EQ(broker.described_topics(), Topics{}) << "nothing is open";

  const Client client = *Client::Create({.bootstrap = {broker.address()}});
  auto producer = TransactionalProducer::Create(client, {.transactional_id = "till"});
  ASSERT_TRUE(producer.ok()) << producer.status().ToString();
  ASSERT_EQ(producer->Begin(testing::kPatience).ToString(), "OK");
  EXPECT_EQ(RunTxn(broker, {"describe", "till"}), 0);
  EXPECT_EQ(broker.described_topics(), Topics{"t"}) << "both of its partitions are there";
}

}  // namespace
}  // namespace varve::cli
