// Saved profiles: named connection settings in a YAML file that only its owner may read.
#ifndef VARVE_CLIENT_SETTINGS_PROFILES_H_
#define VARVE_CLIENT_SETTINGS_PROFILES_H_

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "varve/security_options.h"
#include "varve/status.h"
#include "varve/token_options.h"

namespace varve::client {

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

// VARVE_PROFILES_FILE, or varve/profiles.yaml in the user's configuration directory. Empty if there
// is no such directory.
std::string ProfilesPath();
// A missing file holds no profiles.
Result<Profiles> ReadProfilesFile(const std::string& path);
// The same, with the relative paths in the file resolved against its directory.
Result<Profiles> LoadProfiles(const std::string& path);
Status UnknownProfile(const std::string& name, const std::string& path);

}  // namespace varve::client

#endif  // VARVE_CLIENT_SETTINGS_PROFILES_H_
