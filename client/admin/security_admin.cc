#include "varve/security_admin.h"

#include <initializer_list>
#include <type_traits>
#include <utility>

#include "client/core/admin_call.h"
#include "client/core/blocking.h"
#include "client/core/client_access.h"
#include "client/core/credentials.h"
#include "client_wire/security.pb.h"
#include "common/base/text.h"

namespace varve {
namespace client::security_wire {
namespace {

Status CheckTexts(std::string_view what, std::initializer_list<std::optional<std::string>> texts) {
  for (const std::optional<std::string>& text : texts)
    if (text && !IsUtf8(*text)) return CheckUtf8(what, *text);
  return {};
}

// A request with a new password is held to the same rule as a login, also if the client has none.
Status CheckNewPassword(ClientCore& core, const std::optional<std::string>& password) {
  if (!password) return {};
  for (const std::string& address : core.options().bootstrap) {
    if (Status status = core.credentials().CheckPasswordRoute(address); !status.ok()) return status;
  }
  return CheckUtf8("the password", *password);
}

UserDescription UserOf(const wire::User& from) {
  UserDescription to{from.name(), from.super_user(), from.created_ms()};
  to.credentials.reserve(static_cast<size_t>(from.credentials_size()));
  for (const wire::Credential& each : from.credentials()) {
    to.credentials.push_back(
        {each.id(), each.created_ms(), {each.mechanisms().begin(), each.mechanisms().end()}});
  }
  return to;
}

AclEntry AclOf(const wire::Acl& from) {
  return {.user = from.user(),
          .resource = static_cast<AclResource>(from.resource()),
          .name = from.name(),
          .prefixed = from.prefixed(),
          .operation = static_cast<AclOperation>(from.operation()),
          .deny = from.deny(),
          .host = from.host(),
          .virtual_host = from.virtual_host()};
}

UserQuota QuotaOf(const wire::Quota& from) {
  return {from.user(), from.produce_bytes_per_second(), from.consume_bytes_per_second(),
          from.connections(), from.client_id()};
}

template <class Messages, class Message, class Value>
std::vector<Value> Each(const Messages& messages, Value (*convert)(const Message&)) {
  std::vector<Value> values;
  values.reserve(static_cast<size_t>(messages.size()));
  for (const Message& message : messages) values.push_back(convert(message));
  return values;
}

// An older broker would ignore the virtual host, and act on the ACLs of "/".
template <class Request>
void RequireVirtualHosts(Request& request) {
  if (request.required_features().empty()) request.add_required_features("virtual_hosts");
}
bool IsNamedVirtualHost(std::string_view name) { return !name.empty() && name != "/"; }

template <class Request>
Status Fill(const AclSelector& from, Request& request, wire::AclFilter* to) {
  if (from.virtual_host) {
    to->set_virtual_host(*from.virtual_host);
    if (IsNamedVirtualHost(*from.virtual_host) || !from.resource) RequireVirtualHosts(request);
  }
  if (from.user) to->set_user(*from.user);
  if (from.resource) to->set_resource(static_cast<wire::AclResource>(*from.resource));
  if (from.name) to->set_name(*from.name);
  if (from.prefixed) to->set_prefixed(*from.prefixed);
  if (from.operation) to->set_operation(static_cast<wire::AclOperation>(*from.operation));
  if (from.deny) to->set_deny(*from.deny);
  if (from.host) to->set_host(*from.host);
  to->set_match(from.match);
  return CheckTexts("a name in an ACL", {from.user, from.name, from.host, from.virtual_host});
}

Result<std::vector<UserDescription>> Users(ClientCore& core, wire::ListUsersRequest request) {
  return AwaitCall<wire::ListUsersReply>(
      core, CallKind::kRead, "SecurityService/ListUsers", std::move(request),
      [](const auto& reply) { return Each(reply.users(), UserOf); });
}

}  // namespace
}  // namespace client::security_wire

inline namespace v0 {

using client::AwaitCall;
using client::CallKind;
namespace security_wire = client::security_wire;
namespace wire = client::wire;

SecurityAdmin::SecurityAdmin(const Client& client) : core_(client::ClientAccess::CoreOf(client)) {}

Result<UserDescription> SecurityAdmin::CreateUser(const NewUser& user) {
  for (const Status& status : {client::CheckUtf8("the user name", user.name),
                               security_wire::CheckNewPassword(*core_, user.password)})
    if (!status.ok()) return status;
  wire::CreateUserRequest request;
  request.set_user(user.name);
  if (user.password) request.set_password(*user.password);
  request.set_super_user(user.super_user);
  return AwaitCall<wire::CreateUserReply>(
      *core_, CallKind::kWrite, "SecurityService/CreateUser", std::move(request),
      [](const auto& reply) { return security_wire::UserOf(reply.user()); });
}

Result<UserDescription> SecurityAdmin::AlterUser(std::string_view name, const UserChange& change) {
  for (const Status& status : {client::CheckUtf8("the user name", name),
                               security_wire::CheckNewPassword(*core_, change.set_password),
                               security_wire::CheckNewPassword(*core_, change.add_password)})
    if (!status.ok()) return status;
  wire::AlterUserRequest request;
  request.set_user(std::string(name));
  if (change.set_password) request.set_set_password(*change.set_password);
  if (change.add_password) request.set_add_password(*change.add_password);
  if (change.remove_credential) request.set_remove_credential(*change.remove_credential);
  request.set_remove_old_credentials(change.remove_old_credentials);
  if (change.super_user) request.set_super_user(*change.super_user);
  return AwaitCall<wire::AlterUserReply>(
      *core_, CallKind::kWrite, "SecurityService/AlterUser", std::move(request),
      [](const auto& reply) { return security_wire::UserOf(reply.user()); });
}

Status SecurityAdmin::DeleteUser(std::string_view name) {
  if (Status status = client::CheckUtf8("the user name", name); !status.ok()) return status;
  wire::DeleteUserRequest request;
  request.set_user(std::string(name));
  return AwaitCall<wire::DeleteUserReply>(*core_, CallKind::kWrite, "SecurityService/DeleteUser",
                                          std::move(request), [](const auto&) { return Status(); });
}

Result<UserDescription> SecurityAdmin::GetUser(std::string_view name) {
  if (Status status = client::CheckUtf8("the user name", name); !status.ok()) return status;
  wire::ListUsersRequest request;
  request.add_users(std::string(name));
  Result<std::vector<UserDescription>> users = security_wire::Users(*core_, std::move(request));
  if (!users.ok()) return users.status();
  if (users->empty())
    return client::Error(Reason::UNKNOWN_USER, "user ", QuoteText(name), " does not exist");
  return std::move(users->front());
}

Result<std::vector<UserDescription>> SecurityAdmin::ListUsers() {
  return security_wire::Users(*core_, {});
}

Status SecurityAdmin::CreateAcls(const std::vector<AclEntry>& acls) {
  wire::CreateAclsRequest request;
  for (const AclEntry& acl : acls) {
    Status status = security_wire::CheckTexts("a name in an ACL",
                                              {acl.user, acl.name, acl.host, acl.virtual_host});
    if (!status.ok()) return status;
    wire::Acl* added = request.add_acls();
    added->set_user(acl.user);
    added->set_resource(static_cast<wire::AclResource>(acl.resource));
    added->set_name(acl.name);
    added->set_prefixed(acl.prefixed);
    added->set_operation(static_cast<wire::AclOperation>(acl.operation));
    added->set_deny(acl.deny);
    added->set_host(acl.host);
    added->set_virtual_host(acl.virtual_host);
    if (security_wire::IsNamedVirtualHost(acl.virtual_host))
      security_wire::RequireVirtualHosts(request);
  }
  return AwaitCall<wire::CreateAclsReply>(*core_, CallKind::kWrite, "SecurityService/CreateAcls",
                                          std::move(request), [](const auto&) { return Status(); });
}

Result<std::vector<AclEntry>> SecurityAdmin::DeleteAcls(const std::vector<AclSelector>& selectors) {
  wire::DeleteAclsRequest request;
  for (const AclSelector& selector : selectors) {
    if (Status status = security_wire::Fill(selector, request, request.add_filters()); !status.ok())
      return status;
  }
  return AwaitCall<wire::DeleteAclsReply>(
      *core_, CallKind::kWrite, "SecurityService/DeleteAcls", std::move(request),
      [](const auto& reply) { return security_wire::Each(reply.deleted(), security_wire::AclOf); });
}

Result<std::vector<AclEntry>> SecurityAdmin::ListAcls(const AclSelector& selector) {
  wire::ListAclsRequest request;
  if (Status status = security_wire::Fill(selector, request, request.mutable_filter());
      !status.ok())
    return status;
  return AwaitCall<wire::ListAclsReply>(
      *core_, CallKind::kRead, "SecurityService/ListAcls", std::move(request),
      [](const auto& reply) { return security_wire::Each(reply.acls(), security_wire::AclOf); });
}

Result<UserQuota> SecurityAdmin::AlterQuota(std::string_view user, const QuotaChange& change,
                                            std::string_view client_id) {
  if (Status status = client::CheckUtf8("the client id", client_id); !status.ok()) return status;
  if (Status status = client::CheckUtf8("the user name", user); !status.ok()) return status;
  wire::AlterQuotaRequest request;
  request.set_user(std::string(user));
  request.set_client_id(std::string(client_id));
  if (!client_id.empty()) request.add_required_features("client_quotas");
  if (change.produce_bytes_per_second)
    request.set_produce_bytes_per_second(*change.produce_bytes_per_second);
  if (change.consume_bytes_per_second)
    request.set_consume_bytes_per_second(*change.consume_bytes_per_second);
  if (change.connections) request.set_connections(*change.connections);
  request.set_validate_only(change.validate_only);
  return AwaitCall<wire::AlterQuotaReply>(
      *core_, CallKind::kWrite, "SecurityService/AlterQuota", std::move(request),
      [](const auto& reply) { return security_wire::QuotaOf(reply.quota()); });
}

Result<std::vector<UserQuota>> SecurityAdmin::ListQuotas() {
  wire::ListQuotasRequest request;
  request.set_with_client_ids(true);
  return AwaitCall<wire::ListQuotasReply>(*core_, CallKind::kRead, "SecurityService/ListQuotas",
                                          std::move(request), [](const auto& reply) {
                                            return security_wire::Each(reply.quotas(),
                                                                       security_wire::QuotaOf);
                                          });
}

Result<LoginDescription> SecurityAdmin::WhoAmI() {
  return AwaitCall<wire::WhoAmIReply>(*core_, CallKind::kRead, "SecurityService/WhoAmI",
                                      wire::WhoAmIRequest(), [](const auto& reply) {
                                        return LoginDescription{
                                            reply.user(), reply.method(), reply.credential_id(),
                                            reply.super_user(), reply.authentication()};
                                      });
}

}  // namespace v0
}  // namespace varve
