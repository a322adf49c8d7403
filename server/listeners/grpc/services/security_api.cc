// The methods of varve.v1.SecurityService whose structs can say more, for Kafka's requests.
#include <functional>
#include <string>
#include <vector>

#include "common/base/error.h"
#include "server/api/rpc_table.h"
#include "server/api/security_messages.h"
#include "server/api/security_service.h"
#include "server/listeners/grpc/services/public_api.h"
#include "server/listeners/grpc/unary_service.h"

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

// Each Read fills in what is particular to its request.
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

void Write(const CreateAclsReply&, v1::CreateAclsReply*) {}
void Write(const DeleteAclsReply& in, v1::DeleteAclsReply* out) {
  for (const std::vector<Acl>& of_filter : in.deleted)
    for (const Acl& acl : of_filter) WriteMessage(acl, out->add_deleted());
}
void Write(const ListAclsReply& in, v1::ListAclsReply* out) {
  for (const Acl& acl : in.acls) WriteMessage(acl, out->add_acls());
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
  api.Bind<v1::ListUsersRequest, v1::ListUsersReply>(
      Rpc::kListUsers, service, &S::ListUsers, std::identity(),
      [](const ListUsersReply& in, v1::ListUsersReply* out) {
        for (const UserInfo& user : in.users) WriteMessage(user, out->add_users());
      });
  Add<v1::CreateAclsRequest, v1::CreateAclsReply>(api, Rpc::kCreateAcls, service, &S::CreateAcls);
  Add<v1::DeleteAclsRequest, v1::DeleteAclsReply>(api, Rpc::kDeleteAcls, service, &S::DeleteAcls);
  Add<v1::ListAclsRequest, v1::ListAclsReply>(api, Rpc::kListAcls, service, &S::ListAcls);
}

}  // namespace
}  // namespace security_api

std::unique_ptr<RawService> NewSecurityApi(const DoorParts& parts, SecurityService& service) {
  auto api = std::make_unique<UnaryService>(parts);
  security_api::AddAll(*api, service);
  return api;
}

}  // namespace varve::server
