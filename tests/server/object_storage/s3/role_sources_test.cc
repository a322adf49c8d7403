// Which service the settings select for a role. Nothing here opens a socket.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "absl/strings/escaping.h"
#include "common/base/error.h"
#include "server/object_storage/s3/credential_provider.h"
#include "tests/support/sim/sim_file_system.h"

namespace varve::server {
namespace {

using testing::HasSubstr;
using Variables = std::map<std::string, std::string>;

// Answers every request with a key that is named "role".
struct FakeRoleService final : HttpClient {
  absl::StatusOr<HttpClientResponse> Send(const HttpClientRequest& request) override {
    urls.push_back(request.url);
    if (down) return MakeError(Reason::UNAVAILABLE, "no answer from ", request.url);
    if (request.method == "PUT" || request.url.ends_with('/'))
      return HttpClientResponse{.status = 200, .body = "name"};
    return HttpClientResponse{
        .status = 200, .body = R"({"AccessKeyId": "role", "SecretAccessKey": "s", "Token": "t",
                                          "Expiration": "2001-01-01T00:00:00Z"})"};
  }
  void Cancel() override { down = true; }

  std::vector<std::string> urls;
  bool down = false;
};

class RoleSourcesTest : public testing::Test {
 protected:
  CredentialSources Sources(Variables variables, std::string endpoint = "", std::string file = "") {
    return ResolveS3Options({.url = "s3://bucket",
                             .endpoint = std::move(endpoint),
                             .credentials_file = std::move(file),
                             .environment = std::move(variables)},
                            disk_)
        .value()
        .credentials;
  }
  absl::StatusOr<AwsCredentials> Load(CredentialSources sources) {
    service_.urls.clear();
    return CredentialProvider(std::move(sources), disk_, service_, scheduler_.clock()).Get();
  }
  std::string FirstUrl(CredentialSources sources) {
    Load(std::move(sources)).IgnoreError();
    return service_.urls.empty() ? "" : service_.urls.front();
  }
  void Write(const std::string& path, std::string_view text) {
    ASSERT_TRUE(ReplaceFile(disk_, path, text).ok());
  }

  SimScheduler scheduler_{1};
  SimFileSystem disk_;
  FakeRoleService service_;
};

TEST_F(RoleSourcesTest, OnlyS3ItselfCountsAsAws) {
  for (const std::string name :
       {"s3", "s3.eu-west-1", "s3-eu-west-1", "s3-fips.dualstack.us-gov-west-1",
        "bucket.vpce-1a.s3.us-east-1.vpce"})
    EXPECT_TRUE(IsAmazonS3Host(name + ".amazonaws.com")) << name;
  EXPECT_TRUE(IsAmazonS3Host("s3.cn-north-1.amazonaws.com.cn:8443"));
  for (const std::string name : {"s3-1.eu-west-1.elb", "s3-1.elb.eu-west-1",
                                 "ec2-1-2-3-4.compute-1", "s3.execute-api.eu-west-1", "eu-west-1"})
    EXPECT_FALSE(IsAmazonS3Host(name + ".amazonaws.com")) << name;
  EXPECT_FALSE(IsAmazonS3Host("s3.amazonaws.com.example.com"));
}

TEST_F(RoleSourcesTest, TheInstanceIsAskedOnlyForAStoreAtAwsOrOnRequest) {
  EXPECT_EQ(FirstUrl(Sources({})), "http://169.254.169.254/latest/api/token");
  EXPECT_EQ(FirstUrl(Sources({{"AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE", "IPv6"}})),
            "http://[fd00:ec2::254]/latest/api/token");
  EXPECT_EQ(FirstUrl(Sources({{"AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://a.test/"}},
                             "https://b.test")),
            "http://a.test/latest/api/token");
  EXPECT_EQ(FirstUrl(Sources({}, "https://b.test")), "");
  EXPECT_EQ(FirstUrl(Sources({{"AWS_EC2_METADATA_DISABLED", "TRUE"}})), "");
  EXPECT_EQ(FirstUrl(Sources({}, "", "/missing")), "");
  EXPECT_EQ(FirstUrl(Sources({{"AWS_PROFILE", "missing"}})), "");
}

TEST_F(RoleSourcesTest, AContainersAgentHasOneOfTheKnownAddresses) {
  const auto full = [&](const char* url) {
    return FirstUrl(Sources({{"AWS_CONTAINER_CREDENTIALS_FULL_URI", url}}));
  };
  for (const char* url : {"http://169.254.170.23/v1/credentials",
                          "http://[fd00:ec2::23]/v1/credentials", "https://a.test/x"})
    EXPECT_EQ(full(url), url);
  for (const char* url :
       {"http://a.test/x", "http://169.254.170.2.a.test/x", "https://u:p@a.test/x"})
    EXPECT_EQ(full(url), "");
  EXPECT_EQ(FirstUrl(Sources({{"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "/v2/x"},
                              {"AWS_CONTAINER_CREDENTIALS_FULL_URI", "https://a.test/x"}})),
            "http://169.254.170.2/v2/x");
  EXPECT_EQ(FirstUrl(Sources({{"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "3/x"}})), "");
}

TEST_F(RoleSourcesTest, AProfileComesBeforeTheRoleAndIsNeverReplacedByIt) {
  const CredentialSources sources = Sources({{"AWS_SHARED_CREDENTIALS_FILE", "/file"}});
  EXPECT_EQ(Load(sources).value().key_id, "role");
  Write("/file", "[default]\naws_access_key_id=file\naws_secret_access_key=s");
  CredentialProvider provider(sources, disk_, service_, scheduler_.clock());
  EXPECT_EQ(provider.Get().value().key_id, "file");
  Write("/file", "");
  scheduler_.RunFor(60 * kSecond);
  EXPECT_EQ(provider.Get().value().key_id, "file");
}

TEST_F(RoleSourcesTest, SilenceOfTheInstanceIsAPassingFault) {
  CredentialProvider provider(Sources({}), disk_, service_, scheduler_.clock());
  service_.down = true;
  EXPECT_EQ(StoreFaultOf(provider.Get().status()), StoreFault::kUnreachable);
  service_.down = false;
  provider.Refused(provider.Get().value());
  service_.down = true;
  EXPECT_EQ(StoreFaultOf(provider.Get().status()), StoreFault::kUnreachable);
}

TEST_F(RoleSourcesTest, ATokenForAwsGoesToNoOtherStore) {
  const auto write_token = [&](std::string_view audience) {
    Write("/token",
          "e30." + absl::WebSafeBase64Escape(StrCat(R"({"aud":[")", audience, "\"]}")) + ".c2ln");
  };
  Variables variables{{"AWS_WEB_IDENTITY_TOKEN_FILE", "/token"}};
  write_token("minio");
  EXPECT_EQ(FirstUrl(Sources(variables, "https://b.test")), "https://b.test/");
  variables["AWS_ROLE_ARN"] = "arn:aws:iam::111122223333:role/varve";
  EXPECT_EQ(FirstUrl(Sources(variables, "https://b.test")), "");
  variables.erase("AWS_ROLE_ARN");
  write_token("sts.amazonaws.com");
  variables["AWS_ENDPOINT_URL"] = "https://b.test";
  EXPECT_THAT(std::string(MessageOf(Load(Sources(variables)).status())),
              HasSubstr("meant for AWS"));
  EXPECT_TRUE(service_.urls.empty());
  EXPECT_EQ(FirstUrl(Sources(variables, "https://s3.amazonaws.com")),
            "https://sts.us-east-1.amazonaws.com/");
  variables["AWS_ENDPOINT_URL_STS"] = "https://c.test";
  EXPECT_EQ(FirstUrl(Sources(variables)), "https://c.test/");
}

}  // namespace
}  // namespace varve::server
