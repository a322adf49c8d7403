// Patterns, keys and precedence of policies, and their effect on the queues of one partition.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>

#include "absl/strings/escaping.h"
#include "common/env/xoshiro.h"
#include "server/queues/core/policy_keys.h"
#include "server/queues/core/policy_set.h"
#include "server/queues/core/stored_keys.h"
#include "tests/server/queues/core/queue_host.h"

namespace varve::server::queues::policy_test {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Pair;

pb::QueuePolicy PolicyWith(const TestArguments& keys, const std::string& fields = "name: 'p'") {
  return PolicyOf(1, keys, fields).set_policies().policies(0);
}
pb::QueueDefinition QueueWith(const TestArguments& arguments, const std::string& name = "q") {
  return DeclareOf(name, arguments).declare().definition();
}

PolicyPattern PatternOf(const std::string& text, bool rabbitmq_rules = false) {
  pb::QueuePolicy policy;
  policy.set_pattern(text);
  policy.set_rabbitmq_rules(rabbitmq_rules);
  return PolicyPattern(policy);
}

TEST(PolicyPatternTest, MatchesAsRabbitMqDoes) {
  struct Case {
    const char* pattern;
    const char* accepted;
    const char* refused;
    const char* prefix;
  };
  for (const Case& each : std::initializer_list<Case>{
           {"jobs", "my.jobs.1", "job", ""},
           {R"(^a\.b$)", "a.b", "a.bc", "a.b"},
           {"^ab*c", "ac", "bc", "a"},
           {"^ab{0}c", "ac", "abc", "a"},
           {"^a|b", "xb", "xa", ""},
           {"^a(b|c)", "ac", "c", "a"},
           {"^a[]|(]|b", "b", "a", ""},
           {R"(^a\Q(\E|b)", "b", "a", ""},
           {"(?i)^jobs", "JOBS", "xjobs", ""},
           {R"(^(?!amq\.).*)", "jobs", "amq.gen-1", ""},
           {R"(^(?!amq\.)(?!.*(dlq|[)])$).+)", "jobs", "jobs.dlq", ""},
           {R"(^shop\.(?!dead)(?=.*1))", "shop.a1", "shop.dead1", "shop."}}) {
    SCOPED_TRACE(each.pattern);
    for (const bool rabbitmq_rules : {false, true}) {
      const PolicyPattern pattern = PatternOf(each.pattern, rabbitmq_rules);
      EXPECT_EQ(pattern.Check(), absl::OkStatus());
      EXPECT_TRUE(pattern.Matches(each.accepted));
      EXPECT_FALSE(pattern.Matches(each.refused));
      EXPECT_EQ(pattern.prefix(), each.prefix);
    }
  }
  EXPECT_TRUE(PatternOf("").Matches("\xff"));
  EXPECT_TRUE(PatternOf("^a$").is_exact());
  EXPECT_FALSE(PatternOf("^a$").Matches("a\n"));
  for (const char* bad : {"(", "^[", "^a\\", "^(?!a", "^(?!a)b|c", "^(?!a))(", "(?<!a)b", "(a)\\1"})
    EXPECT_EQ(ReasonOf(PatternOf(bad).Check()), Reason::INVALID_POLICY) << bad;
}

TEST(PolicyPatternTest, TakesTheWholeSyntaxOfRabbitMqFromLevel9) {
  const std::array<const char*, 3> cases[] = {{R"((?<!\.dead)$)", "jobs", "jobs.dead"},
                                              {R"(^(.)\1)", "aab", "abb"},
                                              {"^a(?#()|b", "xb", "xa"},
                                              {R"(^ab\E*c)", "ac", "bc"},
                                              {R"(^[\w-.]+$)", "a-b.c", "a b"}};
  for (const auto& [text, accepted, refused] : cases) {
    const PolicyPattern pattern = PatternOf(text, true);
    EXPECT_EQ(pattern.Check(), absl::OkStatus()) << text;
    EXPECT_TRUE(pattern.Matches(accepted)) << text;
    EXPECT_FALSE(pattern.Matches(refused)) << text;
  }
  EXPECT_EQ(ReasonOf(PatternOf("(", true).Check()), Reason::INVALID_POLICY);
}

// With PCRE2 alone, this would exceed the test's time limit.
TEST(PolicyPatternTest, APatternThatBacktracksCostsItsLimitOnce) {
  const PolicyPattern pattern = PatternOf(R"(^(\w+\.?)*$)", true);
  for (int i = 0; i < 100'000; ++i)
    ASSERT_FALSE(pattern.Matches(StrCat(std::string(40, 'a'), "-")));
  EXPECT_TRUE(pattern.Matches("orders.new"));
}

TEST(PolicyKeysTest, RefusesByNameWhatRabbitMqRefuses) {
  const std::string fields = "name: 'p' apply_to: QUEUES rabbitmq_rules: true";
  for (const auto& [key, value] : TestArguments{{"x-max-length", "integer: 1"},
                                                {"max-length", "text: '1'"},
                                                {"expires", "integer: 0"},
                                                {"overflow", "text: ''"},
                                                {"queue-mode", "text: 'fast'"},
                                                {"dead-letter-exchange", ""}}) {
    const absl::Status status = CheckPolicy(PolicyWith({{key, value}}, fields));
    EXPECT_EQ(ReasonOf(status), Reason::INVALID_POLICY) << key;
    EXPECT_THAT(std::string(MessageOf(status)), HasSubstr(key));
  }
  EXPECT_FALSE(CheckPolicy(PolicyWith({{"expires", "integer: 1"}}, "name: 'a\\n'")).ok());
  EXPECT_EQ(CheckPolicy(PolicyWith({{"of-a-plugin", "integer: 1"}}, fields), true),
            absl::OkStatus());
  EXPECT_EQ(ReasonOf(CheckPolicy(PolicyWith({{"dead-letter-exchange", "text: ''"}},
                                            "name: '\\001p' rabbitmq_rules: true"))),
            Reason::INVALID_POLICY);
}

// The result names the queues that the policy reaches: without a type, classic by default, declared
// as classic, and quorum by default.
std::string ReachOf(const std::string& key, const std::string& fields = "rabbitmq_rules: true") {
  const Policy policy(PolicyWith({{"expires", "integer: 1"}, {key, "integer: 1"}}, fields));
  pb::QueueDefinition queues[] = {QueueWith({}), QueueWith({}),
                                  QueueWith({{"x-queue-type", "text: 'classic'"}}), QueueWith({})};
  queues[1].set_default_type(pb::QUEUE_TYPE_CLASSIC);
  queues[3].set_default_type(pb::QUEUE_TYPE_QUORUM);
  std::string reach;
  for (size_t i = 0; i < std::size(queues); ++i)
    if (policy.AppliesTo(PolicySubject::OfQueue(queues[i]))) reach += "ndcq"[i];
  return reach;
}

TEST(PolicySetTest, APolicyReachesTheTypesThatSupportAllItsKeys) {
  EXPECT_EQ(ReachOf("federation-upstream"), "ndcq");
  EXPECT_EQ(ReachOf("queue-mode"), "ndc");
  EXPECT_EQ(ReachOf("ha-mode"), "ndc");
  EXPECT_EQ(ReachOf("target-group-size"), "q");
  EXPECT_EQ(ReachOf("max-age"), "");
  EXPECT_EQ(ReachOf("delivery-limit"), "nq");
  EXPECT_EQ(ReachOf("max-length", "rabbitmq_rules: true apply_to: STREAMS"), "");
  EXPECT_EQ(ReachOf("max-length", "rabbitmq_rules: true apply_to: QUORUM_QUEUES"), "q");
}

TEST(PolicySetTest, AnOlderPolicyStillReachesQueuesThatAreDeclaredWithoutAType) {
  EXPECT_EQ(ReachOf("delivery-limit", ""), "ndq");
}

TEST(PolicySetTest, AnOperatorPolicyAppliesBesideThePolicyAndTheStricterValueHolds) {
  PolicySet set;
  set.Put(PolicyWith({{"max-length", "integer: 5"},
                      {"expires", "integer: 9"},
                      {"delivery-limit", "integer: -1"},
                      {"overflow", "text: 'drop-head'"}}));
  set.Put(PolicyWith({{"max-length", "integer: 7"},
                      {"expires", "integer: 3"},
                      {"delivery-limit", "integer: 4"},
                      {"overflow", "text: 'reject-publish'"}},
                     "name: '\\001p' priority: 9 rabbitmq_rules: true"));
  const pb::QueueDefinition queue = QueueWith({});
  const QueueSettings settings =
      SettingsUnderPolicy(queue, set.MatchQueue(PolicySubject::OfQueue(queue)).Definition());
  EXPECT_EQ(settings.max_length, 5);
  EXPECT_EQ(settings.expires_ms, 3);
  EXPECT_EQ(settings.delivery_limit, 4);
  EXPECT_EQ(settings.overflow, Overflow::kRejectPublish);
  EXPECT_EQ(set.Match(PolicySubject::OfExchange("x"))->name(), "p");
}

TEST(PolicyKeysTest, TheLowerLimitAndTheDeclaredTargetWin) {
  const pb::FieldTable policy = PolicyWith({{"message-ttl", "integer: 5"},
                                            {"max-length", "integer: 5"},
                                            {"delivery-limit", "integer: 5"},
                                            {"overflow", "text: 'reject-publish'"},
                                            {"dead-letter-exchange", "text: 'policy'"},
                                            {"dead-letter-routing-key", "text: 'key'"},
                                            {"varve-backoff-max-ms", "integer: 50"}})
                                    .definition();
  TestArguments arguments = {
      {"x-message-ttl", "integer: 9"},           {"x-max-length", "integer: 2"},
      {"x-delivery-limit", "integer: -1"},       {"x-overflow", "text: 'drop-head'"},
      {"x-dead-letter-exchange", "text: 'own'"}, {"x-varve-backoff-ms", "integer: 100"}};
  const QueueSettings settings = SettingsUnderPolicy(QueueWith(arguments), policy);
  EXPECT_EQ(settings.message_ttl_ms, 5);
  EXPECT_EQ(settings.max_length, 2);
  EXPECT_EQ(settings.delivery_limit, 5);
  EXPECT_EQ(settings.overflow, Overflow::kDropHead);
  EXPECT_EQ(settings.dead_letter_exchange, "own");
  EXPECT_EQ(settings.dead_letter_routing_key, "key");
  EXPECT_EQ(settings.backoff_max_ms, 50);
  arguments.emplace_back("x-queue-type", "text: 'quorum'");
  EXPECT_EQ(SettingsUnderPolicy(QueueWith(arguments), policy).overflow, Overflow::kRejectPublish);
}

TEST(PolicyKeysTest, SetsTheConsumerTimeoutAndSwitchesTheDefaultLimitOn) {
  const pb::FieldTable policy =
      PolicyWith({{"consumer-timeout", "integer: 50"}, {"dead-letter-exchange", "text: 'x'"}})
          .definition();
  const auto timeout_with = [&policy](const std::string& argument) {
    return SettingsUnderPolicy(QueueWith({{"x-consumer-timeout", argument}}), policy)
        .consumer_timeout_ms;
  };
  EXPECT_EQ(timeout_with(""), 50);
  EXPECT_EQ(timeout_with("integer: 0"), 50);
  EXPECT_EQ(timeout_with("text: '20'"), 20);
  pb::QueueDefinition quorum = QueueWith({{"x-queue-type", "text: 'quorum'"}});
  quorum.set_quorum_rules(true);
  EXPECT_EQ(SettingsUnderPolicy(quorum, policy).delivery_limit, 20);
}

TEST(PolicySetTest, SelectsByVirtualHostAndQueueType) {
  const VirtualHost shop("shop", 1);
  PolicySet set;
  set.Put(PolicyWith({{"expires", "integer: 1"}}, "name: 'classic' apply_to: CLASSIC_QUEUES"));
  set.Put(PolicyWith({{"delivery-limit", "integer: 1"}}, "name: 'limit' pattern: 'q' priority: 1"));
  pb::QueuePolicy other = PolicyWith({{"expires", "integer: 1"}}, "pattern: '^q$'");
  other.set_name(shop.Qualify("other"));
  set.Put(other);
  const auto policy_of = [&set](const std::string& name, const std::string& type) {
    const pb::QueueDefinition queue = QueueWith({{"x-queue-type", type}}, name);
    const PolicyRef policy = set.Match(PolicySubject::OfQueue(queue));
    return policy == nullptr ? "" : std::string(PlainName(policy->name()));
  };
  EXPECT_EQ(policy_of("q", ""), "limit");
  EXPECT_EQ(policy_of("q", "text: 'classic'"), "classic");
  EXPECT_EQ(policy_of("r", ""), "classic");
  EXPECT_EQ(policy_of("r", "text: 'quorum'"), "");
  EXPECT_EQ(policy_of("amq.rabbitmq.reply-to.1", ""), "");
  EXPECT_EQ(policy_of(shop.Qualify("q"), ""), "other");
  EXPECT_EQ(policy_of(VirtualHost("shop", 2).Qualify("q"), ""), "");
}

TEST(PolicySetTest, MatchingAgainAgreesWithMatchingAnew) {
  SplitMix64 random(1);
  PolicySet set;
  const PolicySubject subject = PolicySubject::OfExchange("012");
  PolicyRef current;
  for (int round = 0; round < 1'000; ++round) {
    const std::string name = StrCat(random.Next() % 6);
    std::vector<PolicyRef> added;
    set.Erase(name);
    if (random.Next() % 3 > 0)
      added.push_back(set.Put(PolicyWith({{"expires", "integer: 1"}},
                                         StrCat("name: '", name, "' pattern: '", random.Next() % 6,
                                                "' priority: ", random.Next() % 3))));
    current = set.MatchAgain(subject, current, added);
    ASSERT_EQ(current, set.Match(subject));
  }
}

class QueuePolicyTest : public ::testing::Test {
 protected:
  QueuePolicyTest() { queue_ = session_.Call(DeclareOf("q")).queue_id(); }
  pb::QueueReply Describe() { return session_.Call(CommandFrom("queue: 'q' describe {}")); }
  std::string PolicyName() { return Describe().queues(0).policy().name(); }
  void FailOver() {
    host_.Restart();
    session_.Reattach();
    session_.Sync();
  }

  QueueHost host_;
  TestSession session_{host_, 1};
  uint64_t queue_ = 0;
};

TEST_F(QueuePolicyTest, AMessageKeepsTheTtlThatItHadAtItsPublish) {
  session_.Call(PublishOf("q", "before"));
  session_.Call(PolicyOf(1, {{"message-ttl", "integer: 100"}}));
  session_.Call(PublishOf("q", "during"));
  session_.Call(PolicyOf(2, {}));
  session_.Call(PublishOf("q", "after"));
  host_.Tick(200);
  const pb::QueueReply got = session_.Call(CommandFrom("queue: 'q' get { max_messages: 9 }"));
  ASSERT_EQ(got.deliveries_size(), 2);
  EXPECT_EQ(BodyOf(got.deliveries(1)), "after");
  EXPECT_THAT(host_.drops, ElementsAre(Pair("expired", 1)));
}

TEST_F(QueuePolicyTest, TheWaitForExpiresBeginsWithThePolicyAndEndsWithIt) {
  host_.Tick(2'000);
  session_.Call(PolicyOf(1, {{"expires", "integer: 1000"}}));
  host_.Tick(900);
  session_.Call(PolicyOf(2, {}));
  host_.Tick(2'000);
  session_.Call(PolicyOf(3, {{"expires", "integer: 1000"}}));
  EXPECT_EQ(PolicyName(), "p");
  host_.Tick(1'000);
  EXPECT_EQ(ReasonIn(Describe()), Reason::UNKNOWN_QUEUE);
}

TEST_F(QueuePolicyTest, ChangesTheBackOffOfAMessageThatIsHeld) {
  session_.Call(PublishOf("q", "task"));
  const uint64_t id = session_.Call(CommandFrom("queue: 'q' get {}")).deliveries(0).id();
  session_.Call(PolicyOf(1, {{"varve-backoff-ms", "integer: 500"}}));
  session_.Call(SettleOf(queue_, id, pb::QueueSettle::REQUEUE));
  EXPECT_EQ(Describe().messages(), 0U);
  host_.Tick(500);
  EXPECT_EQ(Describe().messages(), 1U);
}

TEST_F(QueuePolicyTest, ARedeclarationComparesOnlyTheArguments) {
  session_.Call(PolicyOf(1, {{"max-length", "integer: 1"}}));
  EXPECT_EQ(ReasonIn(session_.Call(DeclareOf("q"))), Reason::OK);
  EXPECT_EQ(ReasonIn(session_.Call(DeclareOf("q", {{"x-max-length", "integer: 1"}}))),
            Reason::QUEUE_MISMATCH);
}

TEST_F(QueuePolicyTest, TheCopyNeverGoesBackAndTakesNoUpdateOfAnotherBase) {
  session_.Call(PolicyOf(5, {{"max-length", "integer: 1"}}));
  FailOver();
  EXPECT_EQ(ReasonIn(session_.Call(PolicyOf(4, {}))), Reason::OK);
  const auto remove_from = [this](int base) {
    return ReasonIn(session_.Call(
        CommandFrom(StrCat("set_policies { version: 7 removed: 'p' base_version: ", base, "}"))));
  };
  EXPECT_EQ(remove_from(4), Reason::QUEUE_PRECONDITION_FAILED);
  EXPECT_EQ(PolicyName(), "p");
  EXPECT_EQ(remove_from(5), Reason::OK);
  FailOver();
  EXPECT_EQ(PolicyName(), "");
}

TEST_F(QueuePolicyTest, AChangeIsOneCommitHoweverManyQueuesMatch) {
  std::vector<pb::QueueCommand> declares;
  declares.reserve(3'000);
  for (int i = 0; i < 3'000; ++i) declares.push_back(DeclareOf(StrCat("q", i)));
  session_.Send(std::move(declares));
  session_.Sync();
  Describe();
  const size_t batches = host_.batches;
  auto records = host_.records;
  session_.Call(PolicyOf(1, {{"max-length", "integer: 1"}}));
  EXPECT_EQ(host_.batches, batches + 1);
  const size_t changed = std::erase_if(records, [this](const auto& record) {
    return record.first[0] != 'd' && host_.records[record.first] != record.second;
  });
  EXPECT_EQ(changed, 0U);
  EXPECT_EQ(host_.CountKeys('k'), 2U);
}

TEST_F(QueuePolicyTest, ReadsTheStoredSample) {
  for (const char* body : {"old", "new"}) session_.Call(PublishOf("q", body));
  host_.Apply("k", absl::HexStringToBytes("0807"));
  host_.Apply("kp",
              absl::HexStringToBytes(
                  "0a017012025e7120022a120a100a0a6d61782d6c656e6774681202100232050a03616e6e"));
  FailOver();
  session_.Call(PolicyOf(7, {}));
  EXPECT_EQ(PolicyName(), "p");
  EXPECT_THAT(host_.drops, ElementsAre(Pair("maxlen", 1)));
}

TEST_F(QueuePolicyTest, ReadsTheStoredSampleOfLevel9) {
  // The queue "r", which is quorum by default, and an operator policy with max-length 1 for it.
  host_.Apply(Key(KeyKind::kDefinition, 0x903), absl::HexStringToBytes("0a090a0172c00c01d00502"));
  host_.Apply("k\x01o",
              absl::HexStringToBytes("0a02016f120728"
                                     "3f3c3d5e2972"
                                     "18032a120a100a0a6d61782d6c656e67746812021002d00501"));
  FailOver();
  for (const char* body : {"old", "new"}) session_.Call(PublishOf("r", body));
  const pb::QueueInfo info = session_.Call(CommandFrom("queue: 'r' describe {}")).queues(0);
  EXPECT_EQ(PolicyNameIn(info.operator_policy()), "o");
  EXPECT_EQ(info.statistics().ready(), 1U);
}

TEST_F(QueuePolicyTest, ARedeclarationMustNotNameAnotherType) {
  pb::QueueCommand declare = DeclareOf("typed");
  declare.mutable_declare()->mutable_definition()->set_default_type(pb::QUEUE_TYPE_QUORUM);
  session_.Call(declare);
  const TestArguments classic = {{"x-queue-type", "text: 'classic'"}};
  EXPECT_EQ(ReasonIn(session_.Call(DeclareOf("typed", classic))), Reason::QUEUE_MISMATCH);
  EXPECT_EQ(ReasonIn(session_.Call(DeclareOf("typed", {{"x-queue-type", "text: 'quorum'"}}))),
            Reason::OK);
  EXPECT_EQ(ReasonIn(session_.Call(DeclareOf("typed"))), Reason::OK);
  EXPECT_EQ(ReasonIn(session_.Call(DeclareOf("q", classic))), Reason::OK);
}

}  // namespace
}  // namespace varve::server::queues::policy_test
