// The fold of a keyed log: what changes often is written once, and the stored position never says
// more than the stored values.
#include "server/partition/state_machine/stored_fold.h"

#include <gtest/gtest.h>

#include <map>

#include "common/base/error.h"

namespace varve::server {
namespace {

constexpr GroupId kKeyed{7};

// A store in memory that counts what is written, and that can be full.
class CountingStore final : public storage::StateStore {
 public:
  absl::StatusOr<std::optional<Fold>> FindFold(GroupId group) override {
    return inner_->FindFold(group);
  }
  absl::StatusOr<uint64_t> BeginFold(GroupId group) override { return inner_->BeginFold(group); }
  absl::Status DropFold(GroupId group) override { return inner_->DropFold(group); }
  absl::Status Apply(GroupId group, uint64_t generation, const storage::StateBatch& batch,
                     storage::FoldPosition position) override {
    if (is_full) return MakeError(Reason::NO_SPACE, "no room");
    ++writes;
    changes += batch.changes().size();
    return inner_->Apply(group, generation, batch, position);
  }
  absl::StatusOr<std::optional<std::string>> Get(GroupId group, uint64_t generation,
                                                 std::string_view key) override {
    return inner_->Get(group, generation, key);
  }
  absl::Status Scan(GroupId group, uint64_t generation, std::string_view prefix,
                    absl::FunctionRef<bool(std::string_view, std::string_view)> visit) override {
    return inner_->Scan(group, generation, prefix, visit);
  }
  absl::Status ScanRange(
      GroupId group, uint64_t generation, std::string_view from, std::string_view to,
      absl::FunctionRef<bool(std::string_view, std::string_view)> visit) override {
    return inner_->ScanRange(group, generation, from, to, visit);
  }
  absl::Status Flush() override { return inner_->Flush(); }

  bool is_full = false;
  size_t writes = 0;
  size_t changes = 0;

 private:
  const std::unique_ptr<StateStore> inner_ =
      storage::OpenMemoryStateStore(storage::NewMemoryStateDisk());
};

class StoredFoldTest : public testing::Test {
 protected:
  StoredFoldTest() { EXPECT_TRUE(fold.Load().ok()); }

  absl::Status Apply(std::vector<KeyedChange> changes) {
    Entry entry;
    entry.header.first_index = entry.header.last_index = fold.position().applied + 1;
    entry.header.term = Term{3};
    return fold.Apply(entry, std::move(changes));
  }
  std::map<std::string, std::string> Stored() {
    std::map<std::string, std::string> out;
    const auto found = store.FindFold(kKeyed).value();
    EXPECT_TRUE(store
                    .Scan(kKeyed, found->generation, "",
                          [&](std::string_view key, std::string_view value) {
                            out.emplace(key, value);
                            return true;
                          })
                    .ok());
    return out;
  }
  Index StoredPosition() { return store.FindFold(kKeyed).value()->position.applied; }

  CountingStore store;
  StoredFold fold{store, kKeyed};
};

using Rows = std::map<std::string, std::string>;

TEST_F(StoredFoldTest, ManyChangesOfAKeyAreOneWrite) {
  for (int n = 0; n < 100; ++n) ASSERT_TRUE(Apply({{"often", std::to_string(n)}}).ok());
  ASSERT_TRUE(Apply({{"gone", "x"}, {"once", "1"}}).ok());
  ASSERT_TRUE(Apply({{"gone", std::nullopt}}).ok());
  EXPECT_EQ(fold.position().applied, Index{102});
  EXPECT_EQ(StoredPosition(), Index{});
  EXPECT_EQ(Stored(), Rows{});
  ASSERT_TRUE(fold.Store().ok());
  ASSERT_TRUE(fold.Store().ok());
  EXPECT_EQ(StoredPosition(), Index{102});
  EXPECT_EQ(Stored(), (Rows{{"often", "99"}, {"once", "1"}}));
  EXPECT_EQ(store.writes, 1u);
  EXPECT_EQ(store.changes, 3u);
}

TEST_F(StoredFoldTest, ADeletionReachesWhatWasStoredBefore) {
  ASSERT_TRUE(Apply({{"a", "1"}, {"b", "1"}}).ok());
  ASSERT_TRUE(fold.Store().ok());
  ASSERT_TRUE(Apply({{"a", std::nullopt}}).ok());
  Rows seen;
  ASSERT_TRUE(fold.ForEach([&](std::string_view key, std::string_view value) {
                    seen.emplace(key, value);
                    return absl::OkStatus();
                  })
                  .ok());
  EXPECT_EQ(seen, (Rows{{"b", "1"}}));
}

// What is not stored lies over what is, and takes no room.
TEST_F(StoredFoldTest, WhatWasAppliedIsReadInOrder) {
  ASSERT_TRUE(Apply({{"b", "1"}, {"d", "1"}, {"f", "1"}}).ok());
  ASSERT_TRUE(fold.Store().ok());
  store.is_full = true;
  ASSERT_TRUE(Apply({{"a", "2"}, {"b", "2"}, {"c", "2"}, {"d", std::nullopt}, {"g", "2"}}).ok());
  std::string seen;
  const auto visit = [&](std::string_view key, std::string_view value) {
    seen += StrCat(key, value, " ");
    return key == "g" ? absl::CancelledError("enough") : absl::OkStatus();
  };
  EXPECT_EQ(fold.ForEach(visit), absl::CancelledError("enough"));
  EXPECT_EQ(seen, "a2 b2 c2 f1 g2 ");
}

TEST_F(StoredFoldTest, AnEntryWithoutChangesMovesTheStoredPosition) {
  ASSERT_TRUE(Apply({}).ok());
  ASSERT_TRUE(fold.Store().ok());
  EXPECT_EQ(StoredPosition(), Index{1});
}

// Catching up on a long log does not gather all of it in memory; on a full disk the fold waits.
TEST_F(StoredFoldTest, MuchIsStoredUnasked) {
  const std::string large(300'000, 'v');
  for (int n = 0; n < 4; ++n) ASSERT_TRUE(Apply({{"k", large}}).ok());
  EXPECT_EQ(store.writes, 0u);
  store.is_full = true;
  EXPECT_EQ(ReasonOf(Apply({{"k", "new"}})), Reason::NO_SPACE);
  EXPECT_EQ(fold.position().applied, Index{4});
  store.is_full = false;
  ASSERT_TRUE(Apply({{"k", "new"}}).ok());
  EXPECT_EQ(store.writes, 1u);
  EXPECT_EQ(StoredPosition(), Index{4});
  EXPECT_EQ(Stored(), (Rows{{"k", large}}));
}

TEST_F(StoredFoldTest, AnotherFoldHasNothingOfTheFormerOne) {
  ASSERT_TRUE(Apply({{"a", "1"}}).ok());
  ASSERT_TRUE(fold.Restart().ok());
  EXPECT_EQ(fold.position().applied, Index{});
  ASSERT_TRUE(Apply({{"b", "1"}}).ok());
  ASSERT_TRUE(fold.Store().ok());
  EXPECT_EQ(Stored(), (Rows{{"b", "1"}}));
}

}  // namespace
}  // namespace varve::server
