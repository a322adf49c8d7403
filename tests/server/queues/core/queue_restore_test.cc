// Stored records that parse, but contradict each other.
#include <gtest/gtest.h>

#include "common/base/error.h"
#include "server/queues/core/stored_keys.h"
#include "tests/server/queues/core/queue_host.h"

namespace varve::server::queues {
namespace {

// The queue has two messages, and a client holds the first.
class QueueRestoreTest : public ::testing::Test {
 protected:
  QueueRestoreTest() {
    progress_key_ = Key(KeyKind::kProgress, session_.Call(DeclareOf("q")).queue_id());
    session_.Call(PublishOf("q", "a"));
    session_.Call(PublishOf("q", "b"));
    session_.Call(CommandFrom("queue: 'q' get {}"));
  }
  Reason Restore() {
    QueueCore core(PartitionId{3}, host_.times);
    for (const auto& [key, value] : host_.records)
      if (key < QueueCore::RestoreTo())
        if (const absl::Status status = core.Restore({key, value}); !status.ok())
          return ReasonOf(status);
    return Reason::OK;
  }
  Reason RestoreWithHead(uint64_t head) {
    pb::QueueProgressValue progress;
    EXPECT_TRUE(progress.ParseFromString(host_.records.at(progress_key_)));
    progress.mutable_lanes(0)->set_head(head);
    host_.Apply(progress_key_, progress.SerializeAsString());
    return Restore();
  }

  QueueHost host_;
  TestSession session_{host_, 1};
  std::string progress_key_;
};

TEST_F(QueueRestoreTest, RefusesAHeldMessageWithoutItsLane) {
  EXPECT_EQ(Restore(), Reason::OK);
  host_.Apply(progress_key_, std::nullopt);
  EXPECT_EQ(Restore(), Reason::DATA_LOSS);
}

TEST_F(QueueRestoreTest, RefusesALaneThatBeginsAtAHeldMessageOrAfterItsEnd) {
  EXPECT_EQ(RestoreWithHead(1), Reason::DATA_LOSS);
  EXPECT_EQ(RestoreWithHead(2), Reason::OK);
  EXPECT_EQ(RestoreWithHead(4), Reason::DATA_LOSS);
}

}  // namespace
}  // namespace varve::server::queues
