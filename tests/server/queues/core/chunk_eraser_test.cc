#include "server/queues/core/chunk_eraser.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/server/queues/core/queue_host.h"

namespace varve::server::queues::chunk_eraser_test {
namespace {

using ::testing::ElementsAre;
using Names = std::vector<std::string>;

class ChunkEraserTest : public ::testing::Test {
 protected:
  // All in one step.
  void Publish(const Names& queues, const Names& bodies) {
    for (const std::string& queue : queues) session_.Call(DeclareOf(queue));
    std::vector<pb::QueueCommand> commands;
    for (const std::string& body : bodies) {
      if (queues.size() == 1) commands.push_back(PublishOf(queues[0], body));
      if (queues.size() > 1) AddFanOut(PublishOf("", body), queues, &commands);
    }
    session_.Send(std::move(commands));
    session_.Sync();
  }
  Names Get(const std::string& queue, int count, bool acknowledge = true) {
    const pb::QueueReply reply = session_.Call(
        CommandFrom(StrCat("queue: '", queue, "' get { max_messages: ", count, " }")));
    Names bodies;
    for (const pb::QueueDelivery& delivery : reply.deliveries()) {
      bodies.push_back(BodyOf(delivery));
      if (acknowledge)
        session_.Call(SettleOf(delivery.queue_id(), delivery.id(), pb::QueueSettle::ACKNOWLEDGE));
    }
    return bodies;
  }
  void FailOver() {
    host_.Restart();
    session_.Sync();
  }
  void Wait(int64_t ms = 11'000) {
    for (; ms > 0; ms -= 250) {
      host_.Tick(250);
      session_.Send({});
      session_.Sync();
    }
  }
  int Copies(const std::string& body) const {
    int copies = 0;
    for (const auto& [key, value] : host_.records) copies += value.find(body) != value.npos;
    return copies;
  }

  QueueHost host_;
  TestSession session_{host_, 1};
};

TEST_F(ChunkEraserTest, OnlyMessagesThatAreGoneAreErased) {
  for (const bool fails_over : {false, true}) {
    const std::string queue = fails_over ? "a" : "b";
    Publish({queue}, {"first gone", "held one", "second gone", "ready one"});
    Get(queue, 1);
    const pb::QueueDelivery held =
        session_.Call(CommandFrom(StrCat("queue: '", queue, "' get { max_messages: 1 }")))
            .deliveries(0);
    Get(queue, 1);
    if (fails_over) FailOver();
    EXPECT_EQ(Copies(" gone"), 1);
    Wait();
    EXPECT_EQ(Copies(" gone"), 0);
    FailOver();
    const size_t batches = host_.batches;
    Wait();
    EXPECT_EQ(host_.batches, batches);
    session_.Call(SettleOf(held.queue_id(), held.id(), pb::QueueSettle::UNSEEN));
    EXPECT_THAT(Get(queue, 9), ElementsAre("held one", "ready one"));
  }
}

TEST_F(ChunkEraserTest, ANewLeaderFindsTheChunkAtTheHeadOfALane) {
  Publish({"q"}, {"is gone", "stays"});
  Get("q", 1);
  FailOver();
  Wait();
  EXPECT_EQ(Copies("is gone"), 0);
  EXPECT_THAT(Get("q", 9), ElementsAre("stays"));
}

TEST_F(ChunkEraserTest, PurgedMessagesBehindAHeldOne) {
  Publish({"q"}, {"held one", "purged one"});
  Get("q", 1, /*acknowledge=*/false);
  session_.Call(CommandFrom("queue: 'q' purge {}"));
  Wait();
  EXPECT_EQ(Copies("purged one"), 0);
  EXPECT_EQ(Copies("held one"), 1);
}

TEST_F(ChunkEraserTest, ASharedMessageIsErasedWhenEveryQueueHasLostIt) {
  Publish({"a", "b", "c"}, {"the first", "the second", "the third"});
  ASSERT_EQ(host_.CountKeys('s'), 1U);
  Get("a", 2);
  Get("b", 1);
  Wait();
  EXPECT_EQ(Copies("the first"), 1);
  session_.Call(CommandFrom("queue: 'c' purge {}"));
  Wait();
  EXPECT_EQ(Copies("the first"), 0);
  FailOver();
  EXPECT_THAT(Get("b", 1), ElementsAre("the second"));
  Wait();
  EXPECT_EQ(Copies("the second"), 0);
  for (const char* queue : {"a", "b"}) EXPECT_THAT(Get(queue, 9), ElementsAre("the third"));
  EXPECT_EQ(host_.CountKeys('s'), 0U);
}

// The queue that has refused the message never touches the chunk that keeps it stored.
TEST_F(ChunkEraserTest, ASharedMessageThatOneQueueRefusedIsErasedWhenTheOthersHaveLostIt) {
  for (const int backlog : {0, 100}) {
    const std::string full = StrCat("full", backlog), other = StrCat("other", backlog);
    session_.Call(DeclareOf(other));
    session_.Call(DeclareOf(full, {{"x-max-length", StrCat("integer: ", backlog + 1)},
                                   {"x-overflow", "text: 'reject-publish'"}}));
    for (int i = 0; i < backlog; ++i) session_.Call(PublishOf(full, "earlier"));
    std::vector<pb::QueueCommand> commands;
    for (const char* body : {"for both", "was refused"})
      AddFanOut(PublishOf("", body), {other, full}, &commands);
    session_.Send(std::move(commands));
    session_.Sync();
    Wait();
    EXPECT_THAT(Get(other, 9), ElementsAre("for both", "was refused"));
    if (backlog == 0) FailOver();
    Wait();
    EXPECT_EQ(Copies("was refused"), 0);
    Names rest;
    for (Names got = Get(full, 999); !got.empty(); got = Get(full, 999)) rest = got;
    ASSERT_FALSE(rest.empty());
    EXPECT_EQ(rest.back(), "for both");
  }
}

TEST_F(ChunkEraserTest, ManyChunksAreRewrittenAtALimitedRate) {
  for (int i = 0; i < 40; ++i) {
    Publish({StrCat(i)}, {"is gone", std::string(60'000, 'x')});
    Get(StrCat(i), 1);
  }
  Wait(10'500);
  EXPECT_THAT(Copies("is gone"), testing::AllOf(testing::Gt(20), testing::Lt(40)));
  Wait(2'500);
  EXPECT_EQ(Copies("is gone"), 0);
}

}  // namespace
}  // namespace varve::server::queues::chunk_eraser_test
