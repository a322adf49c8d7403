// Changes the file of saved profiles, which client/settings reads.
#ifndef VARVE_CLIENT_CLI_CORE_PROFILES_H_
#define VARVE_CLIENT_CLI_CORE_PROFILES_H_

#include <functional>
#include <string>

#include "client/settings/profiles.h"
#include "varve/status.h"

namespace varve::cli {

using client::FieldsOf;
using client::LoadProfiles;
using client::Profile;
using client::ProfileField;
using client::Profiles;
using client::ProfilesPath;
using client::UnknownProfile;

// The text of a file that holds `profiles`.
std::string FormatProfiles(Profiles profiles);
// Applies `change` under a lock, and replaces the file atomically unless `change` fails.
Status UpdateProfiles(const std::string& path, const std::function<Status(Profiles&)>& change);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CORE_PROFILES_H_
