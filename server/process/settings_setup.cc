#include "server/process/settings_setup.h"

namespace varve::server {

SettingTexts ClusterSettingsIn(const Config& config) {
  SettingTexts given;
  for (const ClusterSettingRow& row : ClusterSettingRows())
    if (!config.IsDefault(row.name)) given.emplace(row.name, config.Text(row.name));
  // The upgrade writes the ACLs of ANONYMOUS only if no broker has this.
  if (const char* name = "security.anonymous_rights"; config.Text(name) == "acls")
    given.emplace(name, "acls");
  return given;
}

}  // namespace varve::server
