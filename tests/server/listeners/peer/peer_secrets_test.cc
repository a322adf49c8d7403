// The proofs between brokers without TLS: the exchange itself, and every way into the peer port.
#include "server/listeners/peer/peer_secrets.h"

#include <gtest/gtest.h>

#include <future>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "common/base/strings.h"
#include "server/controller/formation.h"
#include "server/listeners/peer/direct_codec.h"
#include "server/listeners/peer/peer_client.h"
#include "server/listeners/peer/proved_link.h"
#include "tests/server/listeners/peer/peer_node.h"

namespace varve::server {
namespace {

constexpr char kSecretOfCluster[] = "the secret of the cluster";
constexpr char kSecretToJoin[] = "the secret to join";

class PeerSecretsTest : public testing::Test {
 protected:
  PeerSecretsTest() {
    member_.SetIdentity(NodeId(1), "one:9641", {});
    member_.SetClusterSecret(kSecretOfCluster);
    member_.SetRequired(true);
  }
  absl::StatusOr<std::string> Exchange(const PeerTarget& target = {"one:9641"}) {
    const std::string challenge = member_.Challenge();
    VARVE_ASSIGN_OR_RETURN(const ProofAttempt attempt, caller_.Prove(challenge, target));
    VARVE_ASSIGN_OR_RETURN(const auto admission, member_.Admit(challenge, attempt.proof, "::1"));
    return caller_.Confirm(attempt, admission.answer);
  }
  Reason Outcome(const PeerTarget& target = {"one:9641"}) {
    return ReasonOf(Exchange(target).status());
  }

  PeerSecrets member_{RealClock()};
  PeerSecrets caller_{RealClock()};
};

TEST_F(PeerSecretsTest, ANewcomerReceivesTheKeyOfTheCluster) {
  EXPECT_EQ(Outcome(), Reason::PEER_REFUSED);
  caller_.SetOfferedSecrets({"a leftover", kSecretToJoin});
  EXPECT_EQ(Outcome(), Reason::STARTING);
  member_.SetJoinSecret("");
  EXPECT_EQ(Outcome(), Reason::PEER_REFUSED);
  member_.SetJoinSecret(kSecretToJoin);
  const std::string pass = Exchange().value();
  EXPECT_TRUE(caller_.required());
  EXPECT_TRUE(member_.HasPass(pass));
  member_.ForgetPass(pass);
  EXPECT_FALSE(member_.HasPass(pass));
  member_.SetJoinSecret("");
  EXPECT_EQ(Outcome(), Reason::OK);
}

TEST_F(PeerSecretsTest, AProofHoldsOnlyForItsChallenge) {
  caller_.SetClusterSecret(kSecretOfCluster);
  member_.SetJoinSecret("");
  const std::string challenge = member_.Challenge();
  const ProofAttempt attempt = caller_.Prove(challenge, {"one:9641"}).value();
  EXPECT_EQ(ReasonOf(member_.Admit(member_.Challenge(), attempt.proof, "::1").status()),
            Reason::PEER_REFUSED);
  EXPECT_EQ(ReasonOf(caller_.Confirm(attempt, attempt.proof.substr(32)).status()),
            Reason::PEER_REFUSED);
  for (size_t size = 0; size < attempt.proof.size(); ++size)
    EXPECT_FALSE(member_.Admit(challenge, attempt.proof.substr(0, size), "::1").ok()) << size;
  for (size_t size = 0; size < challenge.size(); ++size)
    EXPECT_FALSE(caller_.Prove(challenge.substr(0, size), {"one:9641"}).ok()) << size;
}

TEST_F(PeerSecretsTest, ACallerProvesNothingToAnotherBrokerThanItMeant) {
  caller_.SetClusterSecret(kSecretOfCluster);
  caller_.SetIdentity(NodeId(2), "two:9641", {{"alias:9641", NodeId(1)}, {"three:1", NodeId(3)}});
  EXPECT_EQ(Outcome({"three:1"}), Reason::UNAVAILABLE);
  EXPECT_EQ(Outcome({"elsewhere:9641", NodeId(3)}), Reason::UNAVAILABLE);
  EXPECT_EQ(Outcome({"elsewhere:9641", NodeId(1)}), Reason::OK);
  EXPECT_EQ(Outcome({"alias:9641"}), Reason::OK);
}

TEST_F(PeerSecretsTest, GuessesAreThrottledAndMembersAreNot) {
  member_.SetJoinSecret(kSecretToJoin);
  caller_.SetOfferedSecrets({"a guess"});
  int guesses = 0;
  while (guesses < 100 && Outcome() == Reason::PEER_REFUSED) ++guesses;
  EXPECT_LT(guesses, 100);
  caller_.SetClusterSecret(kSecretOfCluster);
  EXPECT_EQ(Outcome(), Reason::OK);
}

// Remembers whether a connection was accepted, and why it ended.
class ProbeHandler final : public LinkHandler {
 public:
  explicit ProbeHandler(std::shared_ptr<LinkConnection> link) : link_(std::move(link)) {}
  void OnFrame(LinkFrame frame) override {
    if (frame.type != LinkFrameType::kAccept) return link_->Close(UnexpectedFrame(frame));
    link_->Establish({});
    answered_ = true;
    answer_.set_value(Reason::OK);
  }
  void OnTick(MonoTime /*now*/) override {
    if (++ticks_ == 20) link_->Close(absl::OkStatus());
  }
  void OnEnd(const LinkEnd& end) override {
    if (!answered_) answer_.set_value(ReasonOf(end.why));
    end_.set_value(ReasonOf(end.why));
  }
  Reason Answer() { return answer_.get_future().get(); }
  // OK if the connection has lasted for much longer than a late proof may take.
  Reason End() { return end_.get_future().get(); }

 private:
  const std::shared_ptr<LinkConnection> link_;
  bool answered_ = false;
  int ticks_ = 0;
  std::promise<Reason> answer_, end_;
};

class GuardedPortTest : public PeerSecretsTest {
 protected:
  static constexpr PeerKeepalive kQuick{.time = 100 * kMillisecond, .timeout = 30 * kSecond};

  GuardedPortTest() {
    member_.SetJoinSecret(kSecretToJoin);
    member_.SetIdentity(NodeId(1), address_, {});
    door_->SetService(&service_);
  }
  std::shared_ptr<ProbeHandler> Open(std::vector<SharedBytes> opening, PeerSecrets* secrets) {
    const auto link = door_->threads()->NewConnection(
        DirectLinkOptions(LinkClass::kControl, 30 * kSecond, kQuick));
    const auto handler = std::make_shared<ProbeHandler>(link);
    link->Send(std::move(opening));
    DialPeer(link, {address_}, nullptr, secrets, handler);
    return handler;
  }
  Reason Hello(PeerClient& client) {
    std::promise<Reason> answer;
    client.Call(address_, HelloRequest{NodeId(2)}, 30 * kSecond,
                [&](const auto& reply) { answer.set_value(ReasonOf(reply.status())); });
    return answer.get_future().get();
  }

  std::unique_ptr<Executor> loop_ = ThreadExecutor("links");
  std::unique_ptr<RemotePeerClient> bare_client_ = NewPeerClient(*loop_);
  Formation service_{{}, *bare_client_, *loop_, RealClock()};
  std::unique_ptr<PeerDoor> door_ =
      PeerDoor::Start({.address = "127.0.0.1:0", .keepalive = kQuick, .secrets = &member_}).value();
  const std::string address_ = StrCat("127.0.0.1:", door_->port());
  std::unique_ptr<RemotePeerClient> client_ =
      NewPeerClient(*loop_, nullptr, door_->threads(), &caller_);
};

TEST_F(GuardedPortTest, NoDirectConnectionOpensWithoutASecret) {
  const PeerHandshake handshake{ClusterOf(1), NodeId(2), NodeId(1)};
  for (const auto& opening :
       {EncodeCallsOpening(), EncodePacketOpening(handshake), EncodeQueuesOpening(handshake)})
    EXPECT_EQ(Open(opening, &caller_)->End(), Reason::PEER_REFUSED);
  EXPECT_EQ(Open(EncodeCallsOpening(), nullptr)->End(), Reason::INVALID_REQUEST);
  caller_.SetOfferedSecrets({kSecretToJoin});
  EXPECT_EQ(Open(EncodeCallsOpening(), &caller_)->End(), Reason::OK);
}

TEST_F(GuardedPortTest, NoCallRunsWithoutAPass) {
  EXPECT_EQ(Hello(*bare_client_), Reason::STARTING);
  EXPECT_EQ(Hello(*client_), Reason::STARTING);
  EXPECT_EQ(Hello(*client_), Reason::PEER_REFUSED);
  caller_.SetOfferedSecrets({kSecretToJoin});
  EXPECT_EQ(Hello(*client_), Reason::OK);
  EXPECT_EQ(Hello(*bare_client_), Reason::STARTING);
}

TEST_F(GuardedPortTest, AMemberSendsNothingToAProcessWithoutTheSecret) {
  member_.SetRequired(false);
  member_.SetClusterSecret("that of another cluster");
  caller_.SetClusterSecret(kSecretOfCluster);
  caller_.SetRequired(true);
  EXPECT_EQ(Hello(*bare_client_), Reason::OK);
  EXPECT_EQ(Hello(*client_), Reason::PEER_REFUSED);
  EXPECT_EQ(Open(EncodeCallsOpening(), &caller_)->Answer(), Reason::PEER_REFUSED);
}

TEST_F(GuardedPortTest, AnOpenConnectionCatchesUpOnItsProofOrEnds) {
  member_.SetRequired(false);
  caller_.SetClusterSecret(kSecretOfCluster);
  PeerSecrets none(RealClock());
  const auto proves = Open(EncodeCallsOpening(), &caller_);
  const auto cannot = Open(EncodeCallsOpening(), &none);
  ASSERT_EQ(proves->Answer(), Reason::OK);
  ASSERT_EQ(cannot->Answer(), Reason::OK);
  member_.SetRequired(true);
  EXPECT_EQ(cannot->End(), Reason::PEER_REFUSED);
  EXPECT_EQ(proves->End(), Reason::OK);
}

}  // namespace
}  // namespace varve::server
