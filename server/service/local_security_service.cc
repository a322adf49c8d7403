#include "server/service/local_security_service.h"

#include <set>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/api/rpc_table.h"
#include "server/security/audit_texts.h"

namespace varve::server {

namespace {

size_t TextBytes(const std::optional<std::string>& text) { return text ? text->size() : 0; }

size_t BytesOf(const AclFilter& filter) {
  return sizeof filter + TextBytes(filter.name) + TextBytes(filter.user) + TextBytes(filter.host) +
         TextBytes(filter.virtual_host);
}
size_t BytesOf(const Acl& acl) {
  return sizeof acl + acl.name.size() + acl.user.size() + acl.host.size() + acl.virtual_host.size();
}

}  // namespace

size_t ReplyBytesOf(const ListUsersReply& reply) { return reply.users.size() * 512; }
size_t ReplyBytesOf(const ListAclsReply& reply) {
  size_t bytes = 0;
  for (const Acl& acl : reply.acls) bytes += BytesOf(acl);
  return bytes;
}

LocalSecurityService::LocalSecurityService(LocalSecurityServiceParts parts)
    : parts_(std::move(parts)) {
  parts_.security.authenticator().SetHashConverter(
      [this](const PasswordLogin& login, const UserValue& user, Task failed) {
        ConvertHash(login, user, std::move(failed));
      });
}

// The login does not wait, so it also succeeds while the cluster has no controller.
void LocalSecurityService::ConvertHash(const PasswordLogin& login, const UserValue& user,
                                       Task failed) {
  constexpr Nanos kConversionTimeout = 10 * kSecond;
  const absl::StatusOr<SecurityChange> change = ConversionOfHash(login, user, parts_.clock.Wall());
  if (!change.ok() || parts_.gate.closed()) return;
  parts_.home.Post(
      [this, bytes = change->SerializeAsString(), failed = std::move(failed)]() mutable {
        parts_.controller_client.SubmitForResult(
            ChangeSecurityRequest{bytes}, parts_.clock.Now() + kConversionTimeout,
            [this, failed = std::move(failed)](const absl::StatusOr<std::string>& answer) mutable {
              if (!answer.ok() && !parts_.gate.closed()) failed();
            });
      });
}

void LocalSecurityService::AlterScram(RequestContext context, const std::string& user,
                                      ScramChanges changes, Done<v1::AlterUserReply> reply) {
  v1::AlterUserRequest request;
  request.set_user(user);
  ServeAlterUser(requests_, context, request, std::move(changes), std::move(reply));
}

void LocalSecurityService::CreateAcls(RequestContext context, CreateAclsRequest request,
                                      Done<CreateAclsReply> reply) {
  SecurityCall call{Rpc::kCreateAcls, request.required_features};
  for (const Acl& acl : request.acls) {
    call.bytes += BytesOf(acl);
    if (request.acls.size() <= kMaxAclsPerRequest) call.audited.push_back(AuditedAcl(acl));
  }
  // A mirror copies its source's ACLs as they are, and they match here what they match there.
  const bool copies = context.identity.method == LoginMethod::kInternal;
  requests_.Change(
      context, call, std::move(reply),
      [this, copies, request = std::move(request)]() -> absl::StatusOr<SecurityChange> {
        VARVE_ASSIGN_OR_RETURN(SecurityChange change, ChangeOf(request, parts_.clock.Wall()));
        for (const Acl& acl : request.acls)
          if (!copies) VARVE_RETURN_IF_ERROR(CheckAclCanMatch(acl));
        change.set_beside_permissions(true);
        return change;
      },
      [](const SecurityResult&) { return CreateAclsReply{}; });
}

void LocalSecurityService::DeleteAcls(RequestContext context, DeleteAclsRequest request,
                                      Done<DeleteAclsReply> reply) {
  SecurityCall call{
      Rpc::kDeleteAcls, request.required_features, {StrCat("filters=", request.filters.size())}};
  for (const AclFilter& filter : request.filters) call.bytes += BytesOf(filter);
  requests_.Change(
      context, call, std::move(reply),
      [request = std::move(request)]() -> absl::StatusOr<SecurityChange> {
        return ChangeOf(request);
      },
      [](const SecurityResult& result) {
        DeleteAclsReply out;
        for (const auto& list : result.deleted()) {
          std::vector<Acl>& acls = out.deleted.emplace_back();
          for (const AclFields& acl : list.acls()) acls.push_back(AclOf(acl));
        }
        return out;
      });
}

void LocalSecurityService::ListUsers(RequestContext context, v1::ListUsersRequest request,
                                     Done<ListUsersReply> reply) {
  const SecurityCall call = SecurityCall::Of(Rpc::kListUsers, request);
  requests_.List(context, call, std::move(reply),
                 [names = std::move(*request.mutable_users())](const SecurityData& data) {
                   const std::set<std::string_view> wanted(names.begin(), names.end());
                   ListUsersReply out;
                   for (const auto& [name, user] : data.users)
                     if (wanted.empty() || wanted.contains(name))
                       out.users.push_back(DescribeUser(name, user));
                   return out;
                 });
}

void LocalSecurityService::ListAcls(RequestContext context, ListAclsRequest request,
                                    Done<ListAclsReply> reply) {
  const SecurityCall call{Rpc::kListAcls, request.required_features, {}, BytesOf(request.filter)};
  if (request.filter.operation == Operation::kNone) request.filter.operation.reset();
  requests_.List(context, call, std::move(reply),
                 [filter = std::move(request.filter)](const SecurityData& data) {
                   return ListAclsReply{data.acls.Find(filter)};
                 });
}

void LocalSecurityService::AddMethods(AdminMethods& methods) {
  AddUserCalls(requests_, methods);
  AddPermissionCalls(requests_, methods);
}

}  // namespace varve::server
