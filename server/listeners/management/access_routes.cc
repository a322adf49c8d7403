// /api/vhosts, /api/users, /api/permissions and /api/whoami
#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/str_join.h"
#include "common/base/text.h"
#include "common/definitions/permissions.h"
#include "server/listeners/management/listing.h"
#include "server/listeners/management/statistics.h"

namespace varve::server::management {
namespace {

absl::StatusOr<std::vector<v1::VirtualHost>> FindHosts(Backend& cluster, const std::string& only) {
  VARVE_ASSIGN_OR_RETURN(const auto listed,
                         cluster.Call<v1::ListVirtualHostsReply>(v1::ListVirtualHostsRequest()));
  std::vector<v1::VirtualHost> hosts;
  for (const v1::VirtualHost& host : listed.virtual_hosts())
    if (only.empty() || host.name() == only) hosts.push_back(host);
  return hosts;
}

HttpResult GetVirtualHosts(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const auto hosts, FindHosts(*call.cluster, call.virtual_host()));
  if (hosts.empty() && !call.names.empty()) return NotFoundAnswer();
  const bool with_statistics = call.Parameter("disable_stats") != "true";
  std::map<std::string, v1::QueueStatistics> totals;
  if (with_statistics)
    VARVE_RETURN_IF_ERROR(definitions::VisitAllPages<v1::ListQueuesReply>(
        *call.cluster, ListingOf<v1::ListQueuesRequest>(call.virtual_host()),
        [&](const v1::ListQueuesReply& page) {
          for (const v1::Queue& queue : page.queues())
            AddToTotal(queue.statistics(), totals[HostName(queue.virtual_host())]);
        }));
  std::vector<Json> items;
  for (const v1::VirtualHost& host : hosts) {
    Json item = ToJson(host);
    item["protected_from_deletion"] = host.protected_from_deletion();
    item["tracing"] = false;
    if (with_statistics) {
      AddMessageCounts(totals[host.name()], item);
      item["message_stats"] = MessageStatsJson(totals[host.name()]);
    }
    items.push_back(std::move(item));
  }
  if (call.names.empty()) return ListAnswer(call, std::move(items));
  return ObjectAnswer(call, std::move(items.front()));
}

HttpResult PutVirtualHost(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const Json body, call.TakeJson());
  Fields fields(body);
  const auto request = definitions::ReadVirtualHost(call.names[0], fields);
  if (fields.Flag("tracing", false)) fields.Refuse("tracing", "is not available in varve");
  VARVE_RETURN_IF_ERROR(fields.status());
  return CreateAndAnswer<v1::CreateVirtualHostReply>(call, request);
}

template <bool Protect>
HttpResult SetDeletionProtection(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const auto hosts, FindHosts(*call.cluster, call.names[0]));
  if (hosts.empty()) return NotFoundAnswer();
  v1::CreateVirtualHostRequest request;
  request.set_virtual_host(call.names[0]);
  request.mutable_settings()->set_protected_from_deletion(Protect);
  return PerformAndAnswer(call, request);
}

HttpResult RemoveVirtualHost(ApiCall& call) {
  v1::DeleteVirtualHostRequest request;
  request.set_virtual_host(call.names[0]);
  HttpResult answer = PerformAndAnswer(call, request);
  if (ReasonOf(answer.status()) != Reason::QUEUE_PRECONDITION_FAILED) return answer;
  return RefusalAnswer(412, "precondition_failed", MessageOf(answer.status()));
}

Json UserJson(const std::string& name, bool super_user) {
  return {{"name", name}, {"tags", super_user ? Json::array({"administrator"}) : Json::array()}};
}

absl::StatusOr<v1::ListUsersReply> FindUsers(Backend& cluster, std::optional<std::string> only) {
  v1::ListUsersRequest request;
  if (only) request.add_users(*only);
  return cluster.Call<v1::ListUsersReply>(request);
}

HttpResult GetUsers(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const auto listed, FindUsers(*call.cluster, std::nullopt));
  std::vector<Json> items;
  for (const v1::User& user : listed.users())
    items.push_back(UserJson(user.name(), user.super_user()));
  return ListAnswer(call, std::move(items));
}

HttpResult GetUser(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const auto listed, FindUsers(*call.cluster, call.names[0]));
  if (listed.users().empty()) return NotFoundAnswer();
  return ObjectAnswer(call, UserJson(listed.users(0).name(), listed.users(0).super_user()));
}

HttpResult GetWhoAmI(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const auto me, call.cluster->Call<v1::WhoAmIReply>(v1::WhoAmIRequest()));
  return JsonAnswer(UserJson(me.user(), me.super_user()));
}

absl::StatusOr<v1::CreateUserRequest> ReadUser(const std::string& name, const Json& body) {
  Fields fields(body);
  v1::CreateUserRequest request;
  request.set_user(name);
  if (const std::string password = fields.Text("password", ""); !password.empty())
    request.set_password(password);
  else if (!fields.Text("password_hash", "").empty())
    fields.Refuse("password_hash", "cannot be turned into a SCRAM verifier; send \"password\"");
  fields.Require("tags");
  for (const std::string& tag : fields.Words("tags"))
    if (tag == "administrator") request.set_super_user(true);
  for (const std::string& tag : fields.Words("tags"))
    if (!request.super_user() && tag != "management")
      fields.Refuse("tags", StrCat("may have only administrator and management, not ",
                                   QuoteText(tag), "; use 'varve acl allow' with --cluster"));
  VARVE_RETURN_IF_ERROR(fields.status());
  return request;
}

HttpResult PutUser(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const Json body, call.TakeJson());
  VARVE_ASSIGN_OR_RETURN(const v1::CreateUserRequest wanted, ReadUser(call.names[0], body));
  VARVE_ASSIGN_OR_RETURN(const auto listed, FindUsers(*call.cluster, wanted.user()));
  if (listed.users().empty()) {
    VARVE_RETURN_IF_ERROR(call.cluster->Perform(wanted));
    return DoneAnswer(/*created=*/true);
  }
  const v1::User& user = listed.users(0);
  v1::AlterUserRequest change;
  change.set_user(wanted.user());
  if (wanted.super_user() != user.super_user()) change.set_super_user(wanted.super_user());
  if (wanted.has_password()) change.set_set_password(wanted.password());
  // An empty hash takes the password away.
  if (!wanted.has_password() && Fields(body).Has("password_hash") && !user.credentials().empty()) {
    if (user.credentials_size() > 1)
      return MakeError(Reason::INVALID_REQUEST,
                       "the user has two passwords; remove them with 'varve user remove-password'");
    change.set_remove_credential(user.credentials(0).id());
  }
  if (!change.has_super_user() && !change.has_set_password() && !change.has_remove_credential())
    return DoneAnswer();
  return PerformAndAnswer(call, change);
}

HttpResult RemoveUser(ApiCall& call) {
  v1::DeleteUserRequest request;
  request.set_user(call.names[0]);
  return PerformAndAnswer(call, request);
}

// A permission stands for a user's ACLs that allow something on the queues or exchanges of one
// virtual host. The key is the user and the virtual host.
using AclsByPermission = std::map<std::pair<std::string, std::string>, std::vector<v1::Acl>>;

absl::StatusOr<AclsByPermission> FindPermissions(Backend& cluster,
                                                 const std::optional<std::string>& user,
                                                 const std::optional<std::string>& virtual_host) {
  v1::ListAclsRequest request;
  if (user) request.mutable_filter()->set_user(*user);
  VARVE_ASSIGN_OR_RETURN(auto listed, cluster.Call<v1::ListAclsReply>(request));
  VARVE_RETURN_IF_ERROR(cluster.Hold(listed.SpaceUsedLong()));
  AclsByPermission found;
  for (v1::Acl& acl : *listed.mutable_acls()) {
    const std::string host = HostName(acl.virtual_host());
    if (!acl.deny() && definitions::AppliesIn(acl, host) && host != "*" &&
        definitions::IsUserName(acl.user()) && host == virtual_host.value_or(host))
      found[{acl.user(), host}].push_back(std::move(acl));
  }
  return found;
}

Json PermissionJson(const AclsByPermission::value_type& entry) {
  return ToJson(definitions::SummaryOfAcls({entry.first.first, entry.first.second}, entry.second));
}

HttpResult PermissionsAnswer(ApiCall& call, const std::optional<std::string>& user,
                             const std::optional<std::string>& virtual_host) {
  VARVE_ASSIGN_OR_RETURN(const auto found, FindPermissions(*call.cluster, user, virtual_host));
  if (user) {
    VARVE_ASSIGN_OR_RETURN(const auto listed, FindUsers(*call.cluster, user));
    if (listed.users().empty()) return NotFoundAnswer();
  }
  if (virtual_host) {
    VARVE_ASSIGN_OR_RETURN(const auto hosts, FindHosts(*call.cluster, *virtual_host));
    if (hosts.empty()) return NotFoundAnswer();
  }
  std::vector<Json> items;
  items.reserve(found.size());
  for (const auto& entry : found) items.push_back(PermissionJson(entry));
  return ListAnswer(call, std::move(items));
}
HttpResult GetPermissions(ApiCall& call) { return PermissionsAnswer(call, {}, {}); }
HttpResult GetUserPermissions(ApiCall& call) { return PermissionsAnswer(call, call.names[0], {}); }
HttpResult GetHostPermissions(ApiCall& call) { return PermissionsAnswer(call, {}, call.names[0]); }

HttpResult GetPermission(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const auto found,
                         FindPermissions(*call.cluster, call.names[1], call.names[0]));
  return found.empty() ? NotFoundAnswer() : ObjectAnswer(call, PermissionJson(*found.begin()));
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
      if (!acl.deny() && definitions::AppliesIn(acl, host) &&
          (acl.user() == "*" || acl.virtual_host() == "*"))
        return Warnings{
            "ACLs for every user or for every virtual host give the user further rights here; see "
            "'varve acl list'."};
  }
  return Warnings();
}

HttpResult PutPermission(ApiCall& call) {
  const std::string &host = call.names[0], &user = call.names[1];
  VARVE_ASSIGN_OR_RETURN(const Json body, call.TakeJson());
  Fields fields(body);
  const definitions::PermissionAcls wanted =
      definitions::ToAcls(definitions::ReadPermission(user, host, fields));
  VARVE_RETURN_IF_ERROR(fields.status());
  if (!wanted.inexact.empty())
    return MakeErrorText(Reason::INVALID_REQUEST, absl::StrJoin(wanted.inexact, " "));
  VARVE_ASSIGN_OR_RETURN(const auto users, FindUsers(*call.cluster, user));
  VARVE_ASSIGN_OR_RETURN(const auto hosts, FindHosts(*call.cluster, host));
  if (users.users().empty() || hosts.empty() || !definitions::IsUserName(user))
    return MakeError(Reason::INVALID_REQUEST, "vhost_or_user_not_found");
  VARVE_ASSIGN_OR_RETURN(AclsByPermission found, FindPermissions(*call.cluster, user, host));
  VARVE_ASSIGN_OR_RETURN(auto warnings, RightsBeyondPermission(*call.cluster, user, host));
  warnings.insert(warnings.end(), wanted.narrower.begin(), wanted.narrower.end());
  if (wanted.acls.empty())
    warnings.emplace_back("A permission that allows nothing is not stored, and is not listed.");
  const bool created = found.empty();
  // The ACLs that stay are not touched, so that the connections that use them stay open.
  std::set<std::string> staying;
  for (const v1::Acl& acl : wanted.acls) staying.insert(definitions::KeyOf(acl));
  std::vector<v1::Acl>& obsolete = found[{user, host}];
  std::erase_if(obsolete,
                [&](const v1::Acl& acl) { return staying.contains(definitions::KeyOf(acl)); });
  VARVE_RETURN_IF_ERROR(definitions::CreateAcls(*call.cluster, wanted.acls));
  VARVE_RETURN_IF_ERROR(definitions::DeleteAcls(*call.cluster, obsolete));
  return WithWarnings(DoneAnswer(created), warnings);
}

HttpResult RemovePermission(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const auto found,
                         FindPermissions(*call.cluster, call.names[1], call.names[0]));
  if (found.empty()) return NotFoundAnswer();
  VARVE_ASSIGN_OR_RETURN(const auto warnings,
                         RightsBeyondPermission(*call.cluster, call.names[1], call.names[0]));
  VARVE_RETURN_IF_ERROR(definitions::DeleteAcls(*call.cluster, found.begin()->second));
  return WithWarnings(DoneAnswer(), warnings);
}

constexpr Route kAccessRoutes[] = {
    {"GET", "vhosts", GetVirtualHosts},
    {"GET", "vhosts/*", GetVirtualHosts},
    {"PUT", "vhosts/*", PutVirtualHost},
    {"DELETE", "vhosts/*", RemoveVirtualHost},
    {"POST", "vhosts/*/deletion/protection", SetDeletionProtection<true>},
    {"DELETE", "vhosts/*/deletion/protection", SetDeletionProtection<false>},
    {"GET", "vhosts/*/permissions", GetHostPermissions},
    {"GET", "whoami", GetWhoAmI},
    {"GET", "users", GetUsers},
    {"GET", "users/*", GetUser},
    {"PUT", "users/*", PutUser},
    {"DELETE", "users/*", RemoveUser},
    {"GET", "users/*/permissions", GetUserPermissions},
    {"GET", "permissions", GetPermissions},
    {"GET", "permissions/*/*", GetPermission},
    {"PUT", "permissions/*/*", PutPermission},
    {"DELETE", "permissions/*/*", RemovePermission}};

}  // namespace

std::span<const Route> AccessRoutes() { return kAccessRoutes; }

}  // namespace varve::server::management
