#include "client/settings/connection_choice.h"

#include <sys/stat.h>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "client/settings/setting_sources.h"
#include "common/base/text.h"

namespace varve::client {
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
  const std::string tls = absl::AsciiStrToLower(Environment("VARVE_TLS"));
  profile.security.tls = tls == "1" || tls == "true" || tls == "yes" || tls == "on";
  if (!profile.security.tls && !tls.empty() && tls != "0" && tls != "false" && tls != "no" &&
      tls != "off")
    return BadSetting("VARVE_TLS is " + QuoteText(tls), "Set it to true or false.");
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
    return UnusableFile(path + " holds a password, but other users have access to it",
                        "Run chmod 600 on that file.");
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

Status CheckLogin(Profile& chosen) {
  SecurityOptions& security = chosen.security;
  if (TokenOptions& tokens = chosen.tokens; !tokens.empty()) {
    if (!security.user.empty())
      return BadSetting("a user name and a token exclude each other", "Remove one of them.");
    if (tokens.token_file.empty() && tokens.client_secret_file.empty())
      tokens.client_secret = Environment("VARVE_OIDC_CLIENT_SECRET");
    security.password.clear();
    return {};
  }
  if (security.user.empty()) {
    if (HasPassword(chosen) && security.tls_cert.empty())
      return BadSetting("there is a password, but no user",
                        "Set VARVE_USER, or add --user to a command.");
    security.password.clear();
    return {};
  }
  if (security.user.find(':') != std::string::npos)
    return BadSetting("the user name contains a colon", "Give the password in VARVE_PASSWORD.");
  return {};
}

}  // namespace

Result<Profile> ChooseConnection(Profile chosen, const std::string& profile_name) {
  const Result<Profile> environment = EnvironmentProfile();
  if (!environment.ok()) return environment.status();
  const bool named = !profile_name.empty();
  if (!named) {
    FillFrom(*environment, chosen);
    TakePassword(*environment, chosen);
  }
  const std::string name = named ? profile_name : Environment("VARVE_PROFILE");
  if (!name.empty() || chosen.server.empty()) {
    const Result<Profile> saved = SavedProfile(name);
    if (!saved.ok()) return saved.status();
    FillFrom(*saved, chosen);
    if (chosen.security.user == saved->security.user) TakePassword(*saved, chosen);
  }
  if (!chosen.security.user.empty()) TakePassword(*environment, chosen);
  if (Status status = CheckLogin(chosen); !status.ok()) return status;
  return chosen;
}

Result<std::vector<std::string>> SplitServers(const std::string& servers) {
  std::vector<std::string> addresses = absl::StrSplit(servers, ',');
  for (std::string& address : addresses) {
    absl::StripAsciiWhitespace(&address);
    // gRPC's own forms, such as dns:///host:port, are passed on.
    const size_t scheme = address.find("://");
    if (scheme != std::string::npos && !address.starts_with("dns:") &&
        !address.starts_with("unix:")) {
      return BadSetting("the server address " + QuoteText(address) + " is a URL",
                        "Write host:port, without " + address.substr(0, scheme + 3));
    }
  }
  return addresses;
}

}  // namespace varve::client
