#include "client/core/broker_choice.h"

#include <gtest/gtest.h>

namespace varve::client {
namespace {

TEST(BrokerChoiceTest, WhoeverAnsweredIsAskedFirst) {
  BrokerChoice brokers(3);
  EXPECT_EQ(brokers.first(), 0u);
  brokers.OnAnswer(2);
  EXPECT_EQ(brokers.first(), 2u);
  brokers.TurnToNext();
  EXPECT_EQ(brokers.first(), 0u);
}

TEST(BrokerChoiceTest, TheSilentOneIsPassedByUntilItAnswers) {
  BrokerChoice brokers(3);
  brokers.OnSilence(1);
  for (const size_t expected : {2u, 0u, 2u}) {
    brokers.TurnToNext();
    EXPECT_EQ(brokers.first(), expected);
  }
  brokers.OnAnswer(1);
  brokers.OnAnswer(0);
  brokers.TurnToNext();
  EXPECT_EQ(brokers.first(), 1u);
}

TEST(BrokerChoiceTest, WhoIsAloneIsAskedWhateverItSaid) {
  BrokerChoice brokers(1);
  brokers.OnSilence(0);
  brokers.TurnToNext();
  EXPECT_EQ(brokers.first(), 0u);
}

// One is frozen while another has just come back, and was silent before.
TEST(BrokerChoiceTest, RemembersEverybodyWhoIsSilent) {
  BrokerChoice brokers(4);
  brokers.OnSilence(1);
  brokers.OnSilence(2);
  brokers.TurnToNext();
  EXPECT_EQ(brokers.first(), 3u);
  brokers.TurnToNext();
  EXPECT_EQ(brokers.first(), 0u);
  brokers.OnSilence(3);
  brokers.TurnToNext();
  EXPECT_EQ(brokers.first(), 1u) << "nobody else is left: it may be back";
  brokers.OnAnswer(2);
  brokers.OnSilence(0);
  brokers.TurnToNext();
  EXPECT_EQ(brokers.first(), 3u);
  brokers.TurnToNext();
  EXPECT_EQ(brokers.first(), 2u) << "it is the only one that has answered";
}

// Who was silent once is not asked again, so it counts as silent long after it has come back.
TEST(BrokerChoiceTest, ASilenceOfLongAgoCountsLessThanTheLatest) {
  BrokerChoice brokers(3);
  brokers.OnSilence(2);
  brokers.OnAnswer(0);
  brokers.OnSilence(1);
  brokers.TurnToNext();
  EXPECT_EQ(brokers.first(), 2u);
}

}  // namespace
}  // namespace varve::client
