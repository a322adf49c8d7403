// What real clients cannot provoke at will: timeouts, back-pressure and the service's events.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "server/listeners/amqp/content.h"
#include "server/queues/core/message.h"
#include "tests/support/server/amqp_harness.h"

namespace varve::server::amqp {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using Kind = PublishOutcome::Kind;

std::string DescribeMethod(std::string_view payload) {
  if (BasicAck ack; DecodeMethod(payload, ack))
    return StrCat("ack ", ack.multiple ? "up to " : "", ack.delivery_tag);
  if (BasicNack nack; DecodeMethod(payload, nack)) return StrCat("nack ", nack.delivery_tag);
  if (ChannelClose close; DecodeMethod(payload, close))
    return StrCat("channel.close ", close.reply_code);
  if (ConnectionClose close; DecodeMethod(payload, close))
    return StrCat("connection.close ", close.reply_code);
  return StrCat(MethodIdOf(payload) >> 16, ".", MethodIdOf(payload) & 0xffff);
}

class AmqpSession : public ::testing::Test, protected SessionHarness {
 protected:
  void Open(uint16_t heartbeat_seconds = 0, std::string_view properties = {}) {
    WriteHandshake(heartbeat_seconds, properties);
    ASSERT_THAT(Replies(), ElementsAre("10.10", "10.30", "10.41", "20.11"));
  }
  void Feed() { SessionHarness::Run(); }
  // Runs the session, and describes the methods and heartbeats that it has sent.
  std::vector<std::string> Replies() {
    Feed();
    const std::string bytes = Receive();
    std::vector<std::string> replies;
    for (std::string_view rest = bytes; !rest.empty();) {
      const std::string_view payload = rest.substr(kFrameHeaderBytes, LoadBig<uint32_t>(&rest[3]));
      if (static_cast<FrameType>(rest[0]) == FrameType::kMethod)
        replies.push_back(DescribeMethod(payload));
      if (static_cast<FrameType>(rest[0]) == FrameType::kHeartbeat)
        replies.emplace_back("heartbeat");
      rest.remove_prefix(payload.size() + kFrameOverhead);
    }
    return replies;
  }
  void Publish(int count, size_t bytes = 1) {
    for (int i = 0; i < count; ++i) {
      pb::QueueMessage message;
      message.set_body(std::string(bytes, 'x'));
      client.WriteMethod(1, BasicPublish{});
      WriteContent(client, 1, message);
    }
    Feed();
  }
  void Report(const std::vector<Kind>& kinds) {
    std::vector<PublishOutcome> outcomes(kinds.size());
    for (size_t i = 0; i < kinds.size(); ++i) {
      outcomes[i].kind = kinds[i];
      outcomes[i].error = MakeError(Reason::UNKNOWN_EXCHANGE, "no exchange");
      if (kinds[i] == Kind::kUnroutable)
        outcomes[i].returned = std::make_unique<pb::QueueMessage>();
    }
    queues.channel->OnPublished(std::move(outcomes));
  }
  void Deliver(size_t bytes) {
    std::vector<ChannelDelivery> deliveries(1);
    deliveries[0].message.set_body(std::string(bytes, 'x'));
    queues.channel->OnDeliveries(std::move(deliveries));
    Feed();
  }
  void Declare(uint16_t channel, std::string_view name) {
    QueueDeclare declare;
    declare.queue = name;
    client.WriteMethod(channel, declare);
  }
};

TEST_F(AmqpSession, ConfirmsCountFromConfirmSelectAndNeverCoverARefusal) {
  Open();
  Publish(2);
  client.WriteMethod(1, ConfirmSelect{{}, true});
  Publish(8);
  EXPECT_EQ(queues.publish_calls, 2);
  Report({Kind::kRefused, Kind::kStored, Kind::kStored, Kind::kUnroutable, Kind::kRefused,
          Kind::kStored});
  EXPECT_THAT(Replies(), ElementsAre("60.50", "ack up to 2", "nack 3", "ack 4"));
  Report({Kind::kStored, Kind::kFailed, Kind::kStored});
  EXPECT_THAT(Replies(), ElementsAre("ack 5", "channel.close 404"));
}

TEST_F(AmqpSession, ASlowMethodHoldsBackOnlyItsChannel) {
  Open();
  Declare(1, "slow");
  client.WriteMethod(1, BasicQos{});
  client.WriteMethod(2, ChannelOpen{});
  EXPECT_THAT(Replies(), ElementsAre("20.11"));
  queues.Answer();
  EXPECT_THAT(Replies(), ElementsAre("50.11", "60.11"));
}

TEST_F(AmqpSession, AnAnswerOfTheListenerWaitsOnlyForUncheckedWork) {
  Open();
  client.WriteMethod(1, BasicQos{});
  EXPECT_THAT(Replies(), ElementsAre("60.11"));
  Publish(1);
  client.WriteMethod(1, BasicQos{});
  client.WriteMethod(1, TxSelect{});
  EXPECT_THAT(Replies(), IsEmpty());
  queues.Answer();
  EXPECT_THAT(Replies(), ElementsAre("60.11", "90.11"));
}

TEST_F(AmqpSession, AnErrorOfTheListenerDoesNotOvertakeAnEarlierOne) {
  Open();
  Publish(1);
  client.WriteMethod(1, TxCommit{});
  EXPECT_THAT(Replies(), IsEmpty());
  Report({Kind::kFailed});
  queues.Answer();
  EXPECT_THAT(Replies(), ElementsAre("channel.close 404"));
}

TEST_F(AmqpSession, FramesBehindAFailedMethodHaveNoEffect) {
  Open();
  Declare(1, "missing");
  Publish(1);
  queues.Answer();
  EXPECT_THAT(Replies(), ElementsAre("channel.close 404"));
  EXPECT_TRUE(queues.published.empty());
  EXPECT_EQ(queues.open_channels, 0);
}

TEST_F(AmqpSession, AFastPublisherIsHeldBackAndIsNotBlamedForItsSilence) {
  Open(1);
  queues.full = true;
  Publish(4000, 1024);
  EXPECT_FALSE(session->wants_input());
  EXPECT_GT(unread.size(), 2 * limits::kMiB);
  Wait(5 * kSecond);
  queues.full = false;
  queues.connection->OnResume();
  Feed();
  EXPECT_EQ(queues.published.size(), 4000U);
}

TEST_F(AmqpSession, DeliveriesPauseWhileOutputIsUnsentButInputIsStillRead) {
  Open();
  Deliver(6 * limits::kMiB);
  EXPECT_TRUE(queues.paused);
  Publish(1);
  EXPECT_EQ(queues.published.size(), 1U);
  Receive();
  EXPECT_FALSE(queues.paused);
}

TEST_F(AmqpSession, RepliesThatNobodyReadsAreBounded) {
  Open();
  Deliver(2 * limits::kMiB);
  for (int i = 0; i < 40'000; ++i) Declare(1, std::string(255, 'q'));
  for (Feed(); !queues.answers.empty(); Feed()) queues.Answer();
  EXPECT_FALSE(unread.empty());
  Wait(kStallTimeout + kSecond);
  EXPECT_THAT(std::string(MessageOf(session->why())), HasSubstr("has read nothing"));
}

TEST_F(AmqpSession, AnUnfinishedLargeMessageTimesOut) {
  Open();
  client.WriteMethod(1, BasicPublish{});
  client.Write(FrameType::kHeader, 1, [](FieldWriter& out) {
    out(kBasicClass, uint16_t{0}, uint64_t{limits::kMiB}, uint16_t{0});
  });
  Feed();
  Wait(kStallTimeout + kSecond);
  EXPECT_THAT(std::string(MessageOf(session->why())), HasSubstr("did not finish a message"));
}

TEST_F(AmqpSession, ABlockedClientThatHasGoneDoesNotKeepItsDeliveries) {
  Open();
  queues.full = true;
  Publish(1);
  Publish(1);
  session->OnInput(0);
  EXPECT_TRUE(queues.paused);
  Wait(kLingerTimeout + kSecond);
  EXPECT_EQ(queues.open_channels, 0);
}

TEST_F(AmqpSession, TheHandshakeTimesOut) {
  client.WriteRaw(kProtocolHeader);
  Feed();
  Wait(kHandshakeTimeout - kSecond);
  EXPECT_FALSE(session->ended());
  Wait(2 * kSecond);
  EXPECT_TRUE(session->aborted());
}

TEST_F(AmqpSession, TwoMissedHeartbeatsEndTheConnection) {
  Open(10);
  Wait(6 * kSecond);
  EXPECT_THAT(Replies(), ElementsAre("heartbeat"));
  Wait(13 * kSecond);
  EXPECT_FALSE(session->ended());
  Wait(2 * kSecond);
  EXPECT_TRUE(session->aborted());
  EXPECT_EQ(queues.open_channels, 0);
}

TEST_F(AmqpSession, WithoutHeartbeatsAnIdleConnectionStays) {
  Open();
  Wait(700 * kSecond);
  EXPECT_THAT(Replies(), IsEmpty());
  EXPECT_FALSE(session->ended());
}

TEST_F(AmqpSession, ACapableClientIsToldThatItIsBlocked) {
  pb::FieldTable properties;
  queues::SetField(queues::SetField(&properties, "capabilities")->mutable_table(),
                   "connection.blocked")
      ->set_boolean(true);
  Open(0, queues::EncodeFieldTable(properties));
  queues.connection->OnBlocked("low on disk");
  EXPECT_THAT(Replies(), ElementsAre("10.60"));
  EXPECT_EQ(shared.metrics.blocked_connections.load(), 1);
  queues.connection->OnUnblocked();
  EXPECT_THAT(Replies(), ElementsAre("10.61"));
}

TEST_F(AmqpSession, OtherClientsGetNoNotifications) {
  Open();
  queues.connection->OnBlocked("low on disk");
  queues.channel->OnConsumerCancelled("tag", absl::OkStatus());
  EXPECT_THAT(Replies(), IsEmpty());
}

TEST_F(AmqpSession, ALostSessionClosesTheConnectionWithoutWaitingLongForTheClient) {
  Open();
  queues.connection->OnLost(MakeError(Reason::QUEUE_SESSION_ENDED, "cut off"));
  EXPECT_THAT(Replies(), ElementsAre("connection.close 320"));
  Wait(kCloseTimeout + kSecond);
  EXPECT_TRUE(session->aborted());
}

TEST_F(AmqpSession, NothingIsHandedOutOrTakenOnceTheLeaseHasExpired) {
  Open();
  Deliver(10);
  Feed();
  Deliver(10);
  queues.lease->expired = true;
  EXPECT_FALSE(session->MayWrite());
  Publish(1);
  EXPECT_TRUE(session->revoked());
  EXPECT_THAT(Replies(), ElementsAre("connection.close 320"));
  EXPECT_THAT(queues.published, IsEmpty());
}

TEST_F(AmqpSession, AnExpiredLeaseClosesTheConnectionWithoutAnEventOfTheService) {
  Open();
  queues.lease->expired = true;
  Wait(250 * kMillisecond);
  EXPECT_EQ(queues.open_channels, 0);
  EXPECT_THAT(Replies(), ElementsAre("connection.close 320"));
}

TEST_F(AmqpSession, ADrainConfirmsThePublishesInFlightFirst) {
  Open();
  client.WriteMethod(1, ConfirmSelect{{}, true});
  Publish(1);
  session->Drain();
  EXPECT_THAT(Replies(), IsEmpty());
  Report({Kind::kStored});
  queues.Answer();
  EXPECT_THAT(Replies(), ElementsAre("ack 1", "connection.close 320"));
}

TEST_F(AmqpSession, CloseOkWaitsForHeldFramesAndForTheService) {
  Open();
  Declare(1, "slow");
  Publish(1);
  client.WriteMethod(0, ConnectionClose{});
  Feed();
  queues.Answer();
  EXPECT_THAT(Replies(), ElementsAre("50.11"));
  EXPECT_EQ(queues.published.size(), 1U);
  queues.Answer();
  EXPECT_THAT(Replies(), ElementsAre("10.51"));
  EXPECT_TRUE(session->ended() && session->why().ok());
}

}  // namespace
}  // namespace varve::server::amqp
