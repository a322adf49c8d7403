// The check of a loop's dead-letter topic, against a broker in memory.
#include <gtest/gtest.h>

#include <string>

#include "tests/client/support/fake_broker.h"
#include "varve/varve.h"

namespace varve::testing {
namespace {

TEST(DeadLetterTopicTest, ARefusalNamesTheRightToWrite) {
  FakeBroker broker;
  broker.FailTopicCalls(Reason::PERMISSION_DENIED);
  const Result<Client> client = Client::Create({.bootstrap = {broker.address()}});
  Result<Consumer> consumer = Consumer::Create(*client, {.group = "g", .topics = {"t"}});
  ASSERT_TRUE(consumer.ok()) << consumer.status().ToString();
  const Status ended = consumer->Run([](const ReadRecord&) {}, {.dead_letter_topic = "dead"});
  EXPECT_EQ(ended.reason(), "PERMISSION_DENIED");
  EXPECT_NE(ended.ToString().find("the right write"), std::string::npos) << ended.ToString();
}

}  // namespace
}  // namespace varve::testing
