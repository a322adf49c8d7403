#include "server/listeners/amqp/login.h"

#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/token_login.h"
#include "server/api/virtual_hosts.h"
#include "server/listeners/amqp/codec.h"
#include "server/queues/core/message.h"

namespace varve::server::amqp {
namespace {

// A broker that is starting may yet learn that the cluster checks logins.
AuthenticationMode ModeOf(Security* security) {
  if (security == nullptr) return AuthenticationMode::kOff;
  const bool ready = security->authenticator().ready();
  const AuthenticationMode mode = security->mode();
  return ready || mode != AuthenticationMode::kOff ? mode : AuthenticationMode::kOptional;
}

absl::StatusOr<PasswordLogin> ParsePassword(const SaslResponse& response) {
  if (response.bytes.size() > kMaxLoginMessageBytes)
    return MakeError(Reason::UNAUTHENTICATED, "the SASL response is longer than ",
                     kMaxLoginMessageBytes, " bytes");
  if (response.mechanism == "PLAIN") return ParseSaslPlain(response.bytes);
  if (response.mechanism != "AMQPLAIN")
    return MakeError(Reason::UNAUTHENTICATED, "the broker did not offer the mechanism ",
                     QuoteText(response.mechanism));
  pb::FieldTable table;
  const bool malformed = DecodeTable({response.bytes}, table).has_value();
  const pb::FieldValue* user = queues::FindField(table, "LOGIN");
  const pb::FieldValue* password = queues::FindField(table, "PASSWORD");
  if (malformed || user == nullptr || password == nullptr)
    return MakeError(Reason::UNAUTHENTICATED,
                     "an AMQPLAIN response must be a table with LOGIN and PASSWORD");
  return PasswordLogin{user->text(), password->text()};
}

// The password, if it is a token. As in RabbitMQ, the user name beside it is not used.
std::optional<std::string> TokenIn(const SaslResponse& response) {
  std::string password;
  if (response.mechanism == "PLAIN") {
    password = response.bytes.substr(response.bytes.rfind('\0') + 1);
  } else if (pb::FieldTable table;
             response.mechanism == "AMQPLAIN" && !DecodeTable({response.bytes}, table)) {
    if (const pb::FieldValue* field = queues::FindField(table, "PASSWORD"))
      password = field->text();
  }
  if (!LooksLikeToken(password)) return std::nullopt;
  return password;
}

}  // namespace

bool AcceptsCertificate(Security* security, std::string_view certificate_name) {
  return ModeOf(security) != AuthenticationMode::kOff && !certificate_name.empty();
}

void CheckLogin(Security* security, const RequestContext& connection,
                std::string_view certificate_name, const SaslResponse& response,
                Authenticator::Done done) {
  if (response.mechanism == "EXTERNAL" && AcceptsCertificate(security, certificate_name))
    return done(security->authenticator().CheckCertificate(connection, certificate_name));
  const AuthenticationMode mode = ModeOf(security);
  if (mode != AuthenticationMode::kOff && security->authenticator().accepts_tokens()) {
    if (const std::optional<std::string> token = TokenIn(response))
      return security->authenticator().CheckToken(connection, *token, std::move(done));
  }
  absl::StatusOr<PasswordLogin> login = ParsePassword(response);
  if (!login.ok()) {
    if (mode != AuthenticationMode::kOff)
      security->Audit(AuditKind::kLoginFailed, connection, "login", MessageOf(login.status()));
    return done(login.status());
  }
  if (mode != AuthenticationMode::kRequired && login->user == kGuest && login->password == kGuest)
    return done(Identity{});
  if (mode == AuthenticationMode::kOff)
    return done(MakeError(Reason::UNAUTHENTICATED,
                          "security.authentication is off, so this broker accepts only the default "
                          "login; ",
                          HowToTurnLoginsOn(security)));
  security->authenticator().CheckPassword(connection, *std::move(login), std::move(done));
}

absl::Status CheckVirtualHost(Security* security, const RequestContext& context) {
  const std::string& name = context.virtual_host;
  if (name == queues::kDefaultVirtualHost) return absl::OkStatus();
  if (name.empty() || security == nullptr) return UnknownVirtualHost(name);
  VARVE_RETURN_IF_ERROR(security->FindVirtualHost(name).status());
  if (security->AllowsVirtualHost(context, name)) return absl::OkStatus();
  security->Audit(AuditKind::kDenied, context, "open", "virtual host " + QuoteText(name));
  return MakeError(Reason::PERMISSION_DENIED, "access to vhost '", name, "' refused for user '",
                   context.identity.user, "'");
}

}  // namespace varve::server::amqp
