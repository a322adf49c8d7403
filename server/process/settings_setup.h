// What the process does about the settings that hold for the cluster.
#ifndef VARVE_SERVER_PROCESS_SETTINGS_SETUP_H_
#define VARVE_SERVER_PROCESS_SETTINGS_SETUP_H_

#include "server/cluster/cluster_settings.h"
#include "server/config/config.h"

namespace varve::server {

// Those for which the file, the environment or a flag gives a value, and likewise the settings of
// AlikeSettingNames.
SettingTexts ClusterSettingsIn(const Config& config);

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_SETTINGS_SETUP_H_
