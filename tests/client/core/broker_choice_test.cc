#include "client/core/broker_choice.h"

#include <gtest/gtest.h>

namespace varve::client {
namespace {

TEST(BrokerChoiceTest, WhoeverAnsweredIsAskedFirst) {
  BrokerChoice brokers(std::vector<std::string>{"0", "1", "2"});
  EXPECT_EQ(brokers.InOrder()[0], "0");
  brokers.OnAnswer("2");
  EXPECT_EQ(brokers.InOrder()[0], "2");
  brokers.TurnToNext();
  EXPECT_EQ(brokers.InOrder()[0], "0");
}

TEST(BrokerChoiceTest, TheSilentOneIsPassedByUntilItAnswers) {
  BrokerChoice brokers(std::vector<std::string>{"0", "1", "2"});
  brokers.OnSilence("1");
  for (const char* expected : {"2", "0", "2"}) {
    brokers.TurnToNext();
    EXPECT_EQ(brokers.InOrder()[0], expected);
  }
  brokers.OnAnswer("1");
  brokers.OnAnswer("0");
  brokers.TurnToNext();
  EXPECT_EQ(brokers.InOrder()[0], "1");
}

TEST(BrokerChoiceTest, WhoIsAloneIsAskedWhateverItSaid) {
  BrokerChoice brokers(std::vector<std::string>{"0"});
  brokers.OnSilence("0");
  brokers.TurnToNext();
  EXPECT_EQ(brokers.InOrder()[0], "0");
}

// One is frozen while another has just come back, and was silent before.
TEST(BrokerChoiceTest, RemembersEverybodyWhoIsSilent) {
  BrokerChoice brokers(std::vector<std::string>{"0", "1", "2", "3"});
  brokers.OnSilence("1");
  brokers.OnSilence("2");
  brokers.TurnToNext();
  EXPECT_EQ(brokers.InOrder()[0], "3");
  brokers.TurnToNext();
  EXPECT_EQ(brokers.InOrder()[0], "0");
  brokers.OnSilence("3");
  brokers.TurnToNext();
  EXPECT_EQ(brokers.InOrder()[0], "1") << "nobody else is left: it may be back";
  brokers.OnAnswer("2");
  brokers.OnSilence("0");
  brokers.TurnToNext();
  EXPECT_EQ(brokers.InOrder()[0], "3");
  brokers.TurnToNext();
  EXPECT_EQ(brokers.InOrder()[0], "2") << "it is the only one that has answered";
}

// Who was silent once is not asked again, so it counts as silent long after it has come back.
TEST(BrokerChoiceTest, ASilenceOfLongAgoCountsLessThanTheLatest) {
  BrokerChoice brokers(std::vector<std::string>{"0", "1", "2"});
  brokers.OnSilence("2");
  brokers.OnAnswer("0");
  brokers.OnSilence("1");
  brokers.TurnToNext();
  EXPECT_EQ(brokers.InOrder()[0], "2");
}

TEST(BrokerChoiceTest, LearntAddressesFollowTheBootstrapOnesAndAreReplaced) {
  using Addresses = std::vector<std::string>;
  BrokerChoice brokers(Addresses{"first"});
  brokers.Learn({"alias"});
  EXPECT_TRUE(brokers.alone());
  brokers.Learn({"a", "first", "b"});
  EXPECT_FALSE(brokers.alone());
  EXPECT_FALSE(brokers.IsLearnt("first"));
  EXPECT_TRUE(brokers.IsLearnt("a"));
  brokers.OnAnswer("b");
  brokers.Learn({"b", "c"});
  EXPECT_EQ(brokers.InOrder(), (Addresses{"b", "c", "first"}));
  brokers.Learn({"c"});
  EXPECT_EQ(brokers.InOrder(), (Addresses{"first", "c"}));
}

}  // namespace
}  // namespace varve::client
