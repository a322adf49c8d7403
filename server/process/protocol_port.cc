#include "server/process/protocol_port.h"

#include <algorithm>
#include <chrono>
#include <string_view>

#include "common/base/error.h"
#include "common/base/host_port.h"
#include "server/process/logging.h"

namespace varve::server {
namespace {

constexpr size_t kMaxThreadsPerProtocol = 8;

std::string ListenerNameOf(const ProtocolPortRules& rules) {
  return StrCat(rules.external ? "external_" : "", rules.name);
}

// Returns null if the broker goes on without the protocol.
absl::StatusOr<std::unique_ptr<Acceptor>> ListenForProtocol(
    const Config& config, const ProtocolPortRules& rules, const std::string& setting,
    const std::shared_ptr<ConnectionBudget>& budget) {
  AcceptorOptions options{.name = ListenerNameOf(rules),
                          .address = config.Text(setting),
                          .budget = budget,
                          .unacknowledged_timeout = std::chrono::seconds(60)};
  absl::StatusOr<std::unique_ptr<Acceptor>> acceptor = Acceptor::Listen(options);
  if (acceptor.ok()) return acceptor;
  if (!config.IsDefault(setting)) return AddContext(acceptor.status(), setting);
  Log(LogLevel::kWarn, rules.name,
      StrCat(MessageOf(acceptor.status()), "; this broker ",
             rules.falls_back_to_free_port ? StrCat("serves ", rules.title, " on a free port")
                                           : StrCat("does not serve ", rules.title),
             ". Set ", setting, " to another port, or to off"));
  if (!rules.falls_back_to_free_port) return nullptr;
  options.address = "127.0.0.1:0";
  return Acceptor::Listen(options);
}

}  // namespace

absl::StatusOr<ProtocolPort> BindProtocolPort(const Config& config, const ProtocolPortRules& rules,
                                              size_t shards,
                                              const std::shared_ptr<ConnectionBudget>& budget) {
  ProtocolPort port;
  const std::string setting = StrCat(rules.external ? "external." : "", rules.name, ".address");
  if (!config.Listens(setting)) return port;
  VARVE_ASSIGN_OR_RETURN(port.acceptor, ListenForProtocol(config, rules, setting, budget));
  if (port.acceptor == nullptr) return port;
  port.address = FormatHostPort(config.Address(setting).host, port.acceptor->port());
  port.server.name = ListenerNameOf(rules);
  port.server.threads = std::min(shards, kMaxThreadsPerProtocol);
  port.server.report = [name = rules.name](std::string_view client, std::string_view why) {
    Log(LogLevel::kWarn, name, StrCat("closed a connection: ", why), {{"client", client}});
  };
  return port;
}

}  // namespace varve::server
