// The operations on users, their quotas and their connections.
#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "common/base/advice.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/rpc_table.h"
#include "server/security/quota_entity.h"
#include "server/security/scram.h"
#include "server/security/security_plan.h"
#include "server/service/security_requests.h"

namespace varve::server {
namespace {

// A certificate does not qualify: its holder could otherwise keep access after it has expired.
bool ChangesOwnPassword(const Identity& caller, const v1::AlterUserRequest& request,
                        const ScramChanges& scram) {
  const bool by_password = caller.method == LoginMethod::kPassword ||
                           caller.method == LoginMethod::kScramSha256 ||
                           caller.method == LoginMethod::kScramSha512;
  return by_password && caller.user == request.user() && !request.has_super_user() &&
         scram.remove.empty() && !request.has_set_tags() && !request.has_set_password_hash() &&
         !request.remove_all_credentials() && !request.imported();
}

bool IsSuperUserWithPassword(const UserValue& user) {
  return user.super_user() && (!user.verifiers().empty() || HasPendingHash(user));
}

// Nothing shows that a super user without a password has a certificate, until it is the caller.
absl::Status CheckSomebodyCanAdminister(const SecurityData& data, const Identity& caller,
                                        SecurityChange change) {
  const UserValue* own = data.FindLogin(caller);
  const std::string& name =
      change.has_alter_user() ? change.alter_user().name() : change.delete_user();
  if (own == nullptr || !own->super_user() || name != caller.user) return absl::OkStatus();
  if (std::ranges::any_of(data.users, [&name](const auto& other) {
        return other.first != name && IsSuperUserWithPassword(other.second);
      }))
    return absl::OkStatus();
  change.set_by_super_user(true);
  const absl::StatusOr<SecurityPlan> plan = PlanSecurityChange(data, change);
  if (!plan.ok()) return absl::OkStatus();  // The controller reports that.
  const UserValue& after = plan->result.user();
  if (IsSuperUserWithPassword(after) ||
      (after.super_user() && caller.method == LoginMethod::kCertificate))
    return absl::OkStatus();
  return WithAdvice(
      MakeError(Reason::LAST_SUPER_USER,
                "the change would lock out the caller, and no other super user has a password"),
      "Give another super user a password, or log in with its certificate and repeat the command.");
}

// Unless logins are required, AMQP and HTTP take RabbitMQ's default login for none.
absl::Status CheckNotDefaultLogin(AuthenticationMode mode, const SecurityChange& change) {
  constexpr std::string_view kGuest = "guest";
  const auto& alter = change.alter_user();
  if (mode == AuthenticationMode::kRequired ||
      (change.create_user().name() != kGuest && alter.name() != kGuest))
    return absl::OkStatus();
  UserValue given = change.create_user().user();
  given.mutable_verifiers()->MergeFrom(alter.add());
  given.mutable_verifiers()->MergeFrom(alter.replace());
  if (alter.has_set_hash()) *given.mutable_imported() = alter.set_hash();
  if (!IsPasswordOf(given, kGuest)) return absl::OkStatus();
  return WithAdvice(MakeError(Reason::INVALID_CREDENTIAL,
                              "guest with the password guest stands for a client without a login "
                              "unless logins are required, so this user's ACLs would not apply"),
                    "Choose another password, or grant the rights to ANONYMOUS.");
}

// The rules that depend on the caller or derive a key, and that the controller therefore leaves
// out.
absl::StatusOr<SecurityChange> CheckedUserChange(SecurityRequests& requests, const Identity& caller,
                                                 absl::StatusOr<SecurityChange> change) {
  if (!change.ok()) return change;
  BrokerSecurity& security = requests.parts().security;
  VARVE_RETURN_IF_ERROR(CheckNotDefaultLogin(security.mode(), *change));
  VARVE_RETURN_IF_ERROR(security.store().Read(
      [&](const SecurityData& data) { return CheckSomebodyCanAdminister(data, caller, *change); }));
  return change;
}

template <class Answer>
Answer ReplyWithUser(const std::string& name, const SecurityResult& result) {
  Answer answer;
  WriteMessage(DescribeUser(name, result.user()), answer.mutable_user());
  return answer;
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

void CreateUser(SecurityRequests& requests, const RequestContext& context,
                const v1::CreateUserRequest& request, Reply<v1::CreateUserReply> reply) {
  if (const auto digest = DigestOf(request.password_hash());
      request.has_password_hash() && !digest.ok())
    return PostReply(requests.parts().requests, std::move(reply), digest.status());
  SecurityCall call = SecurityCall::Of(Rpc::kCreateUser, request, {AuditedCreation(request)});
  call.has_secret = request.has_password() || request.has_password_hash();
  requests.Change(
      context, call, std::move(reply),
      [&requests, request, caller = context.identity] {
        return CheckedUserChange(requests, caller,
                                 ChangeOf(request, requests.parts().clock.Wall()));
      },
      [name = request.user()](const SecurityResult& result) {
        return ReplyWithUser<v1::CreateUserReply>(name, result);
      });
}

void AlterUser(SecurityRequests& requests, const RequestContext& context,
               const v1::AlterUserRequest& request, Reply<v1::AlterUserReply> reply) {
  if (const auto digest = DigestOf(request.set_password_hash());
      request.has_set_password_hash() && !digest.ok())
    return PostReply(requests.parts().requests, std::move(reply), digest.status());
  ServeAlterUser(requests, context, request, {}, std::move(reply));
}

void DeleteUser(SecurityRequests& requests, const RequestContext& context,
                const v1::DeleteUserRequest& request, Reply<v1::DeleteUserReply> reply) {
  const SecurityCall call =
      SecurityCall::Of(Rpc::kDeleteUser, request, {AuditedUser(request.user())});
  requests.Change(
      context, call, std::move(reply),
      [&requests, request, caller = context.identity] {
        return CheckedUserChange(requests, caller,
                                 ChangeOf(request, requests.parts().clock.Wall()));
      },
      [](const SecurityResult&) { return v1::DeleteUserReply(); });
}

void WhoAmI(SecurityRequests& requests, const RequestContext& context,
            const v1::WhoAmIRequest& request, Reply<v1::WhoAmIReply> reply) {
  const Identity& identity = context.identity;
  v1::WhoAmIReply out;
  out.set_user(identity.user);
  out.set_method(std::string(NameOf(identity.method)));
  if (identity.method == LoginMethod::kPassword) out.set_credential_id(identity.credential);
  const AuthenticationMode mode = requests.parts().security.RequiresLogin(context.origin)
                                      ? AuthenticationMode::kRequired
                                      : requests.parts().security.mode();
  out.set_authentication(std::string(NameOf(mode)));
  out.set_anonymous_rights(
      std::string(NameOf(requests.parts().security.main_policy().anonymous_rights)));
  requests.List(context, SecurityCall::Of(Rpc::kWhoAmI, request), std::move(reply),
                [identity, out](const SecurityData& data) {
                  v1::WhoAmIReply whole = out;
                  if (const UserValue* user = data.FindLogin(identity)) {
                    whole.set_super_user(user->super_user());
                    *whole.mutable_tags() = user->tags();
                  }
                  return whole;
                });
}

void AlterQuota(SecurityRequests& requests, const RequestContext& context,
                const v1::AlterQuotaRequest& request, Reply<v1::AlterQuotaReply> reply) {
  const SecurityCall call = SecurityCall::Of(Rpc::kAlterQuota, request, {AuditedQuota(request)});
  const std::string key = QuotaEntity{request.user(), request.client_id()}.Key();
  requests.Change(
      context, call, std::move(reply), [request] { return ChangeOf(request); },
      [key](const SecurityResult& result) {
        v1::AlterQuotaReply out;
        *out.mutable_quota() = DescribeQuota(key, result.quota());
        return out;
      });
}

void ListQuotas(SecurityRequests& requests, const RequestContext& context,
                const v1::ListQuotasRequest& request, Reply<v1::ListQuotasReply> reply) {
  const SecurityCall call = SecurityCall::Of(Rpc::kListQuotas, request);
  requests.List(context, call, std::move(reply),
                [all = request.with_client_ids()](const SecurityData& data) {
                  v1::ListQuotasReply out;
                  for (const auto& [key, value] : data.quotas)
                    if (all || QuotaEntity::OfKey(key).client_id.empty())
                      *out.add_quotas() = DescribeQuota(key, value);
                  return out;
                });
}

absl::StatusOr<v1::ListConnectionsReply> ListPasswordUses(const LocalSecurityServiceParts& parts,
                                                          const RequestContext& context,
                                                          const std::string& user) {
  const Operation needed = user == context.identity.user ? Operation::kNone : Operation::kDescribe;
  VARVE_RETURN_IF_ERROR(parts.gate.Authorize(context, needed, kClusterResource));
  v1::ListConnectionsReply out;
  for (const PasswordUseInfo& use :
       parts.security.connections().PasswordUses(user, context.client.get())) {
    if (out.password_uses_size() == kConnectionsPerPage) break;
    v1::PasswordUse& added = *out.add_password_uses();
    added.set_credential_id(use.credential);
    added.set_listener(use.listener);
    added.set_address(use.address);
    added.set_client_name(use.client_name);
    added.set_connections(use.connections);
    added.set_idle_ms(static_cast<uint64_t>(use.idle / kMillisecond));
  }
  return out;
}

void ListConnections(SecurityRequests& requests, const RequestContext& context,
                     const v1::ListConnectionsRequest& request,
                     Reply<v1::ListConnectionsReply> reply) {
  uint64_t first = 0;
  if (!request.page_token().empty() && !absl::SimpleAtoi(request.page_token(), &first))
    return PostReply(requests.parts().requests, std::move(reply),
                     MakeError(Reason::INVALID_REQUEST, "page_token is not from an earlier reply"));
  const auto pending =
      requests.Admit(context, SecurityCall::Of(Rpc::kListConnections, request), std::move(reply));
  if (!pending) return;
  requests.OnWorker(
      context, pending, [&requests, context, pending, first, user = request.password_uses_of()] {
        if (!user.empty())
          return pending->Answer(ListPasswordUses(requests.parts(), context, user));
        const bool only_own = ListsOnlyOwnConnections(requests.parts().security, context);
        const absl::Status right = requests.parts().gate.Authorize(
            context, only_own ? Operation::kNone : Operation::kDescribe, kClusterResource);
        if (!right.ok()) return pending->Answer(right);
        v1::ListConnectionsReply out;
        for (const ConnectionInfo& one : requests.parts().security.connections().List()) {
          if (one.socket.id < first || (only_own && one.user != context.identity.user)) continue;
          if (out.connections_size() == kConnectionsPerPage) {
            out.set_next_page_token(std::to_string(one.socket.id));
            break;
          }
          WriteMessage(one, out.add_connections());
        }
        if (first == 0)
          for (const auto& one :
               requests.parts().gate.slow_requests().Throttled(requests.parts().security.quotas()))
            if (!only_own || one.user == context.identity.user)
              WriteMessage(one, out.add_throttled());
        // A page needs no reservation: it is small, and most needed when clients hold all memory.
        pending->Answer(std::move(out));
      });
}

void CloseConnection(SecurityRequests& requests, const RequestContext& context,
                     const v1::CloseConnectionRequest& request,
                     Reply<v1::CloseConnectionReply> reply) {
  const auto pending =
      requests.Admit(context, SecurityCall::Of(Rpc::kCloseConnection, request), std::move(reply));
  if (!pending) return;
  requests.OnWorker(
      context, pending,
      [&requests, context, pending, node = NodeId(request.node()), id = request.connection_id()] {
        ConnectionRegistry& registry = requests.parts().security.connections();
        if (node != registry.node())
          return pending->Answer(MakeError(Reason::INVALID_REQUEST, "the request names node ", node,
                                           ", and this is node ", registry.node()));
        std::optional<ConnectionInfo> closed = registry.Close(id);
        if (closed)
          AuditChange(requests.parts().gate, context, Rpc::kCloseConnection,
                      StrCat(closed->socket.listener, " connection ", node, "-", id, " from ",
                             closed->socket.address, ", user ", QuoteText(closed->user),
                             ", client ", QuoteText(closed->client_name)),
                      absl::OkStatus());
        v1::CloseConnectionReply out;
        if (closed) WriteMessage(*closed, out.mutable_connection());
        pending->Answer(std::move(out));
      });
}

}  // namespace

void ServeAlterUser(SecurityRequests& requests, const RequestContext& context,
                    const v1::AlterUserRequest& request, ScramChanges scram,
                    Reply<v1::AlterUserReply> reply) {
  SecurityCall call =
      SecurityCall::Of(Rpc::kAlterUser, request, {AuditedAlteration(request, scram)});
  call.has_secret = request.has_set_password() || request.has_add_password() ||
                    !scram.set.empty() || request.has_set_password_hash();
  call.own_password = ChangesOwnPassword(context.identity, request, scram);
  for (const SaltedPassword& salted : scram.set)
    call.bytes += sizeof salted + salted.salt.size() + salted.salted_password.size();
  requests.Change(
      context, call, std::move(reply),
      [&requests, request, caller = context.identity, scram = std::move(scram)] {
        return CheckedUserChange(requests, caller,
                                 ChangeOf(request, scram, requests.parts().clock.Wall(),
                                          requests.parts().security.store()));
      },
      [name = request.user()](const SecurityResult& result) {
        return ReplyWithUser<v1::AlterUserReply>(name, result);
      });
}

void AddUserCalls(SecurityRequests& requests, AdminMethods& methods) {
  requests.Add(methods, Rpc::kCreateUser, CreateUser);
  requests.Add(methods, Rpc::kAlterUser, AlterUser);
  requests.Add(methods, Rpc::kDeleteUser, DeleteUser);
  requests.Add(methods, Rpc::kWhoAmI, WhoAmI);
  requests.Add(methods, Rpc::kAlterQuota, AlterQuota);
  requests.Add(methods, Rpc::kListQuotas, ListQuotas);
  requests.Add(methods, Rpc::kListConnections, ListConnections);
  requests.Add(methods, Rpc::kCloseConnection, CloseConnection);
}

}  // namespace varve::server
