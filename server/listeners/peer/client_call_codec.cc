// The conversions of ClientCall and ClientCallReply, which peer_methods.h declares.
#include <string_view>
#include <utility>

#include "common/base/host_port.h"
#include "server/api/token_login.h"
#include "server/listeners/peer/peer_methods.h"

namespace varve::server {
namespace {

constexpr std::string_view kHeldToAclsPrefix = "anonymous_rights=acls:";

}  // namespace

void ToProto(ClientCall in, internal::v1::ConsoleRequest* out) {
  out->set_node(in.node.value());
  if (in.caller.identity.held_to_acls) in.method.insert(0, kHeldToAclsPrefix);
  out->set_method(std::move(in.method));
  out->set_request(std::move(in.request));
  out->set_client(in.connection);
  out->set_timeout_ns(in.timeout);
  const Identity& identity = in.caller.identity;
  out->set_user(identity.user);
  out->set_by_password(identity.method == LoginMethod::kPassword ||
                       identity.method == LoginMethod::kScramSha256 ||
                       identity.method == LoginMethod::kScramSha512);
  out->set_by_certificate(identity.method == LoginMethod::kCertificate ||
                          identity.token != nullptr);
  if (identity.token != nullptr) out->set_token_user(UserWithGroups(identity));
  out->set_credential(identity.credential);
  out->set_address(in.caller.origin.address);
  out->set_tls(in.caller.origin.tls);
  out->set_external(in.caller.origin.external);
  out->set_listener(in.caller.listener);
  out->set_client_id(in.caller.client_id);
  out->set_trace(in.caller.trace);
}

absl::StatusOr<ClientCall> FromProto(internal::v1::ConsoleRequest in) {
  RequestContext caller;
  if (in.by_password() || in.by_certificate())
    caller.identity = {in.user(),
                       in.by_password() ? LoginMethod::kPassword : LoginMethod::kCertificate,
                       in.credential()};
  if (!in.token_user().empty()) caller.identity = DelegatedTokenIdentity(in.token_user());
  caller.identity.held_to_acls = in.method().starts_with(kHeldToAclsPrefix);
  if (caller.identity.held_to_acls) in.mutable_method()->erase(0, kHeldToAclsPrefix.size());
  caller.origin = {in.address(), in.tls(), IsLoopback(in.address()), in.external()};
  const bool from_old_console = in.listener().empty();
  caller.listener = from_old_console ? "http" : in.listener();
  caller.client_id = from_old_console ? "console" : in.client_id();
  caller.trace = in.trace();
  return ClientCall{NodeId(in.node()), in.method(), std::move(*in.mutable_request()),
                    std::move(caller), in.client(), in.timeout_ns()};
}

void ToProto(ClientCallReply in, internal::v1::ConsoleReply* out) {
  out->set_reply(std::move(in.reply));
}

absl::StatusOr<ClientCallReply> FromProto(internal::v1::ConsoleReply in) {
  return ClientCallReply{std::move(*in.mutable_reply())};
}

}  // namespace varve::server
