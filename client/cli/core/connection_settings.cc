#include "client/cli/core/connection_settings.h"

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <filesystem>

#include "client/cli/core/command_options.h"
#include "client/cli/core/password_input.h"
#include "client/cli/core/profiles.h"
#include "client/cli/core/terminal.h"
#include "client/settings/connection_choice.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

// Reads a missing password from its file, or asks for it.
Status CompletePassword(Profile& chosen) {
  SecurityOptions& security = chosen.security;
  if (security.user.empty()) return {};
  if (!security.password.empty()) return {};
  if (chosen.password_file.empty() && !IsTerminal(STDIN_FILENO)) {
    return UsageError("there is no password for user " + QuoteText(security.user),
                      "Set VARVE_PASSWORD, or use --password-file or a profile.");
  }
  const Result<std::string> password =
      chosen.password_file.empty() ? PromptForPassword("Password of " + security.user + ": ")
                                   : ReadPasswordFile(chosen.password_file);
  if (!password.ok()) return password.status();
  security.password = *password;
  // The client follows a renewal of the file. A pipe has nothing more to give.
  std::error_code ignored;
  if (chosen.password_file != "-" &&
      std::filesystem::is_regular_file(chosen.password_file, ignored))
    security.password_file = chosen.password_file;
  return {};
}

}  // namespace

void AddSecurityOptions(CLI::App& command, GlobalOptions& options) {
  constexpr const char* kGroup = "Security options";
  const auto add = [&](const char* name, std::string& target, const char* type, const char* help) {
    AddValue(command, name, type, target, help)->group(kGroup);
  };
  SecurityOptions& security = options.security;
  add("--user", security.user, "NAME", "User to log in as; also read from VARVE_USER");
  add("--password-file", options.password_file, "FILE",
      "File with the user's password; default: VARVE_PASSWORD, or a prompt");
  command.add_flag("--tls", security.tls, "Use TLS with the system's certificate authorities")
      ->group(kGroup);
  add("--tls-ca", security.tls_ca, "FILE", "Use TLS with this CA; also read from VARVE_TLS_CA");
  add("--tls-cert", security.tls_cert, "FILE", "Client certificate, whose common name is the user");
  add("--tls-key", security.tls_key, "FILE", "Key of the client certificate");
  add("--tls-server-name", security.tls_server_name, "NAME",
      "Host name to expect in the brokers' certificates");
  TokenOptions& tokens = options.tokens;
  add("--token-file", tokens.token_file, "FILE", "Log in with the OAuth 2 token in this file");
  add("--oidc-issuer", tokens.issuer, "URL", "Log in with tokens from this provider");
  add("--oidc-token-url", tokens.token_url, "URL", "Token endpoint, instead of an issuer");
  add("--oidc-client-id", tokens.client_id, "ID", "Client id at the provider");
  add("--oidc-client-secret-file", tokens.client_secret_file, "FILE",
      "File with its secret; default: VARVE_OIDC_CLIENT_SECRET");
  add("--oidc-scope", tokens.scope, "TEXT", "Scope to ask the provider for");
  add("--oidc-audience", tokens.audience, "TEXT", "Audience to ask the provider for");
  add("--oidc-ca", tokens.ca, "FILE", "CA of the provider's certificate");
  add("--profile", options.profile, "NAME", "Saved profile to use; also read from VARVE_PROFILE");
}

Status ResolveConnection(GlobalOptions& options) {
  Result<Profile> chosen =
      client::ChooseConnection({options.server_given ? options.server : "", options.password_file,
                                options.security, options.tokens},
                               options.profile);
  if (!chosen.ok()) return chosen.status();
  if (Status status = CompletePassword(*chosen); !status.ok()) return status;
  options.server = chosen->server.empty() ? GlobalOptions().server : chosen->server;
  options.security = chosen->security;
  options.tokens = chosen->tokens;
  return {};
}

}  // namespace varve::cli
