// What the model test leaves out: large and many messages, expiry, damage and the stored format.
#include "server/queues/core/shared_chunks.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fstream>

#include "absl/strings/escaping.h"
#include "server/queues/core/stored_keys.h"
#include "tests/server/queues/core/queue_host.h"
#include "tests/support/source_path.h"

namespace varve::server::queues::shared_chunks_test {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using Names = std::vector<std::string>;

class SharedChunksTest : public ::testing::Test {
 protected:
  void Declare(const Names& queues, const TestArguments& arguments = {}) {
    for (const std::string& queue : queues) session_.Call(DeclareOf(queue, arguments));
  }
  void FanOut(const Names& queues, const std::string& body, int64_t delay_ms = 0) {
    std::vector<pb::QueueCommand> commands;
    AddFanOut(PublishOf("", body, "", delay_ms), queues, &commands);
    session_.Send(std::move(commands));
  }
  // Gets and acknowledges the next messages, and returns their bodies.
  Names Take(const std::string& queue) {
    const pb::QueueReply reply =
        session_.Call(CommandFrom(StrCat("queue: '", queue, "' get { max_messages: 100 }")));
    Names bodies;
    for (const pb::QueueDelivery& delivery : reply.deliveries()) {
      bodies.push_back(BodyOf(delivery));
      session_.Call(SettleOf(delivery.queue_id(), delivery.id(), pb::QueueSettle::ACKNOWLEDGE));
    }
    return bodies;
  }
  void FailOver() {
    host_.Restart();
    session_.Sync();
  }
  void ExpectNothingShared() {
    EXPECT_EQ(host_.CountKeys('s') + host_.CountKeys('r'), 0U);
    EXPECT_EQ(host_.CountKeys('l'), 1U);
  }

  QueueHost host_;
  TestSession session_{host_, 1};
};

TEST_F(SharedChunksTest, AMessageThatFillsAStepIsStoredAndCountedOnce) {
  const Names queues = {"a", "b", "c"};
  const std::string body(3 * limits::kMiB, 'x');
  Declare(queues);
  FanOut({"missing", "a", "b", "c"}, body);
  session_.Sync();
  for (const std::string& queue : queues) {
    EXPECT_EQ(host_.CountKeys('s'), 1U);
    EXPECT_EQ(host_.LiveBytes() / limits::kMiB, 3U);
    FailOver();
    EXPECT_TRUE(Take(queue) == Names{body});
  }
  ExpectNothingShared();
  EXPECT_LT(host_.LiveBytes(), limits::kMiB);
}

TEST_F(SharedChunksTest, AMessageThatIsFreedBetweenItsCommandsIsStoredAgain) {
  const std::string body(3 * limits::kMiB, 'x');
  Declare({"drops"}, {{"x-message-ttl", "integer: 0"}});
  Declare({"keeps"});
  FanOut({"drops", "keeps"}, body);
  session_.Sync();
  EXPECT_EQ(host_.CountKeys('s'), 1U);
  EXPECT_TRUE(Take("keeps") == Names{body});
  ExpectNothingShared();
}

TEST_F(SharedChunksTest, ASlowQueueKeepsNoMessageOfOtherQueues) {
  Declare({"all", "slow"});
  Declare({"brief"}, {{"x-message-ttl", "integer: 100"}});
  FanOut({"all", "brief"}, "first");
  FanOut({"all", "slow"}, "second");
  FanOut({"all", "brief"}, "third");
  EXPECT_THAT(Take("all"), ElementsAre("first", "second", "third"));
  EXPECT_THAT(host_.SharedBodies(), ElementsAre(Names{"first"}, Names{"second"}, Names{"third"}));
  FailOver();
  host_.Tick(200);
  EXPECT_THAT(host_.SharedBodies(), ElementsAre(Names{"second"}));
}

TEST_F(SharedChunksTest, NewLeadersFinishFreeingMoreChunksThanMemoryHasCountsFor) {
  Declare({"a", "b"});
  for (int i = 0; i < 5'000; ++i) FanOut({"a", "b"}, "later", /*delay_ms=*/60'000);
  session_.Call(CommandFrom("queue: 'a' purge {}"));
  EXPECT_EQ(host_.CountKeys('s'), 5'000U);
  session_.Send({CommandFrom("queue: 'b' remove {}")});
  for (int i = 0; i < 3; ++i) {
    host_.Cycle();
    host_.Restart();
  }
  session_.Sync();
  ExpectNothingShared();
}

TEST_F(SharedChunksTest, MessagesPassADamagedSharedChunk) {
  Declare({"a", "b"});
  FanOut({"a", "b"}, "damaged");
  session_.Sync();
  FanOut({"a", "b"}, "intact");
  session_.Sync();
  host_.damaged.insert(Key(KeyKind::kSharedChunk, 1));
  FailOver();
  EXPECT_THAT(Take("a"), ElementsAre("intact"));
}

TEST_F(SharedChunksTest, ARepeatOfNothingIsRefused) {
  Declare({"a"});
  EXPECT_EQ(ReasonIn(session_.Call(CommandFrom("queue: 'a' publish { repeats: true }"))),
            Reason::UNSUPPORTED_FEATURE);
  EXPECT_THAT(Take("a"), IsEmpty());
}

// The sample is in the format of feature level 7, and must never change.
TEST_F(SharedChunksTest, TheStoredFormatStaysReadable) {
  std::ifstream sample(SourcePath("tests/server/queues/core/shared_chunks_level_7.txt"));
  for (std::string key, value; sample >> key >> value;)
    host_.Apply(absl::HexStringToBytes(key), absl::HexStringToBytes(value.substr(1)));
  FailOver();
  EXPECT_THAT(Take("old"), ElementsAre("requeued", "ready"));
  ExpectNothingShared();
}

}  // namespace
}  // namespace varve::server::queues::shared_chunks_test
