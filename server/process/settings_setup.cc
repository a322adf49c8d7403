#include "server/process/settings_setup.h"

namespace varve::server {

SettingTexts ClusterSettingsIn(const Config& config) {
  SettingTexts given;
  for (const ClusterSettingRow& row : ClusterSettingRows())
    if (!config.IsDefault(row.name)) given.emplace(row.name, config.Text(row.name));
  return given;
}

}  // namespace varve::server
