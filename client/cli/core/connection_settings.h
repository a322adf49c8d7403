// Where a command's server, TLS files and login come from: flags, the environment and profiles.
#ifndef VARVE_CLIENT_CLI_CORE_CONNECTION_SETTINGS_H_
#define VARVE_CLIENT_CLI_CORE_CONNECTION_SETTINGS_H_

#include "client/cli/core/command.h"

namespace CLI {
class App;
}

namespace varve::cli {

// --user, --password-file, --tls, --tls-ca, --tls-cert, --tls-key, --tls-server-name, --profile.
void AddSecurityOptions(CLI::App& command, GlobalOptions& options);

// Completes `options.server` and `options.security`, and asks for a missing password on a terminal.
// client::ChooseConnection has the order of the sources.
Status ResolveConnection(GlobalOptions& options);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CORE_CONNECTION_SETTINGS_H_
