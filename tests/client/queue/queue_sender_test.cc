#include "client/queue/queue_sender.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <map>
#include <random>
#include <string>
#include <vector>

#include "client/core/status_mapping.h"

namespace varve::client {
namespace {

// Its broker refuses a whole request for a body that begins with "invalid", and a single message
// whose body begins with "full".
class QueueSenderTest : public ::testing::Test, public Clock {
 protected:
  using Bodies = std::vector<std::string>;
  struct Sent {
    std::shared_ptr<const QueueSender::Request> request;
    MonoTime deadline;
    QueueSender::Done done;
  };

  [[nodiscard]] MonoTime Now() const override { return now_; }
  [[nodiscard]] WallTime Wall() const override { return {}; }

  // A target that begins with "key" is a routing key of an exchange.
  void Send(const Bodies& bodies, const std::string& target = "q", size_t bytes = 100) {
    const auto request = std::make_shared<QueueSender::Request>();
    target.starts_with("key") ? request->set_exchange("x") : request->set_queue(target);
    for (const std::string& body : bodies) {
      wire::QueueMessage* const message = request->add_messages();
      message->set_body(body);
      message->set_routing_key(target);
    }
    sender_.Send(request, bytes, now_ + 30 * kSecond, [this, bodies](const auto& results) {
      ASSERT_TRUE(!results.ok() || results->size() == bodies.size());
      for (size_t i = 0; i < bodies.size(); ++i)
        EXPECT_TRUE(
            results_.emplace(bodies[i], results.ok() ? (*results)[i] : results.status()).second);
    });
  }
  void Reply(const Status& failure = {}) {
    const Sent sent = std::move(in_flight_.front());
    in_flight_.pop_front();
    sizes_.push_back(sent.request->messages_size());
    if (!failure.ok()) return sent.done(failure);
    for (const wire::QueueMessage& message : sent.request->messages())
      if (message.body().starts_with("invalid"))
        return sent.done(Error(Reason::INVALID_MESSAGE, "refused"));
    std::vector<Status> results;
    for (const wire::QueueMessage& message : sent.request->messages()) {
      const bool full = message.body().starts_with("full");
      results.push_back(full ? Error(Reason::QUEUE_FULL, "full") : Status());
      if (!full) stored_.push_back(message.body());
    }
    sent.done(results);
  }
  void ReplyToAll() {
    while (!in_flight_.empty()) Reply();
  }

  MonoTime now_;
  std::deque<Sent> in_flight_;
  std::vector<int> sizes_;  // of the answered requests
  Bodies stored_;
  std::map<std::string, Status> results_;
  QueueSender sender_{*this, [this](auto request, MonoTime deadline, QueueSender::Done done) {
                        in_flight_.push_back({std::move(request), deadline, std::move(done)});
                      }};
};

TEST_F(QueueSenderTest, ALoneCallGoesAtOnceAndThoseBehindItShareARequest) {
  Send({"a"});
  ASSERT_EQ(in_flight_.size(), 1u);
  Send({"b", "full"});
  Send({"c"});
  ReplyToAll();
  Send({"d"});
  ReplyToAll();
  EXPECT_EQ(sizes_, std::vector({1, 3, 1}));
  EXPECT_EQ(stored_, Bodies({"a", "b", "c", "d"}));
  for (const auto& [body, status] : results_) EXPECT_EQ(status.ok(), body != "full") << body;
}

TEST_F(QueueSenderTest, OtherQueuesAndRoutingKeysDoNotWait) {
  for (const char* target : {"q", "r", "key1", "key2"}) {
    Send({std::string("first of ") + target}, target);
    Send({std::string("second of ") + target}, target);
  }
  EXPECT_EQ(in_flight_.size(), 4u);
}

TEST_F(QueueSenderTest, ARequestStaysWithinItsLimits) {
  for (int i = 0; i < 10'002; ++i) Send({std::to_string(i)});
  Send({"large"}, "q", 30'000'000);
  Send({"small"});
  ReplyToAll();
  EXPECT_EQ(sizes_, std::vector({1, 10'000, 1, 1, 1}));
}

TEST_F(QueueSenderTest, AnInvalidMessageAmongAThousandCostsFewRequests) {
  for (int i = 0; i < 1'000; ++i) Send({i == 700 ? "invalid" : std::to_string(i)});
  ReplyToAll();
  EXPECT_EQ(stored_.size(), 999u);
  EXPECT_LE(sizes_.size(), 22u);
}

TEST_F(QueueSenderTest, EachCallKeepsItsOwnDeadline) {
  Send({"sent"});
  Send({"expired"});
  now_ = now_ + 10 * kSecond;
  Send({"later"});
  now_ = now_ + 10 * kSecond;
  Send({"last"});
  now_ = now_ + 10 * kSecond;
  Reply(Error(Reason::DEADLINE_EXCEEDED, "no answer"));
  EXPECT_EQ(results_.at("expired").outcome(), RequestOutcome::kNotApplied);
  EXPECT_EQ(in_flight_.front().deadline - now_, 10 * kSecond);
  Reply();
  EXPECT_EQ(in_flight_.front().deadline - now_, 20 * kSecond);
  Reply();
  EXPECT_EQ(stored_, Bodies({"later", "last"}));
}

TEST_F(QueueSenderTest, WhateverIsRefusedTheOtherCallsAreStoredOnceAndInOrder) {
  std::mt19937 random(1);
  Bodies expected;
  for (int i = 0; i < 2'000; ++i) {
    const std::string name = std::to_string(i);
    const auto kind = random() % 10;
    const Bodies bodies{name, (kind == 0 ? "invalid" : kind == 1 ? "full" : "second") + name};
    Send(bodies);
    if (kind > 0) expected.push_back(bodies[0]);
    if (kind > 1) expected.push_back(bodies[1]);
    if (random() % 5 == 0) Reply();
    ASSERT_LE(in_flight_.size(), 1u);
  }
  ReplyToAll();
  EXPECT_EQ(stored_, expected);
  EXPECT_EQ(results_.size(), 4'000u);
  for (const std::string& body : expected) EXPECT_TRUE(results_.at(body).ok()) << body;
}

}  // namespace
}  // namespace varve::client
