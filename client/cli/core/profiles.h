// Saved profiles: named connection settings in a YAML file that only its owner may read.
#ifndef VARVE_CLIENT_CLI_CORE_PROFILES_H_
#define VARVE_CLIENT_CLI_CORE_PROFILES_H_

#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "varve/security_options.h"
#include "varve/status.h"
#include "varve/token_options.h"

namespace varve::cli {

// The connection settings from one source: flags, the environment or a profile. Empty means unset.
struct Profile {
  std::string server;
  std::string password_file;
  SecurityOptions security;
  TokenOptions tokens = {};
};

// One text setting of a Profile, by its key in the file.
struct ProfileField {
  std::string_view key;
  std::string* value;
  bool is_path = false;
};
std::vector<ProfileField> FieldsOf(Profile& profile);

struct Profiles {
  std::string default_name;  // empty: none
  std::map<std::string, Profile> by_name;
};

// Errors give the line, and never quote the text, which may be a password.
Result<Profiles> ParseProfiles(const std::string& text);
std::string FormatProfiles(Profiles profiles);

// VARVE_PROFILES_FILE, or varve/profiles.yaml in the user's configuration directory. Empty if there
// is no such directory.
std::string ProfilesPath();
// A missing file holds no profiles. Relative paths in it are resolved against its directory.
Result<Profiles> LoadProfiles(const std::string& path);
// Applies `change` under a lock, and replaces the file atomically unless `change` fails.
Status UpdateProfiles(const std::string& path, const std::function<Status(Profiles&)>& change);
Status UnknownProfile(const std::string& name, const std::string& path);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CORE_PROFILES_H_
