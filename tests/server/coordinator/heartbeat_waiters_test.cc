#include "server/coordinator/heartbeat_waiters.h"

#include <gmock/gmock.h>

namespace varve::server {
namespace {

class HeartbeatWaitersTest : public ::testing::Test {
 protected:
  void Add(const std::string& member, Nanos until, uint64_t call) {
    const auto note = [this, call](const absl::StatusOr<bool>& changed) {
      woken_.push_back(StrCat(call, !changed.ok() ? " failed" : *changed ? " changed" : " same"));
    };
    waiters_.Add({"g", member}, {MonoTime{until}, call, /*session=*/call + 100, note});
  }

  HeartbeatWaiters waiters_;
  std::vector<std::string> woken_;
};

TEST_F(HeartbeatWaitersTest, ALaterHeartbeatReplacesTheEarlierOneAndItsDeadline) {
  Add("a", 10, 1);
  Add("a", 30, 2);
  EXPECT_EQ(waiters_.Cancel({"g", "a"}, 1), std::nullopt);
  waiters_.Wake({}, MonoTime{20});
  EXPECT_THAT(woken_, ::testing::ElementsAre("1 same"));
  EXPECT_EQ(waiters_.Cancel({"g", "a"}, 2), 102U);
  EXPECT_TRUE(waiters_.empty());
}

TEST_F(HeartbeatWaitersTest, EachHeartbeatIsWokenOnce) {
  Add("a", 10, 1);
  Add("b", 10, 2);
  Add("c", 30, 3);
  waiters_.Wake({{"g", "b"}, {"g", "b"}, {"g", "unknown"}}, MonoTime{10});
  waiters_.Fail(MakeError(Reason::NOT_LEADER, "deposed"));
  waiters_.Wake({}, MonoTime{40});
  EXPECT_THAT(woken_, ::testing::ElementsAre("2 changed", "1 same", "3 failed"));
}

}  // namespace
}  // namespace varve::server
