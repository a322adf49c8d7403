#include "server/config/config.h"

#include <algorithm>

#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/rack_name.h"
#include "common/base/types.h"
#include "server/config/listener_security.h"

namespace varve::server {
namespace {

std::string Normalised(std::string_view key) {
  std::string out(key);
  std::replace(out.begin(), out.end(), '-', '_');
  return out;
}

// Advises a value for `key` in the form that the user chose for the setting `beside`.
std::string AdviseSetting(const Config::Entry& beside, std::string_view key,
                          std::string_view value) {
  if (beside.source.starts_with("VARVE_"))
    return StrCat("set ", EnvironmentName(*FindSetting(key)), "=", value);
  return StrCat("add the line \"", key, ": ", value, "\"");
}

}  // namespace

absl::StatusOr<GivenValue> ReadFlag(std::string_view argument) {
  const size_t equals = argument.find('=');
  if (!argument.starts_with("--") || equals == std::string_view::npos)
    return MakeError(Reason::CONFIG_FILE_INVALID, "argument \"", argument,
                     "\" is not of the form --key=value");
  const std::string key = Normalised(argument.substr(2, equals - 2));
  const Setting* setting = FindSetting(key);
  if (setting == nullptr)
    return MakeError(Reason::CONFIG_FILE_INVALID, "flag --", key,
                     " is not a setting; the nearest is --", NearestSetting(key).key);
  return GivenValue{setting, std::string(argument.substr(equals + 1)), StrCat("--", key)};
}

absl::StatusOr<Config> Config::Resolve(const std::vector<std::vector<GivenValue>>& lists) {
  Config config;
  for (const Setting& setting : AllSettings()) {
    // The default of a required setting is the empty text, which Parse would refuse.
    SettingValue initial{std::string(setting.initial), 0};
    if (!setting.required) {
      VARVE_ASSIGN_OR_RETURN(initial, ParseSetting(setting, setting.initial));
    }
    config.entries_.push_back({&setting, std::move(initial), "default"});
  }
  for (const std::vector<GivenValue>& list : lists) {
    for (const GivenValue& given : list) {
      absl::StatusOr<SettingValue> value = ParseSetting(*given.setting, given.text);
      if (!value.ok()) return AddContext(value.status(), given.source);
      Entry& entry = config.entries_[static_cast<size_t>(given.setting - AllSettings().data())];
      entry.value = std::move(*value);
      entry.source = given.source;
    }
  }
  return config;
}

absl::Status Config::Check() const {
  for (const Entry& entry : entries_)
    if (entry.setting->required && entry.value.text.empty())
      return MakeError(Reason::CONFIG_FILE_INVALID, entry.setting->key, " is not set: give --",
                       entry.setting->key, "=..., ", EnvironmentName(*entry.setting), " or \"",
                       entry.setting->key, ": ...\" in the configuration file");
  ClusterId cluster;
  if (!Text("cluster_id").empty() && !ClusterId::Parse(Text("cluster_id"), &cluster))
    return MakeError(Reason::CONFIG_FILE_INVALID, "cluster_id is \"", Text("cluster_id"),
                     "\", which is not the id of a cluster as 'varve cluster describe' shows it");
  for (const char* key : {"rack", "machine"})
    if (!IsRackName(Text(key)))
      return MakeError(Reason::CONFIG_FILE_INVALID, Find(key).source, ": ", key,
                       " must have at most ", kMaxRackBytes,
                       " characters, all of them printable ASCII");
  VARVE_RETURN_IF_ERROR(CheckExternalSecurity(*this));
  VARVE_RETURN_IF_ERROR(CheckAddresses());
  VARVE_RETURN_IF_ERROR(CheckExternalListener("external.grpc"));
  VARVE_RETURN_IF_ERROR(CheckExternalListener("external.kafka"));
  VARVE_RETURN_IF_ERROR(CheckTls());
  VARVE_RETURN_IF_ERROR(CheckPeerProtection());
  return CheckPeers();
}

absl::Status Config::CheckExternalListener(std::string_view section) const {
  const std::string address = StrCat(section, ".address");
  const std::string advertise = StrCat(section, ".advertise");
  if (Text(address).empty() && !Text(advertise).empty())
    return MakeError(Reason::CONFIG_FILE_INVALID, advertise, " is set, and ", address,
                     ", on which the listener accepts connections, is not: ",
                     AdviseSetting(Find(advertise), address, "HOST:PORT"));
  if (Listens(address) && IsWildcard(Address(address).host) && Text(advertise).empty())
    return MakeError(
        Reason::CONFIG_FILE_INVALID, address, " is ", Text(address),
        ", which clients cannot connect to: ", AdviseSetting(Find(address), advertise, "HOST:PORT"),
        " with the address under which they reach this listener");
  return absl::OkStatus();
}

absl::Status Config::CheckPeers() const {
  if (Text("peer.address").empty()) {
    if (!Text("peer.secret_file").empty())
      return MakeError(Reason::CONFIG_FILE_INVALID,
                       "peer.secret_file is set, and peer.address, which it protects, is not");
    if (Text("bootstrap.nodes").empty()) return absl::OkStatus();
    return MakeError(Reason::CONFIG_FILE_INVALID,
                     "bootstrap.nodes names other brokers, and peer.address, where they reach this "
                     "one, is not set");
  }
  if (IsWildcard(Address("peer.address").host) && Text("peer.advertise").empty())
    return MakeError(Reason::CONFIG_FILE_INVALID, "peer.address is ", Text("peer.address"),
                     ", which is no address for others: ",
                     AdviseSetting(Find("peer.address"), "peer.advertise", "HOST:PORT"),
                     " with the one under which they reach this machine");
  if (!IsOff("kafka.address") && IsWildcard(Address("kafka.address").host) &&
      Text("kafka.advertise").empty() && Text("advertise").empty())
    return MakeError(Reason::CONFIG_FILE_INVALID, "kafka.address is ", Text("kafka.address"),
                     ", which is no address for clients of other brokers: ",
                     AdviseSetting(Find("kafka.address"), "kafka.advertise", "HOST:PORT"),
                     " with the one under which they reach this machine");
  if (IsWildcard(Address("grpc.address").host) && Text("advertise").empty())
    return MakeError(Reason::CONFIG_FILE_INVALID, "grpc.address is ", Text("grpc.address"),
                     ", which is no address for clients of other brokers: ",
                     AdviseSetting(Find("grpc.address"), "advertise", "HOST:PORT"),
                     " with the one under which they reach this machine");
  return absl::OkStatus();
}

absl::Status Config::CheckAddresses() const {
  if (Flag("security.allow_anonymous")) return absl::OkStatus();
  for (const Entry& entry : entries_) {
    if (entry.setting->type != SettingType::kAddress || entry.value.text.empty()) continue;
    if (IsOff(entry.setting->key) || IsLoopback(Address(entry.setting->key).host)) continue;
    if (ListenerSecurity::Of(*this, entry.setting->key).requires_login()) continue;
    return MakeError(
        Reason::CONFIG_FILE_INVALID, entry.source, ": ", entry.setting->key, " is ",
        entry.value.text,
        ", which other machines can reach, and authentication is not required; "
        "bind to 127.0.0.1, set ",
        entry.setting->key.starts_with("external.") ? "external.authentication or " : "",
        "security.authentication to required, or ",
        AdviseSetting(entry, "security.allow_anonymous", "true"),
        !Text("security.admin_password_file").empty()
            ? " to admit anyone who reaches the port"
            : " to accept that anyone who reaches the port can read, write and delete everything");
  }
  return absl::OkStatus();
}

absl::Status Config::CheckTls() const {
  const bool on = !Text("tls.cert").empty();
  if (on == Text("tls.key").empty())
    return MakeError(Reason::CONFIG_FILE_INVALID, on ? "tls.cert" : "tls.key", " is set, and ",
                     on ? "tls.key" : "tls.cert", " is not; TLS needs both");
  const bool has_ca = !Text("tls.ca").empty();
  // The command line reads VARVE_TLS_CA too, so a shell may have it for that.
  if (!on && has_ca && Find("tls.ca").source != "VARVE_TLS_CA")
    return MakeError(Reason::CONFIG_FILE_INVALID,
                     "tls.ca is set, and tls.cert and tls.key, which turn TLS on, are not");
  if (Text("tls.client_certificates") == "required" && !(on && has_ca))
    return MakeError(Reason::CONFIG_FILE_INVALID,
                     "tls.client_certificates is required, which needs tls.cert, tls.key and "
                     "tls.ca");
  if (on && !has_ca && !Text("peer.address").empty())
    return MakeError(Reason::CONFIG_FILE_INVALID,
                     "tls.cert and peer.address are set, and tls.ca, with which brokers verify "
                     "each other, is not");
  if (Text("tls.user_rules") != "cn" &&
      (!on || !has_ca || Text("tls.client_certificates") == "none"))
    return MakeError(Reason::CONFIG_FILE_INVALID,
                     "tls.user_rules is set, which needs tls.cert, tls.key and tls.ca, and "
                     "tls.client_certificates other than none");
  if (on && Text("tls.broker_unit").empty())
    return MakeError(Reason::CONFIG_FILE_INVALID, "tls.broker_unit is empty");
  return absl::OkStatus();
}

absl::Status Config::CheckPeerProtection() const {
  if (Text("security.authentication") != "required" || Text("peer.address").empty() ||
      IsLoopback(Address("peer.address").host))
    return absl::OkStatus();
  const bool on = !Text("tls.cert").empty();
  if (on && Text("tls.mode") == "required") return absl::OkStatus();
  return MakeError(Reason::CONFIG_FILE_INVALID, "authentication is required, and peer.address ",
                   Text("peer.address"),
                   " would let anyone who reaches it read and change everything as a broker; ",
                   on ? "set tls.mode to required"
                      : "set tls.cert, tls.key and tls.ca ('varve tls init' makes them)");
}

const Config::Entry& Config::Find(std::string_view key) const {
  const auto found = std::find_if(entries_.begin(), entries_.end(),
                                  [&](const Entry& entry) { return entry.setting->key == key; });
  VARVE_CHECK(found != entries_.end(), "no setting ", key);
  return *found;
}

const std::string& Config::Text(std::string_view key) const { return Find(key).value.text; }
int64_t Config::Number(std::string_view key) const { return Find(key).value.number; }

HostPort Config::Address(std::string_view key) const {
  absl::StatusOr<HostPort> address = ParseHostPort(Text(key));
  VARVE_CHECK(address.ok(), key, " was checked when it was read");
  return *std::move(address);
}

}  // namespace varve::server
