#include "client/cli/core/profiles.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>
#include <yaml-cpp/yaml.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <set>

#include "client/cli/core/cli_error.h"
#include "client/cli/core/local_files.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

constexpr size_t kMaxProfilesBytes = 1 << 20;

Status BadProfileLine(const YAML::Mark& where, const std::string& problem) {
  return UsageError("line " + std::to_string(where.line + 1) + ": " + problem,
                    "Correct the file, or delete it and run 'varve profile set' again.");
}

// "TLS-CA" is "tls_ca".
std::string ProfileKey(const YAML::Node& key) {
  std::string text = key.Scalar();
  for (char& c : text) c = c == '-' ? '_' : c >= 'A' && c <= 'Z' ? static_cast<char>(c + 32) : c;
  return text;
}

// Calls `read` for each entry of a mapping, which may also be left empty.
Status ForEachEntry(const YAML::Node& mapping,
                    const std::function<Status(const YAML::Node&, const YAML::Node&)>& read) {
  if (mapping.IsNull()) return {};
  if (!mapping.IsMap()) return BadProfileLine(mapping.Mark(), "expected lines of 'key: value'");
  std::set<std::string> seen;
  for (const auto& entry : mapping) {
    if (!seen.insert(entry.first.Scalar()).second)
      return BadProfileLine(entry.first.Mark(), "this key appears twice");
    if (Status status = read(entry.first, entry.second); !status.ok()) return status;
  }
  return {};
}

Status ReadProfileEntry(const YAML::Node& key, const YAML::Node& value, Profile& profile) {
  const std::string name = ProfileKey(key);
  if (name == "tls") {
    if (YAML::convert<bool>::decode(value, profile.security.tls)) return {};
    return BadProfileLine(key.Mark(), "tls must be true or false");
  }
  std::string known = "tls";
  for (const ProfileField& field : FieldsOf(profile)) {
    known += ", " + std::string(field.key);
    if (field.key != name) continue;
    // YAML reads "!x y" as a tag and the value "y".
    if (!value.IsScalar() || value.Scalar().empty() || value.Tag().size() > 1)
      return BadProfileLine(key.Mark(), name + " must be a text; put it in double quotes");
    *field.value = value.Scalar();
    return {};
  }
  return BadProfileLine(key.Mark(), "unknown key; a profile has " + known);
}

Status ReadTopEntry(const YAML::Node& key, const YAML::Node& value, Profiles& profiles) {
  if (ProfileKey(key) == "default" && (value.IsScalar() || value.IsNull())) {
    profiles.default_name = value.Scalar();
    return {};
  }
  if (ProfileKey(key) != "profiles")
    return BadProfileLine(key.Mark(), "expected 'default: NAME' or 'profiles:'");
  return ForEachEntry(value, [&](const YAML::Node& name, const YAML::Node& settings) {
    Profile& profile = profiles.by_name[name.Scalar()];
    return ForEachEntry(settings, [&](const YAML::Node& setting, const YAML::Node& text) {
      return ReadProfileEntry(setting, text, profile);
    });
  });
}

Result<Profiles> ReadProfilesFile(const std::string& path) {
  if (path.empty() || ::access(path.c_str(), F_OK) != 0) return Profiles();
  const Result<std::string> text = ReadSmallFile(path, kMaxProfilesBytes);
  if (!text.ok()) return text.status();
  Result<Profiles> profiles = ParseProfiles(*text);
  if (!profiles.ok()) return InContext(path, profiles.status());
  return profiles;
}

Status ChangeLockedProfiles(const std::string& path,
                            const std::function<Status(Profiles&)>& change) {
  Result<Profiles> profiles = ReadProfilesFile(path);
  if (!profiles.ok()) return profiles.status();
  if (Status status = change(*profiles); !status.ok()) return status;
  const std::string next = path + ".new";
  ::unlink(next.c_str());
  if (Status status = CreateNewFile(next, FormatProfiles(*profiles), 0600); !status.ok())
    return status;
  if (::rename(next.c_str(), path.c_str()) == 0) return {};
  const int error = errno;
  ::unlink(next.c_str());
  return LocalError("cannot replace " + path, error, "Check the file's owner and directory.");
}

}  // namespace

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

Result<Profiles> ParseProfiles(const std::string& text) {
  Profiles profiles;
  try {
    Status status =
        ForEachEntry(YAML::Load(text), [&](const YAML::Node& key, const YAML::Node& value) {
          return ReadTopEntry(key, value, profiles);
        });
    if (!status.ok()) return status;
  } catch (const YAML::Exception& error) {
    return BadProfileLine(error.mark,
                          "this is not valid YAML; indent with spaces, and put values with "
                          "punctuation in double quotes");
  }
  return profiles;
}

std::string FormatProfiles(Profiles profiles) {
  YAML::Emitter out;
  out << YAML::BeginMap;
  if (!profiles.default_name.empty())
    out << YAML::Key << "default" << YAML::Value << YAML::DoubleQuoted << profiles.default_name;
  out << YAML::Key << "profiles" << YAML::Value << YAML::BeginMap;
  for (auto& [name, profile] : profiles.by_name) {
    out << YAML::Key << name << YAML::Value << YAML::BeginMap;
    if (profile.security.tls) out << YAML::Key << "tls" << YAML::Value << true;
    for (const ProfileField& field : FieldsOf(profile)) {
      if (field.value->empty()) continue;
      out << YAML::Key << std::string(field.key) << YAML::Value << YAML::DoubleQuoted
          << *field.value;
    }
    out << YAML::EndMap;
  }
  out << YAML::EndMap << YAML::EndMap;
  return std::string(out.c_str()) + "\n";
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

Status UpdateProfiles(const std::string& path, const std::function<Status(Profiles&)>& change) {
  if (path.empty())
    return LocalError("there is no place for profiles", 0, "Set HOME or VARVE_PROFILES_FILE.");
  // A symbolic link stays one, and its target is replaced.
  std::error_code error;
  const std::filesystem::path file = std::filesystem::weakly_canonical(AbsolutePath(path), error);
  if (error) return LocalError("cannot use " + path, error.value(), "Check its directory.");
  if (Status status = CreatePrivateDirectory(file.parent_path()); !status.ok()) return status;
  const int lock = ::open(file.parent_path().c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (lock >= 0) ::flock(lock, LOCK_EX);
  Status status = ChangeLockedProfiles(file, change);
  if (lock >= 0) ::close(lock);
  return status;
}

Status UnknownProfile(const std::string& name, const std::string& path) {
  return UsageError("there is no profile " + QuoteText(name) + " in " + path,
                    "Choose one of 'varve profile list'.");
}

}  // namespace varve::cli
