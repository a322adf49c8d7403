// A failure of a sent record holds back commits until the program has examined it.
#include "tests/integration/consumer_fixture.h"

namespace varve::testing {
namespace {

TEST_F(ConsumerTest, AnIgnoredErrorOfFlushOrCloseFailsTheCommit) {
  Produce(1);
  for (const bool closes : {false, true}) {
    for (const bool examines : {false, true}) {
      const Client client = Connect();
      const std::string group = std::to_string(closes) + std::to_string(examines);
      Consumer consumer = *Consumer::Create(client, {.group = group, .topics = {"t"}});
      Producer producer = *Producer::Create(client);
      ASSERT_GT(PollOnce(consumer, kPatience), 0u);
      ASSERT_TRUE(producer.Send({.topic = "missing", .value = "v"}).ok());
      const Status result = closes ? producer.Close(kPatience) : producer.Flush(kPatience);
      if (examines) {
        EXPECT_FALSE(result.ok());
      }
      EXPECT_EQ(consumer.Commit(kPatience).reason(), examines ? "" : "UNKNOWN_TOPIC") << group;
    }
  }
}

}  // namespace
}  // namespace varve::testing
