#include "client/cli/core/connection_settings.h"

#include <sys/stat.h>
#include <unistd.h>

#include <CLI/CLI.hpp>

#include "client/cli/core/command_options.h"
#include "client/cli/core/local_files.h"
#include "client/cli/core/password_input.h"
#include "client/cli/core/profiles.h"
#include "client/cli/core/terminal.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

Result<Profile> EnvironmentProfile() {
  Profile profile;
  for (const ProfileField& field : FieldsOf(profile)) {
    std::string name = "VARVE_";
    for (const char c : field.key) name += c == '_' ? c : static_cast<char>(c - 32);
    // These two name the broker's own certificate and key for varved.
    if (name == "VARVE_TLS_CERT" || name == "VARVE_TLS_KEY") name.insert(10, "CLIENT_");
    *field.value = Environment(name.c_str());
  }
  const std::string tls = CLI::detail::to_lower(Environment("VARVE_TLS"));
  profile.security.tls = tls == "1" || tls == "true" || tls == "yes" || tls == "on";
  if (!profile.security.tls && !tls.empty() && tls != "0" && tls != "false" && tls != "no" &&
      tls != "off")
    return UsageError("VARVE_TLS is " + QuoteText(tls), "Set it to true or false.");
  return profile;
}

// An empty `name` stands for the default profile, of which there may be none.
Result<Profile> SavedProfile(std::string name) {
  const std::string path = ProfilesPath();
  const Result<Profiles> profiles = LoadProfiles(path);
  if (!profiles.ok()) return profiles.status();
  if (name.empty()) name = profiles->default_name;
  if (name.empty()) return Profile();
  const auto found = profiles->by_name.find(name);
  if (found == profiles->by_name.end()) return UnknownProfile(name, path);
  struct stat file {};
  if (!found->second.security.password.empty() && ::stat(path.c_str(), &file) == 0 &&
      (file.st_mode & 077) != 0) {
    return LocalError(path + " holds a password, but other users have access to it", 0,
                      "Run: chmod 600 " + ShellQuote(path));
  }
  return found->second;
}

bool HasPassword(const Profile& profile) {
  return !profile.security.password.empty() || !profile.password_file.empty();
}

void TakePassword(const Profile& from, Profile& into) {
  if (HasPassword(into)) return;
  into.security.password = from.security.password;
  into.password_file = from.password_file;
}

// A user, a token file and client credentials are three logins, and the higher source chooses one.
void FillTokensFrom(const TokenOptions& lower, Profile& into) {
  TokenOptions& tokens = into.tokens;
  if (!into.security.user.empty() || !tokens.token_file.empty()) return;
  if (tokens.empty()) {
    if (into.security.tls_cert.empty()) tokens = lower;
    return;
  }
  // A secret must not go to another provider than the one that it was given with.
  const std::string provider = tokens.issuer + tokens.token_url,
                    other = lower.issuer + lower.token_url;
  if (!provider.empty() && !other.empty() && provider != other) return;
  for (const auto field : {&TokenOptions::issuer, &TokenOptions::token_url,
                           &TokenOptions::client_id, &TokenOptions::client_secret_file,
                           &TokenOptions::scope, &TokenOptions::audience, &TokenOptions::ca})
    if ((tokens.*field).empty()) tokens.*field = lower.*field;
}

// Takes from `lower` what `into` leaves open, except the password.
void FillFrom(const Profile& lower, Profile& into) {
  const auto fill = [](const std::string& from, std::string& to) {
    if (to.empty()) to = from;
  };
  SecurityOptions& security = into.security;
  // A user name would override the certificate or the token that was chosen.
  const bool takes_user = security.tls_cert.empty() && into.tokens.empty();
  FillTokensFrom(lower.tokens, into);
  if (takes_user) fill(lower.security.user, security.user);
  if (security.tls_cert.empty() && security.tls_key.empty()) {
    security.tls_cert = lower.security.tls_cert;
    security.tls_key = lower.security.tls_key;
  }
  fill(lower.server, into.server);
  fill(lower.security.tls_ca, security.tls_ca);
  fill(lower.security.tls_server_name, security.tls_server_name);
  security.tls = security.tls || lower.security.tls;
}

Status CompleteLogin(Profile& chosen) {
  SecurityOptions& security = chosen.security;
  if (TokenOptions& tokens = chosen.tokens; !tokens.empty()) {
    if (!security.user.empty())
      return UsageError("a user name and a token exclude each other", "Remove one of them.");
    if (tokens.token_file.empty() && tokens.client_secret_file.empty())
      tokens.client_secret = Environment("VARVE_OIDC_CLIENT_SECRET");
    security.password.clear();
    return {};
  }
  if (security.user.empty()) {
    if (HasPassword(chosen) && security.tls_cert.empty())
      return UsageError("there is a password, but no user", "Add --user, or set VARVE_USER.");
    security.password.clear();
    return {};
  }
  if (security.user.find(':') != std::string::npos)
    return UsageError("the user name contains a colon", "Give the password in VARVE_PASSWORD.");
  if (!security.password.empty()) return {};
  if (chosen.password_file.empty() && !IsTerminal(STDIN_FILENO)) {
    return UsageError("there is no password for user " + QuoteText(security.user),
                      "Set VARVE_PASSWORD, or use --password-file or a profile.");
  }
  const Result<std::string> password =
      chosen.password_file.empty() ? PromptForPassword("Password of " + security.user + ": ")
                                   : ReadPasswordFile(chosen.password_file);
  if (password.ok()) security.password = *password;
  return password.status();
}

}  // namespace

void AddSecurityOptions(CLI::App& command, GlobalOptions& options) {
  constexpr const char* kGroup = "Security options";
  const auto add = [&](const char* name, std::string& target, const char* type, const char* help) {
    AddValue(command, name, type, target, help)->group(kGroup);
  };
  SecurityOptions& security = options.security;
  add("--user", security.user, "NAME", "User to log in as; also read from VARVE_USER");
  add("--password-file", options.password_file, "FILE",
      "File with the user's password; default: VARVE_PASSWORD, or a prompt");
  command.add_flag("--tls", security.tls, "Use TLS with the system's certificate authorities")
      ->group(kGroup);
  add("--tls-ca", security.tls_ca, "FILE", "Use TLS with this CA; also read from VARVE_TLS_CA");
  add("--tls-cert", security.tls_cert, "FILE", "Client certificate, whose common name is the user");
  add("--tls-key", security.tls_key, "FILE", "Key of the client certificate");
  add("--tls-server-name", security.tls_server_name, "NAME",
      "Host name to expect in the brokers' certificates");
  TokenOptions& tokens = options.tokens;
  add("--token-file", tokens.token_file, "FILE", "Log in with the OAuth 2 token in this file");
  add("--oidc-issuer", tokens.issuer, "URL", "Log in with tokens from this provider");
  add("--oidc-token-url", tokens.token_url, "URL", "Token endpoint, instead of an issuer");
  add("--oidc-client-id", tokens.client_id, "ID", "Client id at the provider");
  add("--oidc-client-secret-file", tokens.client_secret_file, "FILE",
      "File with its secret; default: VARVE_OIDC_CLIENT_SECRET");
  add("--oidc-scope", tokens.scope, "TEXT", "Scope to ask the provider for");
  add("--oidc-audience", tokens.audience, "TEXT", "Audience to ask the provider for");
  add("--oidc-ca", tokens.ca, "FILE", "CA of the provider's certificate");
  add("--profile", options.profile, "NAME", "Saved profile to use; also read from VARVE_PROFILE");
}

Status ResolveConnection(GlobalOptions& options) {
  Profile chosen{options.server_given ? options.server : "", options.password_file,
                 options.security, options.tokens};
  const Result<Profile> environment = EnvironmentProfile();
  if (!environment.ok()) return environment.status();
  const bool profile_flag = !options.profile.empty();
  if (!profile_flag) {
    FillFrom(*environment, chosen);
    TakePassword(*environment, chosen);
  }
  const std::string name = profile_flag ? options.profile : Environment("VARVE_PROFILE");
  if (!name.empty() || chosen.server.empty()) {
    const Result<Profile> saved = SavedProfile(name);
    if (!saved.ok()) return saved.status();
    FillFrom(*saved, chosen);
    if (chosen.security.user == saved->security.user) TakePassword(*saved, chosen);
  }
  if (!chosen.security.user.empty()) TakePassword(*environment, chosen);
  if (Status status = CompleteLogin(chosen); !status.ok()) return status;
  options.server = chosen.server.empty() ? GlobalOptions().server : chosen.server;
  options.security = chosen.security;
  options.tokens = chosen.tokens;
  return {};
}

}  // namespace varve::cli
