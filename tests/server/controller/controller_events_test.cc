// The controller's events about brokers and topics.
#include "tests/server/controller/operated_cluster.h"

namespace varve::server {
namespace {

using testing::Contains;
using testing::HasSubstr;
using testing::IsEmpty;

using ControllerEventsTest = OperatedClusterTest;

TEST_F(ControllerEventsTest, SayWhyABrokerRegistersAndLosesItsVote) {
  Start(3);
  EXPECT_THAT(Reasons("broker_registered"), Contains("it is new in the cluster"));
  const size_t other = (ControllerIndex() + 1) % 3;
  cluster_->node(other).Crash();
  cluster_->node(other).Wipe();
  Pass(5);
  Restart(other);
  EXPECT_THAT(Reasons("broker_registered"), Contains("it has a new data directory"));
  EXPECT_THAT(Reasons("metadata_voters_changing"), Contains(HasSubstr("new data directory")));
}

TEST_F(ControllerEventsTest, OnlyAppliedChangesOfTopicsAreRecorded) {
  Start(1);
  ASSERT_TRUE(cluster_->CreateTopic("t", 1, 1).ok());
  auto alter = AlterationOf("t", {{"retention.ms", "60000"}});
  alter.set_validate_only(true);
  ASSERT_TRUE(Ask(kAlterTopicCall, alter).ok());
  EXPECT_THAT(Reasons("topic_altered"), IsEmpty());
  alter.set_validate_only(false);
  ASSERT_TRUE(Ask(kAlterTopicCall, alter).ok());
  ASSERT_TRUE(Ask(kAddPartitionsCall, AdditionOf("t", 2)).ok());
  ASSERT_TRUE(Ask(kDeleteTopicCall, kDeletionOf("t")).ok());
  for (const char* name : {"topic_created", "topic_altered", "partitions_added", "topic_deleted"})
    EXPECT_EQ(Reasons(name).size(), 1u) << name;
}

}  // namespace

}  // namespace varve::server
