// Members that read and commit on three brokers of which one is always in trouble: killed, or cut
// off from the others. Committed offsets never go back, and at the end everybody goes on.
#include <gtest/gtest.h>

#include <cstdlib>

#include "common/base/strings.h"
#include "common/env/random.h"
#include "server/api/group_service.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

constexpr uint32_t kPartitions = 6;
constexpr Nanos kPatience = 3 * kSecond;  // with a broker that does not answer
constexpr Nanos kPause = 20 * kMillisecond;

// What clients know for sure of the group's offsets.
struct Ledger {
  std::map<uint32_t, int64_t> acknowledged;
  std::map<uint32_t, uint64_t> commits;
};

// Asks one broker after the other until one answers for good.
class Client {
 public:
  explicit Client(SimCluster& cluster, Executor& executor)
      : cluster_(cluster), executor_(executor) {}

  template <class Answer, class Request>
  void Ask(void (GroupService::*method)(RequestContext, Request, Reply<Answer>), Request request,
           std::function<void(absl::StatusOr<Answer>)> done) {
    const size_t i = at_ % cluster_.size();
    auto once = std::make_shared<std::function<void(absl::StatusOr<Answer>)>>(
        [this, lives = lives_, method, request, done](absl::StatusOr<Answer> got) {
          if (!*lives) return;
          const bool again = !got.ok() && InfoOf(ReasonOf(got.status())).retryable;
          if (!again) return done(std::move(got));
          ++at_;
          After(kPause, [this, method, request, done] { Ask(method, request, done); });
        });
    const auto answer = [once](absl::StatusOr<Answer> got) {
      if (*once) std::exchange(*once, nullptr)(std::move(got));
    };
    After(kPatience, [answer] { answer(MakeError(Reason::UNAVAILABLE, "no answer")); });
    if (!cluster_.node(i).ready())
      return After(kPause, [answer] { answer(MakeError(Reason::UNAVAILABLE, "it is down")); });
    RequestContext context = cluster_.Context(kPatience);
    (cluster_.node(i).broker().groups().*method)(std::move(context), std::move(request), answer);
  }
  void After(Nanos wait, std::function<void()> task) {
    executor_.RunAt(cluster_.scheduler.Now() + wait, [lives = lives_, task = std::move(task)] {
      if (*lives) task();
    });
  }
  void End() { *lives_ = false; }

 private:
  SimCluster& cluster_;
  Executor& executor_;
  size_t at_ = 0;
  const std::shared_ptr<bool> lives_ = std::make_shared<bool>(true);
};

// Reads its partitions one record after another, from the committed offset on.
class StormMember {
 public:
  StormMember(SimCluster& cluster, Executor& executor, const std::string& name, Ledger& ledger)
      : client_(cluster, executor), ledger_(ledger) {
    beat_.group = "g";
    beat_.member = name;
    beat_.session = 1;
    Beat();
  }
  ~StormMember() { client_.End(); }

 private:
  void Beat() {
    ++beat_.progress;
    beat_.max_wait = kSecond;
    if (beat_.epoch == GroupEpoch{})
      beat_.subscription =
          Subscription{{"orders"}, "", Assignor::kSticky, 6 * kSecond, 60 * kSecond};
    beat_.held = std::vector<TopicPartitions>{TopicPartitions{"orders", {}, {}}};
    for (const uint32_t partition : busy_) beat_.held->front().partitions.emplace_back(partition);
    client_.Ask<HeartbeatReply, HeartbeatRequest>(
        &GroupService::Heartbeat, beat_,
        [this](absl::StatusOr<HeartbeatReply> got) { Take(std::move(got)); });
  }
  void Take(absl::StatusOr<HeartbeatReply> got) {
    if (!got.ok()) {
      EXPECT_EQ(ReasonOf(got.status()), Reason::UNKNOWN_MEMBER) << got.status();
      beat_.epoch = {};
      reads_.clear();
      return client_.After(kPause, [this] { Beat(); });
    }
    beat_.epoch = got->epoch;
    beat_.subscription.reset();
    if (got->assignment) {
      reads_.clear();
      for (const TopicPartitions& topic : *got->assignment)
        for (const PartitionId partition : topic.partitions) reads_.insert(partition.value());
      for (const uint32_t partition : reads_)
        if (busy_.insert(partition).second) Begin(partition);
    }
    Beat();
  }
  // From what every commit that was acknowledged before this question left behind.
  void Begin(uint32_t partition) {
    const int64_t known = ledger_.acknowledged[partition];
    client_.Ask<FetchOffsetsReply, FetchOffsetsRequest>(
        &GroupService::FetchOffsets, {"g", {{"orders", {}, {PartitionId(partition)}}}, {}},
        [this, partition, known](absl::StatusOr<FetchOffsetsReply> got) {
          ASSERT_TRUE(got.ok()) << got.status();
          const auto& committed = got->offsets.at(0).committed;
          const int64_t offset = committed ? committed->offset.value() : 0;
          EXPECT_GE(offset, known) << "a committed offset went back, partition " << partition;
          Process(partition, offset);
        });
  }
  void Process(uint32_t partition, int64_t offset) {
    if (!reads_.contains(partition)) {  // given up with the next heartbeat
      busy_.erase(partition);
      return;
    }
    CommitOffsetsRequest commit;
    commit.group = "g";
    commit.member = beat_.member;
    commit.session = beat_.session;
    commit.epoch = beat_.epoch;
    commit.number = ++commits_;
    commit.offsets.push_back({"orders", {}, PartitionId(partition), Offset(offset + 1), "", 0});
    client_.Ask<CommitOffsetsReply, CommitOffsetsRequest>(
        &GroupService::CommitOffsets, commit,
        [this, partition, offset](const absl::StatusOr<CommitOffsetsReply>& got) {
          const absl::Status status = got.ok() ? got->results.at(0).status : got.status();
          if (!status.ok()) {  // it is another's by now
            reads_.erase(partition);
            busy_.erase(partition);
            return;
          }
          int64_t& acknowledged = ledger_.acknowledged[partition];
          acknowledged = std::max(acknowledged, offset + 1);
          ++ledger_.commits[partition];
          client_.After(50 * kMillisecond,
                        [this, partition, offset] { Process(partition, offset + 1); });
        });
  }

  Client client_;
  Ledger& ledger_;
  HeartbeatRequest beat_;
  std::set<uint32_t> reads_;  // assigned
  std::set<uint32_t> busy_;   // not given up yet
  uint64_t commits_ = 0;
};

void Strike(SimCluster& cluster, Random& random) {
  const size_t victim = random.Below(cluster.size());
  if (random.OneIn(2)) {
    cluster.node(victim).Crash(random.OneIn(2));
    cluster.scheduler.RunFor(static_cast<Nanos>(random.Below(3'000)) * kMillisecond);
    cluster.node(victim).Start();
  } else {
    cluster.Isolate(victim);
    cluster.scheduler.RunFor(static_cast<Nanos>(random.Below(9'000)) * kMillisecond);
    cluster.network.Heal();
  }
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(kSecond);
}

void RunStorm(uint64_t seed) {
  SimCluster cluster(seed, 3);
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(3 * kSecond);
  ASSERT_TRUE(cluster.CreateTopic("orders", kPartitions, 3).ok());
  const auto random = SeededRandom(seed);
  const auto executor = cluster.scheduler.NewExecutor("members");
  Ledger ledger;
  std::vector<std::unique_ptr<StormMember>> members;
  for (int round = 0; round < 8 && !testing::Test::HasFailure(); ++round) {
    if (members.size() > 1 && random->OneIn(3)) {
      members.pop_back();  // without a word
    } else if (members.size() < 4) {
      members.push_back(
          std::make_unique<StormMember>(cluster, *executor, StrCat("m", seed, ".", round), ledger));
    }
    Strike(cluster, *random);
  }
  cluster.scheduler.RunFor(15 * kSecond);  // sessions of those who went end
  const auto before = ledger.commits;
  cluster.scheduler.RunFor(2 * kSecond);
  for (uint32_t p = 0; p < kPartitions; ++p)
    EXPECT_GT(ledger.commits[p], before.contains(p) ? before.at(p) : 0)
        << "nobody reads partition " << p;
}

TEST(GroupStormTest, OffsetsNeverGoBackAndGroupsGoOn) {
  const char* given = std::getenv("VARVE_SEED");
  const uint64_t first = given == nullptr ? 1 : std::strtoull(given, nullptr, 10);
  const uint64_t seeds = std::getenv("VARVE_SLOW") == nullptr ? 2 : 60;
  for (uint64_t seed = first; seed < first + seeds; ++seed) {
    SCOPED_TRACE(StrCat("VARVE_SEED=", seed));
    RunStorm(seed);
    if (testing::Test::HasFailure()) return;
  }
}

}  // namespace
}  // namespace varve::server
