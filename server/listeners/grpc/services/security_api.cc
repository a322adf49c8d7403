// The methods of varve.v1.SecurityService, each bound to the in-process service.
#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "common/base/error.h"
#include "server/api/security_service.h"
#include "server/listeners/grpc/queues/virtual_host_calls.h"
#include "server/listeners/grpc/services/public_api.h"
#include "server/listeners/grpc/unary_service.h"
#include "varve/v1/security.pb.h"

namespace varve::server {
namespace security_api {
namespace {

namespace v1 = varve::v1;

// A value that this broker does not know must not widen a filter, so it is refused.
absl::Status CheckEnums(v1::AclResource resource, v1::AclOperation operation) {
  if (!v1::AclResource_IsValid(resource))
    return MakeError(Reason::INVALID_REQUEST, "unknown ACL resource ", static_cast<int>(resource));
  if (!v1::AclOperation_IsValid(operation)) {
    return MakeError(Reason::INVALID_REQUEST, "unknown ACL operation ",
                     static_cast<int>(operation));
  }
  return absl::OkStatus();
}

Resource::Kind KindOf(v1::AclResource resource) {
  return static_cast<Resource::Kind>(static_cast<int>(resource) - 1);
}
PatternType PatternOf(bool prefixed) {
  return prefixed ? PatternType::kPrefixed : PatternType::kLiteral;
}

absl::StatusOr<Acl> ReadAcl(const v1::Acl& in) {
  VARVE_RETURN_IF_ERROR(CheckEnums(in.resource(), in.operation()));
  if (in.resource() == v1::ACL_RESOURCE_UNSPECIFIED ||
      in.operation() == v1::ACL_OPERATION_UNSPECIFIED)
    return MakeError(Reason::INVALID_REQUEST, "an ACL requires a resource and an operation");
  return Acl{.kind = KindOf(in.resource()),
             .pattern = PatternOf(in.prefixed()),
             .name = in.name(),
             .user = in.user(),
             .host = in.host().empty() ? std::string(kWildcard) : in.host(),
             .operation = static_cast<Operation>(in.operation()),
             .allow = !in.deny(),
             .virtual_host = in.virtual_host()};
}

absl::StatusOr<AclFilter> ReadFilter(const v1::AclFilter& in) {
  VARVE_RETURN_IF_ERROR(CheckEnums(in.resource(), in.operation()));
  AclFilter out;
  if (in.has_user()) out.user = in.user();
  if (in.resource() != v1::ACL_RESOURCE_UNSPECIFIED) out.kind = KindOf(in.resource());
  if (in.has_name()) out.name = in.name();
  if (in.has_prefixed()) out.pattern = PatternOf(in.prefixed());
  if (in.operation() != v1::ACL_OPERATION_UNSPECIFIED)
    out.operation = static_cast<Operation>(in.operation());
  if (in.has_deny()) out.allow = !in.deny();
  if (in.has_host()) out.host = in.host();
  if (in.has_virtual_host()) out.virtual_host = in.virtual_host();
  out.match = in.match();
  return out;
}

absl::StatusOr<PasswordHash> ReadHash(const v1::PasswordHash& in) {
  if (in.algorithm() == "sha256") return PasswordHash{ScramMechanism::kSha256, in.hash()};
  if (in.algorithm() == "sha512") return PasswordHash{ScramMechanism::kSha512, in.hash()};
  return MakeError(Reason::INVALID_CREDENTIAL,
                   "the algorithm of a password hash must be sha256 or sha512");
}

std::string SpelledVirtualHost(const std::string& name) { return name.empty() ? "/" : name; }

// Each Read fills in what is particular to its request.
absl::Status Read(const v1::CreateUserRequest& in, CreateUserRequest& out) {
  out.name = in.user();
  if (in.has_password()) out.password = in.password();
  out.super_user = in.super_user();
  out.tags.assign(in.tags().begin(), in.tags().end());
  if (in.has_password_hash()) {
    VARVE_ASSIGN_OR_RETURN(out.password_hash, ReadHash(in.password_hash()));
  }
  return absl::OkStatus();
}

absl::Status Read(const v1::AlterUserRequest& in, AlterUserRequest& out) {
  out.name = in.user();
  if (in.has_set_password()) out.set_password = in.set_password();
  if (in.has_add_password()) out.add_password = in.add_password();
  if (in.has_remove_credential()) out.remove_credential = in.remove_credential();
  out.remove_old_credentials = in.remove_old_credentials();
  if (in.has_super_user()) out.super_user = in.super_user();
  out.keep_same_password = in.keep_same_password();
  out.remove_all_credentials = in.remove_all_credentials();
  if (in.has_set_tags())
    out.set_tags.emplace(in.set_tags().tags().begin(), in.set_tags().tags().end());
  if (in.has_set_password_hash()) {
    VARVE_ASSIGN_OR_RETURN(out.set_password_hash, ReadHash(in.set_password_hash()));
  }
  return absl::OkStatus();
}

absl::Status Read(const v1::DeleteUserRequest& in, DeleteUserRequest& out) {
  out.name = in.user();
  return absl::OkStatus();
}

absl::Status Read(const v1::ListUsersRequest& in, ListUsersRequest& out) {
  out.names.assign(in.users().begin(), in.users().end());
  return absl::OkStatus();
}

absl::Status Read(const v1::CreateAclsRequest& in, CreateAclsRequest& out) {
  for (const v1::Acl& acl : in.acls()) {
    VARVE_ASSIGN_OR_RETURN(out.acls.emplace_back(), ReadAcl(acl));
  }
  return absl::OkStatus();
}

absl::Status Read(const v1::DeleteAclsRequest& in, DeleteAclsRequest& out) {
  for (const v1::AclFilter& filter : in.filters()) {
    v1::AclFilter conditions = filter;
    conditions.clear_match();
    conditions.DiscardUnknownFields();
    if (conditions.ByteSizeLong() == 0)
      return MakeError(Reason::INVALID_REQUEST,
                       "an empty filter would delete every ACL; name a user or a resource");
    VARVE_ASSIGN_OR_RETURN(out.filters.emplace_back(), ReadFilter(filter));
  }
  return absl::OkStatus();
}

absl::Status Read(const v1::ListAclsRequest& in, ListAclsRequest& out) {
  VARVE_ASSIGN_OR_RETURN(out.filter, ReadFilter(in.filter()));
  return absl::OkStatus();
}

absl::Status Read(const v1::AlterQuotaRequest& in, AlterQuotaRequest& out) {
  out.user = in.user();
  if (in.has_produce_bytes_per_second())
    out.produce_bytes_per_second = in.produce_bytes_per_second();
  if (in.has_consume_bytes_per_second())
    out.consume_bytes_per_second = in.consume_bytes_per_second();
  if (in.has_connections()) out.connections = in.connections();
  out.validate_only = in.validate_only();
  out.client_id = in.client_id();
  return absl::OkStatus();
}

absl::Status Read(const v1::ListQuotasRequest& in, ListQuotasRequest& out) {
  out.with_client_ids = in.with_client_ids();
  return absl::OkStatus();
}

absl::Status Read(const v1::AlterPermissionRequest& in, AlterPermissionRequest& out) {
  const v1::Permission& given = in.permission();
  out.permission = {{given.user(), SpelledVirtualHost(given.virtual_host())},
                    given.configure(),
                    given.write(),
                    given.read()};
  if (given.has_exchange()) out.permission.key.exchange = given.exchange();
  out.remove = in.remove();
  out.validate_only = in.validate_only();
  return absl::OkStatus();
}

absl::Status Read(const v1::ListPermissionsRequest& in, ListPermissionsRequest& out) {
  if (in.has_user()) out.user = in.user();
  if (in.has_virtual_host()) out.virtual_host = SpelledVirtualHost(in.virtual_host());
  return absl::OkStatus();
}

absl::Status Read(const v1::AlterLimitRequest& in, AlterLimitRequest& out) {
  using enum LimitKind;
  const v1::Limit& given = in.limit();
  const bool of_user = !given.user().empty();
  if (of_user && !given.virtual_host().empty())
    return MakeError(Reason::INVALID_REQUEST,
                     "a limit is of a user or of a virtual host, not of both");
  out.remove = in.remove();
  for (const LimitKind kind : {kHostConnections, kHostQueues, kUserConnections, kUserChannels}) {
    if (IsOfUser(kind) != of_user || NameOf(kind) != given.name()) continue;
    out.limit = {kind, of_user ? given.user() : SpelledVirtualHost(given.virtual_host()),
                 given.value()};
    return absl::OkStatus();
  }
  return MakeError(Reason::INVALID_REQUEST, "the name of this limit must be max-connections or ",
                   NameOf(of_user ? kUserChannels : kHostQueues));
}

absl::Status Read(const v1::ListLimitsRequest&, ListLimitsRequest&) { return absl::OkStatus(); }

absl::Status Read(const v1::ListConnectionsRequest& in, ListConnectionsRequest& out) {
  if (in.page_token().empty() || absl::SimpleAtoi(in.page_token(), &out.first_id))
    return absl::OkStatus();
  return MakeError(Reason::INVALID_REQUEST, "page_token is not from an earlier reply");
}

absl::Status Read(const v1::CloseConnectionRequest& in, CloseConnectionRequest& out) {
  out.node = NodeId(in.node());
  out.id = in.connection_id();
  return absl::OkStatus();
}

absl::Status Read(const v1::WhoAmIRequest&, WhoAmIRequest&) { return absl::OkStatus(); }

void Write(const UserInfo& in, v1::User* out) {
  out->set_name(in.name);
  out->set_super_user(in.super_user);
  out->set_created_ms(in.created.value());
  out->mutable_tags()->Assign(in.tags.begin(), in.tags.end());
  for (const CredentialInfo& credential : in.credentials) {
    v1::Credential* added = out->add_credentials();
    added->set_id(credential.id);
    added->set_created_ms(credential.created.value());
    for (const CredentialInfo::Scram& scram : credential.mechanisms) {
      added->add_mechanisms(scram.mechanism == ScramMechanism::kSha256 ? "SCRAM-SHA-256"
                                                                       : "SCRAM-SHA-512");
    }
  }
}

void Write(const Acl& in, v1::Acl* out) {
  out->set_user(in.user);
  out->set_resource(static_cast<v1::AclResource>(static_cast<int>(in.kind) + 1));
  out->set_name(in.name);
  out->set_prefixed(in.pattern == PatternType::kPrefixed);
  out->set_operation(static_cast<v1::AclOperation>(in.operation));
  out->set_deny(!in.allow);
  out->set_host(in.host);
  out->set_virtual_host(in.virtual_host);
}

void Write(const Quota& in, v1::Quota* out) {
  out->set_user(in.user);
  out->set_produce_bytes_per_second(in.produce_bytes_per_second);
  out->set_consume_bytes_per_second(in.consume_bytes_per_second);
  out->set_connections(in.connections);
  out->set_client_id(in.client_id);
}

void Write(const ConnectionInfo& in, v1::ClientConnection* out) {
  out->set_node(in.node.value());
  out->set_id(in.socket.id);
  out->set_listener(in.socket.listener);
  out->set_address(in.socket.address);
  out->set_received_bytes(in.socket.received_bytes);
  out->set_sent_bytes(in.socket.sent_bytes);
  out->set_received_packets(in.socket.received_packets);
  out->set_sent_packets(in.socket.sent_packets);
  out->set_unsent_bytes(in.socket.unsent_bytes);
  out->set_user(in.user);
  out->set_client_name(in.client_name);
  out->set_client_id(in.client_id);
  out->set_tls(in.tls);
  out->set_virtual_host(in.virtual_host);
  out->set_received_bytes_per_second(in.received_bytes_per_second);
  out->set_sent_bytes_per_second(in.sent_bytes_per_second);
  out->set_memory_bytes(in.memory_bytes);
  for (const uint16_t number : in.channels) out->add_channels(number);
  out->set_age_ms(static_cast<uint64_t>(in.age / kMillisecond));
}
void Write(const ThrottledClientInfo& in, v1::ThrottledClient* out) {
  out->set_node(in.node.value());
  out->set_protocol(in.protocol);
  out->set_address(in.address);
  out->set_user(in.user);
  out->set_client_id(in.client_id);
  out->set_quota(in.consumes ? "consume" : "produce");
  out->set_quota_bytes_per_second(in.quota_bytes_per_second);
  out->set_delay_ms(static_cast<uint64_t>(in.delay / kMillisecond));
}

void Write(const ListConnectionsReply& in, v1::ListConnectionsReply* out) {
  for (const ThrottledClientInfo& client : in.throttled) Write(client, out->add_throttled());
  for (const ConnectionInfo& connection : in.connections) Write(connection, out->add_connections());
  if (in.next_id != 0) out->set_next_page_token(std::to_string(in.next_id));
}
void Write(const CloseConnectionReply& in, v1::CloseConnectionReply* out) {
  if (in.connection) Write(*in.connection, out->mutable_connection());
}

void Write(const UserInfo& in, v1::CreateUserReply* out) { Write(in, out->mutable_user()); }
void Write(const UserInfo& in, v1::AlterUserReply* out) { Write(in, out->mutable_user()); }
void Write(const DeleteUserReply&, v1::DeleteUserReply*) {}
void Write(const ListUsersReply& in, v1::ListUsersReply* out) {
  for (const UserInfo& user : in.users) Write(user, out->add_users());
}
void Write(const CreateAclsReply&, v1::CreateAclsReply*) {}
void Write(const DeleteAclsReply& in, v1::DeleteAclsReply* out) {
  for (const std::vector<Acl>& of_filter : in.deleted)
    for (const Acl& acl : of_filter) Write(acl, out->add_deleted());
}
void Write(const ListAclsReply& in, v1::ListAclsReply* out) {
  for (const Acl& acl : in.acls) Write(acl, out->add_acls());
}
void Write(const Quota& in, v1::AlterQuotaReply* out) { Write(in, out->mutable_quota()); }
void Write(const ListQuotasReply& in, v1::ListQuotasReply* out) {
  for (const Quota& quota : in.quotas) Write(quota, out->add_quotas());
}

void Write(const AlterPermissionReply& in, v1::AlterPermissionReply* out) {
  out->set_existed(in.existed);
}
void Write(const ListPermissionsReply& in, v1::ListPermissionsReply* out) {
  for (const Permission& permission : in.permissions) {
    v1::Permission& added = *out->add_permissions();
    added.set_user(permission.key.user);
    added.set_virtual_host(permission.key.virtual_host);
    if (permission.key.exchange) added.set_exchange(*permission.key.exchange);
    added.set_configure(permission.configure);
    added.set_write(permission.write);
    added.set_read(permission.read);
  }
  for (const Acl& acl : in.older_acls) Write(acl, out->add_older_acls());
}
void Write(const AlterLimitReply&, v1::AlterLimitReply*) {}
void Write(const ListLimitsReply& in, v1::ListLimitsReply* out) {
  for (const Limit& limit : in.limits) {
    v1::Limit& added = *out->add_limits();
    *(IsOfUser(limit.kind) ? added.mutable_user() : added.mutable_virtual_host()) = limit.owner;
    added.set_name(std::string(NameOf(limit.kind)));
    added.set_value(limit.value);
  }
}

void Write(const WhoAmIReply& in, v1::WhoAmIReply* out) {
  out->set_user(in.identity.user);
  out->mutable_tags()->Assign(in.tags.begin(), in.tags.end());
  out->set_method(std::string(NameOf(in.identity.method)));
  if (in.identity.method == LoginMethod::kPassword) out->set_credential_id(in.identity.credential);
  out->set_super_user(in.super_user);
  out->set_authentication(std::string(NameOf(in.mode)));
  out->set_anonymous_rights(std::string(NameOf(in.anonymous_rights)));
}

template <class ProtoRequest, class ProtoReply, class Request, class Answer>
void Add(UnaryService& api, Rpc rpc, SecurityService& service,
         void (SecurityService::*method)(RequestContext, Request, Reply<Answer>)) {
  const auto decode = [](const ProtoRequest& in) -> absl::StatusOr<Request> {
    Request out;
    out.required_features = Features(in.required_features());
    VARVE_RETURN_IF_ERROR(Read(in, out));
    return out;
  };
  api.Bind<ProtoRequest, ProtoReply>(rpc, service, method, decode,
                                     [](const Answer& in, ProtoReply* out) { Write(in, out); });
}

void AddAll(UnaryService& api, SecurityService& service) {
  using S = SecurityService;
  Add<v1::CreateUserRequest, v1::CreateUserReply>(api, Rpc::kCreateUser, service, &S::CreateUser);
  Add<v1::AlterUserRequest, v1::AlterUserReply>(api, Rpc::kAlterUser, service, &S::AlterUser);
  Add<v1::DeleteUserRequest, v1::DeleteUserReply>(api, Rpc::kDeleteUser, service, &S::DeleteUser);
  Add<v1::ListUsersRequest, v1::ListUsersReply>(api, Rpc::kListUsers, service, &S::ListUsers);
  Add<v1::CreateAclsRequest, v1::CreateAclsReply>(api, Rpc::kCreateAcls, service, &S::CreateAcls);
  Add<v1::DeleteAclsRequest, v1::DeleteAclsReply>(api, Rpc::kDeleteAcls, service, &S::DeleteAcls);
  Add<v1::ListAclsRequest, v1::ListAclsReply>(api, Rpc::kListAcls, service, &S::ListAcls);
  Add<v1::AlterQuotaRequest, v1::AlterQuotaReply>(api, Rpc::kAlterQuota, service, &S::AlterQuota);
  Add<v1::ListQuotasRequest, v1::ListQuotasReply>(api, Rpc::kListQuotas, service, &S::ListQuotas);
  Add<v1::AlterPermissionRequest, v1::AlterPermissionReply>(api, Rpc::kAlterPermission, service,
                                                            &S::AlterPermission);
  Add<v1::ListPermissionsRequest, v1::ListPermissionsReply>(api, Rpc::kListPermissions, service,
                                                            &S::ListPermissions);
  Add<v1::AlterLimitRequest, v1::AlterLimitReply>(api, Rpc::kAlterLimit, service, &S::AlterLimit);
  Add<v1::ListLimitsRequest, v1::ListLimitsReply>(api, Rpc::kListLimits, service, &S::ListLimits);
  Add<v1::WhoAmIRequest, v1::WhoAmIReply>(api, Rpc::kWhoAmI, service, &S::WhoAmI);
  Add<v1::ListConnectionsRequest, v1::ListConnectionsReply>(api, Rpc::kListConnections, service,
                                                            &S::ListConnections);
  Add<v1::CloseConnectionRequest, v1::CloseConnectionReply>(api, Rpc::kCloseConnection, service,
                                                            &S::CloseConnection);
}

}  // namespace
}  // namespace security_api

std::unique_ptr<RawService> NewSecurityApi(const DoorParts& parts, SecurityService& service) {
  auto api = std::make_unique<UnaryService>(parts);
  security_api::AddAll(*api, service);
  AddVirtualHostCalls(*api, service);
  return api;
}

}  // namespace varve::server
