// The notes about topic settings that act with another value than the one that was written.
#ifndef VARVE_SERVER_CLUSTER_SETTING_NOTES_H_
#define VARVE_SERVER_CLUSTER_SETTING_NOTES_H_

#include <vector>

#include "server/api/status_messages.h"

namespace varve::server {

class Catalogue;

// Appends `setting_adjusted` for the cluster's defaults, and for each topic that does not merely
// inherit the adjustment. Only the controller reports these, so that each appears once.
void AddSettingNotes(const Catalogue& catalogue, std::vector<Condition>* out);

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_SETTING_NOTES_H_
