#include "server/object_storage/s3/credential_provider.h"

#include <gtest/gtest.h>

#include <functional>

#include "absl/time/time.h"
#include "common/base/error.h"
#include "tests/support/sim/sim_file_system.h"

namespace varve::server {
namespace {

// Grants sessions of an hour, with the keys "key1", "key2" and so on.
struct FakeTokenService final : HttpClient {
  explicit FakeTokenService(const Clock& time) : clock(time) {}
  absl::StatusOr<HttpClientResponse> Send(const HttpClientRequest& request) override {
    ++requests;
    if (meanwhile) meanwhile();
    if (down) return HttpClientResponse{.status = 500};
    last_form = request.body;
    const absl::Time expiry = absl::FromUnixMillis(clock.Wall().value()) + absl::Hours(1);
    return HttpClientResponse{
        .status = 200,
        .body = StrCat("<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult>"
                       "<Credentials><AccessKeyId>key",
                       ++sessions, "</AccessKeyId><SecretAccessKey>s</SecretAccessKey><Expiration>",
                       absl::FormatTime(expiry, absl::UTCTimeZone()),
                       "</Expiration></Credentials></AssumeRoleWithWebIdentityResult>"
                       "</AssumeRoleWithWebIdentityResponse>")};
  }
  void Cancel() override { down = true; }

  const Clock& clock;
  bool down = false;
  int requests = 0;
  int sessions = 0;
  std::function<void()> meanwhile;  // runs while a request waits for its answer
  std::string last_form;
};

class CredentialProviderTest : public testing::Test {
 protected:
  void Write(std::string_view text) { ASSERT_TRUE(ReplaceFile(disk_, "/file", text).ok()); }

  SimScheduler scheduler_{1};
  SimFileSystem disk_;
  FakeTokenService service_{scheduler_.clock()};
};

TEST_F(CredentialProviderTest, RenewsASessionEarlyAndKeepsItThroughAnOutage) {
  Write("first");
  CredentialProvider provider({.token_file = "/file"}, disk_, service_, scheduler_.clock());
  EXPECT_EQ(provider.Get().value().key_id, "key1");
  scheduler_.RunFor(29 * 60 * kSecond);
  EXPECT_EQ(provider.Get().value().key_id, "key1");
  service_.down = true;
  scheduler_.RunFor(2 * 60 * kSecond);
  EXPECT_EQ(provider.Get().value().key_id, "key1");
  service_.down = false;
  Write("second");
  scheduler_.RunFor(10 * kSecond);
  EXPECT_EQ(provider.Get().value().key_id, "key2");
  EXPECT_TRUE(service_.last_form.ends_with("&WebIdentityToken=second"));
}

TEST_F(CredentialProviderTest, ATokenServiceThatHangsDelaysOnlyTheCallThatRenews) {
  Write("token");
  CredentialProvider provider({.token_file = "/file"}, disk_, service_, scheduler_.clock());
  EXPECT_EQ(provider.Get().value().key_id, "key1");
  scheduler_.RunFor(31 * 60 * kSecond);
  service_.down = true;
  service_.meanwhile = [&] { scheduler_.RunFor(10 * kSecond); };
  for (int call = 0; call < 3; ++call) EXPECT_EQ(provider.Get().value().key_id, "key1");
  ASSERT_EQ(service_.requests, 2);

  scheduler_.RunFor(10 * kSecond);
  service_.down = false;
  service_.meanwhile = [&] { EXPECT_EQ(provider.Get().value().key_id, "key1"); };
  EXPECT_EQ(provider.Get().value().key_id, "key2");
  EXPECT_EQ(service_.requests, 3);
}

TEST_F(CredentialProviderTest, ReadsARotatedFileInTimeOrAfterARefusal) {
  const auto write_key = [&](std::string_view key) {
    Write(StrCat("[p]\naws_access_key_id=", key, "\naws_secret_access_key=s"));
  };
  CredentialProvider provider({.profile = "p", .credentials_file = "/file"}, disk_, service_,
                              scheduler_.clock());
  EXPECT_EQ(StoreFaultOf(provider.Get().status()), StoreFault::kCredentials);
  write_key("a");
  EXPECT_EQ(provider.Get().value().key_id, "a");
  write_key("b");
  scheduler_.RunFor(10 * kSecond);
  EXPECT_EQ(provider.Get().value().key_id, "b");
  write_key("c");
  provider.Refused(provider.Get().value());
  EXPECT_EQ(provider.Get().value().key_id, "c");
}

}  // namespace
}  // namespace varve::server
