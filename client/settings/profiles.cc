#include "client/settings/profiles.h"

#include <unistd.h>

#include <filesystem>

#include "client/settings/profile_parser.h"
#include "client/settings/setting_sources.h"
#include "common/base/text.h"

namespace varve::client {

std::vector<ProfileField> FieldsOf(Profile& profile) {
  SecurityOptions& security = profile.security;
  TokenOptions& tokens = profile.tokens;
  return {{"server", &profile.server},
          {"user", &security.user},
          {"password", &security.password},
          {"password_file", &profile.password_file, true},
          {"tls_ca", &security.tls_ca, true},
          {"tls_cert", &security.tls_cert, true},
          {"tls_key", &security.tls_key, true},
          {"tls_server_name", &security.tls_server_name},
          {"token_file", &tokens.token_file, true},
          {"oidc_issuer", &tokens.issuer},
          {"oidc_token_url", &tokens.token_url},
          {"oidc_client_id", &tokens.client_id},
          {"oidc_client_secret_file", &tokens.client_secret_file, true},
          {"oidc_scope", &tokens.scope},
          {"oidc_audience", &tokens.audience},
          {"oidc_ca", &tokens.ca, true}};
}

Result<Profiles> ReadProfilesFile(const std::string& path) {
  constexpr size_t kMaxProfilesBytes = 1 << 20;
  if (path.empty() || ::access(path.c_str(), F_OK) != 0) return Profiles();
  const Result<std::string> text = ReadSettingsFile(path, kMaxProfilesBytes);
  if (!text.ok()) return text.status();
  Result<Profiles> profiles = ParseProfiles(*text);
  if (profiles.ok()) return profiles;
  return BadSetting(path + ": " + std::string(profiles.status().message()),
                    std::string(profiles.status().advice()));
}

std::string ProfilesPath() {
  if (std::string path = Environment("VARVE_PROFILES_FILE"); !path.empty()) return path;
  if (const std::string directory = Environment("XDG_CONFIG_HOME"); !directory.empty())
    return directory + "/varve/profiles.yaml";
  const std::string home = Environment("HOME");
  return home.empty() ? "" : home + "/.config/varve/profiles.yaml";
}

Result<Profiles> LoadProfiles(const std::string& path) {
  Result<Profiles> profiles = ReadProfilesFile(path);
  if (!profiles.ok()) return profiles;
  const std::filesystem::path directory = std::filesystem::path(path).parent_path();
  for (auto& entry : profiles->by_name) {
    for (const ProfileField& field : FieldsOf(entry.second)) {
      if (!field.is_path || field.value->empty()) continue;
      *field.value = field.value->starts_with("~/") ? Environment("HOME") + field.value->substr(1)
                                                    : (directory / *field.value).string();
    }
  }
  return profiles;
}

Status UnknownProfile(const std::string& name, const std::string& path) {
  return BadSetting("there is no profile " + QuoteText(name) + " in " + path,
                    "Choose one of 'varve profile list'.");
}

}  // namespace varve::client
