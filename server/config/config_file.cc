// The YAML side of Config: from the keys of a document to settings.
#include <optional>
#include <set>
#include <utility>

#include <yaml-cpp/yaml.h>

#include "absl/strings/escaping.h"
#include "common/base/error.h"
#include "common/yaml/yaml_document.h"
#include "server/config/config.h"

namespace varve::server {
namespace {

// The table has three levels; deeper files are mistakes, whatever they mean.
constexpr int kMaxDepth = 4;

// Longer than any value that a setting takes. Aliases can make a list far longer than its file.
constexpr size_t kMaxListBytes = 8192;

std::string DescribeUnknown(const std::string& key) {
  if (IsSection(key))
    return StrCat("\"", key, "\" is a section and takes no value: indent its keys below it");
  // Escapes show what an editor hides, such as a no-break space.
  return StrCat("unknown key \"", absl::CHexEscape(key.substr(0, 100)), "\"; the nearest is \"",
                NearestSetting(key).key, "\"",
                key.find("\u00a0") == std::string::npos ? "" : " (the line has a no-break space)");
}

// The value as a flag would give it; nullopt if the setting does not take a value of that shape.
std::optional<std::string> TextOf(const Setting& setting, const YAML::Node& value) {
  if (value.IsScalar()) return value.Scalar();
  if (value.IsNull() && !setting.required && setting.initial.empty()) return "";
  const bool is_list = setting.type == SettingType::kNodes || setting.type == SettingType::kList;
  if (!value.IsSequence() || !is_list) return std::nullopt;
  std::string list;
  for (const auto& item : value) {
    if (!item.IsScalar()) return std::nullopt;
    if (list.size() <= kMaxListBytes) list += StrCat(list.empty() ? "" : ", ", item.Scalar());
  }
  return list;
}

class FileReader {
 public:
  explicit FileReader(const std::string& name) : name_(name) {}

  absl::Status Read(const YAML::Node& map, const std::string& prefix, int depth) {
    for (const auto& pair : map) {
      if (!pair.first.IsScalar()) return Refuse(pair.first, "a key must be a plain word");
      const std::string key = prefix + pair.first.Scalar();
      const bool empty = pair.second.IsNull() || (pair.second.IsMap() && pair.second.size() == 0);
      if (empty && IsSection(key)) continue;
      if (!empty && pair.second.IsMap() && depth < kMaxDepth && FindSetting(key) == nullptr) {
        VARVE_RETURN_IF_ERROR(Read(pair.second, key + ".", depth + 1));
        continue;
      }
      VARVE_RETURN_IF_ERROR(Take(key, pair.first, pair.second));
    }
    return absl::OkStatus();
  }
  std::vector<GivenValue> values;

 private:
  absl::Status Take(const std::string& key, const YAML::Node& at, const YAML::Node& value) {
    const Setting* setting = FindSetting(key);
    if (setting == nullptr) return Refuse(at, DescribeUnknown(key));
    if (!seen_.insert(key).second) return Refuse(at, StrCat("key \"", key, "\" is given twice"));
    std::optional<std::string> text = TextOf(*setting, value);
    if (!text)
      return Refuse(at,
                    StrCat("key \"", key, "\" has ", value.IsNull() ? "no value" : "no plain value",
                           ", allowed is ", DescribeAllowed(*setting)));
    values.push_back({setting, *std::move(text), Place(at)});
    return absl::OkStatus();
  }
  [[nodiscard]] std::string Place(const YAML::Node& at) const {
    return StrCat(name_, ":", at.Mark().line + 1);
  }
  [[nodiscard]] absl::Status Refuse(const YAML::Node& at, const std::string& what) const {
    return MakeError(Reason::CONFIG_FILE_INVALID, Place(at), ": ", what);
  }

  const std::string& name_;
  std::set<std::string> seen_;
};

}  // namespace

absl::StatusOr<std::vector<GivenValue>> ReadConfigFile(const std::string& name,
                                                       const std::string& text) {
  VARVE_ASSIGN_OR_RETURN(const YAML::Node document, LoadYamlDocument(text, name + ":"));
  FileReader reader(name);
  if (document.IsNull()) return reader.values;
  if (!document.IsMap())
    return MakeError(Reason::CONFIG_FILE_INVALID, name, ":", document.Mark().line + 1,
                     ": expected lines of the form \"key: value\", with a blank after the colon");
  VARVE_RETURN_IF_ERROR(reader.Read(document, "", 1));
  return std::move(reader.values);
}

}  // namespace varve::server
