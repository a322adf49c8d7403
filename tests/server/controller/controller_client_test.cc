// What a broker reports when the controller's reply to a change is lost.
#include <gtest/gtest.h>

#include <optional>

#include "common/base/error_outcome.h"
#include "server/broker/broker_peers.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

// The controller's peer port. It can lose the reply to a request that the controller has run.
class ControllerClientTest : public testing::Test, public PeerService {
 protected:
  explicit ControllerClientTest(uint32_t level = kMaxFeatureLevel)
      : cluster_(1, 3, {.max_feature_level = level}) {}
  void SetUp() override {
    ASSERT_TRUE(cluster_.AwaitReady());
    cluster_.scheduler.RunFor(kSecond);
    controller_ = cluster_.Controller().value();
    cluster_.calls().Serve(SimNode::PeerAddress(cluster_.node(controller_).id()), this);
  }
  // Calls a broker that is not the controller.
  template <class Answer, class Request>
  absl::Status Change(void (BrokerService::*method)(RequestContext, Request, Reply<Answer>),
                      Request request, bool lose_reply) {
    lose_reply_ = lose_reply;
    RequestContext context = cluster_.Context();
    context.forward = true;
    context.cancellation = cancellation_ = std::make_shared<Cancellation>();
    std::optional<absl::Status> status;
    (cluster_.node((controller_ + 1) % 3).broker().service().*method)(
        context, std::move(request),
        [&](const absl::StatusOr<Answer>& got) { status = got.status(); });
    EXPECT_TRUE(cluster_.scheduler.RunUntil([&] { return status.has_value(); }, 60 * kSecond));
    return status.value();
  }
  void RunFor(Nanos time) { cluster_.scheduler.RunFor(time); }

  bool cancel_and_refuse_ = false;  // the next creation of a topic
  std::optional<bool> was_flat_;    // the last call that arrived

 private:
  PeerService& real() { return *cluster_.node(controller_).broker().peers(); }
  void Forward(ForwardRequest request, Reply<ForwardReply> reply) override {
    const auto* held = std::get_if<ControllerRequest>(&request);
    if (held != nullptr) was_flat_ = held->flat;
    if (held != nullptr && held->call->has_create_topic() &&
        std::exchange(cancel_and_refuse_, false)) {
      cancellation_->Cancel();
      return reply(MakeError(Reason::NOT_LEADER, "the controller is changing"));
    }
    if (std::holds_alternative<BackupPeerRequest>(request) || !std::exchange(lose_reply_, false))
      return real().Forward(std::move(request), std::move(reply));
    real().Forward(std::move(request),
                   [reply = std::move(reply)](const absl::StatusOr<ForwardReply>&) mutable {
                     reply(MakeError(Reason::UNAVAILABLE, "the connection ended"));
                   });
  }
  void Hello(HelloRequest request, Reply<HelloReply> reply) override {
    real().Hello(std::move(request), std::move(reply));
  }
  void Join(JoinRequest request, Reply<JoinReply> reply) override {
    real().Join(std::move(request), std::move(reply));
  }
  void Report(ReportRequest request, Reply<ReportReply> reply) override {
    real().Report(std::move(request), std::move(reply));
  }
  void Transfer(TransferRequest request, Reply<TransferReply> reply) override {
    real().Transfer(std::move(request), std::move(reply));
  }
  void LookUp(LookUpRequest request, Reply<LookUpReply> reply) override {
    real().LookUp(std::move(request), std::move(reply));
  }
  void Enlist(EnlistRequest request, Reply<EnlistReply> reply) override {
    real().Enlist(std::move(request), std::move(reply));
  }
  void Mark(MarkRequest request, Reply<MarkReply> reply) override {
    real().Mark(std::move(request), std::move(reply));
  }
  void CheckLoss(CheckLossRequest request, Reply<CheckLossReply> reply) override {
    real().CheckLoss(std::move(request), std::move(reply));
  }
  void RunClientCall(ClientCall call, Reply<ClientCallReply> reply) override {
    real().RunClientCall(std::move(call), std::move(reply));
  }
  void TakeProducerIds(ProducerIdsRequest request, Reply<ProducerIdBlock> reply) override {
    real().TakeProducerIds(std::move(request), std::move(reply));
  }

  SimCluster cluster_;
  size_t controller_ = 0;
  bool lose_reply_ = false;
  std::shared_ptr<Cancellation> cancellation_;
};

TEST_F(ControllerClientTest, ARefusalAfterALostReplyHasAnUnknownOutcome) {
  auto create = CreationOf("t");
  const absl::Status created = Change(kCreateTopicCall, create, true);
  EXPECT_EQ(ReasonOf(created), Reason::TOPIC_EXISTS);
  EXPECT_EQ(OutcomeOf(created), Outcome::UNKNOWN);
  EXPECT_EQ(OutcomeOf(Change(kCreateTopicCall, create, false)), Outcome::NOT_APPLIED);
  create.set_validate_only(true);
  EXPECT_EQ(OutcomeOf(Change(kCreateTopicCall, create, true)), Outcome::NOT_APPLIED);

  const absl::Status deleted = Change(kDeleteTopicCall, kDeletionOf("t"), true);
  EXPECT_EQ(ReasonOf(deleted), Reason::UNKNOWN_TOPIC);
  EXPECT_EQ(OutcomeOf(deleted), Outcome::UNKNOWN);
}

TEST_F(ControllerClientTest, ACancelledChangeIsNotSentAgain) {
  auto create = CreationOf("t");
  cancel_and_refuse_ = true;
  EXPECT_EQ(ReasonOf(Change(kCreateTopicCall, create, false)), Reason::CANCELLED);
  RunFor(kSecond);
  EXPECT_EQ(Change(kCreateTopicCall, create, false), absl::OkStatus());
}

v1::MovePartitionRequest AcceptanceOfLoss() {
  auto request = MoveRequestOf("t", PartitionId(0), {NodeId(1)});
  request.set_accept_loss(true);
  return request;
}

TEST_F(ControllerClientTest, EveryFieldReachesTheController) {
  ASSERT_EQ(Change(kCreateTopicCall, CreationOf("t", 1, 1), false), absl::OkStatus());
  EXPECT_EQ(was_flat_, false);
  EXPECT_EQ(MessageOf(Change(kMovePartitionCall, AcceptanceOfLoss(), false)),
            "accept_loss excludes replica_nodes");
}

class ControllerClientBelowLevel13Test : public ControllerClientTest {
 protected:
  ControllerClientBelowLevel13Test() : ControllerClientTest(kFeatureLevel12) {}
};

TEST_F(ControllerClientBelowLevel13Test, AFieldThatTheFlatFormLacksIsRefused) {
  ASSERT_EQ(Change(kCreateTopicCall, CreationOf("t", 1, 1), false), absl::OkStatus());
  EXPECT_EQ(std::exchange(was_flat_, std::nullopt), true);
  const absl::Status refused = Change(kMovePartitionCall, AcceptanceOfLoss(), false);
  EXPECT_EQ(ReasonOf(refused), Reason::UNSUPPORTED_FEATURE);
  EXPECT_EQ(OutcomeOf(refused), Outcome::NOT_APPLIED);
  EXPECT_EQ(was_flat_, std::nullopt);
}

}  // namespace
}  // namespace varve::server
