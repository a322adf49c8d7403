#include <gtest/gtest.h>

#include <atomic>
#include <string>

#include "server/listeners/grpc/transport/call_backlog.h"
#include "server/listeners/grpc/transport/http2_frames.h"
#include "server/listeners/grpc/transport/login_allowance.h"

namespace varve::server {
namespace {

class LoginAllowanceTest : public ::testing::Test {
 protected:
  LoginAllowanceTest() { Pass(std::string(http2::kPrefaceBytes, 'P')); }

  static std::string Headers(uint32_t stream, size_t fields = 1) {
    return http2::FrameHeader(Http2Cursor::kHeaders, stream, fields, 4) +
           std::string(fields, '\x83');
  }
  RelayStep Pass(const std::string& bytes, bool handler_runs = false) {
    EXPECT_LE(bytes.size(), allowance_.Next());
    return allowance_.Pass(bytes, now_, handler_runs);
  }
  RelayStep Refuse(uint32_t stream, bool handler_runs = false) {
    allowance_.OnReply(http2::StatusFrame(stream, false, absl::StatusCode::kUnauthenticated, ""));
    return Pass("", handler_runs);
  }
  RelayStep WaitASecond() {
    now_ = now_ + kSecond;
    return Pass("");
  }

  std::atomic<size_t> large_calls_ = 0;
  LoginAllowance allowance_{large_calls_};
  MonoTime now_;
};

TEST_F(LoginAllowanceTest, RefusedCallsSlowAConnectionDown) {
  uint32_t calls = 0;
  for (; calls < 100 && allowance_.Next() > 0; ++calls) {
    Pass(Headers(2 * calls + 1));
    Refuse(2 * calls + 1);
  }
  EXPECT_EQ(calls, 21u);
  EXPECT_TRUE(Pass("").retry);
  EXPECT_FALSE(allowance_.Spent());
  WaitASecond();
  EXPECT_EQ(allowance_.Next(), LoginAllowance::kBytes);
}

TEST_F(LoginAllowanceTest, ACallWaitsForTheAnswerAndTheHandlerOfTheOneBefore) {
  EXPECT_EQ(Pass(Headers(1) + Headers(3)).to_library, Headers(1));
  EXPECT_EQ(Refuse(1, /*handler_runs=*/true).to_library, "");
  EXPECT_EQ(Pass("").to_library, Headers(3));
}

TEST_F(LoginAllowanceTest, LargeCallsTakeTurns) {
  large_calls_ = LoginAllowance::kLargeCalls;
  EXPECT_EQ(Pass(Headers(1, 100)).to_library, "");
  --large_calls_;
  EXPECT_EQ(Pass("").to_library, Headers(1, 100));
  EXPECT_EQ(large_calls_, LoginAllowance::kLargeCalls);
  Refuse(1);
  EXPECT_EQ(large_calls_, LoginAllowance::kLargeCalls - 1);
}

TEST_F(LoginAllowanceTest, ALoginMayInterruptADiscardedFrame) {
  Pass(Headers(1) + Headers(3) + http2::FrameHeader(Http2Cursor::kData, 1, 9000) +
       std::string(1000, 'x'));
  EXPECT_EQ(Refuse(1).to_client,
            http2::FrameHeader(Http2Cursor::kWindowUpdate, 0, 4) + http2::Word(1000));
  EXPECT_EQ(allowance_.PassAll(), http2::FrameHeader(Http2Cursor::kData, 1, 8000));
}

TEST_F(LoginAllowanceTest, CancellationsInARowEndAConnection) {
  uint32_t calls = 0;
  for (; calls < 100 && !allowance_.Spent(); ++calls) {
    Pass(Headers(2 * calls + 1) + http2::ResetFrame(2 * calls + 1, 8));
    EXPECT_EQ(allowance_.Next(), 0u);
    WaitASecond();
  }
  EXPECT_EQ(calls, 33u);
}

TEST(CallBacklogTest, AConnectionWaitsUntilItsCallsAreFreedOrHaveExpired) {
  CallBacklog backlog;
  const MonoTime now = MonoTime() + 100 * kSecond;
  for (int call = 0; call < 2000; ++call) backlog.OnCall();
  backlog.Update(now, /*open=*/500, /*begun=*/0, /*freed=*/0);
  EXPECT_EQ(backlog.Allowance(), 0u);
  EXPECT_FALSE(backlog.exceeded());
  CallBacklog without_handlers = backlog;
  backlog.Update(now, 500, 2000, 1500);
  EXPECT_EQ(backlog.Allowance(), SIZE_MAX);
  without_handlers.Update(now + 2 * kSecond, 500, 0, 0);
  EXPECT_EQ(without_handlers.Allowance(), SIZE_MAX);
}

TEST(CallBacklogTest, CallsDoNotPileUpBehindASlowLibrary) {
  for (const bool handlers_begin_at_once : {false, true}) {
    CallBacklog backlog;
    MonoTime now;
    size_t calls = 0;
    for (size_t freed = 0; freed < 1000; ++freed) {
      now = now + (handlers_begin_at_once ? 200 : 20) * kMillisecond;
      const auto update = [&](MonoTime at) {
        backlog.Update(at, 0, handlers_begin_at_once ? calls : freed, freed);
      };
      for (update(now); backlog.Allowance() > 0; update(now)) {
        backlog.OnCall();
        ++calls;
      }
      update(now + (handlers_begin_at_once ? 150 : 10) * kMillisecond);
      ASSERT_LE(calls - freed, 1000u);
    }
  }
}

}  // namespace
}  // namespace varve::server
