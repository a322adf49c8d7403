// A failed record fails the next commit, unless the program has read its own result or has declared
// its producer unrelated.
#include <future>
#include <string>

#include "tests/integration/consumer_fixture.h"

namespace varve::testing {
namespace {

class ConsumerOutputsTest : public ConsumerTest {
 protected:
  // Returns a consumer that has finished all records, and has committed none.
  Consumer FinishAll(const Client& client, const std::string& group = "g") {
    Consumer consumer = *Consumer::Create(client, {.group = group, .topics = {"t"}});
    seen_.clear();
    ReadAll(consumer);
    return consumer;
  }
};

TEST_F(ConsumerOutputsTest, EachConsumerFailsOneCommitAndForgetsWhatWasFinished) {
  Produce(1);
  const Client client = Connect();
  Consumer other = FinishAll(client, "other"), consumer = FinishAll(client);
  Producer producer = *Producer::Create(client);
  ASSERT_TRUE(producer.Send({.topic = "missing"}).ok());
  EXPECT_EQ(producer.Close(kPatience).reason(), "UNKNOWN_TOPIC");
  EXPECT_EQ(other.Commit(kPatience).reason(), "UNKNOWN_TOPIC");
  EXPECT_EQ(consumer.Commit(kPatience).reason(), "UNKNOWN_TOPIC");
  EXPECT_EQ(consumer.Commit(kPatience).reason(), "");
  for (uint32_t partition = 0; partition < kPartitions; ++partition)
    EXPECT_LT(Committed(partition), 1);
  seen_.clear();
  ReadAll(consumer);
  EXPECT_EQ(consumer.Commit(kPatience).reason(), "");
  EXPECT_EQ(Committed(0), 1);
}

TEST_F(ConsumerOutputsTest, ACallbackThatSendsAReplacementExcusesNothing) {
  Produce(1);
  const Client client = Connect();
  Consumer consumer = FinishAll(client);
  Producer producer = *Producer::Create(client);
  const auto replace = [&](const DeliveryReport&) {
    EXPECT_TRUE(producer.Send({.topic = "t", .value = "replacement"}).ok());
  };
  ASSERT_TRUE(producer.Send({.topic = "missing"}, replace).ok());
  EXPECT_EQ(producer.Flush(kPatience).reason(), "");
  EXPECT_EQ(consumer.Commit(kPatience).reason(), "UNKNOWN_TOPIC");
}

TEST_F(ConsumerOutputsTest, AnyThreadMayReadTheResultOfSendSyncWhateverHookTheProducerHas) {
  Produce(1);
  const Client client = Connect();
  Consumer consumer = FinishAll(client);
  const auto hook = [](const ProducerRecord&) {
    return SendAdditions{.on_delivery = [](const DeliveryReport&) {}};
  };
  for (const ProducerHooks& hooks : {ProducerHooks{}, ProducerHooks{.on_send = hook}}) {
    Producer producer = *Producer::Create(client, {}, hooks);
    const auto send = [&] { return producer.SendSync({.topic = "missing"}); };
    EXPECT_EQ(std::async(std::launch::async, send).get().status().reason(), "UNKNOWN_TOPIC");
  }
  EXPECT_EQ(consumer.Commit(kPatience).reason(), "");
  EXPECT_EQ(Committed(0), 1);
}

TEST_F(ConsumerOutputsTest, AnUnrelatedProducerNeitherDelaysNorFailsACommit) {
  Produce(1);
  const Client client = Connect();
  Consumer consumer = FinishAll(client);
  Producer producer = *Producer::Create(client, {.holds_commits = false});
  (void)producer.Send({.topic = ""});
  ASSERT_TRUE(producer.Send({.topic = "missing"}).ok());
  EXPECT_EQ(producer.Flush(kPatience).reason(), "UNKNOWN_TOPIC");
  // The producer always has a pending record from here on.
  static const auto retry_for_ever = [](const auto& self, Producer& to) -> void {
    (void)to.Send({.topic = "missing"}, [&self, &to](const DeliveryReport&) { self(self, to); });
  };
  retry_for_ever(retry_for_ever, producer);
  EXPECT_EQ(consumer.Commit(kPatience).reason(), "");
  EXPECT_EQ(Committed(0), 1);
  (void)producer.Close({});
}

}  // namespace
}  // namespace varve::testing
