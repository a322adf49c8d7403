#include "server/config/listener_security.h"

#include "common/base/error.h"

namespace varve::server {
namespace {

using SecurityValue = ListenerSecurity::Value;

absl::Status WeakerThanMain(const SecurityValue& external, const SecurityValue& main) {
  return MakeError(Reason::CONFIG_FILE_INVALID, external.key, " is ", external.text, ", and ",
                   main.key, " is ", main.text,
                   "; the external listeners must not be weaker than the main ones, so remove ",
                   external.key, " or set it to required");
}

absl::Status CheckNotWeaker(const ListenerSecurity& external, const ListenerSecurity& main) {
  if (external.authentication.text != main.authentication.text) {
    if (main.authentication.text == "off")
      return MakeError(Reason::CONFIG_FILE_INVALID, "external.authentication is ",
                       external.authentication.text,
                       ", and security.authentication is off, which turns users and ACLs off; set "
                       "it to optional, with which clients inside still need no login");
    if (!external.requires_login())
      return WeakerThanMain(external.authentication, main.authentication);
  }
  if (main.requires_tls() && !external.requires_tls())
    return WeakerThanMain(external.mode, main.mode);
  if (main.client_certificates.text == "required" &&
      external.client_certificates.text != "required")
    return WeakerThanMain(external.client_certificates, main.client_certificates);
  return absl::OkStatus();
}

// Names what a given external setting lacks in order to take effect. Empty if it lacks nothing.
std::string_view MissingForExternalSetting(const Config& config, const ListenerSecurity& external,
                                           std::string_view key) {
  if (config.Text("external.grpc.address").empty() && config.Text("external.kafka.address").empty())
    return "external.grpc.address or external.kafka.address";
  if (key == "external.authentication") return "";
  if (key == "external.tls.cert")
    return config.Text("external.tls.key").empty() ? "external.tls.key" : "";
  if (key == "external.tls.key")
    return config.Text("external.tls.cert").empty() ? "external.tls.cert" : "";
  if (!external.has_tls()) return "external.tls.cert and external.tls.key";
  if (key == "external.tls.mode" || key == "external.tls.ca") return "";
  if (external.client_certificates.text != "none")
    return external.ca.text.empty() ? "external.tls.ca" : "";
  return key == "external.tls.user_rules" ? "external.tls.client_certificates other than none" : "";
}

}  // namespace

ListenerSecurity ListenerSecurity::Main(const Config& config) {
  const auto read = [&config](const char* name) { return Value{name, config.Text(name)}; };
  ListenerSecurity main{.authentication = read("security.authentication"),
                        .cert = read("tls.cert"),
                        .key = read("tls.key"),
                        .ca = read("tls.ca"),
                        .client_certificates = read("tls.client_certificates"),
                        .user_rules = read("tls.user_rules"),
                        .mode = read("tls.mode")};
  // Without TLS, VARVE_TLS_CA is meant for the command line, and must admit no client.
  if (!main.has_tls()) main.ca.text.clear();
  return main;
}

ListenerSecurity ListenerSecurity::External(const Config& config) {
  ListenerSecurity external = Main(config);
  // A later rolling change of the main listeners to TLS must not open these to plaintext.
  if (!config.Text("external.tls.cert").empty()) external.mode.text = "required";
  const auto replace = [&config](Value& value, const std::string& name) {
    if (!config.Text(name).empty()) value = {name, config.Text(name)};
  };
  replace(external.authentication, "external.authentication");
  for (Value* value : {&external.cert, &external.key, &external.ca, &external.client_certificates,
                       &external.user_rules, &external.mode})
    replace(*value, "external." + value->key);
  return external;
}

ListenerSecurity ListenerSecurity::Of(const Config& config, std::string_view address_key) {
  return address_key.starts_with("external.") ? External(config) : Main(config);
}

absl::Status CheckExternalSecurity(const Config& config) {
  const ListenerSecurity external = ListenerSecurity::External(config);
  for (const Config::Entry& entry : config.entries()) {
    const std::string_view key = entry.setting->key;
    const bool secures = key == "external.authentication" || key.starts_with("external.tls.");
    if (!secures || entry.value.text.empty()) continue;
    if (const auto missing = MissingForExternalSetting(config, external, key); !missing.empty())
      return MakeError(Reason::CONFIG_FILE_INVALID, entry.source, ": ", key,
                       " is set, which needs ", missing);
  }
  return CheckNotWeaker(external, ListenerSecurity::Main(config));
}

}  // namespace varve::server
