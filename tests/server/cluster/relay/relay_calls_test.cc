// The calls of clients between two brokers whose link is cut.
#include "server/cluster/relay/relay_calls.h"

#include <gtest/gtest.h>

#include <deque>
#include <optional>

#include "common/base/error_outcome.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server::relay_calls_test {
namespace {

constexpr NodeId kCaller{1}, kCallee{2}, kRelay{3};

class RelayCallsTest : public testing::Test {
 protected:
  struct Sent {
    std::shared_ptr<Cancellation> cancellation = std::make_shared<Cancellation>();
    std::optional<absl::StatusOr<ClientCallReply>> answer;
  };
  struct Received {
    ClientCall call;
    Reply<ClientCallReply> reply;
  };

  void StartAndCut() {
    cluster_.emplace(1, 3);
    ASSERT_TRUE(cluster_->AwaitReady());
    cluster_->node(1).broker().peers()->SetClientCallHandler(
        [this](ClientCall call, Reply<ClientCallReply> reply) {
          received_.push_back({std::move(call), std::move(reply)});
        });
    cluster_->calls().ObeyCuts(cluster_->network);
    cluster_->network.Cut(kCaller, kCallee);
    cluster_->network.Cut(kCallee, kCaller);
    cluster_->scheduler.RunFor(5 * kSecond);
  }
  Sent& Send() {
    Sent& sent = sent_.emplace_back();
    ClientCall call{kCallee, "varve.v1.LogService/Fetch", "request", {}, 7, 300 * kSecond};
    call.caller.cancellation = sent.cancellation;
    cluster_->node(0).broker().peer_client()->Call(
        SimNode::PeerAddress(kCallee), call, call.timeout,
        [&sent](absl::StatusOr<ClientCallReply> got) { sent.answer = std::move(got); });
    return sent;
  }
  void RunFor(Nanos time) { cluster_->scheduler.RunFor(time); }
  [[nodiscard]] bool IsCancelledThere() const {
    return received_.at(0).call.caller.cancellation->cancelled();
  }

  std::deque<Sent> sent_;
  std::optional<SimCluster> cluster_;
  std::deque<Received> received_;
};

TEST_F(RelayCallsTest, ALongPollWaitsForItsAnswer) {
  StartAndCut();
  const Sent& sent = Send();
  RunFor(25 * kSecond);
  ASSERT_EQ(received_.size(), 1u);
  EXPECT_FALSE(sent.answer || IsCancelledThere());
  received_[0].reply(ClientCallReply{"records"});
  RunFor(kSecond);
  EXPECT_EQ(sent.answer.value().value().reply, "records");
}

TEST_F(RelayCallsTest, CancellationReachesTheOtherBroker) {
  StartAndCut();
  const Sent& sent = Send();
  RunFor(100 * kMillisecond);
  sent.cancellation->Cancel();
  const Sent& unsent = Send();
  unsent.cancellation->Cancel();
  RunFor(100 * kMillisecond);
  EXPECT_EQ(ReasonOf(sent.answer.value().status()), Reason::CANCELLED);
  EXPECT_EQ(ReasonOf(unsent.answer.value().status()), Reason::CANCELLED);
  EXPECT_EQ(received_.size(), 1u);
  EXPECT_TRUE(IsCancelledThere());
}

TEST_F(RelayCallsTest, ALostReplyEndsTheCallWithAnUnknownOutcome) {
  StartAndCut();
  const Sent& sent = Send();
  RunFor(100 * kMillisecond);
  cluster_->network.BreakConnections(kCallee, kRelay);
  received_.at(0).reply(ClientCallReply{"lost"});
  RunFor(7 * kSecond);
  EXPECT_EQ(ReasonOf(sent.answer.value().status()), Reason::UNAVAILABLE);
  EXPECT_EQ(OutcomeOf(sent.answer->status()), Outcome::UNKNOWN);
}

TEST_F(RelayCallsTest, BothEndsGiveUpWhenTheRelayDies) {
  StartAndCut();
  const Sent& sent = Send();
  RunFor(100 * kMillisecond);
  cluster_->node(2).Crash();
  RunFor(11 * kSecond);
  EXPECT_EQ(OutcomeOf(sent.answer.value().status()), Outcome::UNKNOWN);
  EXPECT_TRUE(IsCancelledThere());
}

TEST_F(RelayCallsTest, WaitingClientsLeaveRoomForTheBrokersOwnCalls) {
  StartAndCut();
  for (size_t i = 0; i <= RelayCalls::kMaxCalls; ++i) Send();
  std::optional<absl::Status> hello;
  cluster_->node(0).broker().peer_client()->Call(
      SimNode::PeerAddress(kCallee), HelloRequest{}, 5 * kSecond,
      [&](const absl::StatusOr<HelloReply>& got) { hello = got.status(); });
  RunFor(6 * kSecond);
  EXPECT_EQ(hello, absl::OkStatus());
  EXPECT_EQ(received_.size(), sent_.size());
}

}  // namespace
}  // namespace varve::server::relay_calls_test
