// The environment's side of Config: from VARVE_* variables to settings.
#include <algorithm>

#include "absl/strings/ascii.h"
#include "common/base/error.h"
#include "server/config/config.h"

namespace varve::server {
namespace {

constexpr std::string_view kVariablePrefix = "VARVE_";
constexpr std::string_view kDefaultInfix = "DEFAULT_";

// A shell that starts a broker often has these too. A name that ends with '_' is a prefix.
constexpr std::string_view kOtherVariables[] = {
    // The files with settings.
    "CONFIG", "DEFAULT_CONFIG",
    // The clients, the command line and the guides.
    "AMQP", "JOB_", "OIDC_", "PASSWORD", "PASSWORD_FILE", "PROFILE", "PROFILES_FILE", "SERVER",
    "TLS", "TLS_CLIENT_CERT", "TLS_CLIENT_KEY", "TLS_SERVER_NAME", "TOKEN_FILE", "USER",
    // The build, the tests and the scripts.
    "BUILD", "COMMIT", "DATA_MIB", "DELAYED_PLUGIN_DIR", "DISK_MIB", "EXAMPLE_",
    "FULL_LOAD_SECONDS", "GOLDEN_", "KEEP", "KEEP_COMMIT", "OLD_BUILD", "PORTS", "PYTHON", "RAFT_",
    "RERECORD", "SCREENSHOTS", "SEED", "SEED_", "SEEDS", "SEQUENCES", "SLOW", "SOAK_", "SRC",
    "TEST_", "VERSION"};

bool IsOfAnotherProgram(std::string_view name) {
  return std::ranges::any_of(kOtherVariables, [name](std::string_view other) {
    return other.ends_with('_') ? name.starts_with(other) : name == other;
  });
}

// Kubernetes and Docker's links set variables for each service named varve or varve-SOMETHING. The
// value tells their VARVE_KAFKA_PORT=tcp://10.0.0.1:9092 from a user's VARVE_KAFKA_PORT=9092.
bool IsServiceLink(const std::string& name, const std::string& value) {
  const auto has = [&name](std::string_view part) { return name.find(part) != std::string::npos; };
  if (name.ends_with("_PORT") && value.find("://") != std::string::npos) return true;
  if (name.ends_with("_NAME") && value.starts_with('/')) return true;
  if (has("_PORT_") && (has("_TCP") || has("_UDP") || has("_SCTP"))) return true;
  return name.ends_with("_SERVICE_HOST") || has("_SERVICE_PORT") || has("_ENV_");
}

const Setting* SettingOfVariable(std::string_view name) {
  for (const Setting& setting : AllSettings())
    if (EnvironmentName(setting).substr(kVariablePrefix.size()) == name) return &setting;
  return nullptr;
}

}  // namespace

absl::StatusOr<GivenVariables> ReadEnvironment(
    const std::map<std::string, std::string>& variables) {
  GivenVariables given;
  for (const auto& [variable, text] : variables) {
    if (!variable.starts_with(kVariablePrefix)) continue;
    const std::string name = variable.substr(kVariablePrefix.size());
    const bool is_default = name.starts_with(kDefaultInfix);
    if (const Setting* setting = SettingOfVariable(name)) {
      given.values.push_back({setting, text, variable});
    } else if (const Setting* of_default =
                   is_default ? SettingOfVariable(name.substr(kDefaultInfix.size())) : nullptr) {
      given.defaults.push_back({of_default, text, variable});
    } else if (!IsOfAnotherProgram(name) && !IsServiceLink(variable, text)) {
      return MakeError(Reason::CONFIG_FILE_INVALID, "environment variable ", variable,
                       " is not a setting; the nearest is ",
                       EnvironmentName(NearestSetting(absl::AsciiStrToLower(name))),
                       ": correct it, or unset it");
    }
  }
  return given;
}

}  // namespace varve::server
