#include "client/keys/once_lanes.h"

#include <gtest/gtest.h>

#include <atomic>
#include <future>
#include <thread>

namespace varve::client {
namespace {

constexpr Nanos kLongWait = 600 * kSecond;

// Each record's offset is its id.
std::vector<Result<StoredOnce>> StoreAtIds(const std::vector<IdentifiedRecord>& records) {
  std::vector<Result<StoredOnce>> results;
  results.reserve(records.size());
  for (const IdentifiedRecord& record : records)
    results.emplace_back(StoredOnce{.offset = std::stoll(record.id)});
  return results;
}

int64_t OffsetOfSend(OnceLanes& lanes, int64_t id, const OnceLanes::Call& call) {
  return lanes.Send({std::to_string(id)}, RealClock().Now() + kLongWait, call).value().offset;
}

TEST(OnceLanesTest, ThreadsShareCallsAndGetTheirOwnResults) {
  OnceLanes lanes(kLongWait);
  std::atomic<int> in_flight = 0;
  std::atomic<size_t> sent = 0, shared_calls = 0;
  std::atomic<int64_t> next_id = 0;
  const auto call = [&](const std::vector<IdentifiedRecord>& records) {
    EXPECT_EQ(++in_flight, 1);
    sent += records.size();
    shared_calls += records.size() > 1 ? 1 : 0;
    std::this_thread::yield();
    --in_flight;
    return StoreAtIds(records);
  };
  std::vector<std::jthread> threads(8);
  for (std::jthread& thread : threads)
    thread = std::jthread([&] {
      while (shared_calls < 20) {
        const int64_t id = next_id++;
        EXPECT_EQ(OffsetOfSend(lanes, id, call), id);
      }
    });
  threads.clear();
  EXPECT_EQ(sent, next_id);
}

TEST(OnceLanesTest, ACallThatHangsHoldsUpNoLaterRecord) {
  OnceLanes lanes(kMillisecond);
  std::promise<void> began, released;
  const auto hang = [&](const std::vector<IdentifiedRecord>& records) {
    began.set_value();
    released.get_future().wait();
    return StoreAtIds(records);
  };
  const std::jthread stuck([&] { EXPECT_EQ(OffsetOfSend(lanes, 1, hang), 1); });
  began.get_future().wait();
  EXPECT_EQ(OffsetOfSend(lanes, 2, StoreAtIds), 2);
  released.set_value();
}

}  // namespace
}  // namespace varve::client
