#include "client/cli/core/profiles.h"

#include <yaml-cpp/yaml.h>

#include <filesystem>

#include "client/cli/core/cli_error.h"
#include "client/cli/core/file_update.h"
#include "client/cli/core/local_files.h"

namespace varve::cli {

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

Status UpdateProfiles(const std::string& path, const std::function<Status(Profiles&)>& change) {
  if (path.empty())
    return LocalError("there is no place for profiles", 0, "Set HOME or VARVE_PROFILES_FILE.");
  // A symbolic link stays one, and its target is replaced.
  std::error_code error;
  const std::filesystem::path file = std::filesystem::weakly_canonical(AbsolutePath(path), error);
  if (error) return LocalError("cannot use " + path, error.value(), "Check its directory.");
  if (Status status = CreatePrivateDirectory(file.parent_path()); !status.ok()) return status;
  const DirectoryLock lock(file.parent_path());
  Result<Profiles> profiles = client::ReadProfilesFile(file);
  if (!profiles.ok()) return profiles.status();
  if (Status status = change(*profiles); !status.ok()) return status;
  return ReplaceFile(file, FormatProfiles(*profiles), 0600);
}

}  // namespace varve::cli
