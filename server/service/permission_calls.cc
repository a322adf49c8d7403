// The operations on RabbitMQ's permissions, limits and virtual hosts.
#include <set>
#include <string>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/rpc_table.h"
#include "server/security/permission_plan.h"
#include "server/security/revocations.h"
#include "server/security/virtual_host_plan.h"
#include "server/service/security_requests.h"
#include "varve/v1/queue_admin.pb.h"

namespace varve::server {
namespace {

std::string AuditedVirtualHost(const v1::CreateVirtualHostRequest& request) {
  const v1::VirtualHostSettings& settings = request.settings();
  std::string text = "virtual host " + QuoteText(SpelledVirtualHost(request.virtual_host()));
  if (settings.has_default_queue_type())
    text += ", default queue type " + QuoteText(settings.default_queue_type());
  if (settings.has_protected_from_deletion())
    text += StrCat(", protected_from_deletion=", settings.protected_from_deletion());
  return text;
}

void AlterPermission(SecurityRequests& requests, const RequestContext& context,
                     const v1::AlterPermissionRequest& request,
                     Reply<v1::AlterPermissionReply> reply) {
  const SecurityCall call =
      SecurityCall::Of(Rpc::kAlterPermission, request,
                       {AuditedPermission(PermissionOf(request.permission()), request.remove())});
  requests.Change(
      context, call, std::move(reply), [request] { return ChangeOf(request); },
      [](const SecurityResult& result) {
        v1::AlterPermissionReply out;
        out.set_existed(result.existed());
        return out;
      });
}

void ListPermissions(SecurityRequests& requests, const RequestContext& context,
                     const v1::ListPermissionsRequest& request,
                     Reply<v1::ListPermissionsReply> reply) {
  std::optional<std::string> user, host;
  if (request.has_user()) user = request.user();
  if (request.has_virtual_host()) host = SpelledVirtualHost(request.virtual_host());
  const SecurityCall call = SecurityCall::Of(Rpc::kListPermissions, request);
  requests.List(context, call, std::move(reply),
                [user, host, names = request.revocations_of()](const SecurityData& data) {
                  v1::ListPermissionsReply out;
                  for (const std::string& name : std::set(names.begin(), names.end()))
                    *out.add_revocations() = DescribeRevocation(data, name);
                  for (const Permission& permission : data.permissions.List(user, host)) {
                    v1::Permission& added = *out.add_permissions();
                    added.set_user(permission.key.user);
                    added.set_virtual_host(permission.key.virtual_host);
                    if (permission.key.exchange) added.set_exchange(*permission.key.exchange);
                    added.set_configure(permission.configure);
                    added.set_write(permission.write);
                    added.set_read(permission.read);
                  }
                  for (const Acl& acl : data.OlderAcls(user, host))
                    WriteMessage(acl, out.add_older_acls());
                  return out;
                });
}

void AlterLimit(SecurityRequests& requests, const RequestContext& context,
                const v1::AlterLimitRequest& request, Reply<v1::AlterLimitReply> reply) {
  const absl::StatusOr<Limit> limit = ReadLimit(request.limit());
  if (!limit.ok()) return PostReply(requests.parts().requests, std::move(reply), limit.status());
  const SecurityCall call =
      SecurityCall::Of(Rpc::kAlterLimit, request, {AuditedLimit(*limit, request.remove())});
  requests.Change(
      context, call, std::move(reply), [request] { return ChangeOf(request); },
      [](const SecurityResult&) { return v1::AlterLimitReply(); });
}

void ListLimits(SecurityRequests& requests, const RequestContext& context,
                const v1::ListLimitsRequest& request, Reply<v1::ListLimitsReply> reply) {
  const auto pending =
      requests.Admit(context, SecurityCall::Of(Rpc::kListLimits, request), std::move(reply));
  if (!pending) return;
  requests.OnWorker(context, pending, [&requests, context, pending] {
    const auto stored = requests.parts().security.store().Read(
        [](const SecurityData& data) { return data.limits; });
    const bool sees_all =
        requests.parts().gate.Allows(context, Operation::kDescribe, kClusterResource);
    v1::ListLimitsReply out;
    for (const auto& [key, value] : stored) {
      const auto& [kind, owner] = key;
      if (!sees_all &&
          !(IsOfUser(kind) ? owner == context.identity.user
                           : requests.parts().security.AllowsVirtualHost(context, owner)))
        continue;
      v1::Limit& added = *out.add_limits();
      *(IsOfUser(kind) ? added.mutable_user() : added.mutable_virtual_host()) = owner;
      added.set_name(std::string(NameOf(kind)));
      added.set_value(value);
    }
    AnswerIfMemory(*pending, std::move(out));
  });
}

void CreateVirtualHost(SecurityRequests& requests, const RequestContext& context,
                       const v1::CreateVirtualHostRequest& request,
                       Reply<v1::CreateVirtualHostReply> reply) {
  const SecurityCall call =
      SecurityCall::Of(Rpc::kCreateVirtualHost, request, {AuditedVirtualHost(request)});
  requests.Change(
      context, call, std::move(reply),
      [&requests, request] { return ChangeOf(request, requests.parts().clock.Wall()); },
      [](const SecurityResult& result) {
        v1::CreateVirtualHostReply out;
        out.set_created(result.created());
        return out;
      });
}

void ListVirtualHosts(SecurityRequests& requests, const RequestContext& context,
                      const v1::ListVirtualHostsRequest& request,
                      Reply<v1::ListVirtualHostsReply> reply) {
  const auto pending =
      requests.Admit(context, SecurityCall::Of(Rpc::kListVirtualHosts, request), std::move(reply));
  if (!pending) return;
  requests.OnWorker(context, pending, [&requests, context, pending] {
    v1::ListVirtualHostsReply all = requests.parts().security.store().Read(&DescribeVirtualHosts);
    const bool sees_all =
        requests.parts().gate.Allows(context, Operation::kDescribe, kClusterResource);
    v1::ListVirtualHostsReply out;
    for (v1::VirtualHost& host : *all.mutable_virtual_hosts())
      if (sees_all || IsDefaultVirtualHost(host.name()) ||
          requests.parts().security.AllowsVirtualHost(context, host.name()))
        *out.add_virtual_hosts() = std::move(host);
    AnswerIfMemory(*pending, std::move(out));
  });
}

void DeleteVirtualHost(SecurityRequests& requests, const RequestContext& context,
                       const v1::DeleteVirtualHostRequest& request,
                       Reply<v1::DeleteVirtualHostReply> reply) {
  const std::string name = SpelledVirtualHost(request.virtual_host());
  const SecurityCall call =
      SecurityCall::Of(Rpc::kDeleteVirtualHost, request, {"virtual host " + QuoteText(name)});
  const auto empty = [&requests, name](const SecurityResult& result,
                                       const PendingRef<v1::DeleteVirtualHostReply>& pending) {
    requests.parts().remove_contents({name, result.virtual_host_id()},
                                     [pending](const absl::StatusOr<RemovedContents>& removed) {
                                       if (!removed.ok()) return pending->Answer(removed.status());
                                       v1::DeleteVirtualHostReply out;
                                       out.set_queues(removed->queues);
                                       out.set_messages(removed->messages);
                                       pending->Answer(std::move(out));
                                     });
  };
  requests.Change(
      context, call, std::move(reply), [request] { return ChangeOf(request); }, empty);
}

}  // namespace

void AddPermissionCalls(SecurityRequests& requests, AdminMethods& methods) {
  requests.Add(methods, Rpc::kAlterPermission, AlterPermission);
  requests.Add(methods, Rpc::kListPermissions, ListPermissions);
  requests.Add(methods, Rpc::kAlterLimit, AlterLimit);
  requests.Add(methods, Rpc::kListLimits, ListLimits);
  requests.Add(methods, Rpc::kCreateVirtualHost, CreateVirtualHost);
  requests.Add(methods, Rpc::kListVirtualHosts, ListVirtualHosts);
  requests.Add(methods, Rpc::kDeleteVirtualHost, DeleteVirtualHost);
}

}  // namespace varve::server
