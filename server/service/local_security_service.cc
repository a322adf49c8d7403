#include "server/service/local_security_service.h"

#include <set>
#include <type_traits>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/token_login.h"
#include "server/security/audit_texts.h"
#include "server/security/permission_plan.h"
#include "server/security/quota_entity.h"
#include "server/security/virtual_host_plan.h"

namespace varve::server {

// What admission and the audit log need to know of a request.
struct LocalSecurityService::Call {
  Rpc rpc;
  std::vector<std::string> required_features;
  std::vector<std::string> audited = {};  // one event for each
  size_t bytes = 0;
  bool has_secret = false;
  bool own_password = false;  // needs no right

  friend RequestScope ScopeOf(const Call& call) {
    static constexpr Rights kLoginOnly;
    // More than an uncounted call, because these requests queue for a worker.
    return {.bytes = 2 * limits::kUncountedCallBytes + call.bytes,
            .rights = call.own_password ? &kLoginOnly : nullptr};
  }
};

namespace {

size_t TextBytes(const std::optional<std::string>& text) { return text ? text->size() : 0; }

size_t BytesOf(const AclFilter& filter) {
  return sizeof filter + TextBytes(filter.name) + TextBytes(filter.user) + TextBytes(filter.host) +
         TextBytes(filter.virtual_host);
}
size_t BytesOf(const Acl& acl) {
  return sizeof acl + acl.name.size() + acl.user.size() + acl.host.size() + acl.virtual_host.size();
}

size_t BytesOf(const Permission& permission) {
  const PermissionKey& key = permission.key;
  return sizeof permission + key.user.size() + key.virtual_host.size() + TextBytes(key.exchange) +
         PatternBytes(permission);
}
size_t BytesOf(const std::vector<std::string>& texts) {
  size_t bytes = 0;
  for (const std::string& text : texts) bytes += sizeof(std::string) + text.size();
  return bytes;
}

std::string AuditedVirtualHost(const CreateVirtualHostRequest& request) {
  const VirtualHostSettings& settings = request.settings;
  std::string text = "virtual host " + QuoteText(request.name);
  if (settings.default_queue_type)
    text += ", default queue type " + QuoteText(*settings.default_queue_type);
  if (settings.protected_from_deletion)
    text += StrCat(", protected_from_deletion=", *settings.protected_from_deletion);
  return text;
}

size_t BytesOf(const VirtualHostSettings& settings) {
  return TextBytes(settings.description) + (settings.tags ? BytesOf(*settings.tags) : 0);
}

// A certificate does not qualify: its holder could otherwise keep access after it has expired.
bool ChangesOwnPassword(const Identity& caller, const AlterUserRequest& request) {
  const bool by_password = caller.method == LoginMethod::kPassword ||
                           caller.method == LoginMethod::kScramSha256 ||
                           caller.method == LoginMethod::kScramSha512;
  return by_password && caller.user == request.name && !request.super_user &&
         request.remove_scram.empty() && !request.set_tags && !request.set_password_hash &&
         !request.remove_all_credentials;
}

size_t ReplyBytesOf(const ListUsersReply& reply) { return reply.users.size() * 512; }
size_t ReplyBytesOf(const ListQuotasReply& reply) { return reply.quotas.size() * 512; }
size_t ReplyBytesOf(const ListLimitsReply& reply) { return reply.limits.size() * 512; }
size_t ReplyBytesOf(const ListVirtualHostsReply& reply) {
  size_t bytes = 0;
  for (const VirtualHostInfo& host : reply.virtual_hosts)
    bytes += sizeof host + host.name.size() + host.description.size() +
             host.tags.size() * kMaxVirtualHostTagBytes;
  return bytes;
}
size_t ReplyBytesOf(const WhoAmIReply& /*reply*/) { return 0; }
size_t ReplyBytesOf(const ListPermissionsReply& reply) {
  size_t bytes = 0;
  for (const Permission& permission : reply.permissions) bytes += BytesOf(permission);
  for (const Acl& acl : reply.older_acls) bytes += BytesOf(acl);
  return bytes;
}
size_t ReplyBytesOf(const ListAclsReply& reply) {
  size_t bytes = 0;
  for (const Acl& acl : reply.acls) bytes += BytesOf(acl);
  return bytes;
}

template <class T>
void AnswerIfMemory(PendingReply<T>& pending, T reply) {
  if (absl::Status memory = pending.ReserveReply(ReplyBytesOf(reply)); !memory.ok())
    return pending.Answer(std::move(memory));
  pending.Answer(std::move(reply));
}

// As in RabbitMQ, these tags show a user its own connections. An ACL that denies wins.
bool ListsOnlyOwnConnections(const Security& security, const RequestContext& context) {
  const Identity& identity = context.identity;
  return (security.HasTag(identity, kManagementTag) ||
          security.HasTag(identity, kPolicymakerTag)) &&
         !security.Allows(context, Operation::kDescribe, kClusterResource) &&
         !security.DeniesUser(identity.user, context.origin.address, Operation::kDescribe,
                              kClusterResource);
}

}  // namespace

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

template <class T>
PendingRef<T> LocalSecurityService::Admit(const RequestContext& context, const Call& call,
                                          Done<T> reply) {
  const Admission admission{parts_.gate, parts_.metrics, parts_.clock, parts_.requests, false};
  return admission.Admit(context, call.rpc, call, std::move(reply));
}

// The detour keeps a pool without threads from answering within the call.
template <class T>
void LocalSecurityService::OnWorker(const RequestContext& context, const PendingRef<T>& pending,
                                    Task work) {
  ClientRef client = context.client ? context.client : std::make_shared<ClientShare>();
  parts_.requests.Post(
      [this, client = std::move(client), pending, work = std::move(work)]() mutable {
        if (parts_.gate.closed()) return pending->Answer(BrokerStopping());
        parts_.workers.Post(client, [pending, task = std::move(work)]() mutable {
          if (!pending->answered()) task();
        });
      });
}

template <class T, class Prepare, class Convert>
void LocalSecurityService::Change(const RequestContext& context, const Call& call, Done<T> reply,
                                  Prepare prepare, Convert convert) {
  const PendingRef<T> pending = Admit(context, call, std::move(reply));
  if (!pending) return;
  absl::Status allowed;
  if (call.has_secret && !parts_.security.authenticator().AcceptsPasswords(context))
    allowed = PasswordNeedsTls(context);
  auto finish = [this, context, call, pending, convert](const absl::StatusOr<std::string>& bytes) {
    SecurityResult result;
    absl::Status status = bytes.status();
    if (bytes.ok() && !result.ParseFromString(*bytes))
      status = MakeError(Reason::INTERNAL, "the controller's answer does not parse");
    for (const std::string& what : call.audited)
      AuditChange(parts_.gate, context, call.rpc, what, status);
    for (const auto& list : result.deleted())
      for (const AclFields& acl : list.acls())
        AuditChange(parts_.gate, context, call.rpc, AuditedAcl(AclOf(acl)), status);
    if (!status.ok()) return pending->Answer(status);
    if constexpr (std::is_invocable_v<Convert, const SecurityResult&>) {
      pending->Answer(convert(result));
    } else {
      convert(result, pending);
    }
  };
  OnWorker(context, pending,
           [this, allowed, deadline = context.deadline, cancellation = context.cancellation,
            prepare = std::move(prepare), finish,
            unrestricted = parts_.security.IsUnrestricted(context.identity)] {
             if (!allowed.ok()) return finish(allowed);
             absl::StatusOr<SecurityChange> change = prepare();
             if (!change.ok()) return finish(change.status());
             change->set_by_super_user(unrestricted);
             parts_.home.Post(
                 [this, deadline, cancellation, finish, bytes = change->SerializeAsString()] {
                   parts_.controller_client.SubmitForResult(ChangeSecurityRequest{bytes}, deadline,
                                                            finish, cancellation);
                 });
           });
}

template <class T, class Read>
void LocalSecurityService::List(const RequestContext& context, const Call& call, Done<T> reply,
                                Read read) {
  const PendingRef<T> pending = Admit(context, call, std::move(reply));
  if (!pending) return;
  OnWorker(context, pending, [this, pending, read = std::move(read)] {
    AnswerIfMemory<T>(*pending, parts_.security.store().Read(read));
  });
}

void LocalSecurityService::CreateUser(RequestContext context, CreateUserRequest request,
                                      Done<UserInfo> reply) {
  const Call call{
      .rpc = Rpc::kCreateUser,
      .required_features = request.required_features,
      .audited = {AuditedCreation(request)},
      .bytes = request.name.size() + TextBytes(request.password) + BytesOf(request.tags),
      .has_secret = request.password || request.password_hash};
  const std::string name = request.name;
  Change(
      context, call, std::move(reply),
      [this, request = std::move(request)]() -> absl::StatusOr<SecurityChange> {
        return ChangeOf(request, parts_.clock.Wall());
      },
      [name](const SecurityResult& result) { return DescribeUser(name, result.user()); });
}

void LocalSecurityService::AlterUser(RequestContext context, AlterUserRequest request,
                                     Done<UserInfo> reply) {
  Call call{.rpc = Rpc::kAlterUser,
            .required_features = request.required_features,
            .audited = {AuditedAlteration(request)},
            .bytes = request.name.size() + TextBytes(request.set_password) +
                     TextBytes(request.add_password),
            .has_secret = request.set_password || request.add_password ||
                          !request.set_scram.empty() || request.set_password_hash,
            .own_password = ChangesOwnPassword(context.identity, request)};
  if (request.set_tags) call.bytes += BytesOf(*request.set_tags);
  for (const SaltedPassword& salted : request.set_scram)
    call.bytes += sizeof salted + salted.salt.size() + salted.salted_password.size();
  const std::string name = request.name;
  Change(
      context, call, std::move(reply),
      [this, request = std::move(request)]() -> absl::StatusOr<SecurityChange> {
        return ChangeOf(request, parts_.clock.Wall(), parts_.security.store());
      },
      [name](const SecurityResult& result) { return DescribeUser(name, result.user()); });
}

void LocalSecurityService::DeleteUser(RequestContext context, DeleteUserRequest request,
                                      Done<DeleteUserReply> reply) {
  const Call call{Rpc::kDeleteUser,
                  request.required_features,
                  {AuditedUser(request.name)},
                  request.name.size()};
  Change(
      context, call, std::move(reply), [request = std::move(request)] { return ChangeOf(request); },
      [](const SecurityResult&) { return DeleteUserReply{}; });
}

void LocalSecurityService::CreateAcls(RequestContext context, CreateAclsRequest request,
                                      Done<CreateAclsReply> reply) {
  Call call{Rpc::kCreateAcls, request.required_features};
  for (const Acl& acl : request.acls) {
    call.bytes += BytesOf(acl);
    if (request.acls.size() <= kMaxAclsPerRequest) call.audited.push_back(AuditedAcl(acl));
  }
  Change(
      context, call, std::move(reply),
      [this, request = std::move(request)]() -> absl::StatusOr<SecurityChange> {
        VARVE_ASSIGN_OR_RETURN(SecurityChange change, ChangeOf(request, parts_.clock.Wall()));
        change.set_beside_permissions(true);
        return change;
      },
      [](const SecurityResult&) { return CreateAclsReply{}; });
}

void LocalSecurityService::DeleteAcls(RequestContext context, DeleteAclsRequest request,
                                      Done<DeleteAclsReply> reply) {
  Call call{
      Rpc::kDeleteAcls, request.required_features, {StrCat("filters=", request.filters.size())}};
  for (const AclFilter& filter : request.filters) call.bytes += BytesOf(filter);
  Change(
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

void LocalSecurityService::AlterQuota(RequestContext context, AlterQuotaRequest request,
                                      Done<Quota> reply) {
  Call call{Rpc::kAlterQuota,
            request.required_features,
            {},
            request.user.size() + request.client_id.size()};
  if (!request.validate_only) call.audited = {AuditedQuota(request)};
  const std::string key = QuotaEntity{request.user, request.client_id}.Key();
  Change(
      context, call, std::move(reply),
      [request = std::move(request)]() -> absl::StatusOr<SecurityChange> {
        return ChangeOf(request);
      },
      [key](const SecurityResult& result) { return DescribeQuota(key, result.quota()); });
}

void LocalSecurityService::AlterPermission(RequestContext context, AlterPermissionRequest request,
                                           Done<AlterPermissionReply> reply) {
  Call call{Rpc::kAlterPermission, request.required_features, {}, BytesOf(request.permission)};
  if (!request.validate_only) call.audited = {AuditedPermission(request)};
  Change(
      context, call, std::move(reply),
      [request = std::move(request)]() -> absl::StatusOr<SecurityChange> {
        return ChangeOf(request);
      },
      [](const SecurityResult& result) { return AlterPermissionReply{result.existed()}; });
}

void LocalSecurityService::ListPermissions(RequestContext context, ListPermissionsRequest request,
                                           Done<ListPermissionsReply> reply) {
  const Call call{Rpc::kListPermissions,
                  request.required_features,
                  {},
                  TextBytes(request.user) + TextBytes(request.virtual_host)};
  List(context, call, std::move(reply), [request = std::move(request)](const SecurityData& data) {
    return ListPermissionsReply{data.permissions.List(request.user, request.virtual_host),
                                data.OlderAcls(request.user, request.virtual_host)};
  });
}

void LocalSecurityService::AlterLimit(RequestContext context, AlterLimitRequest request,
                                      Done<AlterLimitReply> reply) {
  const Call call{Rpc::kAlterLimit,
                  request.required_features,
                  {AuditedLimit(request)},
                  request.limit.owner.size()};
  Change(
      context, call, std::move(reply),
      [request = std::move(request)]() -> absl::StatusOr<SecurityChange> {
        return ChangeOf(request);
      },
      [](const SecurityResult&) { return AlterLimitReply{}; });
}

void LocalSecurityService::ListLimits(RequestContext context, ListLimitsRequest request,
                                      Done<ListLimitsReply> reply) {
  const auto pending =
      Admit(context, {Rpc::kListLimits, request.required_features}, std::move(reply));
  if (!pending) return;
  OnWorker(context, pending, [this, context, pending] {
    const auto stored =
        parts_.security.store().Read([](const SecurityData& data) { return data.limits; });
    const bool sees_all = parts_.gate.Allows(context, Operation::kDescribe, kClusterResource);
    ListLimitsReply out;
    for (const auto& [key, value] : stored)
      if (sees_all ||
          (IsOfUser(key.first) ? key.second == context.identity.user
                               : parts_.security.AllowsVirtualHost(context, key.second)))
        out.limits.push_back({key.first, key.second, value});
    AnswerIfMemory(*pending, std::move(out));
  });
}

void LocalSecurityService::CreateVirtualHost(RequestContext context,
                                             CreateVirtualHostRequest request,
                                             Done<CreateVirtualHostReply> reply) {
  Call call{Rpc::kCreateVirtualHost,
            request.required_features,
            {},
            request.name.size() + request.description.size() + BytesOf(request.settings)};
  if (!request.validate_only) call.audited = {AuditedVirtualHost(request)};
  Change(
      context, call, std::move(reply),
      [this, request = std::move(request)]() -> absl::StatusOr<SecurityChange> {
        return ChangeOf(request, parts_.clock.Wall());
      },
      [](const SecurityResult& result) { return CreateVirtualHostReply{result.created()}; });
}

void LocalSecurityService::DeleteVirtualHost(RequestContext context,
                                             DeleteVirtualHostRequest request,
                                             Done<DeleteVirtualHostReply> reply) {
  const std::string name = request.name;
  const Call call{Rpc::kDeleteVirtualHost,
                  request.required_features,
                  {"virtual host " + QuoteText(name)},
                  name.size()};
  Change(
      context, call, std::move(reply),
      [request = std::move(request)]() -> absl::StatusOr<SecurityChange> {
        return ChangeOf(request);
      },
      [this, name](const SecurityResult& result,
                   const PendingRef<DeleteVirtualHostReply>& pending) {
        parts_.remove_contents({name, result.virtual_host_id()}, AnswerWith(pending));
      });
}

void LocalSecurityService::ListVirtualHosts(RequestContext context, ListVirtualHostsRequest request,
                                            Done<ListVirtualHostsReply> reply) {
  const auto pending =
      Admit(context, {Rpc::kListVirtualHosts, request.required_features}, std::move(reply));
  if (!pending) return;
  OnWorker(context, pending, [this, context, pending] {
    ListVirtualHostsReply out = parts_.security.store().Read(&DescribeVirtualHosts);
    if (!parts_.gate.Allows(context, Operation::kDescribe, kClusterResource))
      std::erase_if(out.virtual_hosts, [&](const VirtualHostInfo& host) {
        return !IsDefaultVirtualHost(host.name) &&
               !parts_.security.AllowsVirtualHost(context, host.name);
      });
    AnswerIfMemory(*pending, std::move(out));
  });
}

void LocalSecurityService::ListConnections(RequestContext context, ListConnectionsRequest request,
                                           Done<ListConnectionsReply> reply) {
  const auto pending =
      Admit(context, {Rpc::kListConnections, request.required_features}, std::move(reply));
  if (!pending) return;
  OnWorker(context, pending, [this, context, pending, first = request.first_id] {
    const bool only_own = ListsOnlyOwnConnections(parts_.security, context);
    const absl::Status right = parts_.gate.Authorize(
        context, only_own ? Operation::kNone : Operation::kDescribe, kClusterResource);
    if (!right.ok()) return pending->Answer(right);
    ListConnectionsReply out{parts_.security.connections().List()};
    std::erase_if(out.connections, [&](const ConnectionInfo& one) {
      return one.socket.id < first || (only_own && one.user != context.identity.user);
    });
    if (first == 0) out.throttled = parts_.gate.slow_requests().Throttled(parts_.security.quotas());
    std::erase_if(out.throttled, [&](const ThrottledClientInfo& one) {
      return only_own && one.user != context.identity.user;
    });
    if (out.connections.size() > kConnectionsPerPage) {
      out.next_id = out.connections[kConnectionsPerPage].socket.id;
      out.connections.resize(kConnectionsPerPage);
    }
    // A page needs no reservation: it is small, and most needed when clients hold all memory.
    pending->Answer(std::move(out));
  });
}

void LocalSecurityService::CloseConnection(RequestContext context, CloseConnectionRequest request,
                                           Done<CloseConnectionReply> reply) {
  const auto pending =
      Admit(context, {Rpc::kCloseConnection, request.required_features}, std::move(reply));
  if (!pending) return;
  OnWorker(context, pending, [this, context, pending, node = request.node, id = request.id] {
    ConnectionRegistry& registry = parts_.security.connections();
    if (node != registry.node())
      return pending->Answer(MakeError(Reason::INVALID_REQUEST, "the request names node ", node,
                                       ", and this is node ", registry.node()));
    std::optional<ConnectionInfo> closed = registry.Close(id);
    if (closed)
      AuditChange(parts_.gate, context, Rpc::kCloseConnection,
                  StrCat(closed->socket.listener, " connection ", node, "-", id, " from ",
                         closed->socket.address, ", user ", QuoteText(closed->user), ", client ",
                         QuoteText(closed->client_name)),
                  absl::OkStatus());
    pending->Answer(CloseConnectionReply{std::move(closed)});
  });
}

void LocalSecurityService::ListUsers(RequestContext context, ListUsersRequest request,
                                     Done<ListUsersReply> reply) {
  Call call{Rpc::kListUsers, request.required_features};
  for (const std::string& name : request.names) call.bytes += 2 * sizeof(std::string) + name.size();
  List(context, call, std::move(reply),
       [names = std::move(request.names)](const SecurityData& data) {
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
  const Call call{Rpc::kListAcls, request.required_features, {}, BytesOf(request.filter)};
  if (request.filter.operation == Operation::kNone) request.filter.operation.reset();
  List(context, call, std::move(reply),
       [filter = std::move(request.filter)](const SecurityData& data) {
         return ListAclsReply{data.acls.Find(filter)};
       });
}

void LocalSecurityService::ListQuotas(RequestContext context, ListQuotasRequest request,
                                      Done<ListQuotasReply> reply) {
  const Call call{Rpc::kListQuotas, std::move(request.required_features)};
  List(context, call, std::move(reply), [all = request.with_client_ids](const SecurityData& data) {
    ListQuotasReply out;
    out.quotas.reserve(data.quotas.size());
    for (const auto& [key, value] : data.quotas)
      if (all || QuotaEntity::OfKey(key).client_id.empty())
        out.quotas.push_back(DescribeQuota(key, value));
    return out;
  });
}

void LocalSecurityService::WhoAmI(RequestContext context, WhoAmIRequest request,
                                  Done<WhoAmIReply> reply) {
  const Call call{Rpc::kWhoAmI, std::move(request.required_features)};
  const AuthenticationMode mode = parts_.security.RequiresLogin(context.origin)
                                      ? AuthenticationMode::kRequired
                                      : parts_.security.mode();
  const AnonymousRights anonymous_rights = parts_.security.main_policy().anonymous_rights;
  List(context, call, std::move(reply),
       [identity = context.identity, mode, anonymous_rights](const SecurityData& data) {
         const UserValue* user = data.FindLogin(identity);
         WhoAmIReply out{identity, user != nullptr && user->super_user(), mode};
         out.anonymous_rights = anonymous_rights;
         if (user != nullptr) out.tags.assign(user->tags().begin(), user->tags().end());
         return out;
       });
}

}  // namespace varve::server
