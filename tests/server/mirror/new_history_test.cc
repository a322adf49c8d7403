// The same clients keep running across every kind of new history, on simulated brokers.
#include "server/cluster/new_history.h"

#include <gmock/gmock.h>

#include <set>

#include "common/base/error_detail.h"
#include "server/api/rpc_table.h"
#include "server/controller/survivor_wait.h"
#include "storage/tools/accept_loss.h"
#include "tests/server/mirror/mirror_fixture.h"
#include "tests/server/object_storage/backup/backed_up_cluster.h"

namespace varve::server::mirror::new_history_test {

using testing::Contains;
using testing::HasSubstr;

constexpr WallTime kToday(1'800'000'000'000);

// Repeats a call at one broker after another until the answer is final.
template <class Answer, class Call>
absl::StatusOr<Answer> AskAny(SimCluster& cluster, Call call) {
  const auto answer = std::make_shared<std::optional<absl::StatusOr<Answer>>>(
      MakeError(Reason::UNAVAILABLE, "no broker runs"));
  for (size_t attempt = 0; attempt < 600; ++attempt) {
    SimNode& node = cluster.node(attempt % cluster.size());
    if (!node.ready()) continue;
    answer->reset();
    call(node.broker(), cluster.Context(), [answer](absl::StatusOr<Answer> got) { *answer = got; });
    cluster.scheduler.RunUntil([&] { return answer->has_value(); });
    if ((*answer)->ok() || !InfoOf(ReasonOf((*answer)->status())).retryable) break;
    cluster.scheduler.RunFor(50 * kMillisecond);
  }
  return **answer;
}

// The same for a request about one partition, whose result has a status of its own.
template <class Answer, class Request, class Make>
auto AskLeader(SimCluster& cluster,
               void (BrokerService::*method)(RequestContext, Request, Reply<Answer>), Make make) {
  using Result = typename decltype(Answer::results)::value_type;
  return AskAny<Result>(cluster, [&](Broker& broker, const RequestContext& context, auto reply) {
    (broker.service().*method)(context, make(), [reply](const absl::StatusOr<Answer>& got) {
      const absl::Status status = got.ok() ? got->results.front().status : got.status();
      status.ok() ? reply(got->results.front()) : reply(status);
    });
  });
}

struct Producer {
  std::string transactional_id;
  ProducerPair pair;
  bool kafka = true;
  int32_t sequence = 0;
};

Producer NewProducer(SimCluster& cluster, const std::string& id = "") {
  const auto reply = AskAny<InitProducerReply>(cluster, BackedUpCluster::Init(id)).value();
  return {id, {reply.producer_id, reply.producer_epoch}};
}

absl::StatusOr<ProduceResult> Send(SimCluster& cluster, Producer& from, const std::string& value) {
  const int32_t sequence = from.sequence++;
  return AskLeader(cluster, &BrokerService::Produce, [&] {
    ProduceRequest request = SentRecord{"t", value, {}, from.transactional_id, from.pair}.Request();
    request.items.front().first_sequence = sequence;
    request.items.front().options.any_first_sequence = from.kafka;
    return request;
  });
}

absl::StatusOr<FetchResult> ReadFrom(SimCluster& cluster, Offset offset, Term epoch = {}) {
  return AskLeader(cluster, &BrokerService::Fetch, [&] {
    FetchRequest request{.partitions = {{"t", PartitionId(0), offset, 0, epoch}}};
    request.plain_records = true;
    request.isolation = Isolation::kReadUncommitted;
    return request;
  });
}

std::vector<std::string> ValuesFrom(SimCluster& cluster, Offset offset) {
  std::vector<std::string> values;
  for (;;) {
    const FetchResult read = ReadFrom(cluster, offset).value();
    for (const PlainRecord& record : read.records) values.push_back(*record.value);
    if (std::exchange(offset, read.next_offset) == read.next_offset) return values;
  }
}

// What a Kafka consumer asks when it validates its position.
Offset EndOfEpoch(SimCluster& cluster, Term epoch) {
  const auto ask = [&] {
    return ListOffsetsRequest{{{"t", PartitionId(0), StartPosition{}, EpochEndQuery{epoch}}}};
  };
  return AskLeader(cluster, &BrokerService::ListOffsets, ask).value().match.value().offset;
}

// A way to lose the end of topic "t", and to go on without it.
class Disaster {
 public:
  virtual ~Disaster() = default;
  // The cluster that the clients reach.
  virtual SimCluster& cluster() = 0;
  // What the cluster takes from now on will be lost.
  virtual void Cut() = 0;
  virtual void BeginNewHistory(int64_t gap) = 0;

  bool keeps_records = true;
  bool fences_transactions = false;
  bool records_first_term = true;
};

class Restore : public Disaster {
 public:
  explicit Restore(bool whole_cluster) {
    fences_transactions = whole_cluster;
    first_.sim.scheduler.SetWall(kToday);
    EXPECT_EQ(first_.AwaitStart(), absl::OkStatus());
    EXPECT_EQ(first_.CreateTopic("t"), absl::OkStatus());
  }
  SimCluster& cluster() override { return second_ ? second_->sim : first_.sim; }
  void Cut() override { point_ = first_.Backup().value().time; }
  void BeginNewHistory(int64_t gap) override {
    if (fences_transactions) {
      RestoreOptions options;
      options.offset_gap = gap;
      second_.emplace(2, 1, BackupSettings{.interval = 0}, options, first_.bucket().objects());
      second_->sim.scheduler.SetWall(first_.Wall());
      ASSERT_EQ(second_->AwaitStart(), absl::OkStatus());
      return;
    }
    ASSERT_TRUE(first_.sim.Ask(0, kDeleteTopicCall, kDeletionOf("t")).ok());
    const auto restored = first_.Await<ShownPoint>(
        RestoreTopicCall({.topic = "t", .time = point_, .offset_gap = gap}));
    EXPECT_THAT(restored.value().warnings, Contains(HasSubstr("partition 0 ends at offset 5;")));
    EXPECT_THAT(restored->warnings, Contains(HasSubstr(gap == 0 ? "--offset-gap" : "Spark")));
  }

 private:
  BackedUpCluster first_{1, 1, {.interval = 0}};
  std::optional<BackedUpCluster> second_;
  WallTime point_;
};

class Promotion : public Disaster {
 public:
  explicit Promotion(uint32_t replicas) {
    fences_transactions = true;
    EXPECT_TRUE(both_.source.CreateTopic("t", 1, 1).ok());
    auto request = api::CreateMirrorRequest();
    request.mutable_spec()->set_name("m");
    request.mutable_spec()->set_topics("t");
    request.mutable_spec()->set_replicas(replicas);
    request.mutable_spec()->add_servers(SimNode::KafkaAddress(NodeId(1)));
    EXPECT_EQ(both_.Call<api::CheckMirrorReply>(Rpc::kCreateMirror, request).status(),
              absl::OkStatus());
    EXPECT_TRUE(both_.AwaitCopy("t"));
    // The standby has issued ids of its own, and its epochs are not those of the source.
    NewProducer(both_.copy);
    SimNode& leader = both_.copy.node(both_.copy.LeaderOf("t", 0).value());
    leader.Crash();
    both_.Pass(5 * kSecond);
    leader.Start();
    both_.Pass(5 * kSecond);
  }
  SimCluster& cluster() override { return promoted_ ? both_.copy : both_.source; }
  void Cut() override {
    ASSERT_TRUE(both_.AwaitCopy("t"));
    both_.Pause();
  }
  void BeginNewHistory(int64_t gap) override {
    both_.source.node(0).Crash();
    promoted_ = true;
    auto request = Mirrored::Named<api::PromoteMirrorRequest>();
    request.set_force(true);
    request.set_offset_gap(gap);
    ASSERT_TRUE(both_.RunUntil([&] {
      const auto reply = both_.Call<api::PromoteMirrorReply>(Rpc::kPromoteMirror, request);
      return reply.ok() && reply->waiting_for().empty();
    }));
  }

 private:
  Mirrored both_{1, 1, 3};
  bool promoted_ = false;
};

void AcceptLossOfPartition(SimCluster& cluster) {
  auto request = MoveRequestOf("t", PartitionId(0));
  request.set_accept_loss(true);
  for (int i = 0; i < 30; ++i) {
    cluster.scheduler.RunFor(kSecond);
    const auto controller = cluster.Controller();
    if (controller && cluster.Ask(*controller, kMovePartitionCall, request).ok()) return;
  }
  FAIL() << "the partition was not recovered";
}

// `varved recover` on the last of three brokers, which has missed the end of the metadata too.
class LostMajority : public Disaster {
 public:
  explicit LostMajority(storage::LossScope scope) : scope_(scope) {
    records_first_term = false;
    cluster_.scheduler.SetWall(kToday);
    EXPECT_TRUE(cluster_.AwaitReady() && cluster_.CreateTopic("t", 1, 3).ok());
  }
  SimCluster& cluster() override { return cluster_; }
  void Cut() override {
    cluster_.scheduler.RunFor(2 * kSecond);
    cluster_.node(2).Stop();
  }
  void BeginNewHistory(int64_t /*gap*/) override {
    cluster_.node(0).Crash();
    cluster_.node(1).Crash();
    SimNode& survivor = cluster_.node(2);
    const auto report = storage::ExamineLoss(survivor.disk(), "data", scope_);
    ASSERT_EQ(storage::AcceptLoss(survivor.disk(), "data", report.value(), 1 << 20),
              absl::OkStatus());
    survivor.LoseFolds();
    survivor.Start();
    ASSERT_TRUE(cluster_.AwaitReady());
    cluster_.scheduler.RunFor(kSurvivorPatience);
  }

 private:
  SimCluster cluster_{3, 3};
  const storage::LossScope scope_;
};

// The only replica of a promoted topic is lost, so no log shows how high its epochs were.
class LostReplica : public Disaster {
 public:
  explicit LostReplica(bool unclean_election) : unclean_election_(unclean_election) {
    keeps_records = false;
    promotion_.BeginNewHistory(0);
    if (!unclean_election) return;
    const auto request = AlterationOf("t", {{"unclean.leader.election.enable", "true"}});
    EXPECT_TRUE(cluster().Ask(cluster().Controller().value(), kAlterTopicCall, request).ok());
  }
  SimCluster& cluster() final { return promotion_.cluster(); }
  void Cut() override {}
  void BeginNewHistory(int64_t /*gap*/) override {
    SimNode& node = cluster().node(cluster().LeaderOf("t", 0).value());
    node.Crash();
    node.Wipe();
    node.Start();
    ASSERT_TRUE(cluster().AwaitReady());
    if (!unclean_election_) AcceptLossOfPartition(cluster());
  }

 private:
  Promotion promotion_{/*replicas=*/1};
  const bool unclean_election_;
};

struct Kind {
  const char* name;
  std::function<std::unique_ptr<Disaster>()> make;
  int64_t gap = 0;
};
void PrintTo(const Kind& kind, std::ostream* out) { *out << kind.name; }

template <class T, class... Arguments>
auto Make(Arguments... arguments) {
  return [=]() -> std::unique_ptr<Disaster> { return std::make_unique<T>(arguments...); };
}

class NewHistoryTest : public testing::TestWithParam<Kind> {
 protected:
  SimCluster& cluster() { return disaster_->cluster(); }
  void RunFormerHistory() {
    producers_ = {NewProducer(cluster())};
    for (int i = 0; i < 5; ++i) kept_epoch_ = Send(cluster(), producers_[0], "kept")->leader_epoch;
    disaster_->Cut();
    for (size_t i = 0; i < cluster().size(); ++i) {
      if (!cluster().node(i).ready()) continue;
      const auto given =
          AskAny<InitProducerReply>(cluster(), [&](Broker&, auto context, auto reply) {
            BackedUpCluster::Init("")(cluster().node(i).broker(), context, reply);
          });
      producers_.push_back({"", {given.value().producer_id, given->producer_epoch}});
    }
    producers_.push_back(NewProducer(cluster()));
    producers_.back().kafka = false;
    producers_.push_back(NewProducer(cluster(), "shop"));
    for (Producer& producer : producers_) {
      const ProduceResult lost = Send(cluster(), producer, "lost").value();
      position_ = lost.base_offset + 1;
      lost_epoch_ = lost.leader_epoch;
    }
  }
  // The new records take the offsets of the lost ones, unless there is a gap.
  void ExpectNewProducersDiffer() {
    for (int i = 0; i < 5; ++i) {
      Producer fresh = NewProducer(cluster());
      for (const Producer& former : producers_)
        EXPECT_NE(fresh.pair.producer, former.pair.producer);
      for (int j = 0; j < 3; ++j) {
        const ProduceResult result = Send(cluster(), fresh, "new").value();
        EXPECT_FALSE(result.duplicate);
        EXPECT_GT(result.leader_epoch, lost_epoch_);
      }
    }
  }
  void ExpectConsumersLearnOfTheLoss() {
    const Offset kept(disaster_->keeps_records ? 5 : 0);
    const absl::Status ahead = ReadFrom(cluster(), position_, lost_epoch_).status();
    EXPECT_EQ(ReasonOf(ahead), Reason::LOG_DIVERGED);
    EXPECT_THAT(MessageOf(ahead), HasSubstr(StrCat("from offset ", kept, " on")));
    EXPECT_EQ(EndOfEpoch(cluster(), lost_epoch_), kept);
    if (!disaster_->keeps_records) return;
    EXPECT_EQ(ReadFrom(cluster(), Offset(4), kept_epoch_).value().records.at(0).offset, Offset(4));
    EXPECT_EQ(EndOfEpoch(cluster(), kept_epoch_), kept);
  }
  // A client may commit its former position late, and librdkafka does not validate it.
  void ExpectAGroupSkipsNoNewRecord() {
    const auto resumes_at = [&](Offset offset, Term epoch) {
      KafkaCommitRequest commit{.group = "late"};
      commit.offsets.push_back(
          {"t", {}, PartitionId(0), offset, "", static_cast<uint32_t>(epoch.value())});
      EXPECT_TRUE(AskAny<CommitOffsetsReply>(cluster(), [&](Broker& at, auto context, auto reply) {
                    at.kafka_groups().CommitOffsets(context, commit, reply);
                  }).ok());
      const auto fetch = [](Broker& at, auto context, auto reply) {
        at.kafka_groups().FetchOffsets(context, {"late"}, reply);
      };
      return AskAny<FetchOffsetsReply>(cluster(), fetch).value().offsets.at(0).committed->offset;
    };
    EXPECT_EQ(resumes_at(position_, lost_epoch_), Offset(disaster_->keeps_records ? 5 : 0));
    EXPECT_EQ(resumes_at(Offset(3), kept_epoch_), Offset(disaster_->keeps_records ? 3 : 0));
    EXPECT_EQ(resumes_at(position_, Term{}), position_);
  }
  void ExpectNoWriteIsDropped() {
    for (Producer& producer : producers_) {
      const std::string value = StrCat("again ", producer.pair.producer);
      const absl::Status sent = Send(cluster(), producer, value).status();
      if (sent.ok()) {
        EXPECT_THAT(ValuesFrom(cluster(), Offset(0)), Contains(value));
      } else {
        EXPECT_THAT(ReasonOf(sent),
                    testing::AnyOf(Reason::PRODUCER_STATE_LOST, Reason::OUT_OF_ORDER_SEQUENCE,
                                   Reason::PRODUCER_FENCED, Reason::UNKNOWN_TRANSACTION))
            << sent;
      }
    }
    if (!disaster_->fences_transactions) return;
    const auto commit = BackedUpCluster::End("shop", producers_.back().pair);
    EXPECT_THAT(ReasonOf(AskAny<EndTransactionReply>(cluster(), commit).status()),
                testing::AnyOf(Reason::PRODUCER_FENCED, Reason::UNKNOWN_TRANSACTION));
  }

  const std::unique_ptr<Disaster> disaster_ = GetParam().make();
  std::vector<Producer> producers_;
  Offset position_;
  Term kept_epoch_;
  Term lost_epoch_;
};

INSTANTIATE_TEST_SUITE_P(
    Kinds, NewHistoryTest,
    testing::Values(Kind{"ClusterRestore", Make<Restore>(true)},
                    Kind{"ClusterRestoreWithGap", Make<Restore>(true), 100},
                    Kind{"TopicRestore", Make<Restore>(false)},
                    Kind{"TopicRestoreWithGap", Make<Restore>(false), kRandomOffsetGap},
                    Kind{"Promotion", Make<Promotion>(3u)},
                    Kind{"PromotionWithGap", Make<Promotion>(3u), 100},
                    Kind{"PromotionWithRandomGap", Make<Promotion>(1u), kRandomOffsetGap},
                    Kind{"OnlySurvivor", Make<LostMajority>(storage::LossScope::kOnlySurvivor)},
                    Kind{"PartitionRecovery", Make<LostReplica>(false)},
                    Kind{"UncleanElection", Make<LostReplica>(true)}),
    testing::PrintToStringParamName());

TEST_P(NewHistoryTest, ClientsThatKeepRunningGoOnOrGetAnError) {
  ASSERT_NO_FATAL_FAILURE(RunFormerHistory());
  ASSERT_NO_FATAL_FAILURE(disaster_->BeginNewHistory(GetParam().gap));
  cluster().scheduler.RunFor(10 * kSecond);
  // This consumer has no leader epoch, and comes before the first producer.
  EXPECT_EQ(ReasonOf(ReadFrom(cluster(), position_).status()) == Reason::LOG_DIVERGED,
            GetParam().gap == 0);
  ExpectNewProducersDiffer();
  if (GetParam().gap != 0) {
    EXPECT_EQ(ValuesFrom(cluster(), position_).size(), 15u);
  }
  ExpectConsumersLearnOfTheLoss();
  if (disaster_->records_first_term) ExpectAGroupSkipsNoNewRecord();
  ExpectNoWriteIsDropped();
}

TEST_F(MirrorTest, TheEpochsOfTheCopyAreNotComparedWithThoseOfTheSource) {
  RestartCopy();
  Write("t", 5);
  ASSERT_TRUE(AwaitCopy("t"));
  for (const bool promoted : {false, true}) {
    if (promoted) Promote();
    for (const Term epoch : {Term(1), Term(7), Term(50'000)}) {
      EXPECT_EQ(ReadFrom(copy, Offset(9), epoch).value().records.size(), 1u);
      EXPECT_EQ(EndOfEpoch(copy, epoch), Offset(10));
    }
  }
}

TEST_F(MirrorTest, APromotionRefusesAnImpossibleGap) {
  auto request = Named<api::PromoteMirrorRequest>();
  for (const int64_t gap : {int64_t{-2}, kMaxRestoreOffsetGap + 1}) {
    request.set_offset_gap(gap);
    EXPECT_EQ(ReasonOf(Call<api::PromoteMirrorReply>(Rpc::kPromoteMirror, request).status()),
              Reason::INVALID_REQUEST);
  }
  EXPECT_TRUE(CopyOf("t")->mirrored);
}

TEST(ProducerIdRangeTest, LiesAboveKafkasIdsAndThoseIssuedAndDoesNotOverflow) {
  for (const uint64_t random : {uint64_t{0}, UINT64_MAX}) {
    const int64_t first = FirstProducerIdAfter(5'000, random);
    EXPECT_GE(first, int64_t{1} << 44);
    EXPECT_LT(first, int64_t{1} << 53);
    EXPECT_GE(FirstProducerIdAfter(first, random), first + (int64_t{1} << 34));
    EXPECT_EQ(FirstProducerIdAfter(INT64_MAX - 5, random), INT64_MAX - 5);
  }
}

}  // namespace varve::server::mirror::new_history_test
