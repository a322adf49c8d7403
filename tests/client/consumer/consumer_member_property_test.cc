// Members under the broker's own rules of groups, with messages that are lost, late and out of
// order, silence, other coordinators, processes that die and redelivery: nothing is skipped, nobody
// is handed what is another's, and committed offsets never go back.
#include <gtest/gtest.h>

#include <cstdlib>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "client/consumer/consumer_member.h"
#include "common/env/random.h"
#include "tests/server/groups/group_host.h"

namespace varve::client {
namespace {

constexpr Nanos kSessionTimeout = 10 * kSecond;
constexpr uint32_t kPartitions = 5;

server::TopicPartition Theirs(const TopicPartition& partition) {
  return server::At(1, partition.partition);
}
Status Refused(const absl::Status& status) {
  return status.ok() ? Status() : Status({.reason = std::string(InfoOf(ReasonOf(status)).name)});
}

// One process that is a member, and its requests under way.
struct Process {
  std::string name;
  uint64_t session = 0;
  ConsumerMember member{kSessionTimeout};
  uint64_t turns = 0;
  struct Commit {
    CommitQueue::Request request;
    uint64_t epoch = 0;
    uint64_t membership = 0;
  };
  std::optional<Commit> commit;
  std::vector<ConsumerMember::Search> searches;
  bool listening = false;  // the application is told of partitions that were taken
  ConsumerMember::Partitions revoked;
};

class World {
 public:
  explicit World(uint64_t seed) : random_(SeededRandom(seed)) {
    host_.SetTopic(1, kPartitions);
    for (uint32_t i = 0; i < 3; ++i) Start(std::string(1, static_cast<char>('a' + i)));
  }

  void Run() {
    for (int i = 0; i < 1'500 && !::testing::Test::HasFailure(); ++i) Step();
    calm_ = true;
    for (int i = 0; i < 3'000 && !::testing::Test::HasFailure() && !AllCommitted(); ++i) Step();
    EXPECT_TRUE(AllCommitted()) << "the group stands still: " << Where();
  }
  uint64_t delivered() const { return delivered_; }
  uint64_t moved() const { return moved_; }
  uint64_t rewound() const { return rewound_; }

 private:
  uint64_t Below(uint64_t n) { return random_->Below(n); }
  bool Lost() { return !calm_ && Below(6) == 0; }
  void Start(const std::string& name) {
    auto process = std::make_shared<Process>();
    process->name = name;
    process->session = ++sessions_;
    processes_[name] = process;
  }

  void Step() {
    if (calm_) {
      host_.Pass(kMillisecond);
    } else {
      Disturb();
    }
    for (int64_t& end : ends_)
      if (!calm_ && Below(4) == 0) ++end;
    auto at = processes_.begin();
    std::advance(at, Below(processes_.size()));
    const std::shared_ptr<Process> process = at->second;
    switch (Below(5)) {
      case 0:
        return SendBeat(process);
      case 1:
        return SendCommit(*process);
      case 2:
        return Search(*process);
      case 3:
        return Arrive();
      default:
        return Turn(*process);
    }
  }

  void Disturb() {
    switch (Below(60)) {
      case 0:
        return host_.Failover();
      case 1:
        return host_.Pass(static_cast<Nanos>(Below(15)) * kSecond);
      case 2:
        return Start(std::string(1, static_cast<char>('a' + Below(4))));  // the former one is dead
      default:
        return host_.Pass(static_cast<Nanos>(Below(100)) * kMillisecond);
    }
  }

  // --- Heartbeats: the answer arrives at some later step, or never.
  void SendBeat(const std::shared_ptr<Process>& process) {
    if (under_way_.size() > 12) return Arrive();
    const ConsumerMember::Beat beat = process->member.NextBeat(host_.times.now);
    server::MemberHeartbeat wire;
    wire.group = "g";
    wire.member = process->name;
    wire.session = process->session;
    wire.epoch = server::GroupEpoch(beat.epoch);
    wire.progress = ++process->turns;
    wire.held.emplace();
    for (const HeldPartition& held : beat.held) wire.held->insert(Theirs(held.partition));
    if (beat.epoch == 0) {
      wire.subscription.emplace();
      wire.subscription->topics = {"t1"};
      wire.subscription->session_timeout = kSessionTimeout;
      wire.subscription->progress_timeout = 1'000 * kSecond;
    }
    under_way_.push_back([this, process, beat, wire] {
      if (processes_[process->name] != process) return;  // its connections died with it
      const auto answer = host_.core->Heartbeat(host_.times, wire);
      host_.Fold();
      if (Lost()) return;
      under_way_.push_back([this, process, beat, answer] { Hear(*process, beat, answer); });
    });
  }
  void Hear(Process& process, const ConsumerMember::Beat& beat,
            const absl::StatusOr<server::MemberAnswer>& answer) {
    if (answer.ok()) {
      std::optional<std::vector<HeldPartition>> assignment;
      if (answer->assignment) {
        assignment.emplace();
        for (const server::TopicPartition& partition : *answer->assignment)
          assignment->push_back({{"t1", partition.partition.value()}, "id"});
      }
      process.member.OnAnswer(beat, answer->epoch.value(), assignment);
    } else if (ReasonOf(answer.status()) == Reason::UNKNOWN_MEMBER) {
      process.member.OnLost(beat.membership, Refused(answer.status()));
    } else if (ReasonOf(answer.status()) == Reason::MEMBER_FENCED &&
               processes_[process.name].get() == &process) {
      Start(process.name);
    }
  }
  void Arrive() {
    if (under_way_.empty()) return;
    const auto at = under_way_.begin() + static_cast<ptrdiff_t>(Below(under_way_.size()));
    const std::function<void()> message = *at;
    // It may arrive twice.
    if (calm_ || Below(8) != 0) under_way_.erase(at);
    if (!Lost()) message();
  }

  // --- Offsets
  int64_t CommittedOf(const TopicPartition& partition) const {
    const server::Group* group = host_.core->Find("g");
    if (group == nullptr) return -1;
    const auto at = group->offsets.find(Theirs(partition));
    return at == group->offsets.end() ? -1 : at->second.offset.value();
  }
  void Search(Process& process) {
    for (auto& search : process.member.TakeSearches()) process.searches.push_back(search);
    if (process.searches.empty()) return;
    const ConsumerMember::Search search = process.searches.back();
    process.searches.pop_back();
    const int64_t committed = CommittedOf(search.partition);
    // Without an offset it begins at the end of now.
    process.member.OnFound(search, committed >= 0 ? committed : ends_[search.partition.partition],
                           committed >= 0);
  }
  void SendCommit(Process& process) {
    process.member.CommitProcessed();
    if (!process.commit) {
      const auto next = process.member.commits().Next();
      if (!next) return;
      process.commit = {*next, process.member.epoch(), process.member.membership()};
    }
    if (Lost()) return;
    server::OffsetsToCommit commit{"g",
                                   process.name,
                                   process.session,
                                   server::GroupEpoch(process.commit->epoch),
                                   process.commit->request.number,
                                   {}};
    for (const PartitionOffset& offset : process.commit->request.offsets)
      commit.offsets.push_back({Theirs(offset.partition), Offset(offset.offset), "", 0});
    const auto results = host_.core->Commit(host_.times, commit);
    host_.Fold();
    LookAtOffsets();
    if (Lost()) return;  // repeated then
    const Process::Commit answered = *std::exchange(process.commit, std::nullopt);
    if (!results.ok()) {
      if (ReasonOf(results.status()) == Reason::UNKNOWN_MEMBER)
        process.member.OnLost(answered.membership, Refused(results.status()));
      process.member.commits().FailAll(Refused(results.status()));
      return;
    }
    std::vector<Status> statuses;
    for (const absl::Status& status : *results) statuses.push_back(Refused(status));
    process.member.OnCommitted(answered.request.number, statuses);
  }
  void LookAtOffsets() {
    for (uint32_t i = 0; i < kPartitions; ++i) {
      const int64_t now = CommittedOf({"t1", i});
      if (now < 0) continue;
      if (committed_[i] < 0) processed_[i] = now;  // where the group begins
      EXPECT_GE(now, committed_[i]) << "the offset went back";
      EXPECT_LE(now, processed_[i]) << "committed, though nobody has processed it";
      committed_[i] = now;
    }
  }

  // --- The application polls
  void Turn(Process& process) {
    for (const auto& [partition, next] : process_delivered_[process.session])
      processed_[partition] = std::max(processed_[partition], next);
    process_delivered_[process.session].clear();
    process.member.Processed();
    rewound_ += process.member.Rewind();
    if (std::exchange(process.listening, false)) {
      process.member.CommitProcessed();
      process.member.Release(process.revoked);
    }
    const ConsumerMember::News news = process.member.TakeNews();
    moved_ += news.revoked.size();
    process.revoked = news.revoked;
    process.listening = !news.revoked.empty();
    if (!process.member.MayDeliver(host_.times.now)) return;
    for (const auto& [partition, reading] : process.member.Readings()) {
      const int64_t end = ends_[partition.partition];
      if (reading.from >= end || Below(2) == 0) continue;
      Deliver(process, partition, reading.from,
              reading.from + 1 +
                  static_cast<int64_t>(Below(static_cast<uint64_t>(end - reading.from))));
    }
  }
  void Deliver(Process& process, const TopicPartition& partition, int64_t from, int64_t next) {
    const server::Group& group = *host_.core->Find("g");
    const auto holder = group.holders.find(Theirs(partition));
    ASSERT_NE(holder, group.holders.end());
    EXPECT_EQ(holder->second, process.name) << "it is another's";
    EXPECT_EQ(group.members.at(process.name).session, process.session);
    EXPECT_LE(from, processed_[partition.partition]) << "records are skipped";
    process.member.Delivered(partition, next);
    if (!calm_ && Below(10) == 0) process.member.PlanRewind(partition);
    process_delivered_[process.session][partition.partition] = next;
    delivered_ += static_cast<uint64_t>(next - from);
  }

  std::string Where() const {
    std::string out;
    for (uint32_t i = 0; i < kPartitions; ++i) {
      out += "\n  " + std::to_string(i) + ": committed " + std::to_string(committed_[i]) + " of " +
             std::to_string(ends_[i]);
      const server::Group* group = host_.core->Find("g");
      const auto holder = group->holders.find(server::At(1, i));
      out += ", held by " + (holder == group->holders.end() ? "nobody" : holder->second);
      for (const auto& [name, process] : processes_)
        if (process->member.MayCommit({"t1", i})) out += ", known to " + name;
    }
    return out;
  }
  bool AllCommitted() const {
    for (uint32_t i = 0; i < kPartitions; ++i)
      if (committed_[i] != ends_[i]) return false;
    return true;
  }

  const std::unique_ptr<Random> random_;
  server::GroupHost host_;
  std::map<std::string, std::shared_ptr<Process>> processes_;
  std::vector<std::function<void()>> under_way_;
  std::map<uint64_t, std::map<uint32_t, int64_t>> process_delivered_;  // by session
  std::vector<int64_t> ends_ = std::vector<int64_t>(kPartitions, 10);
  std::vector<int64_t> processed_ = std::vector<int64_t>(kPartitions, 0);
  std::vector<int64_t> committed_ = std::vector<int64_t>(kPartitions, -1);
  uint64_t sessions_ = 0;
  uint64_t delivered_ = 0;
  uint64_t moved_ = 0;
  uint64_t rewound_ = 0;
  bool calm_ = false;
};

TEST(ConsumerMemberProperty, NothingIsSkippedNorReadByTwo) {
  const char* given = std::getenv("VARVE_SEED");
  const uint64_t first = given == nullptr ? 1 : std::strtoull(given, nullptr, 10);
  uint64_t delivered = 0;
  uint64_t moved = 0;
  uint64_t rewound = 0;
  for (uint64_t seed = first; seed < first + 200; ++seed) {
    SCOPED_TRACE("VARVE_SEED=" + std::to_string(seed));
    World world(seed);
    world.Run();
    delivered += world.delivered();
    moved += world.moved();
    rewound += world.rewound();
    if (::testing::Test::HasFailure()) return;
  }
  EXPECT_GT(delivered, 10'000u);
  EXPECT_GT(moved, 100u) << "the worlds were quiet";
  EXPECT_GT(rewound, 100u);
}

}  // namespace
}  // namespace varve::client
