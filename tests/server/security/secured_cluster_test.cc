// Security in whole brokers: replication, the services' checks, open streams and quotas.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/record/record_batch_builder.h"
#include "server/api/kafka_group_service.h"
#include "server/cluster/readiness.h"
#include "tests/server/security/security_fixture.h"
#include "tests/support/server/group_calls.h"
#include "tests/support/server/sim_cluster.h"
#include "varve/v1/transaction.pb.h"

namespace varve::server {
namespace {

// Records what a produce or subscribe session tells its listener.
struct StreamRecorder final : ProduceEvents, SubscribeEvents {
  void OnOpened(uint32_t, absl::StatusOr<ProduceEvents::Opened>) override {}
  void OnAck(uint64_t, const ProduceResult& result) override {
    acks.push_back(ReasonOf(result.status));
  }
  void OnCredit(SessionCredit more) override { credit += more.bytes; }
  void OnMoved(const std::string&) override {}
  void OnOpened(uint32_t, uint64_t, const SubscribeEvents::Opened&) override {}
  void OnData(uint32_t, uint64_t, Data data) override { records += data.records; }
  void OnProgress(uint32_t, uint64_t, const ReadPoint&, const LogBounds&) override {}
  void OnRefused(Request, uint32_t, uint64_t, absl::Status) override {}
  void OnEnd(uint32_t, uint64_t, const ReadPoint&, absl::Status why) override {
    ended = ReasonOf(why);
  }

  std::vector<Reason> acks;
  int64_t credit = 0;
  uint32_t records = 0;
  std::optional<Reason> ended;
};

class SecuredClusterTest : public testing::Test {
 protected:
  static constexpr Resource::Kind kTopic = Resource::Kind::kTopic;

  void Start(size_t nodes) {
    SimNodeOptions options;
    options.security = {AuthenticationMode::kRequired, "admin-secret",
                        [this](const AuditEvent& event) {
                          audit_ += StrCat(event.user, " ", event.action, " ", event.detail, "\n");
                        }};
    cluster_ = std::make_unique<SimCluster>(7, nodes, options);
    ASSERT_TRUE(cluster_->AwaitReady());
  }
  // One broker, the topics "mine" and "other", and the user ann, who may use "mine".
  void StartWithAnn() {
    Start(1);
    admin_ = LogIn("admin", "admin-secret").value();
    for (const char* name : {"mine", "other"})
      ASSERT_TRUE(Ask(admin_, kCreateTopicCall, CreationOf(name)).ok());
    ASSERT_TRUE(Ask(admin_, kCreateUserCall, UserCreationOf({"ann", "ann-secret"})).ok());
    Allow({AclFor("ann", Operation::kAll, kTopic, "mine")});
    ann_ = LogIn("ann", "ann-secret").value();
  }
  void Allow(std::vector<Acl> acls) {
    ASSERT_TRUE(Ask(admin_, &SecurityService::CreateAcls, {std::move(acls)}).ok());
  }

  Services services() { return cluster_->node(at_).broker().services(); }
  BrokerService& Of(BrokerService*) { return services().broker; }
  GroupService& Of(GroupService*) { return services().groups; }
  KafkaGroupService& Of(KafkaGroupService*) { return services().groups.kafka(); }
  TransactionService& Of(TransactionService*) { return services().transactions; }
  SecurityService& Of(SecurityService*) { return *services().security_service; }

  RequestContext As(const Identity& identity) {
    RequestContext context = cluster_->Context(30 * kSecond);
    context.identity = identity;
    context.origin = {.address = "10.0.0.1", .tls = tls_};
    return context;
  }
  template <class Service, class Request, class Answer>
  absl::StatusOr<Answer> Ask(const Identity& who,
                             void (Service::*method)(RequestContext, Request, Reply<Answer>),
                             std::type_identity_t<Request> request) {
    std::optional<absl::StatusOr<Answer>> answer;
    (Of(static_cast<Service*>(nullptr)).*method)(
        As(who), std::move(request), [&](absl::StatusOr<Answer> got) { answer = std::move(got); });
    EXPECT_TRUE(Until([&] { return answer.has_value(); }));
    return std::move(answer).value();
  }
  // The kind of resource for which ann is refused.
  template <class Service, class Request, class Answer>
  std::string_view Denied(void (Service::*method)(RequestContext, Request, Reply<Answer>),
                          std::type_identity_t<Request> request) {
    const auto kind = DeniedKind(Ask(ann_, method, std::move(request)).status());
    return kind ? NameOf(*kind) : "not denied";
  }
  absl::StatusOr<Identity> LogIn(const std::string& user, const std::string& password) {
    std::optional<absl::StatusOr<Identity>> answer;
    services().security->authenticator().CheckPassword(
        As({}), {user, password}, [&](absl::StatusOr<Identity> got) { answer = std::move(got); });
    EXPECT_TRUE(Until([&] { return answer.has_value(); }));
    return std::move(answer).value();
  }
  bool Until(absl::AnyInvocable<bool()> done) {
    return cluster_->scheduler.RunUntil(std::move(done), 60 * kSecond);
  }
  static FrameBuffer BatchOfBytes(size_t bytes) {
    RecordBatchBuilder builder;
    EXPECT_TRUE(
        builder.Add(WallTime(1'700'000'000'000), std::nullopt, std::string(bytes, 'x')).ok());
    return FrameBuffer::Copy(builder.Build().value());
  }
  absl::Status Produce(const Identity& who, size_t bytes) {
    ProduceRequest request{.topic = "mine"};
    request.items.push_back({PartitionId(0), BatchOfBytes(bytes)});
    const auto reply = Ask(who, &BrokerService::Produce, std::move(request));
    return reply.ok() ? reply->results[0].status : reply.status();
  }
  std::unique_ptr<SubscribeSession> Subscribe(StreamRecorder& events) {
    auto session =
        services().broker.OpenSubscribe(As(ann_), {.max_message_bytes = 1}, events).value();
    session->AddCredit({1 << 30, 1 << 30});
    session->Add({1, "mine", PartitionId(0), Offset(0)});
    return session;
  }

  std::string audit_;
  std::unique_ptr<SimCluster> cluster_;
  size_t at_ = 0;  // the node that is asked
  bool tls_ = true;
  Identity admin_, ann_;
};

TEST_F(SecuredClusterTest, AnyBrokerTakesAChangeAndAllApplyIt) {
  Start(3);
  at_ = (cluster_->Controller().value() + 1) % 3;
  admin_ = LogIn("admin", "admin-secret").value();
  ASSERT_TRUE(Ask(admin_, kCreateUserCall, UserCreationOf({"ann", "ann-secret"})).ok());
  ann_ = LogIn("ann", "ann-secret").value();
  EXPECT_TRUE(
      Ask(ann_, kAlterUserCall, UserAlterationOf({.name = "ann", .add_password = "new-secret"}))
          .ok());
  EXPECT_EQ(Denied(kAlterUserCall, UserAlterationOf({.name = "ann", .super_user = true})),
            "cluster");
  EXPECT_EQ(Denied(kAlterUserCall, UserAlterationOf({.name = "admin", .set_password = "x"})),
            "cluster");
  tls_ = false;
  EXPECT_EQ(ReasonOf(Ask(admin_, kCreateUserCall, UserCreationOf({"bob", "bob-secret"})).status()),
            Reason::TLS_REQUIRED);
  tls_ = true;

  cluster_->node(at_).Crash();
  cluster_->node(at_).LoseFolds();
  cluster_->node(at_).Start();
  ASSERT_TRUE(cluster_->AwaitReady());
  EXPECT_TRUE(LogIn("ann", "new-secret").ok());
  ASSERT_TRUE(Ask(admin_, kDeleteUserCall, UserDeletionOf("ann")).ok());
  cluster_->scheduler.RunFor(kSecond);
  for (at_ = 0; at_ < 3; ++at_)
    EXPECT_EQ(ReasonOf(Ask(ann_, kWhoAmICall, {}).status()), Reason::UNAUTHENTICATED);
  EXPECT_THAT(audit_, testing::HasSubstr("admin DeleteUser OK: user \"ann\"\n"));
  EXPECT_THAT(audit_, testing::Not(testing::HasSubstr("-secret")));
}

TEST_F(SecuredClusterTest, ARequestNeedsARightOnEachResourceThatItNames) {
  StartWithAnn();
  Allow({AclFor("ann", Operation::kRead, Resource::Kind::kGroup, "g"),
         AclFor("ann", Operation::kWrite, Resource::Kind::kTransactionalId, "id")});
  const std::vector<TopicPartitions> other = {{"other", std::nullopt, {PartitionId(0)}}};
  const std::vector<CommitOffsetsRequest::Item> offsets = {{.topic = "mine"}, {.topic = "other"}};
  EXPECT_EQ(Denied(&BrokerService::Produce, {.topic = "mine", .transactional_id = "x"}),
            "transactional_id");
  EXPECT_EQ(Denied(&BrokerService::Fetch, {.partitions = {{.topic = "mine"}, {.topic = "other"}}}),
            "topic");
  EXPECT_EQ(Denied(kGetTopicCall, kLookUpOf("absent")), "topic");
  EXPECT_EQ(Denied(&BrokerService::CallController, EnsureTopicCall("new")), "topic");
  EXPECT_TRUE(Ask(ann_, &BrokerService::CallController, EnsureTopicCall("@groups")).ok());
  EXPECT_EQ(ReasonOf(Ask({}, &BrokerService::CallController, EnsureTopicCall("@groups")).status()),
            Reason::UNAUTHENTICATED);
  EXPECT_EQ(Denied(kDescribePartitionsCall, ReplicaLookUpOf({.metadata = true})), "cluster");
  EXPECT_EQ(Denied(&GroupService::CommitOffsets, {.group = "g", .offsets = offsets}), "topic");
  EXPECT_EQ(Denied(&KafkaGroupService::CommitOffsets, {.group = "g", .offsets = offsets}), "topic");
  EXPECT_EQ(Denied(&KafkaGroupService::FetchOffsets, {.group = "g", .topics = other}), "topic");
  EXPECT_EQ(Denied(&KafkaGroupService::DeleteOffsets, {.group = "g"}), "group");
  EXPECT_EQ(Denied(&KafkaGroupService::ConsumerHeartbeat,
                   {.group = "g", .topics = std::set<std::string>{"other"}}),
            "topic");
  EXPECT_EQ(Denied(&TransactionService::AddToTransaction, {.id = "id", .topics = other}), "topic");
  EXPECT_EQ(Denied(&TransactionService::AddToTransaction, {.id = "id", .group = "h"}), "group");
  EXPECT_EQ(Denied(&TransactionService::AbortInPartition, {.topic = "mine"}), "cluster");
}

TEST_F(SecuredClusterTest, OnlyChangesThatTookEffectAreAudited) {
  StartWithAnn();
  auto dry_run = CreationOf("new");
  dry_run.set_validate_only(true);
  audit_.clear();
  EXPECT_FALSE(Ask(ann_, kCreateTopicCall, CreationOf("mine")).ok());
  EXPECT_TRUE(Ask(admin_, kCreateTopicCall, dry_run).ok());
  EXPECT_TRUE(Ask(ann_, kDeleteTopicCall, kDeletionOf("mine")).ok());
  EXPECT_EQ(audit_, "ann DeleteTopic OK: topic \"mine\"\n");
}

TEST_F(SecuredClusterTest, ListingsShowOnlyWhatTheCallerMayDescribe) {
  StartWithAnn();
  Allow({AclFor("ann", Operation::kRead, Resource::Kind::kGroup, "g")});
  for (const char* group : {"a", "g"})
    ASSERT_TRUE(Ask(admin_, &GroupService::CommitOffsets,
                    {.group = group, .offsets = {{.topic = "mine"}, {.topic = "other"}}})
                    .ok());
  ASSERT_TRUE(Ask(admin_, &BrokerService::InitProducer, {.transactional_id = "id"}).ok());
  v1::ListTopicsRequest one_topic;
  one_topic.set_page_size(1);
  const auto topics = Ask(ann_, kListTopicsCall, one_topic).value();
  ASSERT_EQ(topics.topics_size(), 1);
  EXPECT_EQ(topics.next_page_token(), "");
  const auto groups = Ask(ann_, &GroupService::ListGroups, GroupPageOf(1)).value();
  ASSERT_EQ(groups.groups.size(), 1u);
  EXPECT_EQ(groups.groups[0].group, "g");
  EXPECT_EQ(Ask(ann_, &GroupService::FetchOffsets, {.group = "g"})->offsets.size(), 1u);
  EXPECT_EQ(Ask(ann_, &KafkaGroupService::FetchOffsets, {.group = "g"})->offsets.size(), 1u);
  EXPECT_EQ(Ask(ann_, &GroupService::DescribeGroup, {.group = "g"})->partitions.size(), 1u);
  EXPECT_EQ(Ask(admin_, &TransactionService::ListTransactions, {})->transactions.size(), 1u);
  EXPECT_EQ(Ask(ann_, &TransactionService::ListTransactions, {})->transactions.size(), 0u);
  const auto replicas = Ask(ann_, kDescribePartitionsCall, {}).value();
  EXPECT_FALSE(replicas.partitions().empty());
  for (const v1::PartitionStatus& replica : replicas.partitions())
    EXPECT_NE(replica.topic(), "other");

  const Subscription all{
      .pattern = ".*", .session_timeout = 10 * kSecond, .progress_timeout = 10 * kSecond};
  const auto beat = Ask(ann_, &GroupService::Heartbeat,
                        {.group = "g", .member = "m", .session = 1, .subscription = all});
  ASSERT_TRUE(beat.ok()) << beat.status();
  ASSERT_EQ(beat->assignment.value().size(), 1u);
  EXPECT_EQ(beat->assignment->front().topic, "mine");
}

TEST_F(SecuredClusterTest, RemovingARightStopsWhatIsOpen) {
  StartWithAnn();
  StreamRecorder events;
  const auto reader = Subscribe(events);
  const auto writer = services().broker.OpenProduce(As(ann_), events).value();
  writer->Open(1, "mine", "", Acks::kAll, {});
  writer->Append(1, 1, PartitionId(0), BatchOfBytes(1));
  ASSERT_TRUE(Until([&] { return events.records == 1 && !events.acks.empty(); }));
  std::optional<FetchResult> fetched;
  services().broker.Fetch(
      As(ann_),
      {.partitions = {{.topic = "mine", .offset = Offset(1)}},
       .min_bytes = 1,
       .max_wait_ms = 20'000},
      [&](absl::StatusOr<FetchReply> reply) { fetched = reply.value().results.at(0); });

  ASSERT_EQ(Ask(admin_, &SecurityService::DeleteAcls, {{{.user = "ann"}}})->deleted[0].size(), 1u);
  cluster_->scheduler.RunFor(10 * kMillisecond);
  EXPECT_EQ(events.ended, Reason::PERMISSION_DENIED);
  writer->Append(2, 1, PartitionId(0), BatchOfBytes(1));
  ASSERT_TRUE(Produce(admin_, 1).ok());
  ASSERT_TRUE(Until([&] { return fetched.has_value(); }));
  EXPECT_EQ(ReasonOf(fetched->status), Reason::PERMISSION_DENIED);
  EXPECT_TRUE(fetched->entries.empty());
  EXPECT_THAT(events.acks, testing::ElementsAre(Reason::OK, Reason::PERMISSION_DENIED));
}

// Each transfer is ten batches of one second's quota. The times are those of the simulated clock.
TEST_F(SecuredClusterTest, AByteQuotaSlowsCallsAndStreams) {
  constexpr size_t kRate = 50'000;
  StartWithAnn();
  ASSERT_TRUE(Ask(admin_, kAlterQuotaCall, QuotaRequestOf({"ann", kRate, kRate})).ok());
  MonoTime since = cluster_->scheduler.Now();
  const auto seconds = [&] {
    const MonoTime began = std::exchange(since, cluster_->scheduler.Now());
    return static_cast<double>(since - began) / kSecond;
  };
  for (int i = 0; i < 10; ++i) ASSERT_TRUE(Produce(admin_, kRate).ok());
  EXPECT_LT(seconds(), 1);
  StreamRecorder events;
  auto reader = Subscribe(events);
  ASSERT_TRUE(Until([&] { return events.records == 10; }));
  reader.reset();
  EXPECT_NEAR(seconds(), 9, 2);
  for (int i = 0; i < 10; ++i) ASSERT_TRUE(Produce(ann_, kRate).ok());
  EXPECT_NEAR(seconds(), 9, 2);
  for (int i = 0; i < 10; ++i)
    ASSERT_TRUE(
        Ask(ann_, &BrokerService::Fetch, {.partitions = {{.topic = "mine"}}, .max_bytes = 1}).ok());
  EXPECT_NEAR(seconds(), 9, 2);
  const auto writer = services().broker.OpenProduce(As(ann_), events).value();
  writer->Open(1, "mine", "", Acks::kAll, {});
  for (uint64_t i = 0; i < 10; ++i) {
    ASSERT_TRUE(Until([&] { return events.credit > 0; }));
    FrameBuffer batch = BatchOfBytes(kRate);
    events.credit -= static_cast<int64_t>(batch.payload_bytes());
    writer->Append(i, 1, PartitionId(0), std::move(batch));
  }
  ASSERT_TRUE(Until([&] { return events.acks.size() == 10; }));
  EXPECT_THAT(events.acks, testing::Each(Reason::OK));
  EXPECT_NEAR(seconds(), 9, 2);
}

// Each call costs 15 s of the quota.
TEST_F(SecuredClusterTest, CallsThatShareAQuotaWaitInOrderAsFarAsTheirDeadlinesAllow) {
  constexpr size_t kBytes = 15'000;
  StartWithAnn();
  ASSERT_TRUE(Ask(admin_, kAlterQuotaCall, QuotaRequestOf({"ann", 1000, 1000})).ok());
  const MonoTime began = cluster_->scheduler.Now();
  const auto context = [&](Nanos timeout) {
    RequestContext out = As(ann_);
    out.deadline = cluster_->scheduler.Now() + timeout;
    return out;
  };
  int fetched = 0;
  for (int i = 0; i < 3; ++i)
    services().broker.Fetch(
        context(100 * kSecond),
        {.partitions = {{.topic = "mine"}}, .max_bytes = 1, .min_bytes = 1, .max_wait_ms = 5'000},
        [&](const absl::StatusOr<FetchReply>& reply) {
          fetched += reply.ok() && !reply->results[0].entries.empty() ? 1 : 0;
        });
  std::vector<std::pair<int, Reason>> answers;
  for (int i = 0; i < 5; ++i) {
    ProduceRequest request{.topic = "mine"};
    request.items.push_back({PartitionId(0), BatchOfBytes(kBytes)});
    services().broker.Produce(context((i == 1 ? 2 : 100) * kSecond), std::move(request),
                              [&answers, i](const absl::StatusOr<ProduceReply>& reply) {
                                answers.emplace_back(i, ReasonOf(reply.status()));
                              });
    cluster_->scheduler.RunFor(130 * kMillisecond);
  }
  ASSERT_TRUE(Until([&] { return answers.size() == 5; }));
  EXPECT_EQ(answers, (std::vector<std::pair<int, Reason>>{{0, Reason::OK},
                                                          {1, Reason::QUOTA_EXCEEDED},
                                                          {2, Reason::OK},
                                                          {3, Reason::OK},
                                                          {4, Reason::OK}}));
  EXPECT_NEAR(static_cast<double>(cluster_->scheduler.Now() - began) / kSecond, 44, 2);
  EXPECT_EQ(fetched, 3);
}

TEST_F(SecuredClusterTest, ABrokerThatCannotFollowTheMetadataAdmitsNoDeletedUser) {
  Start(3);
  const size_t controller = *cluster_->Controller();
  const size_t stale = (controller + 1) % 3;
  at_ = controller;
  admin_ = LogIn("admin", "admin-secret").value();
  ASSERT_TRUE(Ask(admin_, kCreateUserCall, UserCreationOf({"ann", "ann-secret"})).ok());
  ann_ = LogIn("ann", "ann-secret").value();
  cluster_->scheduler.RunFor(kSecond);
  cluster_->OnReplica(stale, kMetadataGroup, [](Partition* metadata) { metadata->MakeSuspect(); });
  ASSERT_TRUE(Ask(admin_, kDeleteUserCall, UserDeletionOf("ann")).ok());

  at_ = stale;
  ASSERT_TRUE(Ask(ann_, kListTopicsCall, {}).ok());
  cluster_->scheduler.RunFor(Readiness::kPatience + 2 * kSecond);
  EXPECT_EQ(ReasonOf(Ask(ann_, kListTopicsCall, {}).status()), Reason::STARTING);
  EXPECT_EQ(ReasonOf(Ask(ann_, kGetClusterCall, {}).status()), Reason::STARTING);
  EXPECT_EQ(ReasonOf(services().gate.Authorize(As(ann_), Operation::kNone, kClusterResource)),
            Reason::STARTING);
  EXPECT_EQ(ReasonOf(Ask(admin_, kListTopicsCall, {}).status()), Reason::STARTING);
  EXPECT_TRUE(Ask(admin_, kDescribeBrokerCall, {}).ok());
}

}  // namespace
}  // namespace varve::server
