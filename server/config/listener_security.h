// ListenerSecurity: the TLS and login settings in effect on the main or the external listeners.
#ifndef VARVE_SERVER_CONFIG_LISTENER_SECURITY_H_
#define VARVE_SERVER_CONFIG_LISTENER_SECURITY_H_

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "server/config/config.h"

namespace varve::server {

struct ListenerSecurity {
  // A value, and the setting that supplies it.
  struct Value {
    std::string key;
    std::string text;
    bool operator==(const Value&) const = default;
  };

  static ListenerSecurity Main(const Config& config);
  // An external setting that is empty takes the value of the main one.
  static ListenerSecurity External(const Config& config);
  // For the listener to which a setting such as external.kafka.address belongs.
  static ListenerSecurity Of(const Config& config, std::string_view address_key);

  [[nodiscard]] bool has_tls() const { return !cert.text.empty(); }
  [[nodiscard]] bool requires_tls() const { return has_tls() && mode.text == "required"; }
  [[nodiscard]] bool requires_login() const { return authentication.text == "required"; }
  [[nodiscard]] bool requires_certificate() const {
    return requires_tls() && client_certificates.text == "required";
  }
  bool operator==(const ListenerSecurity&) const = default;

  Value authentication;
  Value cert;
  Value key;
  Value ca;
  Value client_certificates;
  Value user_rules;
  Value mode;
};

// CONFIG_FILE_INVALID if external.authentication or external.tls.* is incomplete, has no effect, or
// makes the external listeners weaker than the main ones.
absl::Status CheckExternalSecurity(const Config& config);

}  // namespace varve::server

#endif  // VARVE_SERVER_CONFIG_LISTENER_SECURITY_H_
