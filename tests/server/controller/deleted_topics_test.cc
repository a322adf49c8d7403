// The first terms of topics whose names were used before.
#include "server/controller/deleted_topics.h"

#include <gtest/gtest.h>

namespace varve::server {
namespace {

TopicEntry TopicOfGroups(const std::string& name, uint32_t partitions) {
  TopicEntry topic;
  topic.name = name;
  topic.partitions.resize(partitions);
  for (uint32_t i = 0; i < partitions; ++i) topic.partitions[i].group = kFirstTopicGroup + i;
  return topic;
}

TEST(DeletedTopicsTest, ASuccessorBeginsAboveEveryPartitionEvenWithoutALeader) {
  ClusterView view;
  view.NoteLeader(kFirstTopicGroup, NodeId{1}, Term{3});
  view.NoteLeader(kFirstTopicGroup + 1, NodeId{2}, Term{5'000});
  DeletedTopics deleted;
  TopicEntry topic = TopicOfGroups("t", 3);
  deleted.Note(topic, view);
  EXPECT_GT(deleted.FirstTermFor("t"), Term{5'000});
  EXPECT_EQ(deleted.FirstTermFor("other"), Term{});
  topic.partitions[2].recovery_term = Term{9'000};
  deleted.Note(topic, view);
  EXPECT_GT(deleted.FirstTermFor("t"), Term{10'000});
  topic.partitions[2].recovery_term = kMaxTerm;
  deleted.Note(topic, view);
  EXPECT_EQ(deleted.FirstTermFor("t"), kMaxTerm);
}

TEST(DeletedTopicsTest, TheEarliestDeletionIsForgottenAtTheLimit) {
  const ClusterView view;
  DeletedTopics deleted;
  for (size_t i = 0; i < DeletedTopics::kMaxNames; ++i)
    deleted.Note(TopicOfGroups(std::to_string(i), 1), view);
  deleted.Note(TopicOfGroups("0", 1), view);
  EXPECT_NE(deleted.FirstTermFor("1"), Term{});
  deleted.Note(TopicOfGroups("one more", 1), view);
  EXPECT_EQ(deleted.FirstTermFor("1"), Term{});
  for (const char* name : {"0", "2", "one more"}) EXPECT_NE(deleted.FirstTermFor(name), Term{});
}

}  // namespace
}  // namespace varve::server
