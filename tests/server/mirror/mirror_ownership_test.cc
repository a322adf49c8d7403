// A mirror changes only the ACLs, offsets and group settings that it owns.
#include "absl/strings/str_replace.h"
#include "server/api/rpc_table.h"
#include "server/api/security_service.h"
#include "server/api/share_group_service.h"
#include "tests/server/mirror/mirror_fixture.h"
#include "tests/support/server/group_calls.h"

namespace varve::server::mirror {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::UnorderedElementsAreArray;

constexpr auto kOnTopic = Resource::Kind::kTopic;
constexpr auto kOnGroup = Resource::Kind::kGroup;
constexpr auto kOnTransaction = Resource::Kind::kTransactionalId;
constexpr auto kOnCluster = Resource::Kind::kCluster;

// A name that ends with '+' is a prefix.
Acl Grant(const std::string& user, Resource::Kind kind, std::string name, bool allow = true) {
  const bool prefix = name.ends_with('+');
  if (prefix) name.pop_back();
  return {kind, prefix ? PatternType::kPrefixed : PatternType::kLiteral,
          name, user,
          "*",  Operation::kAll,
          allow};
}

class MirrorOwnershipTest : public ::testing::Test, public Mirrored {
 protected:
  explicit MirrorOwnershipTest(const SimNodeOptions& options = {}) : Mirrored(1, 1, 1, options) {}

  static Services Of(SimCluster& cluster) { return cluster.node(0).broker().services(); }
  template <class Service, class Request, class Answer>
  Answer Must(Service& service, void (Service::*method)(RequestContext, Request, Reply<Answer>),
              Request request) {
    std::optional<absl::StatusOr<Answer>> answer;
    EXPECT_TRUE(RunUntil([&] {
      answer.reset();
      (service.*method)(source.Context(), request,
                        [&](absl::StatusOr<Answer> got) { answer = std::move(got); });
      source.scheduler.RunUntil([&] { return answer.has_value(); });
      return answer->ok();
    })) << answer->status();
    return answer->value_or(Answer());
  }

  void Start(const std::vector<std::string>& names, const std::string& topics,
             const std::string& groups = "", const std::string& excluded = "") {
    for (const std::string& name : names) ASSERT_TRUE(source.CreateTopic(name, 1, 1).ok());
    Write(names[0], 5);
    api::CreateMirrorRequest request;
    request.mutable_spec()->set_name("m");
    request.mutable_spec()->set_topics(topics);
    request.mutable_spec()->set_groups(groups);
    request.mutable_spec()->set_exclude_topics(excluded);
    request.mutable_spec()->add_servers(SimNode::KafkaAddress(source.Ids()[0]));
    ASSERT_EQ(Call<api::CheckMirrorReply>(Rpc::kCreateMirror, request).status(), absl::OkStatus());
    ASSERT_TRUE(AwaitCopy(names[0]));
  }
  std::string Messages() {
    std::string text;
    const api::Mirror mirror = Describe();
    for (const auto& problem : mirror.problems()) text += problem.message() + "\n";
    return text;
  }

  void AddAtSource(const std::vector<Acl>& acls) {
    Must(*Of(source).security_service, &SecurityService::CreateAcls, CreateAclsRequest{acls});
  }
  void RevokeAllAtSource() {
    Must(*Of(source).security_service, &SecurityService::DeleteAcls,
         DeleteAclsRequest{{AclFilter()}});
  }
  std::vector<Acl> SettledAcls() {
    Pass(15 * kSecond);
    return Must(*Of(copy).security_service, &SecurityService::ListAcls, ListAclsRequest()).acls;
  }

  void CommitHere(int64_t offset) {
    Must(Of(copy).groups.kafka(), &KafkaGroupService::CommitOffsets,
         KafkaCommitRequest{.group = "g", .offsets = {{"t", {}, PartitionId(0), Offset(offset)}}});
  }
  bool AwaitOffset(int64_t offset) {
    return RunUntil([&] { return Committed().offset == Offset(offset); }, 20 * kSecond);
  }

  void StartWorkersAt(int64_t start) {
    Commit("t", 0);  // creates the coordinators
    Must(Of(source).groups.share(), &ShareGroupService::AlterOffsets,
         AlterShareOffsetsRequest{"workers", {{"t", PartitionId(0), Offset(start)}}});
  }
  int64_t WorkersStart() {
    Pass(10 * kSecond);
    const auto group =
        Must(Of(copy).groups, &GroupService::DescribeGroup, DescribeGroupRequest{"workers"});
    return group.partitions.at(0).committed.committed.value().offset.value();
  }
  void Configure(SimCluster& cluster, const std::string& name, std::optional<std::string> value) {
    Must(Of(cluster).groups.share(), &ShareGroupService::AlterSettings,
         GroupSettingsRequest{"workers", {{{name, std::move(value)}}}});
  }
  GroupOverrides WorkersSettings() {
    Pass(10 * kSecond);
    return Must(Of(copy).groups.share(), &ShareGroupService::GetSettings,
                GroupSettingsRequest{"workers"})
        .overrides;
  }
};

// Below level 13, a cluster stores ACLs while the clients of this fixture need no login.
class MirrorAclOwnershipTest : public MirrorOwnershipTest {
 protected:
  MirrorAclOwnershipTest() : MirrorOwnershipTest({.max_feature_level = kFeatureLevel12}) {}
};

TEST_F(MirrorAclOwnershipTest, AclsAreNarrowedToTheSelectedTopicsAndGroups) {
  AddAtSource({Grant("ann", kOnTopic, "*"), Grant("ann", kOnGroup, "*"),
               Grant("ann", kOnTransaction, "till"), Grant("ann", kOnCluster, "kafka-cluster"),
               Grant("bob", kOnTopic, "eu.a+"), Grant("bob", kOnTopic, "e+", false),
               Grant("bob", kOnGroup, "hr"), Grant("eve", kOnTopic, "payroll.+"),
               Grant("eve", kOnGroup, "g"), Grant("eve", kOnTransaction, "*")});
  Start({"t", "eu.a", "other"}, R"(t|eu\..*)", "[fg]");
  Commit("t", 1);
  EXPECT_THAT(SettledAcls(),
              UnorderedElementsAreArray(
                  {Grant("ann", kOnTopic, "t"), Grant("ann", kOnTopic, "eu.+"),
                   Grant("ann", kOnGroup, "g"), Grant("ann", kOnTransaction, "till"),
                   Grant("bob", kOnTopic, "eu.a+"), Grant("bob", kOnTopic, "eu.+", false)}));
  EXPECT_THAT(Messages(), HasSubstr(R"(ACLs of "ann" on the cluster)"));
  Promote();
}

TEST_F(MirrorAclOwnershipTest, AWildcardReachesNoExcludedTopic) {
  AddAtSource({Grant("ann", kOnTopic, "*"), Grant("bob", kOnTopic, "eu.+")});
  Start({"t", "eu.a", "secret"}, ".*", "", "secret");
  EXPECT_THAT(SettledAcls(), UnorderedElementsAreArray({Grant("ann", kOnTopic, "t"),
                                                        Grant("ann", kOnTopic, "eu.+"),
                                                        Grant("bob", kOnTopic, "eu.+")}));
}

TEST_F(MirrorAclOwnershipTest, AWholeMirrorCopiesEveryAclUntilTheClusterHasATopicOfItsOwn) {
  const std::vector<Acl> all = {Grant("ann", kOnTopic, "*"), Grant("bob", kOnGroup, "*"),
                                Grant("bob", kOnCluster, "kafka-cluster"),
                                Grant("eve", kOnTopic, "own")};
  AddAtSource(all);
  Start({"t"}, ".*");
  Commit("t", 1);
  EXPECT_THAT(SettledAcls(), UnorderedElementsAreArray(all));
  ASSERT_TRUE(copy.CreateTopic("own", 1, 1).ok());
  EXPECT_THAT(SettledAcls(), ElementsAre(Grant("ann", kOnTopic, "t")));
  EXPECT_THAT(Messages(), HasSubstr(R"(ACLs of "ann" on the topic "*" reach beyond)"));
  EXPECT_THAT(Messages(), HasSubstr(R"(ACLs of "bob" on the cluster)"));
}

TEST_F(MirrorAclOwnershipTest, ADenialTakesNoRightFromThisClustersOwnUsers) {
  ASSERT_TRUE(copy.CreateTopic("own", 1, 1).ok());
  std::vector<Acl> kept = {Grant("bob", kOnTopic, "own"), Grant("bob", kOnTransaction, "mine")};
  Must(*Of(copy).security_service, &SecurityService::CreateAcls, CreateAclsRequest{kept});
  const std::vector<Acl> copied = {Grant("ann", kOnTopic, "t"),
                                   Grant("ann", kOnTransaction, "till")};
  AddAtSource(copied);
  AddAtSource({Grant("*", kOnTransaction, "m+", false), Grant("ann", kOnTransaction, "*")});
  Start({"t"}, "t");
  kept.insert(kept.end(), copied.begin(), copied.end());
  kept.push_back(Grant("ann", kOnTransaction, "m+", false));
  kept.push_back(Grant("ann", kOnTransaction, "*"));
  EXPECT_THAT(SettledAcls(), UnorderedElementsAreArray(kept));
  EXPECT_THAT(Messages(), HasSubstr(R"(ACLs of "*" on the transactional id prefix "m" differ)"));
}

TEST_F(MirrorAclOwnershipTest, AnOwnTopicThatIsOpenToAllFreezesNoUser) {
  ASSERT_TRUE(copy.CreateTopic("own", 1, 1).ok());
  const Acl open = Grant("*", kOnTopic, "own");
  Must(*Of(copy).security_service, &SecurityService::CreateAcls, CreateAclsRequest{{open}});
  AddAtSource({Grant("ann", kOnTopic, "t"), Grant("ann", kOnGroup, "g", false)});
  Start({"t"}, "t");
  EXPECT_THAT(SettledAcls(), UnorderedElementsAreArray({open, Grant("ann", kOnTopic, "t"),
                                                        Grant("ann", kOnGroup, "g", false)}));
  RevokeAllAtSource();
  EXPECT_THAT(SettledAcls(), ElementsAre(open));
}

TEST_F(MirrorAclOwnershipTest, TheSourceChangesNoRightOfThePromotedTopicsClients) {
  std::vector<Acl> kept = {Grant("ann", kOnTopic, "t+"), Grant("ann", kOnGroup, "g"),
                           Grant("ann", kOnTransaction, "till")};
  AddAtSource(kept);
  AddAtSource({Grant("bob", kOnTopic, "u"), Grant("bob", kOnGroup, "h")});
  Start({"t", "u"}, ".*");
  auto request = Named<api::PromoteMirrorRequest>();
  request.set_topics("t");
  ASSERT_TRUE(RunUntil([&] {
    return Call<api::PromoteMirrorReply>(Rpc::kPromoteMirror, request).value().topics_size() == 1;
  }));
  RevokeAllAtSource();
  AddAtSource({Grant("ann", kOnTopic, "*", false), Grant("ann", kOnGroup, "g", false),
               Grant("eve", kOnTopic, "t")});
  kept.push_back(Grant("ann", kOnTopic, "u", false));
  EXPECT_THAT(SettledAcls(), UnorderedElementsAreArray(kept));
  EXPECT_THAT(Messages(), HasSubstr(R"(ACLs of "ann" on the group "g" differ)"));
}

TEST_F(MirrorAclOwnershipTest, TopicsAndGroupsThatLeaveTheMirrorKeepTheirAcls) {
  const std::vector<Acl> all = {Grant("ann", kOnTopic, "u"), Grant("ann", kOnTransaction, "till"),
                                Grant("bob", kOnTopic, "t"), Grant("bob", kOnGroup, "h")};
  AddAtSource(all);
  Start({"t", "u"}, ".*");
  api::AlterMirrorRequest request;
  request.mutable_spec()->set_name("m");
  request.mutable_spec()->set_topics("t");
  request.mutable_spec()->set_groups("g");
  request.add_fields("topics");
  request.add_fields("groups");
  request.set_keep_topics(true);
  ASSERT_EQ(Call<api::ChangeMirrorReply>(Rpc::kAlterMirror, request).status(), absl::OkStatus());
  EXPECT_THAT(SettledAcls(), UnorderedElementsAreArray(all));
  ASSERT_TRUE(source.Ask(0, kDeleteTopicCall, kDeletionOf("u")).ok());
  EXPECT_THAT(SettledAcls(), UnorderedElementsAreArray(all));
}

TEST_F(MirrorOwnershipTest, OnlyACopiedOffsetMovesBack) {
  Start({"t"}, "t");
  Commit("t", 3);
  ASSERT_TRUE(AwaitOffset(3));
  Pause();
  copy.node(0).Crash();
  copy.node(0).Start();
  Commit("t", 1);
  Pass(5 * kSecond);
  Resume();
  ASSERT_TRUE(AwaitOffset(1));

  CommitHere(4);
  Commit("t", 2);
  EXPECT_TRUE(AwaitProblem("offsets_not_copied"));
  EXPECT_THAT(TryPromote(), HasSubstr("has been used here"));
  EXPECT_EQ(Committed().offset, Offset(4));
  Commit("t", 5);
  Promote();
  EXPECT_EQ(Committed().offset, Offset(5));
}

TEST_F(MirrorOwnershipTest, AnUnmarkedOffsetThatEqualsTheSourcesCountsAsCopied) {
  Start({"t"}, "t");
  CommitHere(3);
  Commit("t", 3);
  ASSERT_TRUE(RunUntil([&] { return Committed().copied; }, 20 * kSecond));
  Commit("t", 1);
  EXPECT_TRUE(AwaitOffset(1));
}

// A client may commit between the mirror's look at an offset and its own commit.
TEST_F(MirrorOwnershipTest, TheCoordinatorKeepsAClientsGreaterOffset) {
  ASSERT_TRUE(copy.CreateTopic("t", 1, 1).ok());
  CommitHere(4);
  Must(Of(copy).groups.kafka(), &KafkaGroupService::CommitOffsets,
       KafkaCommitRequest{
           .group = "g", .offsets = {{"t", {}, PartitionId(0), Offset(2)}}, .copied = true});
  EXPECT_EQ(Committed().offset, Offset(4));
}

TEST_F(MirrorOwnershipTest, AnIdleGroupThatIsDeletedHereComesBackAndIsNotRewritten) {
  Start({"t"}, "t");
  Commit("t", 3);
  ASSERT_TRUE(AwaitOffset(3));
  Must(Of(copy).groups, &GroupService::DeleteGroup, GroupDeletionOf("g"));
  ASSERT_TRUE(AwaitOffset(3));
  const WallTime committed = Committed().committed;
  Pass(10 * kSecond);
  EXPECT_EQ(Committed().committed, committed);
}

TEST_F(MirrorOwnershipTest, AShareGroupSkipsItsFinishedRecordsOnlyIfNoneIsLeft) {
  Start({"t"}, "t");
  StartWorkersAt(5);
  // Like Kafka, the source reports an old start offset with the right lag.
  tamper = [](std::string* frame) {
    if (frame->find("workers") == std::string::npos) return;
    const std::string start = std::string(11, '\0') + '\5';
    if (const size_t at = frame->find(start); at != std::string::npos) (*frame)[at + 11] = 1;
  };
  EXPECT_EQ(WorkersStart(), 5);
  EXPECT_EQ(Messages(), "");
  Write("t", 2);
  EXPECT_EQ(WorkersStart(), 1);
  EXPECT_THAT(Messages(), HasSubstr("would get 4 finished records again"));
  Promote();
  tamper = nullptr;
}

TEST_F(MirrorOwnershipTest, AShareGroupHasItsEffectiveSettingsUntilItHasMembersHere) {
  const std::string lock = "share.record.lock.duration.ms";
  const std::string limit = "share.delivery.count.limit";
  // The source's brokers have another default.
  tamper = [&](std::string* frame) {
    if (frame->find(lock) != std::string::npos) absl::StrReplaceAll({{"30000", "50000"}}, frame);
  };
  Start({"t"}, "t");
  StartWorkersAt(0);
  Configure(source, limit, "3");
  EXPECT_EQ(WorkersSettings(), (GroupOverrides{{limit, "3"}, {lock, "50000"}}));
  Configure(source, limit, std::nullopt);
  Configure(copy, lock, "2000");
  EXPECT_EQ(WorkersSettings(), (GroupOverrides{{lock, "50000"}}));

  ConsumerHeartbeatRequest join{.group = "workers", .topics = std::set<std::string>{"t"}};
  join.id.member = "worker";
  Must(Of(copy).groups.share(), &ShareGroupService::Heartbeat, join);
  Configure(copy, lock, "2000");
  Configure(source, std::string(kDeadLetterTopic), "dead");
  EXPECT_EQ(WorkersSettings(), (GroupOverrides{{lock, "2000"}}));
  EXPECT_THAT(Messages(), HasSubstr("keeps settings that differ"));
  EXPECT_THAT(Messages(), HasSubstr(R"(needs the dead-letter topic "dead")"));
  tamper = nullptr;
}

}  // namespace
}  // namespace varve::server::mirror
