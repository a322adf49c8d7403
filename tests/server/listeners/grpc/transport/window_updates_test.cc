#include "server/listeners/grpc/transport/window_updates.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <string>

namespace varve::server {
namespace {

class WindowUpdatesTest : public ::testing::Test {
 protected:
  static std::string BigEndian(uint32_t value) {
    return {static_cast<char>(value >> 24), static_cast<char>(value >> 16),
            static_cast<char>(value >> 8), static_cast<char>(value)};
  }
  // Passes the payload byte by byte, and returns whether the frame may wait.
  bool Frame(char type, const std::string& payload) {
    updates_.OnFrame(std::string{0, 0, static_cast<char>(payload.size()), type, 0, 0, 0, 0, 0});
    for (const char& byte : payload) updates_.OnPayload({&byte, 1});
    if (updates_.MayWait()) return true;
    updates_.NoteForwarded();
    return false;
  }
  bool Update(uint32_t increment) { return Frame(8, BigEndian(increment)); }
  bool SetWindow(uint32_t bytes) {
    return Frame(4, std::string{0, 3} + BigEndian(100) + std::string{0, 4} + BigEndian(bytes));
  }

  WindowUpdates updates_;
};

TEST_F(WindowUpdatesTest, UpdatesWaitUpToAQuarterOfTheDefaultWindow) {
  EXPECT_TRUE(Update(16'000));
  EXPECT_TRUE(Update(383));
  EXPECT_FALSE(Update(1));
  EXPECT_TRUE(Update(1));
}

TEST_F(WindowUpdatesTest, NoOtherFrameWaits) {
  for (char type = 0; type < 16; ++type) EXPECT_EQ(Frame(type, BigEndian(1)), type == 8);
  EXPECT_FALSE(Frame(4, ""));
  EXPECT_FALSE(Frame(8, BigEndian(1) + "x"));
}

TEST_F(WindowUpdatesTest, NothingWaitsWhileTheWindowIsSmall) {
  EXPECT_FALSE(SetWindow(128));
  EXPECT_FALSE(Update(5));
  EXPECT_FALSE(SetWindow(1 << 22));
  EXPECT_TRUE(Update(5));
}

TEST_F(WindowUpdatesTest, TheNumberOfWaitingFramesIsBounded) {
  for (int i = 0; i < 64; ++i) EXPECT_TRUE(Update(0));
  EXPECT_FALSE(Update(0));
}

}  // namespace
}  // namespace varve::server
