#include "server/api/client_load.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <thread>

#include "common/base/limits.h"
#include "common/base/strings.h"
#include "server/api/named_cells.h"

namespace varve::server::client_load_test {
namespace {

using enum ClientLoad::Direction;
using limits::kMiB;

class ClientLoadTest : public testing::Test, public Clock {
 protected:
  [[nodiscard]] MonoTime Now() const override { return now; }
  [[nodiscard]] WallTime Wall() const override { return {}; }

  void Flood(const std::string& prefix, size_t names, size_t bytes) {
    for (size_t i = 0; i < names; ++i) load.Add({}, StrCat(prefix, i), kIn, bytes);
  }
  // In both directions; 0 without a row.
  uint64_t BytesOf(std::string_view user, std::string_view client_id) {
    for (const ClientLoad::Row& row : load.Rows())
      if (row.user == user && row.client_id == client_id) return row.bytes_in + row.bytes_out;
    return 0;
  }

  MonoTime now;
  ClientLoad load{*this};
  const Identity ann{"ann", LoginMethod::kPassword};
};

TEST_F(ClientLoadTest, OnlyAClientWithoutALoginGoesByItsClientId) {
  load.Add(ann, "first", kIn, 1);
  load.Add(ann, "second", kOut, 2);
  load.Add({}, "job", kIn, 4);
  load.Add({"broker", LoginMethod::kInternal}, "", kIn, 8);
  const std::vector<ClientLoad::Row> rows = load.Rows();
  ASSERT_EQ(rows.size(), 2u);
  EXPECT_EQ(rows[0].bytes_in, 1u);
  EXPECT_EQ(rows[0].bytes_out, 2u);
  EXPECT_EQ(BytesOf("ann", ""), 3u);
  EXPECT_EQ(BytesOf(kAnonymousUser, "job"), 4u);
}

TEST_F(ClientLoadTest, AFloodOfNamesNeitherDisplacesALargeClientNorKeepsOneOut) {
  load.Add(ann, "", kIn, 20 * kMiB);
  Flood("early", 50'000, 1'000);
  for (int i = 0; i < 200; ++i) {
    load.Add({}, "late", kOut, 100'000);
    Flood(StrCat("between", i, "-"), 100, 1'000);
  }
  EXPECT_EQ(load.Rows().size(), ClientLoad::kMaxClients + 1);
  EXPECT_EQ(BytesOf("ann", ""), 20 * kMiB);
  EXPECT_GT(BytesOf(kAnonymousUser, "late"), 19'000'000u);
  EXPECT_GT(BytesOf(kOtherSeries, ""), 60'000'000u);
}

TEST_F(ClientLoadTest, ClientsThatWereLargeLongAgoYieldAndARunningOneDoesNot) {
  load.Add(ann, "", kIn, 1);
  Flood("past", ClientLoad::kMaxClients - 1, 1'000 * kMiB);
  for (int round = 0; round < 20; ++round) {
    load.Add(ann, "", kIn, 1'000 * kMiB);
    now = now + ClientLoad::kHalfLife;
    ASSERT_EQ(load.Rows().size(), ClientLoad::kMaxClients + 1);
  }
  load.Add({}, "new", kIn, kMiB);
  EXPECT_EQ(BytesOf(kAnonymousUser, "new"), kMiB);
  Flood("more", 1'000, kMiB);
  EXPECT_EQ(BytesOf("ann", ""), 20'000 * kMiB + 1);
}

TEST_F(ClientLoadTest, NamesThatLookAlikeOnThePageShareARow) {
  for (const std::string& id :
       {std::string("\xff"), std::string("\xfe"), std::string(300, 'x'), std::string(400, 'x')})
    load.Add({}, id, kIn, 1);
  EXPECT_EQ(load.Rows().size(), 2u);
}

TEST_F(ClientLoadTest, ThreadsLoseNoBytes) {
  std::vector<std::thread> threads;
  threads.reserve(4);
  for (int i = 0; i < 4; ++i)
    threads.emplace_back([this] {
      for (int round = 0; round < 100; ++round) Flood("c", 100, 1);
    });
  for (std::thread& thread : threads) thread.join();
  ASSERT_EQ(load.Rows().size(), 100u);
  EXPECT_TRUE(
      std::ranges::all_of(load.Rows(), [](const auto& row) { return row.bytes_in == 400; }));
}

}  // namespace
}  // namespace varve::server::client_load_test
