// /api/permissions, /api/topic-permissions, /api/user-limits and /api/vhost-limits
#include <algorithm>
#include <limits>
#include <map>
#include <optional>
#include <utility>

#include "common/definitions/permissions.h"
#include "common/definitions/users.h"
#include "server/listeners/management/listing.h"
#include "server/listeners/management/nodes.h"
#include "varve/v1/cluster.pb.h"

namespace varve::server::management {
namespace {

using OptionalName = std::optional<std::string>;

// Whether the user and the virtual host exist, as far as they are given.
absl::StatusOr<bool> OwnersExist(Backend& cluster, const OptionalName& user,
                                 const OptionalName& host) {
  if (user) {
    VARVE_ASSIGN_OR_RETURN(const auto listed, FindUsers(cluster, user));
    if (listed.users().empty()) return false;
  }
  if (!host) return true;
  VARVE_ASSIGN_OR_RETURN(const auto listed,
                         cluster.Call<v1::ListVirtualHostsReply>(v1::ListVirtualHostsRequest()));
  return std::ranges::count(listed.virtual_hosts(), *host, &v1::VirtualHost::name) > 0;
}

// A permission from before feature level 9 consists of ACLs, and is shown as their summary.
absl::StatusOr<std::vector<v1::Permission>> FindPermissions(Backend& cluster, bool topic,
                                                            const OptionalName& user,
                                                            const OptionalName& host) {
  v1::ListPermissionsRequest request;
  if (user) request.set_user(*user);
  if (host) request.set_virtual_host(*host);
  VARVE_ASSIGN_OR_RETURN(const auto listed, cluster.Call<v1::ListPermissionsReply>(request));
  VARVE_RETURN_IF_ERROR(cluster.Hold(2 * listed.SpaceUsedLong()));
  std::vector<v1::Permission> found;
  std::map<std::pair<std::string, std::string>, std::vector<v1::Acl>> older;
  for (const v1::Acl& acl : listed.older_acls())
    if (!topic) older[{acl.user(), HostName(acl.virtual_host())}].push_back(acl);
  for (const v1::Permission& permission : listed.permissions()) {
    if (permission.has_exchange() != topic) continue;
    found.push_back(permission);
    older.erase({permission.user(), permission.virtual_host()});
  }
  for (const auto& [whose, acls] : older) {
    v1::Permission permission;
    permission.set_user(whose.first);
    permission.set_virtual_host(whose.second);
    found.push_back(definitions::SummaryOfAcls(permission, acls));
  }
  return found;
}

HttpResult PermissionList(ApiCall& call, const std::vector<v1::Permission>& permissions) {
  std::vector<Json> items;
  items.reserve(permissions.size());
  for (const v1::Permission& permission : permissions)
    items.push_back(definitions::ToJson(permission));
  return ListAnswer(call, std::move(items));
}

enum class PermissionsOf : uint8_t { kAll, kUser, kHost };

template <bool kTopic, PermissionsOf kWhose>
HttpResult GetPermissions(ApiCall& call) {
  const OptionalName user =
      kWhose == PermissionsOf::kUser ? OptionalName(call.names[0]) : std::nullopt;
  const OptionalName host =
      kWhose == PermissionsOf::kHost ? OptionalName(call.names[0]) : std::nullopt;
  VARVE_ASSIGN_OR_RETURN(const auto found, FindPermissions(*call.cluster, kTopic, user, host));
  VARVE_ASSIGN_OR_RETURN(const bool exist, OwnersExist(*call.cluster, user, host));
  return exist ? PermissionList(call, found) : HttpResult(NotFoundAnswer());
}

// The path has the virtual host, the user and perhaps the exchange.
absl::StatusOr<std::vector<v1::Permission>> PermissionsInPath(ApiCall& call, bool topic) {
  VARVE_ASSIGN_OR_RETURN(auto found,
                         FindPermissions(*call.cluster, topic, call.names[1], call.names[0]));
  if (call.names.size() > 2)
    std::erase_if(found,
                  [&](const v1::Permission& one) { return one.exchange() != call.names[2]; });
  return found;
}

template <bool kTopic>
HttpResult GetPermission(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const auto found, PermissionsInPath(call, kTopic));
  if (found.empty()) return NotFoundAnswer();
  return kTopic ? PermissionList(call, found)
                : HttpResult(ObjectAnswer(call, definitions::ToJson(found.front())));
}

// Warnings about the user's rights in the virtual host that its permission does not control.
absl::StatusOr<std::vector<std::string>> RightsBeyondPermission(Backend& cluster,
                                                                const std::string& user,
                                                                const std::string& host) {
  using Warnings = std::vector<std::string>;
  VARVE_ASSIGN_OR_RETURN(const auto users, FindUsers(cluster, user));
  if (!users.users().empty() && users.users(0).super_user())
    return Warnings{"The user is a super user, so it has every right whatever its permissions."};
  for (const std::string& whose : {user, std::string("*")}) {
    v1::ListAclsRequest request;
    request.mutable_filter()->set_user(whose);
    VARVE_ASSIGN_OR_RETURN(const auto listed, cluster.Call<v1::ListAclsReply>(request));
    for (const v1::Acl& acl : listed.acls())
      if (definitions::AppliesIn(acl, host))
        return Warnings{
            "ACLs give the user further rights here, or deny some; see 'varve acl list'."};
  }
  return Warnings();
}

// The change has been made, so a caller who may not list ACLs only misses the warnings.
HttpResponse PermissionChanged(ApiCall& call, bool created) {
  const auto warnings = RightsBeyondPermission(*call.cluster, call.names[1], call.names[0]);
  return WithWarnings(DoneAnswer(created), warnings.value_or(std::vector<std::string>()));
}

template <bool kTopic>
HttpResult PutPermission(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const Json body, call.TakeJson());
  Fields fields(body);
  v1::AlterPermissionRequest request;
  *request.mutable_permission() =
      definitions::ReadPermission(call.names[1], call.names[0], kTopic, fields);
  VARVE_RETURN_IF_ERROR(fields.status());
  // As in RabbitMQ, the topic permissions of a user in a virtual host are one resource.
  VARVE_ASSIGN_OR_RETURN(const auto others,
                         kTopic ? PermissionsInPath(call, kTopic) : std::vector<v1::Permission>());
  const auto reply = call.cluster->Call<v1::AlterPermissionReply>(request);
  if (absl::IsNotFound(reply.status()) || ReasonOf(reply.status()) == Reason::INVALID_CREDENTIAL)
    return MakeError(Reason::INVALID_REQUEST, "vhost_or_user_not_found");
  VARVE_RETURN_IF_ERROR(reply.status());
  return PermissionChanged(call, !reply->existed() && others.empty());
}

template <bool kTopic>
HttpResult RemovePermission(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const auto found, PermissionsInPath(call, kTopic));
  if (found.empty()) return NotFoundAnswer();
  for (const v1::Permission& permission : found) {
    v1::AlterPermissionRequest request;
    *request.mutable_permission() = permission;
    request.set_remove(true);
    VARVE_RETURN_IF_ERROR(call.cluster->Perform(request));
  }
  return PermissionChanged(call, /*created=*/false);
}

template <bool kOfUser>
HttpResult GetLimits(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const auto listed,
                         call.cluster->Call<v1::ListLimitsReply>(v1::ListLimitsRequest()));
  const Json owners = definitions::LimitsByOwner(listed, kOfUser);
  std::vector<Json> items;
  for (const auto& owner : owners.items())
    if (call.names.empty() || owner.key() == call.names[0])
      items.push_back({{kOfUser ? "user" : "vhost", owner.key()}, {"value", owner.value()}});
  if (items.empty() && !call.names.empty()) {
    const OptionalName name = call.names[0];
    VARVE_ASSIGN_OR_RETURN(
        const bool exists,
        OwnersExist(*call.cluster, kOfUser ? name : std::nullopt, kOfUser ? std::nullopt : name));
    if (!exists) return NotFoundAnswer();
  }
  return ListAnswer(call, std::move(items));
}

v1::AlterLimitRequest LimitInPath(const ApiCall& call, bool of_user) {
  v1::AlterLimitRequest request;
  v1::Limit& limit = *request.mutable_limit();
  *(of_user ? limit.mutable_user() : limit.mutable_virtual_host()) = call.names[0];
  limit.set_name(call.names[1]);
  return request;
}

template <bool kOfUser>
HttpResult PutLimit(ApiCall& call) {
  using Range = std::numeric_limits<int64_t>;
  VARVE_ASSIGN_OR_RETURN(const Json body, call.TakeJson());
  Fields fields(body);
  v1::AlterLimitRequest request = LimitInPath(call, kOfUser);
  request.mutable_limit()->set_value(fields.Number("value", Range::min(), Range::max()));
  VARVE_RETURN_IF_ERROR(fields.status());
  VARVE_ASSIGN_OR_RETURN(const auto cluster, GetCluster(*call.cluster));
  VARVE_RETURN_IF_ERROR(call.cluster->Perform(request));
  if (cluster.brokers_size() <= 1 || request.limit().value() <= 0 || call.names[1] == "max-queues")
    return DoneAnswer();
  return WithWarnings(DoneAnswer(),
                      {"Each broker counts its own connections and channels against this limit."});
}

template <bool kOfUser>
HttpResult RemoveLimit(ApiCall& call) {
  v1::AlterLimitRequest request = LimitInPath(call, kOfUser);
  request.set_remove(true);
  return PerformAndAnswer(call, request);
}

constexpr Route kPermissionRoutes[] = {
    {"GET", "permissions", GetPermissions<false, PermissionsOf::kAll>},
    {"GET", "users/*/permissions", GetPermissions<false, PermissionsOf::kUser>},
    {"GET", "vhosts/*/permissions", GetPermissions<false, PermissionsOf::kHost>},
    {"GET", "permissions/*/*", GetPermission<false>},
    {"PUT", "permissions/*/*", PutPermission<false>},
    {"DELETE", "permissions/*/*", RemovePermission<false>},
    {"GET", "topic-permissions", GetPermissions<true, PermissionsOf::kAll>},
    {"GET", "users/*/topic-permissions", GetPermissions<true, PermissionsOf::kUser>},
    {"GET", "vhosts/*/topic-permissions", GetPermissions<true, PermissionsOf::kHost>},
    {"GET", "topic-permissions/*/*", GetPermission<true>},
    {"GET", "topic-permissions/*/*/*", GetPermission<true>},
    {"PUT", "topic-permissions/*/*", PutPermission<true>},
    {"DELETE", "topic-permissions/*/*", RemovePermission<true>},
    {"DELETE", "topic-permissions/*/*/*", RemovePermission<true>},
    {"GET", "user-limits", GetLimits<true>},
    {"GET", "user-limits/*", GetLimits<true>},
    {"PUT", "user-limits/*/*", PutLimit<true>},
    {"DELETE", "user-limits/*/*", RemoveLimit<true>},
    {"GET", "vhost-limits", GetLimits<false>},
    {"GET", "vhost-limits/*", GetLimits<false>},
    {"PUT", "vhost-limits/*/*", PutLimit<false>},
    {"DELETE", "vhost-limits/*/*", RemoveLimit<false>}};

}  // namespace

std::span<const Route> PermissionRoutes() { return kPermissionRoutes; }

}  // namespace varve::server::management
