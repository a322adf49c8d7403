// Restore points that were cut under load and faults are restored and audited. VARVE_SEEDS sets the
// number of runs.
#include <gtest/gtest.h>

#include <cstdlib>
#include <set>

#include "tests/server/object_storage/backup/backed_up_cluster.h"
#include "tests/server/queues/service/queue_client.h"

namespace varve::server {
namespace {

constexpr int64_t kTotal = 1'000'000;
constexpr int64_t kAccounts = 4;
constexpr size_t kRelayTopics = 3;

std::string RelayTopic(size_t i) { return StrCat("relay-", i); }
std::string Padded(int64_t number) { return StrCat(number, " ", std::string(4000, 'x')); }

// Three clients whose effects depend on each other across partitions:
//  - a bank moves money between two compacted topics, in transactions with an offset;
//  - a relay writes each number to one topic after another, and then commits a group's offset;
//  - a publisher sends messages that expire into a dead-letter queue.
class Bank {
 public:
  explicit Bank(uint64_t seed)
      : live_(seed, 3, {.interval = 700 * kMillisecond, .pack_bytes = 32 << 10}),
        random_(SeededRandom(seed)) {}

  void Run(int steps) {
    ASSERT_EQ(live_.AwaitStart(), absl::OkStatus());
    for (const char* name : {"debit", "credit"})
      ASSERT_TRUE(live_.CreateTopic(name, {{"cleanup.policy", "compact"}}).ok());
    for (size_t i = 0; i < kRelayTopics; ++i) ASSERT_TRUE(live_.CreateTopic(RelayTopic(i)).ok());
    SimQueueClient(live_.sim, 0).Declare("dead");
    SimQueueClient(live_.sim, 0)
        .Declare("work", {{"x-message-ttl", "100"},
                          {"x-dead-letter-exchange", ""},
                          {"x-dead-letter-routing-key", "dead"}});
    began_ = live_.Wall();
    live_.call_timeout = kSecond;
    AddStoreFaults();
    OpenProducer();
    Relay(0, Offset{});
    for (int step = 0; step < steps; ++step) Step();
    stopped_ = true;
    live_.call_timeout = 30 * kSecond;
    live_.bucket().faults() = {};
    ASSERT_EQ(live_.Backup().status(), absl::OkStatus());
  }

  // Returns what is wrong with the first point that is not sound, or nothing.
  std::string AuditPoints() {
    std::vector<ShownPoint> points = live_.Points();
    std::erase_if(points,
                  [&](const auto& point) { return !point.complete || point.time <= began_; });
    if (points.size() < 3 || transfers_.size() < 20 || confirmed_.empty())
      return "too little happened";
    for (size_t i = 0; i < points.size(); ++i) {
      BackedUpCluster restored(random_->Next(), i == 0 ? 3 : 1, {.interval = 0},
                               RestoreOf(points[i].time), live_.bucket().objects());
      restored.sim.scheduler.SetWall(live_.Wall());
      absl::Status status = restored.AwaitStart();
      if (status.ok()) status = AuditBank(restored, points[i].time);
      if (status.ok()) status = AuditRelay(restored, points[i].time);
      if (status.ok()) status = AuditQueues(restored, points[i].time);
      if (!status.ok()) return StrCat("point ", i, " of ", points.size(), ": ", MessageOf(status));
    }
    return "";
  }

 private:
  using Acknowledged = std::map<int64_t, WallTime>;

  void AddStoreFaults() {
    live_.bucket().faults().fail_one_in = 200;
    live_.bucket().faults().late_put_one_in = 200;
    live_.sim.calls().DelayBackupCalls([this](const BackupPeerRequest& request) {
      stored::BackupCall call;
      const bool upload =
          call.ParseFromString(request.call) && call.kind() == stored::BackupCall::KIND_UPLOAD;
      return static_cast<Nanos>(
          random_->Below(upload && random_->OneIn(4) ? 3 * kSecond : 40 * kMillisecond));
    });
  }

  void Step() {
    const size_t victim = random_->Below(3);
    Publish((victim + 1) % 3);
    const uint64_t fault = random_->Below(5);
    if (fault == 0) live_.sim.node(victim).Crash(/*power_loss=*/true);
    if (fault == 1) live_.sim.Isolate(victim);
    if (fault == 2) live_.sim.node(victim).Freeze();
    live_.sim.scheduler.RunFor(static_cast<Nanos>(random_->Below(3 * kSecond)));
    if (fault == 0) live_.sim.node(victim).Start();
    if (fault == 1) live_.sim.network.Heal();
    if (fault == 2) live_.sim.node(victim).Thaw();
    ASSERT_EQ(live_.AwaitStart(), absl::OkStatus());
  }

  void Publish(size_t node) {
    SimQueueClient client(live_.sim, node);
    for (int i = 0; i < 10; ++i) {
      const int64_t number = ++published_;
      if (client.Publish("", "work", StrCat(number)) != PublishOutcome::Kind::kStored) return;
      confirmed_[number] = live_.Wall();
      live_.sim.scheduler.RunFor(50 * kMillisecond);
    }
  }

  void AfterPause(Task task) {
    live_.timers->RunAt(live_.sim.scheduler.Now() + 40 * kMillisecond, std::move(task));
  }

  // Runs `next` after a success. After anything else, the producer begins anew.
  template <class T, class Call, class Next>
  void InTransaction(Call call, Next next) {
    if (stopped_) return;
    live_.Send<T>(call, [this, next](const absl::StatusOr<T>& answer) {
      answer.ok() ? next(*answer) : OpenProducer();
    });
  }
  void OpenProducer() {
    InTransaction<InitProducerReply>(BackedUpCluster::Init("bank"),
                                     [this](const InitProducerReply& reply) {
                                       Transfer({reply.producer_id, reply.producer_epoch});
                                     });
  }
  void Transfer(ProducerPair pair) {
    const int64_t amount = ++amount_;
    const std::string account = StrCat(amount % kAccounts);
    const auto debit =
        BackedUpCluster::Produce({"debit", Padded(kTotal - amount), account, "bank", pair});
    const auto credit = BackedUpCluster::Produce({"credit", Padded(amount), account, "bank", pair});
    const auto offset =
        BackedUpCluster::Commit("bank", "credit", Offset(amount), OffsetTransaction{"bank", pair});
    const auto end = [this, pair, amount](bool) {
      InTransaction<EndTransactionReply>(
          BackedUpCluster::End("bank", pair), [this, amount](const EndTransactionReply& reply) {
            transfers_[amount] = live_.Wall();
            AfterPause([this, next = reply.next] { Transfer(next); });
          });
    };
    InTransaction<Offset>(debit, [=, this](Offset) {
      InTransaction<Offset>(credit, [=, this](Offset) { InTransaction<bool>(offset, end); });
    });
  }

  void Relay(size_t topic, Offset last) {
    if (stopped_) return;
    if (topic == kRelayTopics) {
      relayed_[relay_++] = live_.Wall();
      return live_.Send<bool>(
          BackedUpCluster::Commit("relay", RelayTopic(topic - 1), last + 1),
          [this](const absl::StatusOr<bool>&) { AfterPause([this] { Relay(0, Offset{}); }); });
    }
    live_.Send<Offset>(BackedUpCluster::Produce({RelayTopic(topic), StrCat(relay_)}),
                       [this, topic](const absl::StatusOr<Offset>& offset) {
                         if (offset.ok()) offsets_[topic][*offset] = relay_;
                         Relay(offset.ok() ? topic + 1 : topic, offset.value_or(Offset{}));
                       });
  }

  static int64_t LastBefore(const Acknowledged& acknowledged, WallTime time) {
    int64_t last = 0;
    for (const auto& [number, when] : acknowledged) last = when < time ? number : last;
    return last;
  }

  absl::Status AuditBank(BackedUpCluster& restored, WallTime time) {
    std::map<std::string, int64_t> debit;
    std::map<std::string, int64_t> credit;
    for (const auto& [topic, balances] :
         {std::pair("debit", &debit), std::pair("credit", &credit)}) {
      VARVE_ASSIGN_OR_RETURN(const ReadRecords records, restored.Read(topic));
      for (const PlainRecord& record : records)
        (*balances)[record.key.value_or("")] = std::stoll(record.value.value_or(""));
    }
    int64_t last = -1;
    for (const auto& [account, balance] : credit) {
      if (debit[account] + balance != kTotal) return absl::DataLossError("a transaction is split");
      last = std::max(last, balance);
    }
    if (debit.size() != credit.size()) return absl::DataLossError("an account is missing");
    for (const auto& [amount, when] : transfers_)
      if (when < time && credit[StrCat(amount % kAccounts)] < amount)
        return absl::DataLossError("a transfer is lost");
    restored.sim.scheduler.RunFor(kSecond);
    VARVE_ASSIGN_OR_RETURN(const Offset offset, restored.CommittedOffset("bank", "credit"));
    return offset == Offset(last) ? absl::OkStatus()
                                  : absl::DataLossError("the bank's offset differs");
  }

  absl::Status AuditRelay(BackedUpCluster& restored, WallTime time) {
    int64_t before = INT64_MAX;
    Offset end;
    for (size_t i = 0; i < kRelayTopics; ++i) {
      VARVE_ASSIGN_OR_RETURN(const ReadRecords records, restored.Read(RelayTopic(i)));
      int64_t highest = 0;
      for (const PlainRecord& record : records) {
        const int64_t number = std::stoll(record.value.value_or(""));
        const auto known = offsets_[i].find(record.offset);
        if (known != offsets_[i].end() && known->second != number)
          return absl::DataLossError("an offset has moved");
        highest = std::max(highest, number);
      }
      if (highest > before) return absl::DataLossError("an effect is there without its cause");
      if (highest < LastBefore(relayed_, time)) return absl::DataLossError("a record is lost");
      before = highest;
      end = Offset(static_cast<int64_t>(records.size()));
    }
    VARVE_ASSIGN_OR_RETURN(const Offset offset,
                           restored.CommittedOffset("relay", RelayTopic(kRelayTopics - 1)));
    return offset <= end ? absl::OkStatus() : absl::DataLossError("a group is ahead of its log");
  }

  absl::Status AuditQueues(BackedUpCluster& restored, WallTime time) {
    std::set<std::string> missing;
    for (const auto& [number, when] : confirmed_)
      if (when < time) missing.insert(StrCat(number));
    SimQueueClient client(restored.sim, 0);
    client.Consume("dead");
    client.Await([&] {
      for (const ChannelDelivery& one : std::exchange(client.seen->deliveries, {}))
        missing.erase(one.message.body());
      return missing.empty();
    });
    return missing.empty() ? absl::OkStatus() : absl::DataLossError("a message is lost");
  }

  BackedUpCluster live_;
  const std::unique_ptr<Random> random_;
  WallTime began_;
  bool stopped_ = false;
  int64_t amount_ = 0;
  int64_t relay_ = 1;
  int64_t published_ = 0;
  Acknowledged transfers_;
  Acknowledged relayed_;
  Acknowledged confirmed_;
  std::map<size_t, std::map<Offset, int64_t>> offsets_;
};

std::string RunBank(uint64_t seed) {
  Bank bank(seed);
  bank.Run(/*steps=*/4);
  return testing::Test::HasFatalFailure() ? "the run failed" : bank.AuditPoints();
}

TEST(BackupBankTest, EveryPointIsOneInstant) {
  const char* const seeds = std::getenv("VARVE_SEEDS");  // NOLINT(concurrency-mt-unsafe)
  for (uint64_t seed = 1; seed <= (seeds != nullptr ? std::stoull(seeds) : 1); ++seed)
    ASSERT_EQ(RunBank(seed), "") << "seed " << seed;
}

#if VARVE_PLANTED_DEFECTS
std::string FindingWith(Defect defect) {
  const WithDefect planted(defect);
  for (uint64_t seed = 1; seed <= 10; ++seed)
    if (const std::string finding = RunBank(seed); finding.starts_with("point"))
      return StrCat("seed ", seed, ", ", finding);
  return "";
}

TEST(BackupBankTest, NoticesACutWithoutTheHold) {
  const std::string finding = FindingWith(Defect::kCutWithoutHold);
  RecordProperty("finding", finding);
  EXPECT_NE(finding, "");
}
#endif

}  // namespace
}  // namespace varve::server
