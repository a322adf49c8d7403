#include "client/core/credentials.h"

#include <filesystem>
#include <utility>

#include "absl/strings/escaping.h"
#include "client/core/status_mapping.h"
#include "client/net/token_source.h"
#include "client/settings/setting_sources.h"
#include "common/base/host_port.h"
#include "common/base/text.h"
#include "common/env/posix_signals.h"

namespace varve::client {
namespace {

// The broker's limits.
constexpr size_t kMaxLoginNameBytes = 128;
constexpr size_t kMaxLoginPasswordBytes = 1024;

Status BadSecurityOption(std::string text) {
  return WithAdvice(ErrorText(Reason::INVALID_CONFIG, std::move(text)),
                    "Correct the client's TLS or login options.");
}

std::string BasicLogin(const std::string& user, std::string_view password) {
  return "Basic " + absl::Base64Escape(user + ":" + std::string(password));
}

}  // namespace

Status PreviousPasswordRefused(const std::string& address) {
  return WithOutcome(Error(Reason::UNAVAILABLE, "broker ", address,
                           " no longer accepts the client's previous password or token"),
                     RequestOutcome::kNotApplied);
}

bool IsLocalAddress(const std::string& address) {
  if (address.starts_with("unix:")) return true;
  const absl::StatusOr<HostPort> parsed = ParseHostPort(WithoutResolver(address));
  return parsed.ok() && IsLoopback(parsed->host);
}

Result<std::shared_ptr<Credentials>> Credentials::Create(const SecurityOptions& options) {
  absl::StatusOr<std::shared_ptr<const ClientTls>> tls = ClientTls::Load(options);
  if (!tls.ok()) return BadSecurityOption(std::string(MessageOf(tls.status())));
  // The header separates the name from the password with a colon, and the rest may be a password.
  if (options.user.find(':') != std::string::npos)
    return BadSecurityOption("the user name contains a colon; give the password separately");
  if (options.user.size() > kMaxLoginNameBytes)
    return BadSecurityOption(StrCat("the user name has more than ", kMaxLoginNameBytes, " bytes"));
  auto credentials = std::make_shared<Credentials>();
  credentials->tls_ = *std::move(tls);
  credentials->user_ = options.user;
  if (!options.password.empty() && !options.password_file.empty())
    return BadSecurityOption("password and password_file exclude each other");
  Status status;
  if (!options.password_file.empty()) {
    status = credentials->UsePasswordFile(options.password_file);
  } else if (!options.user.empty() || !options.password.empty()) {
    status = credentials->SetPassword(options.password);
  }
  if (!status.ok()) return status;
  return credentials;
}

Status Credentials::UsePasswordFile(const std::string& path) {
  const Result<std::string> password = ReadPasswordFrom(path);
  if (!password.ok()) {
    const Status failed = password.status();
    return WithAdvice(Error(Reason::INVALID_CONFIG, EscapeText(failed.message())),
                      EscapeText(failed.advice()));
  }
  password_in_file_ = *password;
  std::error_code ignored;
  if (std::filesystem::is_regular_file(path, ignored))
    password_file_ = std::filesystem::absolute(path, ignored);
  return SetPassword(*password);
}

// A file may get its new password before the cluster does, so only a refusal leads here.
void Credentials::RereadPasswordFile() const {
  if (password_file_.empty()) return;
  std::lock_guard lock(mutex_);
  const Result<std::string> password = ReadPasswordFrom(password_file_);
  if (!password.ok() || *password == password_in_file_) return;
  password_in_file_ = *password;
  SetAuthorization(BasicLogin(user_, *password));
}

void Credentials::SetAuthorization(std::string header) const {
  if (header != authorization_) ++generation_;
  authorization_ = std::move(header);
}

Status Credentials::SetPassword(std::string_view password) {
  if (user_.empty()) return BadSecurityOption("a password requires a user name");
  if (password.empty())
    return BadSecurityOption(StrCat("the password of user ", QuoteText(user_), " is empty"));
  if (password.size() > kMaxLoginPasswordBytes) {
    return BadSecurityOption(
        StrCat("the password has more than ", kMaxLoginPasswordBytes, " bytes"));
  }
  std::lock_guard lock(mutex_);
  SetAuthorization(BasicLogin(user_, password));
  return {};
}

Status Credentials::UseTokens(const TokenOptions& options) {
  if (options.empty()) return {};
  if (!user_.empty()) return BadSecurityOption("a user name and a token exclude each other");
  token_source_ = std::make_shared<TokenSource>(options);
  return RunWithBlockedSignals([this] { return RenewToken(); });  // curl starts a resolver thread
}

Status Credentials::RenewToken() {
  constexpr Nanos kRetryPause = 2 * kSecond;
  const absl::StatusOr<AccessToken> token = token_source_->Fetch();
  next_renewal_ = RealClock().Now() + (token.ok() ? token->renew_after : kRetryPause);
  std::lock_guard lock(mutex_);
  if (!token.ok()) {
    const Status failure = FromAbsl(AddContext(token.status(), "cannot get a token"));
    renewal_status_ = WithAdvice(WithOutcome(failure, RequestOutcome::kNotApplied),
                                 "Check the client's token options, and the identity provider.");
    return renewal_status_;
  }
  renewal_status_ = {};
  SetAuthorization("Bearer " + token->text);
  return {};
}

Status Credentials::renewal_status() const {
  std::lock_guard lock(mutex_);
  return renewal_status_;
}

uint64_t Credentials::generation() const {
  std::lock_guard lock(mutex_);
  return generation_;
}

bool Credentials::RefusesReplacedPassword(const Status& error, uint64_t generation) const {
  if (!HasReason(error, Reason::UNAUTHENTICATED)) return false;
  if (generation == this->generation()) RereadPasswordFile();
  return generation != this->generation();
}

std::string Credentials::Authorization() const {
  std::lock_guard lock(mutex_);
  return authorization_;
}

Status Credentials::CheckDestination(const std::string& address) const {
  return user_.empty() && token_source_ == nullptr ? Status() : CheckPasswordRoute(address);
}

Status Credentials::CheckPasswordRoute(const std::string& address) const {
  if (tls_ != nullptr || IsLocalAddress(address)) return {};
  return WithAdvice(
      Error(Reason::TLS_REQUIRED, "the ", token_source_ != nullptr ? "token" : "password",
            " is not sent to ", EscapeText(address),
            " in plaintext, because that is not a loopback address"),
      "Turn TLS on in the client (--tls-ca, or SecurityOptions::tls_ca).");
}

}  // namespace varve::client
