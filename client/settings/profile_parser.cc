#include "client/settings/profile_parser.h"

#if VARVE_HAS_YAML
#include "common/yaml/yaml_document.h"
#endif

#include <functional>
#include <set>

#include "client/settings/setting_sources.h"

namespace varve::client {

#if VARVE_HAS_YAML
namespace {

constexpr char kProfileAdvice[] =
    "Correct the file, or delete it and run 'varve profile set' again.";

Status BadProfileLine(const YAML::Mark& where, const std::string& problem) {
  return BadSetting("line " + std::to_string(where.line + 1) + ": " + problem, kProfileAdvice);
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

}  // namespace

Result<Profiles> ParseProfiles(const std::string& text) {
  const absl::StatusOr<YAML::Node> document = LoadYamlDocument(text);
  if (!document.ok()) return BadSetting(std::string(MessageOf(document.status())), kProfileAdvice);
  Profiles profiles;
  Status status = ForEachEntry(*document, [&](const YAML::Node& key, const YAML::Node& value) {
    return ReadTopEntry(key, value, profiles);
  });
  if (!status.ok()) return status;
  return profiles;
}
#else
Result<Profiles> ParseProfiles(const std::string&) {
  return BadSetting("this libvarve was built without yaml-cpp, so it cannot read profiles",
                    "Install yaml-cpp and build it again, or set VARVE_SERVER and no profile.");
}
#endif

}  // namespace varve::client
