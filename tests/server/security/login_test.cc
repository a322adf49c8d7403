#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <set>
#include <string>

#include "absl/strings/escaping.h"
#include "server/controller/entity_key.h"
#include "server/security/crypto.h"
#include "server/security/scram.h"
#include "tests/server/security/security_fixture.h"

namespace varve::server {
namespace {

// Records as feature level 3 stores them. Never change them. The user is the one of the example in
// RFC 7677, section 3, with the password "pencil".
SecurityData StoredSample() {
  const std::pair<const char*, const char*> records[] = {
      {"07017575736572",
       "08091805225f0807100118802022105b6d99689d12358eeca04b141236fa812a20586e5df283"
       "e6dceb5c3e791d8b8528ec191e664045ce971792e2e6b5bb13e2a63220c1f3cbc1c13a9d35a1"
       "4c0990eed97629ea225863e566a4314ab99f3f00e5d9d53805"},
      {"070161000403010401757365722a6f7264", "0805"},
      {"0701712a", "08e8071803"},
      {"070173", "0a03616263"}};
  SecurityData data;
  for (const auto& [key, value] : records) {
    const absl::StatusOr<EntityKey> entity = DecodeEntityKey(absl::HexStringToBytes(key));
    EXPECT_TRUE(data.Apply({entity.value().security, absl::HexStringToBytes(value)}).ok()) << key;
  }
  return data;
}

TEST(SecurityFormatTest, TheStoredFormatStaysReadable) {
  const SecurityData data = StoredSample();
  EXPECT_EQ(MatchPassword(VerifiersToTry(data, "user", ScramMechanism::kSha256), "pencil"), 7u);
  const Acl acl{Resource::Kind::kTopic, PatternType::kPrefixed, "ord", "user", "*",
                Operation::kRead};
  EXPECT_EQ(data.acls.Find({}), std::vector<Acl>{acl});
  EXPECT_EQ(data.EffectiveQuota("user", true), (Quota{"", 1000, 0, 3}));
  EXPECT_EQ(data.secret, "abc");
}

TEST(ScramTest, FollowsTheExampleOfRfc7677AndChecksEveryField) {
  const auto verifiers = VerifiersToTry(StoredSample(), "user", ScramMechanism::kSha256);
  ScramConversation talk = ReadClientFirst("n,,n=user,r=rOprNGfwEbeRWgbNEkqO").value();
  WriteServerFirst(verifiers.front(), "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0", &talk);
  const std::string nonce = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
  const std::string proof = ",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
  EXPECT_EQ(talk.server_first, nonce + ",s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096");
  const ScramOutcome outcome = CheckClientFinal(talk, verifiers, "c=biws," + nonce + proof).value();
  EXPECT_EQ(outcome.credential, 7u);
  EXPECT_EQ(outcome.server_final, "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");

  const std::string bad_finals[] = {"c=eSws," + nonce + proof,
                                    "c=biws," + nonce + "x" + proof,
                                    "c=biws,r=rOprNGfwEbeRWgbNEkqO" + proof,
                                    "c=biws," + nonce,
                                    "c=biws," + nonce + ",p=AAAA",
                                    nonce + proof,
                                    ""};
  for (const std::string& bad : bad_finals)
    EXPECT_FALSE(CheckClientFinal(talk, verifiers, bad).ok()) << bad;
  EXPECT_EQ(CheckClientFinal(talk, verifiers, "c=biws," + nonce + ",x=1" + proof)->credential, 0u);
  for (const char* bad : {"", "n,,", "p=tls-unique,,n=u,r=x", "n,a=admin,n=u,r=x", "n,,m=x,n=u,r=x",
                          "n,,n=a=b,r=x", "n,,n=u", "n,,n=u,r=a b", "n,,n=,r=x"})
    EXPECT_FALSE(ReadClientFirst(bad).ok()) << bad;
  EXPECT_EQ(ReadClientFirst("y,a=a=2Cb=3D,n=a=2Cb=3D,r=x,ext=1")->user, "a,b=");
}

TEST(PasswordLoginTest, ParsesPlainAndBasic) {
  using std::string_view_literals::operator""sv;
  EXPECT_EQ(ParseSaslPlain("\0ann\0pw"sv)->password, "pw");
  EXPECT_EQ(ParseSaslPlain("ann\0ann\0pw"sv)->user, "ann");
  for (const auto bad : {"root\0ann\0pw"sv, "ann\0pw"sv, "\0ann\0pw\0"sv, ""sv})
    EXPECT_EQ(ReasonOf(ParseSaslPlain(bad).status()), Reason::UNAUTHENTICATED);
  EXPECT_EQ(ParseBasicAuthorization("basic  " + ToBase64("ann:p:w") + "\n")->password, "p:w");
  for (const char* bad : {"Bearer YTpi", "Basic YWJj", "Basic !", "Basic", ""})
    EXPECT_EQ(ReasonOf(ParseBasicAuthorization(bad).status()), Reason::UNAUTHENTICATED) << bad;
}

class LoginTest : public SecurityFixture {
 protected:
  LoginTest() { EXPECT_EQ(Create({"ann", "first-secret"}), Reason::OK); }

  // The salt and the iteration count of the server's first message.
  std::string Challenge(const std::string& user) {
    const auto exchange = security_.authenticator().StartScram(From(), ScramMechanism::kSha256);
    const std::string first = exchange->Step("n,,n=" + user + ",r=x").value();
    return first.substr(first.find(",s="));
  }

  absl::StatusOr<Identity> Scram(ScramMechanism mechanism, const std::string& user,
                                 const std::string& password) {
    const auto exchange = security_.authenticator().StartScram(From(), mechanism);
    const std::string bare = "n=" + user + ",r=x";
    const std::string first = exchange->Step("n,," + bare).value();
    const size_t salt = first.find(",s="), count = first.find(",i=");
    const std::string salted =
        SaltPassword(mechanism, password, *FromBase64(first.substr(salt + 3, count - salt - 3)),
                     static_cast<uint32_t>(std::stoul(first.substr(count + 3))));
    const std::string last = "c=biws," + first.substr(0, salt);
    std::string proof = Hmac(mechanism, salted, "Client Key");
    const std::string mask =
        Hmac(mechanism, Digest(mechanism, proof), bare + "," + first + "," + last);
    for (size_t i = 0; i < proof.size(); ++i) proof[i] = static_cast<char>(proof[i] ^ mask[i]);
    absl::Status status = exchange->Step(last + ",p=" + ToBase64(proof)).status();
    EXPECT_FALSE(exchange->Step(last + ",p=" + ToBase64(proof)).ok());
    EXPECT_EQ(exchange->identity().has_value(), status.ok());
    if (!status.ok()) return status;
    return *exchange->identity();
  }

  std::vector<Identity> LogInEveryWay(const std::string& password) {
    return {LogIn("ann", password).value(), Scram(ScramMechanism::kSha256, "ann", password).value(),
            Scram(ScramMechanism::kSha512, "ann", password).value()};
  }
  Reason Guess(const std::string& user, int number, const std::string& address = "10.0.0.1") {
    return ReasonOf(LogIn(user, StrCat("guess", number), address).status());
  }
};

TEST_F(LoginTest, TwoPasswordsWorkUntilTheOldOneIsRemoved) {
  EXPECT_EQ(Alter({.name = "ann", .add_password = "first-secret"}), Reason::INVALID_CREDENTIAL);
  EXPECT_FALSE(LogIn("ann", "second").ok());
  ASSERT_EQ(Alter({.name = "ann", .add_password = "second"}), Reason::OK);
  EXPECT_EQ(Alter({.name = "ann", .add_password = "third"}), Reason::INVALID_CREDENTIAL);
  const std::vector<Identity> old = LogInEveryWay("first-secret"), fresh = LogInEveryWay("second");
  int changes = 0;
  const auto watch = security_.Watch([&] { ++changes; });
  ASSERT_EQ(Alter({.name = "ann", .remove_old_credentials = true}), Reason::OK);
  EXPECT_EQ(changes, 1);
  for (const Identity& identity : old) EXPECT_FALSE(security_.CheckIdentity(identity).ok());
  for (const Identity& identity : fresh) EXPECT_TRUE(security_.CheckIdentity(identity).ok());
  EXPECT_FALSE(LogIn("ann", "first-secret").ok());
  EXPECT_FALSE(Scram(ScramMechanism::kSha512, "ann", "first-secret").ok());
}

TEST_F(LoginTest, AUserOfTheSameNameIsAnotherUser) {
  const RequestContext bob = NewUser("bob");
  Grant({AclFor("bob", Operation::kRead, Resource::Kind::kTopic, "t")});
  ASSERT_EQ(Apply(ChangeOf(UserDeletionOf("bob"), WallTime(4))), Reason::OK);
  EXPECT_FALSE(security_.authenticator().CheckCertificate(From(), "bob").ok());
  EXPECT_FALSE(gate_.Allows(NewUser("bob"), Operation::kRead, {Resource::Kind::kTopic, "t"}));
  EXPECT_FALSE(security_.CheckIdentity(bob.identity).ok());
}

TEST_F(LoginTest, ASaltedPasswordServesItsMechanismAndPlain) {
  const ScramMechanism sha512 = ScramMechanism::kSha512;
  SaltedPassword salted{sha512, 4096, "salt", SaltPassword(sha512, "pw", "salt", 4096)};
  ASSERT_EQ(Alter({.name = "kim", .set_scram = {salted}}), Reason::OK);
  EXPECT_TRUE(Scram(sha512, "kim", "pw").ok());
  EXPECT_TRUE(LogIn("kim", "pw").ok());
  EXPECT_FALSE(Scram(ScramMechanism::kSha256, "kim", "pw").ok());
  EXPECT_EQ(Alter({.name = "kim", .remove_scram = {ScramMechanism::kSha256}}),
            Reason::UNKNOWN_CREDENTIAL);
  EXPECT_EQ(Alter({.name = "kim", .remove_scram = {sha512}}), Reason::OK);
  EXPECT_EQ(Alter({.name = "kim", .remove_scram = {sha512}}), Reason::UNKNOWN_USER);
  salted.iterations = kMinScramIterations - 1;
  EXPECT_EQ(Alter({.name = "kim", .set_scram = {salted}}), Reason::INVALID_CREDENTIAL);
}

TEST_F(LoginTest, AnUnknownUserLooksLikeAWrongPassword) {
  EXPECT_EQ(LogIn("ann", "wrong").status(), LogIn("nobody", "wrong").status());
  EXPECT_EQ(Scram(ScramMechanism::kSha256, "ann", "wrong").status(),
            Scram(ScramMechanism::kSha256, "nobody", "wrong").status());
  const std::string challenge = Challenge("nobody");
  ASSERT_EQ(Create({"bob"}), Reason::OK);
  EXPECT_EQ(Challenge("nobody"), challenge);
  EXPECT_NE(Challenge("nobody2"), challenge);
  EXPECT_EQ(Challenge("ann").size(), challenge.size());
  EXPECT_THAT(challenge, testing::EndsWith(StrCat(",i=", kScramIterations)));
  EXPECT_FALSE(LogIn("ann", std::string("first-secret\0", 13)).ok());
}

// PLAIN and Basic derive one key for each mechanism, with these iterations.
TEST_F(LoginTest, AWrongPasswordCostsAnUnknownNameAsMuchAsSomeUser) {
  const SaltedPassword salted{ScramMechanism::kSha512, 4096, "salt", std::string(64, 'k')};
  ASSERT_EQ(Alter({.name = "kim", .set_scram = {salted}}), Reason::OK);
  ASSERT_EQ(Alter({.name = "two", .set_scram = {salted}}), Reason::OK);
  ASSERT_EQ(Alter({.name = "two", .add_password = "second"}), Reason::OK);
  const auto cost = [this](const std::string& name) {
    std::string steps;
    for (const ScramMechanism mechanism : kScramMechanisms)
      for (const ScramVerifier& verifier : security_.store().Read(
               [&](const SecurityData& data) { return VerifiersToTry(data, name, mechanism); }))
        steps += StrCat(verifier.iterations(), " ");
    return steps;
  };
  std::set<std::string> of_unknown;
  for (int i = 0; i < 100; ++i) of_unknown.insert(cost(StrCat("nobody", i)));
  EXPECT_THAT(of_unknown, testing::UnorderedElementsAre(cost("ann"), cost("kim"), cost("two")));
}

TEST_F(LoginTest, APasswordNeedsTlsOrLoopbackAndIsDerivedOnce) {
  RequestContext context = From();
  const PasswordLogin login{"ann", "first-secret"};
  EXPECT_FALSE(security_.authenticator().TryPassword(context, login).has_value());
  ASSERT_TRUE(LogIn(login.user, login.password).ok());
  context.origin.tls = false;
  EXPECT_EQ(ReasonOf(security_.authenticator().TryPassword(context, login).value().status()),
            Reason::TLS_REQUIRED);
  context.origin.loopback = true;
  EXPECT_TRUE(security_.authenticator().TryPassword(context, login).value().ok());
}

TEST_F(LoginTest, GuessesAreLimitedForEachAddress) {
  for (int i = 0; i < 50; ++i) ASSERT_EQ(Guess("ann", 0), Reason::UNAUTHENTICATED);
  ASSERT_TRUE(LogIn("ann", "first-secret").ok()) << "a repeated password counts once";
  for (int i = 1; i < LoginLimiter::kPerUser.burst; ++i)
    ASSERT_EQ(Guess("ann", i), Reason::UNAUTHENTICATED);
  EXPECT_EQ(Guess("ann", 99), Reason::LOGIN_THROTTLED);
  EXPECT_EQ(ReasonOf(LogIn("ann", "first-secret").status()), Reason::LOGIN_THROTTLED);
  EXPECT_TRUE(Scram(ScramMechanism::kSha256, "ann", "first-secret").ok());
  // The hash is keyed at random, so one other address may share the counter, but not two.
  EXPECT_TRUE(LogIn("ann", "first-secret", "10.0.0.2").ok() ||
              LogIn("ann", "first-secret", "10.0.0.3").ok());
  scheduler_.RunFor(LoginLimiter::kPerUser.interval);
  EXPECT_TRUE(LogIn("ann", "first-secret").ok());
  for (const AuditEvent& event : audited_) {
    EXPECT_EQ(event.user, "ann");
    EXPECT_THAT(event.detail, testing::Not(testing::ContainsRegex("secret|guess")));
  }
}

TEST_F(LoginTest, AnAddressAtItsLimitGuessesSlowlyAndKeepsItsUsers) {
  LoginLimiter limiter(scheduler_.clock());
  const LoginLimiter::Source known = limiter.SourceOf("2001:db8::1", "ann");
  ASSERT_EQ(limiter.Judge(known, true), LoginLimiter::Verdict::kAccepted);
  for (int i = 0; i < LoginLimiter::kPerAddress.burst; ++i)
    ASSERT_EQ(limiter.Judge(limiter.SourceOf(StrCat("2001:db8::", i), StrCat("u", i)), false),
              LoginLimiter::Verdict::kWrong);
  const LoginLimiter::Source guessed = limiter.SourceOf("2001:db8::ffff", "bob");
  EXPECT_EQ(limiter.Judge(guessed, false), LoginLimiter::Verdict::kThrottled);
  EXPECT_EQ(limiter.Judge(guessed, true), LoginLimiter::Verdict::kThrottled);
  EXPECT_EQ(limiter.Judge(limiter.SourceOf("2001:db8::1", "cem"), true),
            LoginLimiter::Verdict::kAccepted);
  EXPECT_EQ(limiter.Judge(known, false), LoginLimiter::Verdict::kThrottled);
  EXPECT_EQ(limiter.Judge(known, true), LoginLimiter::Verdict::kAccepted);
}

TEST_F(LoginTest, DelayedAnswersKeepFortyOutdatedScramClientsBelowTheLimit) {
  LoginLimiter limiter(scheduler_.clock());
  const auto source = limiter.SourceOf("10.0.0.1", "ann", LoginMethod::kScramSha512);
  std::vector<MonoTime> retries(40, scheduler_.Now());
  for (int step = 0; step < 3000; ++step) {
    for (MonoTime& retry : retries) {
      if (retry > scheduler_.Now()) continue;
      ASSERT_EQ(limiter.Judge(source, false), LoginLimiter::Verdict::kWrong);
      retry = scheduler_.Now() + limiter.FailureDelay(source);
    }
    ASSERT_EQ(limiter.Judge(source, true), LoginLimiter::Verdict::kAccepted);
    scheduler_.RunFor(100 * kMillisecond);
  }
}

TEST_F(LoginTest, SuperUsersAreProtected) {
  const auto root = ChangeOf(UserCreationOf({"root", "pw", true}), WallTime(1));
  EXPECT_EQ(Apply(root, false), Reason::PERMISSION_DENIED);
  ASSERT_EQ(Apply(root), Reason::OK);
  EXPECT_EQ(Apply(root), Reason::OK) << "a change may arrive twice";
  EXPECT_EQ(Create({"root"}), Reason::USER_EXISTS);
  const auto take_over = UserAlterationOf({.name = "root", .set_password = "mine"});
  EXPECT_EQ(Apply(ChangeOf(take_over, {}, WallTime(1), security_.store()), false),
            Reason::PERMISSION_DENIED);
  EXPECT_EQ(Apply(ChangeOf(UserDeletionOf("root"), WallTime(4))), Reason::LAST_SUPER_USER);
  EXPECT_EQ(Alter({.name = "root", .super_user = false}), Reason::LAST_SUPER_USER);
  ASSERT_EQ(Alter({.name = "ann", .super_user = true}), Reason::OK);
  EXPECT_EQ(Apply(ChangeOf(UserDeletionOf("root"), WallTime(4))), Reason::OK);
  for (const char* name : {"", "*", "anonymous", "a:b", "a\nb", "\xff"})
    EXPECT_EQ(Create({name}), Reason::INVALID_CREDENTIAL) << name;
}

TEST_F(LoginTest, ARebuiltFoldDoesNotReviveARemovedUser) {
  const Identity ann = LogIn("ann", "first-secret").value();
  const std::vector<SecurityRecord> created = {
      {UserRecordKey("ann"), security_.store().Read([](const SecurityData& data) {
         return data.FindUser("ann")->SerializeAsString();
       })}};
  ASSERT_EQ(Apply(ChangeOf(UserDeletionOf("ann"), WallTime(4))), Reason::OK);
  ASSERT_TRUE(security_.store().Replace(Index(0), {}).ok());
  ASSERT_TRUE(security_.store().Apply(Index(1), created).ok());
  EXPECT_FALSE(security_.CheckIdentity(ann).ok());
}

}  // namespace
}  // namespace varve::server
