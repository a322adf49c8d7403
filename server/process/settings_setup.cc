#include "server/process/settings_setup.h"

#include "common/http/redaction.h"
#include "server/cluster/alike_settings.h"

namespace varve::server {

SettingTexts ClusterSettingsIn(const Config& config) {
  SettingTexts given;
  for (const ClusterSettingRow& row : ClusterSettingRows())
    if (!config.IsDefault(row.name)) given.emplace(row.name, config.Text(row.name));
  for (const std::string_view name : AlikeSettingNames()) {
    if (config.IsDefault(name)) continue;
    const std::string& text = config.Text(name);
    given.emplace(name,
                  name == kObjectStoreSetting && !text.empty() ? "set" : HideUrlSecrets(text));
  }
  // The upgrade writes the ACLs of ANONYMOUS only if no broker has this.
  if (const char* name = "security.anonymous_rights"; config.Text(name) == "acls")
    given.emplace(name, "acls");
  return given;
}

}  // namespace varve::server
