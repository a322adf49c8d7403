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

}  // namespace

absl::StatusOr<AwsCredentials> CredentialProvider::Get() {
  const uint64_t failures_before = failures_.load();
  std::unique_lock lock(mutex_);
  // The calls that waited for a load share its failure, so that their timeouts do not add up.
  if (!current_.has_value() && failures_.load() != failures_before) return last_failure_;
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
    loaded = WrongCredentials("the access key or session token from ", loaded->origin,
                              " has a space or a character that is not ASCII");
  if (loaded.ok()) current_ = *loaded;
  if (current_.has_value()) return *current_;
  last_failure_ = loaded.status();
  failures_.fetch_add(1);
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
  if (sources_.token_file.empty()) {
    VARVE_ASSIGN_OR_RETURN(AwsCredentials credentials, ReadProfile());
    if (!credentials.key_id.empty()) {
      uses_profile_.store(true);
      return credentials;
    }
    if (uses_profile_.load() || sources_.role_service.kind == RoleService::Kind::kNone)
      return WrongCredentials("the credentials file ", QuoteText(sources_.credentials_file),
                              " is missing or has no key in profile ", QuoteText(sources_.profile),
                              "; set object_store.credentials_file, AWS_ACCESS_KEY_ID and "
                              "AWS_SECRET_ACCESS_KEY, or the variables of a role");
  }
  VARVE_ASSIGN_OR_RETURN(RoleSession session, sources_.token_file.empty() ? roles_.AskRoleService()
                                                                          : roles_.AssumeRole());
  // A session that seems to have expired is used too, since only S3 can tell.
  const int64_t half_life = (session.expiry - clock_.Wall()) / 2;
  use_ms = std::clamp(half_life, kReloadMs, kLongestSessionUseMs);
  return std::move(session.credentials);
}

absl::StatusOr<AwsCredentials> CredentialProvider::ReadProfile() {
  for (const std::string& path : {sources_.credentials_file, sources_.config_file}) {
    absl::StatusOr<AwsProfile> profile = ReadAwsProfile(files_, path, sources_.profile);
    if (!profile.ok()) return WrongCredentials(MessageOf(profile.status()));
    AwsProfile& values = *profile;
    const std::string origin =
        StrCat("profile ", QuoteText(sources_.profile), " of ", QuoteText(path));
    for (const char* name : {"role_arn", "credential_process", "sso_session", "sso_start_url"})
      if (values.contains(name))
        return WrongCredentials(origin, " uses ", name, ", which varve does not support");
    AwsCredentials credentials{values["aws_access_key_id"], values["aws_secret_access_key"],
                               values["aws_session_token"], origin};
    if (credentials.key_id.empty() != credentials.secret.empty())
      return WrongCredentials(origin, " needs both aws_access_key_id and aws_secret_access_key");
    if (!credentials.key_id.empty()) return credentials;
  }
  return AwsCredentials();
}

}  // namespace varve::server
