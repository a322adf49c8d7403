// The runs of an index of keys, against a model that lists the offsets of each hash.
#include "server/partition/index/index_writer.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <map>

#include "common/env/random.h"

namespace varve::server {
namespace {

class IndexWriterTest : public testing::Test {
 protected:
  using Model = std::map<uint64_t, std::vector<Offset>>;  // The offsets ascend.
  static constexpr uint64_t kKeys = 300;

  // Key 0 has the lowest hash, and key 1 the highest.
  static uint64_t HashOf(uint64_t key) { return key < 2 ? 0 - key : key * 0x9E3779B97F4A7C15; }

  // Keys 0 to 2 get half of the rows, so their buckets are divided.
  void Add(uint64_t count) {
    std::vector<IndexRow> rows;
    for (; count > 0; --count, ++end_) {
      rows.push_back(IndexRow::Of(HashOf(random_->Below(random_->OneIn(2) ? 3 : kKeys)), end_));
      model_[rows.back().hash].push_back(end_);
    }
    ASSERT_TRUE(writer_->Add(std::move(rows), {++applied_, Term(1)}, end_).ok());
  }
  void Trim(Offset start) {
    for (auto& [hash, offsets] : model_)
      offsets.erase(offsets.begin(), std::ranges::lower_bound(offsets, start));
    writer_->Trim(start_ = start);
    Add(0);
  }
  void Reload() {
    held_.reset();
    writer_ = IndexWriter::Load(fold_, {applied_, Term(1)}).value();
    ASSERT_NE(writer_, nullptr);
    ASSERT_EQ(writer_->progress().next_offset, end_);
  }
  // It keeps every third offset, while rows are added and merged. A restart may undo it.
  void Compact() {
    const Offset through = end_;
    const auto is_removed = [through](Offset at) { return at < through && at.value() % 3 != 0; };
    std::vector<std::vector<IndexRow>> parts(6);
    for (const auto& [hash, offsets] : model_)
      for (const Offset at : offsets)
        if (!is_removed(at)) parts[random_->Below(parts.size())].push_back(IndexRow::Of(hash, at));
    for (std::vector<IndexRow>& part : parts) {
      ASSERT_TRUE(writer_->AddKept(std::move(part)).ok());
      Add(random_->Below(200));
      ASSERT_TRUE(writer_->Tidy().ok());
    }
    if (random_->OneIn(4)) return Reload();
    ASSERT_TRUE(writer_->ReplaceWithKept(through, applied_).ok());
    for (auto& [hash, offsets] : model_) std::erase_if(offsets, is_removed);
  }
  void TidyAll() {
    while (writer_->untidy()) ASSERT_TRUE(writer_->Tidy().ok());
  }
  void ExpectAnswers(const IndexRows& rows, const Model& model) {
    const auto any_offset = [&] { return Offset(static_cast<int64_t>(Below(end_ + 2))); };
    const Offset from = random_->OneIn(4) ? any_offset() : Offset();
    std::vector<RowQuery> queries;
    queries.reserve(12);
    for (uint64_t i = 0; i < 12; ++i)
      queries.push_back({HashOf(i < 3 ? i : random_->Below(kKeys + 20)),
                         random_->OneIn(2) ? any_offset() : end_,
                         random_->OneIn(2) ? 1 : 1 + random_->Below(1500)});
    ASSERT_TRUE(rows.Find(from, queries).ok());
    for (const RowQuery& query : queries) {
      std::vector<Offset> expected;
      if (const auto all = model.find(query.hash); all != model.end())
        for (auto at = std::ranges::lower_bound(all->second, query.before);
             at != all->second.begin() && *--at >= from && expected.size() < query.limit;)
          expected.push_back(*at);
      ASSERT_EQ(query.found, expected) << "hash " << query.hash << " before " << query.before;
    }
  }
  uint64_t Below(Offset bound) { return random_->Below(static_cast<uint64_t>(bound.value())); }
  size_t StoredValues() {
    size_t values = 0;
    const auto count = [&](std::string_view, std::string_view) { return ++values > 0; };
    EXPECT_TRUE(fold_.store->Scan(fold_.group, fold_.generation, "", count).ok());
    return values;
  }
  static IndexFold NewFold() {
    IndexFold fold{storage::OpenMemoryStateStore(storage::NewMemoryStateDisk()), GroupId(7)};
    fold.generation = fold.store->BeginFold(fold.group).value();
    return fold;
  }

  const char* const given_seed_ = std::getenv("VARVE_SEED");
  const uint64_t seed_ = given_seed_ != nullptr ? std::strtoull(given_seed_, nullptr, 10) : 1;
  const std::unique_ptr<Random> random_ = SeededRandom(seed_);
  const IndexFold fold_ = NewFold();
  std::unique_ptr<IndexWriter> writer_ = std::make_unique<IndexWriter>(fold_, IndexProgress());
  Model model_;
  Index applied_;
  Offset start_, end_;
  std::optional<std::pair<IndexRows, Model>> held_;  // by a search that takes long
};

TEST_F(IndexWriterTest, AnswersLikeTheModelAndLeavesNothingBehind) {
  SCOPED_TRACE(testing::Message() << "VARVE_SEED=" << seed_);
  for (int step = 0; step < 250 && !HasFailure(); ++step) {
    Add(random_->Below(random_->OneIn(12) ? 40'000 : random_->OneIn(2) ? 600 : 20));
    if (!random_->OneIn(3)) {
      ASSERT_TRUE(writer_->Tidy().ok());
    }
    if (random_->OneIn(60)) Trim(start_ + static_cast<int64_t>(Below(end_ + 1 - start_.value())));
    if (random_->OneIn(80)) Compact();
    if (random_->OneIn(30)) Reload();
    if (random_->OneIn(20)) held_.emplace(writer_->Rows(), model_);
    ExpectAnswers(writer_->Rows(), model_);
    if (held_ && random_->OneIn(3)) ExpectAnswers(held_->first, held_->second);
  }
  held_.reset();
  Trim(end_);
  TidyAll();
  EXPECT_EQ(writer_->Rows().size(), 0);
  EXPECT_EQ(StoredValues(), 1) << "only the list of the runs";
}

TEST_F(IndexWriterTest, ALargeMergeTakesSeveralStepsAndSurvivesATrimAndARestart) {
  for (int run = 0; run < 4; ++run) Add(40'000);
  Reload();  // Without added rows, Tidy takes one step.
  ASSERT_TRUE(writer_->Tidy().ok());
  Reload();
  ASSERT_TRUE(writer_->Tidy().ok());
  Trim(Offset(30'000));
  int steps = 0;
  for (; writer_->untidy(); ++steps) {
    ASSERT_TRUE(writer_->Tidy().ok());
    ExpectAnswers(writer_->Rows(), model_);
  }
  EXPECT_GT(steps, 2);
  EXPECT_LT(writer_->Rows().size(), 160'000);
}

TEST_F(IndexWriterTest, SingleRowsEndInFewValues) {
  for (int row = 0; row < 5'000; ++row) {
    Add(1);
    TidyAll();
  }
  EXPECT_EQ(writer_->Rows().size(), 5'000);
  EXPECT_LT(StoredValues(), 60);
}

TEST_F(IndexWriterTest, AListThatIsCutShortOrOfAnotherLayoutIsNoIndex) {
  Add(200);
  Add(2);
  const std::string key(1, '\0');
  const std::string list = fold_.store->Get(fold_.group, fold_.generation, key)->value();
  const auto loads = [&](std::string bytes) {
    storage::StateBatch batch;
    batch.Put(key, std::move(bytes));
    EXPECT_TRUE(fold_.store->Apply(fold_.group, fold_.generation, batch, {applied_}).ok());
    return IndexWriter::Load(fold_, {applied_}).value() != nullptr;
  };
  EXPECT_TRUE(loads(list));
  EXPECT_FALSE(loads("\2" + list.substr(1)));
  for (size_t size = 0; size < list.size(); ++size)
    EXPECT_FALSE(loads(list.substr(0, size))) << size;
}

}  // namespace
}  // namespace varve::server
