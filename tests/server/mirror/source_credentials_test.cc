#include "server/mirror/source_credentials.h"

#include <gmock/gmock.h>

#include "common/base/error.h"
#include "tests/support/sim/sim_file_system.h"
#include "tests/support/sim/sim_scheduler.h"

namespace varve::server::mirror {
namespace {

constexpr char kTokenLogin[] =
    "bootstrap.servers=a:1\nsecurity.protocol=SASL_SSL\nsasl.mechanisms=OAUTHBEARER\n"
    "sasl.oauthbearer.method=OIDC\nsasl.oauthbearer.token.endpoint.url=https://provider.test\n"
    "sasl.oauthbearer.client.id=mirror\nsasl.oauthbearer.client.secret=hunter2\n";

struct TokenProvider {
  int requests = 0;
  int status = 200;
  std::string expires_in = "3600";
};

class TokenProviderClient final : public HttpClient {
 public:
  explicit TokenProviderClient(TokenProvider& provider) : provider_(provider) {}
  absl::StatusOr<HttpClientResponse> Send(const HttpClientRequest& /*request*/) override {
    ++provider_.requests;
    if (provider_.status == 0) return MakeError(Reason::UNAVAILABLE, "connection refused");
    return HttpClientResponse{.status = provider_.status,
                              .body = StrCat(R"({"access_token":"t)", provider_.requests,
                                             R"(","expires_in":)", provider_.expires_in, "}")};
  }
  void Cancel() override {}

 private:
  TokenProvider& provider_;
};

class SourceCredentialsTest : public ::testing::Test {
 protected:
  absl::StatusOr<SourceLogin> Load(const std::string& text, const std::string& name = "k") {
    EXPECT_TRUE(files_.CreateDirectory("logins").ok() &&
                ReplaceFile(files_, "logins/k.properties", text).ok());
    return credentials_.Load(name);
  }
  // The token, or "none".
  std::string TokenAfter(Nanos span) {
    scheduler_.RunFor(span);
    const absl::StatusOr<SourceLogin> login = Load(kTokenLogin);
    return login.ok() ? login->secret : "none";
  }

  SimScheduler scheduler_{1};
  SimFileSystem files_{nullptr, {.seed = 1}};
  TokenProvider provider_;
  std::vector<std::string> unused_;
  SourceCredentials credentials_{
      files_, scheduler_.clock(), "logins",
      [this](const std::string&) { return std::make_unique<TokenProviderClient>(provider_); },
      [this](const std::string&, const std::string& key) { unused_.push_back(key); }};
};

TEST_F(SourceCredentialsTest, ToleratesAByteOrderMarkCrlfAndOtherCase) {
  const SourceLogin login =
      Load(
          "\xEF\xBB\xBF# a comment\r\nBootstrap.Servers = A:1, b:2\r\n"
          "security.protocol=sasl_ssl\r\nssl.ca.location=ca.pem\r\nsasl.mechanism=plain\r\n"
          "sasl.username=ann\r\nsasl.password=a=b #c\r\n")
          .value();
  EXPECT_THAT(login.servers, ::testing::ElementsAre("a:1", "b:2"));
  EXPECT_EQ(login.tls->ca_file, "logins/ca.pem");
  EXPECT_EQ(SaslClient(login, "").First(), std::string("\0ann\0a=b #c", 11));
}

TEST_F(SourceCredentialsTest, TakesTheNamesOfLibrdkafka) {
  const SourceLogin login =
      Load(
          "metadata.broker.list=SASL_SSL://a:1\nsecurity.protocol=SASL_SSL\nclient.id=Move-1\n"
          "sasl.mechanisms=PLAIN\nsasl.mechanism=PLAIN\nssl.ca.location=probe\n"
          "ssl.endpoint.identification.algorithm=HTTPS\nenable.ssl.certificate.verification=true\n"
          "sasl.username=$ConnectionString\nsasl.password=Endpoint=sb://a/;Key=b=\n")
          .value();
  EXPECT_THAT(login.servers, ::testing::ElementsAre("a:1"));
  EXPECT_EQ(login.tls->ca_file, "");
  EXPECT_EQ(login.client_id, "Move-1");
  EXPECT_EQ(login.secret, "Endpoint=sb://a/;Key=b=");
}

TEST_F(SourceCredentialsTest, SendsTheExtensionsWithTheToken) {
  const SourceLogin login =
      Load(StrCat(kTokenLogin, "sasl.oauthbearer.extensions=logicalCluster=lkc-1, pool=P=1\r\n"))
          .value();
  EXPECT_EQ(SaslClient(login, "").First(),
            "n,,\1auth=Bearer t1\1logicalCluster=lkc-1\1pool=P=1\1\1");
}

TEST_F(SourceCredentialsTest, NamesAPropertyThatItWouldNotObey) {
  const std::pair<std::string, std::string> refused[] = {
      {"Session.Timeout.ms=45000", "remove session.timeout.ms"},
      {"ssl.key.password=hunter2", "remove ssl.key.password"},
      {"sasl.mechanism=PLAIN", "line 8 gives sasl.mechanism a second value"},
      {"sasl.oauthbearer.client.credentials.client.secret=other", "a second value"},
      {"ssl.endpoint.identification.algorithm=", "can only be https"},
      {"enable.ssl.certificate.verification=false", "can only be true"},
      {"sasl.oauthbearer.extensions=auth=hunter2", "extensions must be"},
      {"sasl.oauthbearer.extensions=hunter2", "extensions must be"},
      {"sasl.oauthbearer.extensions=a=b\1c", "extensions must be"},
      {"client.id=" + std::string(256, 'c'), "client.id exceeds"},
      {std::string("c\0l\0", 4), "as UTF-8"}};
  for (const auto& [line, cause] : refused) {
    const std::string error = Load(kTokenLogin + line).status().ToString();
    EXPECT_THAT(error, ::testing::HasSubstr(cause));
    EXPECT_THAT(error, ::testing::Not(::testing::HasSubstr("hunter2")));
  }
  EXPECT_EQ(provider_.requests, 0);
}

TEST_F(SourceCredentialsTest, WarnsOnceOfTheKeysOfAnotherMechanism) {
  for (int i = 0; i < 2; ++i)
    EXPECT_EQ(Load(StrCat(kTokenLogin, "sasl.password=hunter2")).value().secret, "t1");
  EXPECT_TRUE(Load("bootstrap.servers=a:1\nsecurity.protocol=SSL\nhttps.ca.location=ca").ok());
  EXPECT_THAT(unused_, ::testing::ElementsAre("sasl.password", "https.ca.location"));
}

TEST_F(SourceCredentialsTest, ANameIsNoPathAndAnErrorQuotesNoSecret) {
  for (const std::string name : {"../logins/k", "/etc/passwd", "k.properties", "", "."})
    EXPECT_EQ(ReasonOf(Load("", name).status()), Reason::INVALID_REQUEST) << name;
  for (const std::string text :
       {"hunter2", "hunter2=x", "bootstrap.servers=a:1\nsecurity.protocol=hunter2",
        "bootstrap.servers=a:1\nsecurity.protocol=SSL\nhunter=",
        "bootstrap.servers=a:1\nsecurity.protocol=SSL\nsasl.password=hunter2"}) {
    const absl::Status status = Load(text).status();
    EXPECT_EQ(ReasonOf(status), Reason::SOURCE_FAILED) << text;
    EXPECT_THAT(status.ToString(), ::testing::Not(::testing::ContainsRegex("[hH][uU][nN][tT]")));
  }
}

TEST_F(SourceCredentialsTest, KeepsATokenForMostOfItsLife) {
  EXPECT_EQ(TokenAfter(0), "t1");
  EXPECT_EQ(TokenAfter(2'800 * kSecond), "t1");
  provider_.expires_in = R"("100")";
  EXPECT_EQ(TokenAfter(100 * kSecond), "t2");
  EXPECT_EQ(TokenAfter(70 * kSecond), "t2");
  EXPECT_EQ(TokenAfter(15 * kSecond), "t3");
  EXPECT_EQ(Load(StrCat(kTokenLogin, "sasl.oauthbearer.scope=other")).value().secret, "t4");
}

TEST_F(SourceCredentialsTest, ReplacesARefusedTokenAfterAPause) {
  *Load(kTokenLogin).value().refused = true;
  EXPECT_EQ(TokenAfter(kSecond), "t1");
  EXPECT_EQ(TokenAfter(10 * kSecond), "t2");
  EXPECT_EQ(TokenAfter(60 * kSecond), "t2");
}

TEST_F(SourceCredentialsTest, AFailingProviderIsAskedRarelyWhileTheFormerTokenServes) {
  EXPECT_EQ(TokenAfter(0), "t1");
  provider_.status = 0;
  EXPECT_EQ(TokenAfter(3'000 * kSecond), "t1");
  provider_.status = 429;
  EXPECT_EQ(TokenAfter(600 * kSecond), "none");
  provider_.status = 200;
  EXPECT_EQ(TokenAfter(9 * kSecond), "none");
  EXPECT_EQ(TokenAfter(2 * kSecond), "t4");
}

}  // namespace
}  // namespace varve::server::mirror
