// Chooses the servers, TLS files and login of the command line and of Client::FromEnvironment.
#ifndef VARVE_CLIENT_SETTINGS_CONNECTION_CHOICE_H_
#define VARVE_CLIENT_SETTINGS_CONNECTION_CHOICE_H_

#include <string>
#include <vector>

#include "client/settings/profiles.h"

namespace varve::client {

// The settings in `chosen`, which a command's flags give, come first. With a `profile_name`, that
// profile supplies the rest. Otherwise the environment does, and then the profile that
// VARVE_PROFILE names. The default profile is used only if nothing names a server, so that its
// password never goes to another cluster.
//
// The result may lack a server. For a user without a password, the caller must read
// `password_file`, ask for the password, or fail.
Result<Profile> ChooseConnection(Profile chosen, const std::string& profile_name);

// The addresses of a list with commas. Fails for a URL.
Result<std::vector<std::string>> SplitServers(const std::string& servers);

}  // namespace varve::client

#endif  // VARVE_CLIENT_SETTINGS_CONNECTION_CHOICE_H_
