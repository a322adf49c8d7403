#include "server/object_storage/s3/credential_provider.h"

#include <algorithm>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/object_storage/s3/aws_profile.h"
#include "server/object_storage/s3/s3_responses.h"

namespace varve::server {
namespace {

constexpr int64_t kReloadMs = 10'000;
constexpr int64_t kLongestSessionUseMs = 3'600'000;

template <class... Pieces>
absl::Status NoCredentials(StoreFault fault, const Pieces&... pieces) {
  return StoreError(fault, StrCat("the object store has no credentials: ", pieces...));
}

}  // namespace

absl::StatusOr<AwsCredentials> CredentialProvider::Get() {
  std::unique_lock lock(mutex_);
  if (current_.has_value()) {
    if (renewing_ || clock_.Now() < reload_at_) return *current_;
    renewing_ = true;
    lock.unlock();  // The other calls go on with the current credentials.
  }
  int64_t use_ms = kReloadMs;
  absl::StatusOr<AwsCredentials> loaded = Load(use_ms);
  if (!lock.owns_lock()) {
    lock.lock();
    renewing_ = false;
  }
  reload_at_ = clock_.Now() + use_ms * kMillisecond;
  if (loaded.ok() && !(IsHeaderWord(loaded->key_id) && IsHeaderWord(loaded->session_token)))
    loaded = NoCredentials(StoreFault::kCredentials, "the access key or session token from ",
                           loaded->origin, " has a space or a character that is not ASCII");
  if (loaded.ok()) current_ = *loaded;
  if (current_.has_value()) return *current_;
  return loaded;
}

void CredentialProvider::Refused(const AwsCredentials& credentials) {
  const std::lock_guard lock(mutex_);
  if (current_.has_value() && current_->key_id == credentials.key_id) current_.reset();
}

absl::StatusOr<AwsCredentials> CredentialProvider::Load(int64_t& use_ms) {
  if (!sources_.key_id.empty())
    return AwsCredentials{sources_.key_id, sources_.secret, sources_.session_token,
                          "the variable AWS_ACCESS_KEY_ID"};
  return sources_.token_file.empty() ? ReadProfile() : AssumeRole(use_ms);
}

absl::StatusOr<AwsCredentials> CredentialProvider::AssumeRole(int64_t& use_ms) {
  const auto token = ReadWholeFile(files_, sources_.token_file, size_t{64} << 10);
  if (!token.ok())
    return NoCredentials(StoreFault::kCredentials,
                         "AWS_WEB_IDENTITY_TOKEN_FILE cannot be read: ", MessageOf(token.status()));
  QueryParameters form{{"Action", "AssumeRoleWithWebIdentity"},
                       {"Version", "2011-06-15"},
                       {"RoleSessionName", sources_.session_name},
                       {"WebIdentityToken", std::string(TrimFileText(*token))}};
  if (!sources_.role.empty()) form["RoleArn"] = sources_.role;
  const auto response =
      http_.Send({.method = "POST",
                  .url = sources_.token_service,
                  .headers = {{"content-type", "application/x-www-form-urlencoded"}},
                  .body = CanonicalQuery(form),
                  .timeout = 10 * kSecond});
  if (!response.ok()) return NoCredentials(StoreFault::kUnreachable, MessageOf(response.status()));
  const std::string origin = StrCat("the web identity token for role ", QuoteText(sources_.role));
  if (response->status != 200) {
    const S3Refusal refusal = DecodeRefusal(*response);
    const StoreFault fault = FaultOfRefusal(refusal);
    const bool passing = fault == StoreFault::kUnreachable || fault == StoreFault::kThrottled;
    return NoCredentials(passing ? fault : StoreFault::kCredentials, sources_.token_service,
                         " refused ", origin, " (", DescribeRefusal(refusal), ")");
  }
  std::optional<RoleSession> session = DecodeRoleSession(response->body);
  if (!session.has_value())
    return NoCredentials(StoreFault::kCredentials, sources_.token_service,
                         " sent a malformed answer to ", origin);
  const int64_t half_life = (session->expiry - clock_.Wall()) / 2;
  use_ms = std::clamp(half_life, kReloadMs, kLongestSessionUseMs);
  session->credentials.origin = origin;
  return std::move(session->credentials);
}

absl::StatusOr<AwsCredentials> CredentialProvider::ReadProfile() {
  for (const std::string& path : {sources_.credentials_file, sources_.config_file}) {
    absl::StatusOr<AwsProfile> profile = ReadAwsProfile(files_, path, sources_.profile);
    if (!profile.ok()) return NoCredentials(StoreFault::kCredentials, MessageOf(profile.status()));
    AwsProfile& values = *profile;
    const std::string origin =
        StrCat("profile ", QuoteText(sources_.profile), " of ", QuoteText(path));
    for (const char* name : {"role_arn", "credential_process", "sso_session", "sso_start_url"})
      if (values.contains(name))
        return NoCredentials(StoreFault::kCredentials, origin, " uses ", name,
                             ", which varve does not support");
    AwsCredentials credentials{values["aws_access_key_id"], values["aws_secret_access_key"],
                               values["aws_session_token"], origin};
    if (credentials.key_id.empty() != credentials.secret.empty())
      return NoCredentials(StoreFault::kCredentials, origin,
                           " needs both aws_access_key_id and aws_secret_access_key");
    if (!credentials.key_id.empty()) return credentials;
  }
  return NoCredentials(StoreFault::kCredentials, "the credentials file ",
                       QuoteText(sources_.credentials_file),
                       " is missing or has no key in profile ", QuoteText(sources_.profile),
                       "; set object_store.credentials_file, AWS_ACCESS_KEY_ID and "
                       "AWS_SECRET_ACCESS_KEY, or AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN");
}

}  // namespace varve::server
