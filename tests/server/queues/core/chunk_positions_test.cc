#include "server/queues/core/chunk_positions.h"

#include <gtest/gtest.h>

#include <string>

#include "server/queues/core/stored_keys.h"

namespace varve::server::queues::chunk_positions_test {
namespace {

std::string DueAt(int64_t due_ms) {
  const std::string prefix = WithNumber(BacklogKey(1, BacklogKind::kDelayed), 0);
  return WithNumber(WithNumber(prefix, static_cast<uint64_t>(due_ms)), 1);
}

TEST(ChunkPositionsTest, OnlyTheNotedBytesAreAccepted) {
  ChunkPositions positions(0);
  const std::string key = DueAt(5);
  positions.Add(Offset(7), 4096, key + ":body", 4);
  const ChunkPositions::Position position = positions.Take(Offset(7), key).value();
  EXPECT_EQ(position.in_file, 4096u);
  EXPECT_EQ(position.ValueIn(key + ":body", key), "body");
  EXPECT_FALSE(position.ValueIn(key + ":bodY", key));
  EXPECT_FALSE(position.ValueIn(key + ":body", DueAt(6)));
  EXPECT_FALSE(position.ValueIn("", key));
  EXPECT_FALSE(positions.Take(Offset(7), key));
}

TEST(ChunkPositionsTest, AtItsLimitItKeepsThoseThatAreDueNext) {
  constexpr int64_t kCount = 40'000, kNow = 20'000;
  ChunkPositions positions(0);
  positions.Take(Offset(kNow), DueAt(kNow));
  for (int64_t i = 0; i < kCount; ++i) positions.Add(Offset(i), 0, DueAt(i), 0);
  int kept = 0;
  for (int64_t i = 0; i < kCount; ++i) {
    const bool known = positions.Take(Offset(i), DueAt(i)).has_value();
    ASSERT_TRUE(known || i < kNow || i > kNow + 5'000) << i;
    kept += known ? 1 : 0;
  }
  EXPECT_LE(kept, 16'384);
}

}  // namespace
}  // namespace varve::server::queues::chunk_positions_test
