// The stored formats of mirrors, and SASL.
#include <gmock/gmock.h>

#include "absl/strings/escaping.h"
#include "server/controller/entity_values.h"
#include "server/mirror/local_cluster.h"
#include "server/mirror/source_login.h"

namespace varve::server::mirror {
namespace {

// These bytes are stored at feature level 9. They must never change.
TEST(MirrorFormatTest, TheSamplesOfLevel9Open) {
  EXPECT_EQ(DecodeEntityKey("\x0a\x01old").value(), MirrorKey("old"));
  stored::MirrorValue mirror;
  ASSERT_TRUE(mirror.ParseFromString(absl::HexStringToBytes(
      "0a180a036f6c6412066b3a393039321a022e2a32056b61666b6112026331180520013201613a1308"
      "0110031a01672203616e6e2a012a30033801")));
  EXPECT_EQ(SpecOf(mirror).ShortDebugString(),
            R"(name: "old" servers: "k:9092" topics: ".*" credentials: "kafka")");
  EXPECT_TRUE(mirror.paused() && mirror.source_cluster_id() == "c1" &&
              mirror.promoted_topics(0) == "a");
  EXPECT_TRUE(mirror.acls(0).allow() && mirror.acls(0).user() == "ann");

  const auto topic =
      ReadTopicValue(
          {}, absl::HexStringToBytes(
                  "0a017418012003f201300a036f6c641210303132333435363738396162636465662a17120e726563"
                  "6f7264735f6d69737365641a016d20072801"))
          .value();
  EXPECT_TRUE(topic->mirrored);
  EXPECT_EQ(topic->mirror->source_topic_id(), "0123456789abcdef");
  EXPECT_EQ(topic->mirror->faults(0).end_offset(), 7);
  EXPECT_EQ(ReadTopicValue({}, *TopicChange(*topic).value).value()->mirror->DebugString(),
            topic->mirror->DebugString());
}

TEST(MirrorFormatTest, ThePromotionAndTheRecoveryKeepTheirTerms) {
  const auto topic = ReadTopicValue({}, absl::HexStringToBytes("0a017418012003f20106180140a08d06"));
  EXPECT_EQ(topic.value()->mirror->first_term(), 100'000u);
  const auto placement = ReadPartitionValue(absl::HexStringToBytes("0880081204080110019803a08d06"));
  EXPECT_EQ(placement.value().recovery_term, Term(100'000));
}

// The example of RFC 7677.
TEST(SaslClientTest, ScramChecksTheServersProof) {
  const SourceLogin login{.mechanism = "SCRAM-SHA-256", .user = "user", .secret = "pencil"};
  const std::string nonce = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
  SaslClient client(login, "rOprNGfwEbeRWgbNEkqO");
  EXPECT_EQ(client.First(), "n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
  EXPECT_FALSE(client.Next(nonce + ",s=W22ZaJ0SNY7soEsUEjb6gQ==,i=1").ok());
  EXPECT_FALSE(client.Next("r=other,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096").ok());
  EXPECT_EQ(client.Next(nonce + ",s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096").value(),
            "c=biws," + nonce + ",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=");
  EXPECT_FALSE(client.Next("v=forged").ok());
  EXPECT_EQ(client.Next("v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=").value(), std::nullopt);
}

}  // namespace
}  // namespace varve::server::mirror
