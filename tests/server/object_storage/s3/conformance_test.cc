// The contract of ObjectStore, for every implementation. The cases for S3 run when
// tests/object_store has started a server on loopback and names it in VARVE_TEST_S3_ENDPOINT.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <future>

#include "common/base/error.h"
#include "common/object_store/directory_store.h"
#include "server/object_storage/s3/open_object_store.h"
#include "tests/support/object_store/sim_object_store.h"
#include "tests/support/sim/sim_file_system.h"

namespace varve::server {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

std::vector<std::string> StoreKinds() {
  if (std::getenv("VARVE_TEST_S3_ENDPOINT") != nullptr) return {"S3"};
  return {"Simulated", "SimulatedDisk", "Directory"};
}

std::string RandomBytes(size_t size) {
  const auto random = SeededRandom(size);
  std::string bytes(size, '\0');
  for (char& byte : bytes) byte = static_cast<char>(random->Next());
  return bytes;
}

// Zeros, which remembers its largest read and fails from `good_bytes` on.
struct WatchedSource final : ObjectSource {
  [[nodiscard]] uint64_t size() const override { return bytes; }
  absl::Status Read(uint64_t position, size_t length, char* out) override {
    largest_read = std::max(largest_read, length);
    std::fill_n(out, length, '\0');
    return position + length <= good_bytes ? absl::OkStatus() : absl::NotFoundError("it is gone");
  }
  uint64_t bytes = 5 << 20;
  uint64_t good_bytes = UINT64_MAX;
  size_t largest_read = 0;
};

class ObjectStoreConformance : public testing::TestWithParam<std::string> {
 protected:
  void SetUp() override {
    reply_ = simulated() ? scheduler_.NewExecutor("reply") : ThreadExecutor("reply");
    if (GetParam() == "Simulated") {
      store_ = bucket_.Connect(*reply_);
    } else if (GetParam() == "SimulatedDisk") {
      ASSERT_TRUE(disk_.CreateDirectory("/root").ok());
      StoreExecutors executors;
      executors.readers.push_back(scheduler_.NewExecutor("read"));
      executors.writers.push_back(scheduler_.NewExecutor("write"));
      store_ = PooledObjectStore(DirectoryStore(disk_, scheduler_.clock(), "/root", 1),
                                 std::move(executors));
    } else {
      auto store = OpenObjectStore(RealSettings());
      ASSERT_TRUE(store.ok()) << store.status();
      store_ = std::move(*store);
    }
  }
  void TearDown() override {
    store_.reset();
    if (!directory_.empty()) std::filesystem::remove_all(directory_);
  }

  static bool simulated() { return GetParam().starts_with("Simulated"); }

  ObjectStoreSettings RealSettings() {
    const std::string name = StrCat("store-", SystemRandom()->Next());
    if (GetParam() == "Directory") {
      directory_ = std::filesystem::absolute(testing::TempDir() + name);
      std::filesystem::create_directory(directory_);
      return {.url = "file://" + directory_};
    }
    const std::string endpoint = std::getenv("VARVE_TEST_S3_ENDPOINT");
    VARVE_CHECK(endpoint.starts_with("http://127.0.0.1:"));
    return {.url = "s3://bucket/a prefix+\u00e9&=/" + name,
            .endpoint = endpoint,
            .environment = {{"AWS_ACCESS_KEY_ID", "test-key"},
                            {"AWS_SECRET_ACCESS_KEY", "test/secret+key"}}};
  }

  // Starts a call with the callback that it is given, and returns the result.
  template <class Result, class Start>
  std::future<Result> Begin(Start start) {
    std::promise<Result> promise;
    std::future<Result> future = promise.get_future();
    start([this, promise = std::move(promise)](Result result) mutable {
      EXPECT_TRUE(reply_->InExecutor());
      promise.set_value(std::move(result));
    });
    return future;
  }
  template <class Result, class Start>
  Result Await(Start start) {
    std::future<Result> future = Begin<Result>(start);
    scheduler_.RunUntilIdle();
    return future.get();
  }

  absl::Status Put(const std::string& key, const std::shared_ptr<ObjectSource>& source) {
    return Await<absl::Status>(
        [&](auto done) { store_->Put(key, source, *reply_, std::move(done)); });
  }
  absl::Status Put(const std::string& key, std::string_view bytes) {
    return Put(key, BytesSource(SharedBytes::Copy(bytes)));
  }
  absl::StatusOr<ObjectPart> Get(const std::string& key, ObjectRange range = {0, 8 << 20}) {
    return Await<absl::StatusOr<ObjectPart>>(
        [&](auto done) { store_->Get(key, range, *reply_, std::move(done)); });
  }
  std::string Text(const std::string& key, ObjectRange range = {0, 100}) {
    const auto part = Get(key, range);
    return part.ok() ? StrCat(part->bytes.view(), " of ", part->object_size)
                     : part.status().ToString();
  }
  absl::StatusOr<ObjectPage> List(const ObjectQuery& query) {
    return Await<absl::StatusOr<ObjectPage>>(
        [&](auto done) { store_->List(query, *reply_, std::move(done)); });
  }
  std::vector<std::string> Keys(ObjectQuery query) {
    std::vector<std::string> keys;
    for (bool more = true; more; query.start_after = keys.empty() ? "" : keys.back()) {
      const auto page = List(query);
      EXPECT_TRUE(page.ok()) << page.status();
      if (!page.ok()) break;
      EXPECT_LE(page->objects.size(), query.limit);
      for (const ObjectInfo& object : page->objects) keys.push_back(object.key);
      more = page->more;
    }
    return keys;
  }
  absl::Status Delete(const std::string& key) {
    return Await<absl::Status>([&](auto done) { store_->Delete(key, *reply_, std::move(done)); });
  }

  SimScheduler scheduler_{1};
  SimFileSystem disk_;
  SimBucket bucket_{scheduler_.clock(), 1};
  std::string directory_;
  std::unique_ptr<Executor> reply_;
  std::unique_ptr<ObjectStore> store_;
};

TEST_P(ObjectStoreConformance, ReadsAnyRange) {
  ASSERT_EQ(Put("a/b=1/c.d", "0123456789"), absl::OkStatus());
  EXPECT_EQ(Text("a/b=1/c.d"), "0123456789 of 10");
  EXPECT_EQ(Text("a/b=1/c.d", {3, 4}), "3456 of 10");
  EXPECT_EQ(Text("a/b=1/c.d", {9, 4}), "9 of 10");
  EXPECT_EQ(Text("a/b=1/c.d", {10, 4}), " of 10");
  EXPECT_EQ(Text("a/b=1/c.d", {1000, 4}), " of 10");
}

TEST_P(ObjectStoreConformance, ReplacesAnObjectAndStoresAnEmptyOne) {
  ASSERT_EQ(Put("a", "first"), absl::OkStatus());
  ASSERT_EQ(Put("a", ""), absl::OkStatus());
  EXPECT_EQ(Text("a"), " of 0");
}

TEST_P(ObjectStoreConformance, DeletesIdempotently) {
  ASSERT_EQ(Put("a/b/c", "x"), absl::OkStatus());
  EXPECT_EQ(Delete("a/b/c"), absl::OkStatus());
  EXPECT_EQ(Delete("a/b/c"), absl::OkStatus());
  EXPECT_TRUE(absl::IsNotFound(Get("a/b/c").status()));
  EXPECT_THAT(Keys({}), IsEmpty());
  EXPECT_EQ(Put("a/b/d", "x"), absl::OkStatus());
}

TEST_P(ObjectStoreConformance, ListsInByteOrderInPages) {
  const std::vector<std::string> all = {"a-b", "a.b/c", "a/b/c", "a/b/d", "a/c", "a0", "b"};
  for (auto key = all.rbegin(); key != all.rend(); ++key)
    ASSERT_EQ(Put(*key, *key), absl::OkStatus());
  for (const size_t limit : {1UL, 2UL, 7UL, 1000UL}) EXPECT_EQ(Keys({.limit = limit}), all);
  EXPECT_THAT(Keys({.prefix = "a/", .limit = 2}), ElementsAre("a/b/c", "a/b/d", "a/c"));
  EXPECT_THAT(Keys({.prefix = "a/b"}), ElementsAre("a/b/c", "a/b/d"));
  EXPECT_THAT(Keys({.prefix = "a", .start_after = "a/b/cc"}), ElementsAre("a/b/d", "a/c", "a0"));
  EXPECT_THAT(Keys({.prefix = "c/d"}), IsEmpty());
  EXPECT_EQ(List({.prefix = "a.b"}).value().objects.at(0).size, 5U);
}

TEST_P(ObjectStoreConformance, StoresASourceOfSeveralPieces) {
  const std::string bytes = RandomBytes((3 << 20) + 17);
  ASSERT_EQ(Put("a", BytesSource(SharedBytes::Copy(bytes))), absl::OkStatus());
  EXPECT_TRUE(Get("a").value().bytes.view() == bytes);
}

TEST_P(ObjectStoreConformance, ReadsItsSourceInPiecesAndStoresNothingIfItFails) {
  const auto source = std::make_shared<WatchedSource>();
  ASSERT_EQ(Put("good", source), absl::OkStatus());
  EXPECT_LE(source->largest_read, size_t{1} << 20);
  source->good_bytes = 3 << 20;
  EXPECT_EQ(Put("bad", source), absl::InternalError("it is gone"));
  EXPECT_THAT(Keys({}), ElementsAre("good"));
}

TEST_P(ObjectStoreConformance, RefusesWhatBreaksTheRules) {
  for (const std::string& key : std::vector<std::string>{"", "/a", "a/", "a//b", "../a", "a/.b",
                                                         "a b", "a\n", std::string(513, 'a')}) {
    EXPECT_EQ(ReasonOf(Put(key, "x")), Reason::INVALID_REQUEST) << key;
    EXPECT_EQ(ReasonOf(Get(key).status()), Reason::INVALID_REQUEST) << key;
    EXPECT_EQ(ReasonOf(Delete(key)), Reason::INVALID_REQUEST) << key;
  }
  EXPECT_EQ(ReasonOf(Get("a", {0, 0}).status()), Reason::INVALID_REQUEST);
  EXPECT_EQ(ReasonOf(List({.prefix = "../"}).status()), Reason::INVALID_REQUEST);
  const auto huge = std::make_shared<WatchedSource>();
  huge->bytes = kMaxObjectBytes + 1;
  EXPECT_EQ(ReasonOf(Put("a", huge)), Reason::INVALID_REQUEST);
}

TEST_P(ObjectStoreConformance, RunsManyCallsAtOnceAndAbandonsThemAtTheEnd) {
  const auto start_puts = [&] {
    std::vector<std::future<absl::Status>> results;
    results.reserve(30);
    for (int i = 0; i < 30; ++i)
      results.push_back(Begin<absl::Status>([&](auto done) {
        store_->Put(StrCat("a/", i % 3, "/", i), BytesSource({}), *reply_, std::move(done));
      }));
    return results;
  };
  auto results = start_puts();
  scheduler_.RunUntilIdle();
  for (auto& result : results) EXPECT_EQ(result.get(), absl::OkStatus());
  EXPECT_EQ(Keys({}).size(), 30U);
  results = start_puts();
  store_.reset();
  scheduler_.RunUntilIdle();
  for (auto& result : results) result.wait();  // Each callback ran or was destroyed.
}

INSTANTIATE_TEST_SUITE_P(Stores, ObjectStoreConformance, testing::ValuesIn(StoreKinds()),
                         [](const auto& kind) { return kind.param; });

}  // namespace
}  // namespace varve::server
