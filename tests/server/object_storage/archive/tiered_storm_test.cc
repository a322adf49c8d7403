// A tiered topic under crashes, cut links and a failing store. Every read is compared with what was
// written, and restore points are audited in the same way. VARVE_SEEDS sets the number of runs.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <cstdlib>
#include <map>

#include "server/cluster/catalogue.h"
#include "tests/server/object_storage/backup/tiered_cluster.h"

namespace varve::server {
namespace {

class TieredStorm {
 public:
  explicit TieredStorm(uint64_t seed)
      : random_(SeededRandom(seed)),
        live_(seed, 3,
              {.interval = 2 * kSecond,
               .retention = 20 * kSecond,
               .pack_bytes = 64 << 10,
               .part_bytes = 32 << 10,
               .cache_bytes = 300 << 10,
               .collection_interval = 2 * kSecond}) {}

  absl::Status Run(int steps) {
    VARVE_RETURN_IF_ERROR(live_.AwaitStart());
    VARVE_RETURN_IF_ERROR(
        live_.CreateTopic("t", {{"remote.storage.enable", "true"},
                                {"local.retention.bytes", random_->OneIn(2) ? "0" : "200000"}}));
    live_.call_timeout = 3 * kSecond;
    for (int step = 0; step < steps; ++step) VARVE_RETURN_IF_ERROR(Step());
    live_.call_timeout = 30 * kSecond;
    live_.bucket().faults() = {};
    for (Producer& producer : producers_) EndTransaction(producer);
    VARVE_RETURN_IF_ERROR(Audit(live_, live_.Wall() + 1));
    VARVE_RETURN_IF_ERROR(AuditPoints());
    live_.RunFor(60 * kSecond);
    VARVE_RETURN_IF_ERROR(Audit(live_, live_.Wall()));
    const uint64_t segments = CountArchivedSegments(live_.Archived("t"));
    if (segments < 5) return absl::AbortedError("too little was archived");
    if (live_.Keys(".index").size() == segments) return absl::OkStatus();
    return absl::DataLossError("the store has other segments than the list");
  }

 private:
  enum class Fate : uint8_t { kOpen, kVisible, kAborted, kUnknown };
  struct Written {
    std::string value;
    Fate fate = Fate::kOpen;
    WallTime decided;
  };
  struct Producer {
    std::string id;
    std::optional<ProducerPair> pair = {};
    std::vector<Offset> offsets = {};
  };

  absl::Status Step() {
    const size_t victim = random_->OneIn(2) ? live_.Leader("t") : random_->Below(3);
    const uint64_t fault = random_->Below(5);
    live_.bucket().faults() = {.down = random_->OneIn(4),
                               .delay = (random_->OneIn(3) ? 400 : 5) * kMillisecond,
                               .fail_one_in = 40,
                               .late_put_one_in = 40,
                               .late_by = 2 * kSecond};
    Work();
    if (fault == 0) live_.sim.node(victim).Crash(/*power_loss=*/true);
    if (fault == 1) live_.sim.Isolate(victim);
    if (fault == 2) live_.sim.node(victim).Freeze();
    Work();
    live_.bucket().faults().down = false;
    const Offset from =
        trimmed_ + static_cast<int64_t>(random_->Below(static_cast<uint64_t>(end_ - trimmed_) + 1));
    VARVE_RETURN_IF_ERROR(CheckReads(live_, from, /*fetches=*/5, live_.Wall()));
    if (random_->OneIn(4)) {
      trimmed_ = trimmed_ + (from - trimmed_) / 4;
      VARVE_RETURN_IF_ERROR(live_.Trim("t", trimmed_).status());
    }
    if (fault == 0) live_.sim.node(victim).Start();
    if (fault == 1) live_.sim.network.Heal();
    if (fault == 2) live_.sim.node(victim).Thaw();
    live_.RunFor(static_cast<Nanos>(random_->Below(2 * kSecond)));
    return live_.AwaitStart();
  }

  void Work() {
    for (int i = 0; i < 30; ++i) {
      Producer& producer = producers_[random_->Below(producers_.size())];
      const uint64_t action = random_->Below(10);
      action == 0 ? EndTransaction(producer) : Write(action < 5 ? &producer : nullptr);
    }
  }

  // A plain record may be appended twice, so a reader may find more than was acknowledged.
  void Write(Producer* producer) {
    TieredRecord record{"t", StrCat(producer != nullptr ? "txn " : "plain ", ++sent_,
                                    std::string(random_->Below(30'000), 'x'))};
    if (producer != nullptr) {
      if (!producer->pair) producer->pair = live_.Open(producer->id).value();
      record.transactional_id = producer->id;
      record.pair = *producer->pair;
      record.sequence = static_cast<int32_t>(producer->offsets.size());
    }
    const absl::StatusOr<ProduceResult> result = live_.Write(record);
    if (!result.ok()) return producer != nullptr ? Decide(*producer, Fate::kAborted) : void();
    written_[result->base_offset] = {
        record.value, producer != nullptr ? Fate::kOpen : Fate::kVisible, live_.Wall()};
    end_ = std::max(end_, result->base_offset + 1);
    if (producer != nullptr) producer->offsets.push_back(result->base_offset);
  }

  void EndTransaction(Producer& producer) {
    if (!producer.pair) return;
    const bool commit = random_->OneIn(2);
    const bool ended = live_.Finish(producer.id, *producer.pair, commit).ok();
    Decide(producer, !commit ? Fate::kAborted : ended ? Fate::kVisible : Fate::kUnknown);
  }

  // The next instance of the producer ends whatever this one has left open.
  void Decide(Producer& producer, Fate fate) {
    for (const Offset offset : std::exchange(producer.offsets, {})) {
      written_[offset].fate = fate;
      written_[offset].decided = live_.Wall();
    }
    producer.pair.reset();
    (void)live_.Open(producer.id);
  }

  // What was committed before `time` must be there; what was not committed must not.
  absl::Status CheckFetch(const FetchResult& result, Offset from, WallTime time) {
    std::map<Offset, std::string> got;
    for (const PlainRecord& record : result.records) {
      got[record.offset] = record.value.value_or("");
      const auto at = written_.find(record.offset);
      const bool right = at == written_.end()
                             ? got[record.offset].starts_with("plain ")
                             : at->second.value == record.value && at->second.fate != Fate::kOpen &&
                                   at->second.fate != Fate::kAborted;
      if (!right)
        return absl::DataLossError(StrCat("offset ", record.offset, " must not be shown"));
    }
    const bool all = result.next_offset == result.bounds.high_watermark;
    for (auto at = written_.lower_bound(from);
         at != written_.end() && (all || at->first < result.next_offset); ++at)
      if (at->second.fate == Fate::kVisible && at->second.decided < time &&
          !got.contains(at->first))
        return absl::DataLossError(StrCat("offset ", at->first, " is missing"));
    return absl::OkStatus();
  }

  // With a negative number of fetches it reads to the end.
  absl::Status CheckReads(TieredCluster& cluster, Offset from, int fetches, WallTime time) {
    for (int waits = 0; fetches-- != 0;) {
      VARVE_ASSIGN_OR_RETURN(const FetchResult result, cluster.Fetch("t", from));
      VARVE_RETURN_IF_ERROR(CheckFetch(result, from, time));
      if (result.next_offset == result.bounds.high_watermark) break;
      if (std::exchange(from, result.next_offset) != result.next_offset) continue;
      if (++waits == 200) return absl::DeadlineExceededError("a transaction stays open");
      cluster.RunFor(50 * kMillisecond);
    }
    return absl::OkStatus();
  }

  absl::Status Audit(TieredCluster& cluster, WallTime time) {
    VARVE_ASSIGN_OR_RETURN(const ListOffsetsResult start, cluster.List("t", StartPosition{}));
    if (start.offset > trimmed_)
      return absl::DataLossError(StrCat("the log starts at ", start.offset));
    return CheckReads(cluster, start.offset, -1, time);
  }

  // The oldest point may expire at any moment, so the store is copied before one is chosen.
  absl::Status AuditPoints() {
    VARVE_RETURN_IF_ERROR(live_.Backup().status());
    const StoredObjects objects = live_.bucket().objects();
    std::vector<WallTime> times;
    for (const auto& [key, bytes] : objects)
      if (const auto point = ParsePointKey(key); point && point->complete)
        times.push_back(point->time);
    for (const WallTime time : {times.front(), times[times.size() / 2], times.back()}) {
      TieredCluster restored(random_->Next(), 1, {.interval = 0}, RestoreOf(time), objects);
      restored.sim.scheduler.SetWall(live_.Wall());
      absl::Status status = restored.AwaitStart();
      if (status.ok() && restored.sim.node(0).broker().catalogue().Find("t"))
        status = Audit(restored, time);
      VARVE_RETURN_IF_ERROR(AddContext(status, StrCat("point ", time)));
    }
    return absl::OkStatus();
  }

  const std::unique_ptr<Random> random_;
  TieredCluster live_;
  std::array<Producer, 2> producers_ = {{{"a"}, {"b"}}};
  std::map<Offset, Written> written_;
  int64_t sent_ = 0;
  Offset trimmed_;
  Offset end_;
};

TEST(TieredStormTest, EveryReadEqualsWhatWasWritten) {
  const char* const seeds = std::getenv("VARVE_SEEDS");  // NOLINT(concurrency-mt-unsafe)
  for (uint64_t seed = 1; seed <= (seeds != nullptr ? std::stoull(seeds) : 2); ++seed)
    ASSERT_EQ(TieredStorm(seed).Run(/*steps=*/12), absl::OkStatus()) << "seed " << seed;
}

#if VARVE_PLANTED_DEFECTS
TEST(TieredStormTest, NoticesEvictionBeforeTheCommit) {
  const WithDefect planted(Defect::kEvictedBeforeArchived);
  absl::Status finding;
  for (uint64_t seed = 1; seed <= 5 && finding.ok(); ++seed)
    finding = TieredStorm(seed).Run(/*steps=*/12);
  EXPECT_EQ(ReasonOf(finding), Reason::DATA_LOSS) << finding;
}
#endif

TEST(TieredRestartTest, APointFollowsWhenAnUploaderReturnsBeforeItCountsAsDead) {
  TieredCluster cluster(1, 3, {.interval = 2 * kSecond});
  ASSERT_TRUE(cluster.AwaitStart().ok());
  ASSERT_TRUE(cluster.CreateTopic("t", {}).ok());
  ASSERT_TRUE(cluster.Backup().ok());
  const size_t victim = cluster.Leader("t");
  ASSERT_TRUE(cluster.Write({"t", "x"}).ok());
  cluster.bucket().faults().delay = 400 * kMillisecond;
  const size_t gets = cluster.bucket().counts().gets;  // An upload first reads the identity.
  ASSERT_TRUE(cluster.sim.scheduler.RunUntil([&] { return cluster.bucket().counts().gets > gets; },
                                             10 * kSecond));
  cluster.sim.node(victim).Crash(/*power_loss=*/true);
  cluster.RunFor(100 * kMillisecond);
  cluster.sim.node(victim).Start();
  ASSERT_TRUE(cluster.AwaitStart().ok());
  cluster.bucket().faults() = {};
  cluster.RunFor(10 * kSecond);
  EXPECT_EQ(cluster.Backup().status(), absl::OkStatus());
}

}  // namespace
}  // namespace varve::server
