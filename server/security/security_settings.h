// SecuritySettings: what the process tells a broker about security.
#ifndef VARVE_SERVER_SECURITY_SECURITY_SETTINGS_H_
#define VARVE_SERVER_SECURITY_SECURITY_SETTINGS_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "server/api/security.h"

namespace varve::server {

// The texts are escaped and bounded.
struct AuditEvent {
  AuditKind kind = AuditKind::kChange;
  std::string user;
  std::string address;
  std::string listener;
  std::string action;
  std::string detail;
  uint64_t dropped = 0;   // events of this kind that the rate limit left out since the last one
  bool external = false;  // The client came through an external listener.
};
using AuditSink = std::function<void(const AuditEvent&)>;

class TokenVerifier;

struct SecuritySettings {
  // The cluster's setting or its first super user can raise this; see AccessRulesOf.
  AuthenticationMode mode = AuthenticationMode::kOff;
  // Not empty: the broker creates the super user "admin" while the cluster has no super user.
  std::string admin_password = {};
  AuditSink audit = {};  // called from any thread
  // Null: the broker accepts no tokens. The broker stops it when it is destroyed.
  std::shared_ptr<TokenVerifier> tokens = {};
  // AMQP, HTTP and Kafka clients may send passwords from other machines without TLS. Absent if
  // the configuration leaves that to the cluster.
  std::optional<bool> plaintext_passwords = {};
  // Absent without external listeners.
  std::optional<ExternalPolicy> external = {};
  // security.anonymous_rights is acls. Without it, that begins with the first super user.
  bool anonymous_acls = false;
  TransportPolicy transport = {};  // The broker only reports this.
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_SECURITY_SETTINGS_H_
