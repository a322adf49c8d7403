// SaslHandshake and SaslAuthenticate. After a failure the connection closes, as in Kafka.
#include <string>
#include <utility>

#include "server/kafka_protocol/wire/sasl_authenticate.h"
#include "server/kafka_protocol/wire/sasl_handshake.h"
#include "server/listeners/kafka/api_table.h"
#include "server/listeners/kafka/login.h"

namespace varve::server::kafka {
namespace {

void HandleSaslHandshake(const CallPtr& call, const wire::SaslHandshakeRequest& request) {
  const absl::Status begun = call->login().Begin(request.mechanism, call->version() == 0);
  wire::SaslHandshakeResponse response{.mechanisms = call->login().Mechanisms()};
  if (!begun.ok()) {
    response.error_code = ReasonOf(begun) == Reason::INVALID_REQUEST
                              ? ErrorCode::ILLEGAL_SASL_STATE
                              : ErrorCode::UNSUPPORTED_SASL_MECHANISM;
    call->CloseAfterResponse(begun);
  }
  call->Respond(std::move(response));
}

void RespondAuthenticated(Call& call, absl::StatusOr<std::string> reply) {
  wire::SaslAuthenticateResponse response;
  if (reply.ok()) {
    response.auth_bytes = *std::move(reply);
    if (!call.login().exchanging()) response.session_lifetime_ms = call.login().SessionLifetimeMs();
    return call.Respond(std::move(response));
  }
  // Clients give up after any error code here, and try again after a disconnection.
  const Reason reason = ReasonOf(reply.status());
  if (InfoOf(reason).retryable || reason == Reason::LOGIN_THROTTLED)
    return call.CloseConnection(reply.status());
  response.error_code = call.login().exchanging() ? ErrorCode::SASL_AUTHENTICATION_FAILED
                                                  : ErrorCode::ILLEGAL_SASL_STATE;
  response.error_message = ErrorMessage(reply.status());
  call.CloseAfterResponse(reply.status());
  call.Respond(std::move(response));
}

void HandleSaslAuthenticate(const CallPtr& call, const wire::SaslAuthenticateRequest& request) {
  call->login().Step(request.auth_bytes, [call](absl::StatusOr<std::string> reply) {
    RespondAuthenticated(*call, std::move(reply));
  });
}

}  // namespace

void AddSaslApis(ApiTable& table) {
  table.Add<wire::SaslHandshakeRequest>(0, 1, HandleSaslHandshake);
  table.Add<wire::SaslAuthenticateRequest>(0, 2, HandleSaslAuthenticate);
}

}  // namespace varve::server::kafka
