// Config: the values of all settings and where each came from.
//
// Precedence: flag, environment, file, an image's default, default. Nothing here reads the machine:
// the process passes the file's text and the environment in.
#ifndef VARVE_SERVER_CONFIG_CONFIG_H_
#define VARVE_SERVER_CONFIG_CONFIG_H_

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "server/config/settings.h"

namespace varve::server {

// A text for a setting and where it stood: "varved.yaml:12", "VARVE_DATA_DIR", "--data_dir".
struct GivenValue {
  const Setting* setting = nullptr;
  std::string text;
  std::string source;
};

// Reads one YAML file: sections nest, or their names are joined by dots ("grpc.address: ...").
// Errors (CONFIG_FILE_INVALID) name file, line and key: syntax, unknown keys (with the nearest
// known one), duplicates, values that are missing, lists where one value belongs. Values are
// checked by Resolve. The file must be UTF-8, and may have any kind of line end.
absl::StatusOr<std::vector<GivenValue>> ReadConfigFile(const std::string& name,
                                                       const std::string& text);

struct GivenVariables {
  std::vector<GivenValue> values;    // such as VARVE_DATA_DIR
  std::vector<GivenValue> defaults;  // such as VARVE_DEFAULT_DATA_DIR; a file wins over them
};
// CONFIG_FILE_INVALID for any other VARVE_* variable, unless it belongs to varve's clients, tests
// or scripts, or Kubernetes or Docker sets it for a service.
absl::StatusOr<GivenVariables> ReadEnvironment(const std::map<std::string, std::string>& variables);

// "--key=value"; the nearest key is named for an unknown one. '-' in a key counts as '_'.
absl::StatusOr<GivenValue> ReadFlag(std::string_view argument);

class Config {
 public:
  struct Entry {
    const Setting* setting = nullptr;
    SettingValue value;
    std::string source;  // "default" when nobody gave it
  };

  // Later lists win. CONFIG_FILE_INVALID for a value that its setting does not allow, with the
  // source.
  static absl::StatusOr<Config> Resolve(const std::vector<std::vector<GivenValue>>& lists);
  // Whether a broker may run with it. CONFIG_FILE_INVALID for a missing required setting, for
  // an address beyond loopback without security.allow_anonymous, and for a cluster whose brokers
  // could not reach this one.
  [[nodiscard]] absl::Status Check() const;

  // By key; a key that is not in the table is a defect.
  [[nodiscard]] const std::string& Text(std::string_view key) const;
  [[nodiscard]] int64_t Number(std::string_view key) const;
  [[nodiscard]] bool Flag(std::string_view key) const { return Number(key) != 0; }
  [[nodiscard]] HostPort Address(std::string_view key) const;
  [[nodiscard]] bool IsOff(std::string_view key) const { return Text(key) == "off"; }
  // Whether an address setting is neither empty nor off.
  [[nodiscard]] bool Listens(std::string_view key) const {
    return !Text(key).empty() && !IsOff(key);
  }
  // Whether nobody gave a value.
  [[nodiscard]] bool IsDefault(std::string_view key) const { return Find(key).source == "default"; }
  // In the order of the table.
  [[nodiscard]] const std::vector<Entry>& entries() const { return entries_; }

 private:
  [[nodiscard]] const Entry& Find(std::string_view key) const;
  [[nodiscard]] absl::Status CheckAddresses() const;
  [[nodiscard]] absl::Status CheckExternalListener(std::string_view section) const;
  [[nodiscard]] absl::Status CheckPeers() const;
  [[nodiscard]] absl::Status CheckTls() const;
  [[nodiscard]] absl::Status CheckPeerProtection() const;
  std::vector<Entry> entries_;
};

// "key = value  # source" per setting, aligned.
std::string FormatConfig(const Config& config);
// docs/reference/configuration.md.
std::string FormatConfigDocs();
// The settings part of --help.
std::string FormatConfigHelp();

}  // namespace varve::server

#endif  // VARVE_SERVER_CONFIG_CONFIG_H_
