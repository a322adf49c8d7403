// Client::FromEnvironment, the only call of the library that reads VARVE_ variables and profiles.
#include <utility>

#include "client/core/status_mapping.h"
#include "client/settings/connection_choice.h"
#include "client/settings/setting_sources.h"
#include "common/base/text.h"
#include "varve/client.h"

namespace varve {
namespace client {
namespace {

// Returns the chosen login, and replaces the servers of `options` if the settings name any.
Result<Profile> ReadConnection(const std::string& profile, ClientOptions& options) {
  Result<Profile> chosen = ChooseConnection({}, profile);
  if (!chosen.ok()) return chosen;
  if (!chosen->server.empty()) {
    const Result<std::vector<std::string>> servers = SplitServers(chosen->server);
    if (!servers.ok()) return servers.status();
    options.bootstrap = *servers;
  }
  SecurityOptions& security = chosen->security;
  if (security.user.empty() || !security.password.empty()) return chosen;
  if (chosen->password_file.empty()) {
    return BadSetting("there is no password for user " + QuoteText(security.user),
                      "Set VARVE_PASSWORD or VARVE_PASSWORD_FILE, or save it in the profile.");
  }
  security.password_file = chosen->password_file;
  return chosen;
}

}  // namespace
}  // namespace client

inline namespace v0 {

Result<Client> Client::FromEnvironment(ClientOptions options) {
  return FromEnvironment("", std::move(options));
}

Result<Client> Client::FromEnvironment(std::string_view profile, ClientOptions options) {
  const Result<client::Profile> chosen = client::ReadConnection(std::string(profile), options);
  if (chosen.ok()) return Create(std::move(options), chosen->security, chosen->tokens);
  const Status failed = chosen.status();
  return client::WithAdvice(client::Error(Reason::INVALID_CONFIG, EscapeText(failed.message())),
                            EscapeText(failed.advice()));
}

}  // namespace v0
}  // namespace varve
