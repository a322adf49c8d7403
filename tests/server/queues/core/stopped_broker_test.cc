// The sessions of a broker whose process has ended.
#include <gtest/gtest.h>

#include "absl/strings/escaping.h"
#include "tests/server/queues/core/queue_host.h"

namespace varve::server::queues {
namespace {

void SuspendBroker(QueueHost& host, uint32_t stopped) {
  host.core().SuspendSessions([stopped](NodeId node) { return node == NodeId(stopped); });
  host.Settle();
}

TEST(StoppedBrokerTest, ASessionThatHasLostAQueueCannotResumeAtTheNextLeader) {
  QueueHost host;
  TestSession owner(host, 1);
  TestSession other(host, 2);
  owner.Call(CommandFrom("connection: 1 declare { definition { name: 'q' exclusive: true } }"));
  SuspendBroker(host, 1);
  EXPECT_EQ(ReasonIn(other.Call(CommandFrom("queue: 'q' describe {}"))), Reason::UNKNOWN_QUEUE);
  host.Restart();
  owner.Reattach();
  owner.Sync();
  EXPECT_TRUE(owner.ended);
}

TEST(StoppedBrokerTest, ASessionThatHasLostNothingResumes) {
  QueueHost host;
  TestSession session(host, 1);
  session.Call(DeclareOf("q"));
  SuspendBroker(host, 1);
  EXPECT_TRUE(session.Call(DeclareOf("another")).created());
  EXPECT_FALSE(session.ended);
}

// The sample is the record of session 9 at feature level 10, and must never change.
TEST(StoppedBrokerTest, AStoredFenceStaysReadable) {
  QueueHost host;
  host.Apply(absl::HexStringToBytes("640000000000000009"),
             absl::HexStringToBytes("0801100c20092880d095ffbc31e01201"));
  host.Restart();
  EXPECT_TRUE(TestSession(host, 9).ended);
}

}  // namespace
}  // namespace varve::server::queues
