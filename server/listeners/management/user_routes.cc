// /api/users and /api/whoami
#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "common/definitions/users.h"
#include "server/listeners/management/listing.h"
#include "server/listeners/management/nodes.h"
#include "varve/v1/cluster.pb.h"

namespace varve::server::management {
namespace {

// Unlike RabbitMQ, it never shows a password hash.
absl::StatusOr<std::vector<Json>> DescribeUsers(Backend& cluster,
                                                const std::optional<std::string>& only) {
  VARVE_ASSIGN_OR_RETURN(const auto listed, FindUsers(cluster, only));
  VARVE_ASSIGN_OR_RETURN(const auto all_limits,
                         cluster.Call<v1::ListLimitsReply>(v1::ListLimitsRequest()));
  const Json limits = definitions::LimitsByOwner(all_limits, /*of_users=*/true);
  std::vector<Json> items;
  for (const v1::User& user : listed.users())
    items.push_back({{"limits", limits.value(user.name(), Json::object())},
                     {"name", user.name()},
                     {"tags", definitions::ShownTags(user.tags(), user.super_user())}});
  return items;
}

HttpResult GetUsers(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(std::vector<Json> users, DescribeUsers(*call.cluster, std::nullopt));
  return ListAnswer(call, std::move(users));
}

HttpResult GetUsersWithoutPermissions(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(std::vector<Json> users, DescribeUsers(*call.cluster, std::nullopt));
  VARVE_ASSIGN_OR_RETURN(const auto listed, call.cluster->Call<v1::ListPermissionsReply>(
                                                v1::ListPermissionsRequest()));
  std::set<std::string> permitted;
  for (const v1::Acl& acl : listed.older_acls()) permitted.insert(acl.user());
  for (const v1::Permission& permission : listed.permissions())
    if (!permission.has_exchange()) permitted.insert(permission.user());
  std::erase_if(users,
                [&](const Json& user) { return permitted.contains(user.value("name", "")); });
  return ListAnswer(call, std::move(users));
}

HttpResult GetUser(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const std::vector<Json> users,
                         DescribeUsers(*call.cluster, call.names[0]));
  return users.empty() ? NotFoundAnswer() : ObjectAnswer(call, users.front());
}

HttpResult GetWhoAmI(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const auto me, call.cluster->Call<v1::WhoAmIReply>(v1::WhoAmIRequest()));
  return JsonAnswer(
      {{"name", me.user()}, {"tags", definitions::ShownTags(me.tags(), me.super_user())}});
}

// The tag administrator makes a super user, if the caller is one. So no tool makes the first, which
// would lock out the clients without a login. A user who has the tag and is none stays so.
absl::StatusOr<bool> WantsSuperUser(Backend& cluster, const v1::CreateUserRequest& wanted,
                                    const v1::User& current) {
  if (std::ranges::count(wanted.tags(), "administrator") == 0) return false;
  if (current.super_user() || std::ranges::count(current.tags(), "administrator") > 0)
    return current.super_user();
  VARVE_ASSIGN_OR_RETURN(const auto me, cluster.Call<v1::WhoAmIReply>(v1::WhoAmIRequest()));
  return me.super_user();
}

absl::Status UpdateUser(Backend& cluster, const v1::User& user, const v1::CreateUserRequest& wanted,
                        bool clears_password) {
  v1::AlterUserRequest change =
      definitions::ChangeOfUser(user, wanted).value_or(v1::AlterUserRequest());
  if (wanted.super_user() != user.super_user()) change.set_super_user(wanted.super_user());
  change.set_remove_all_credentials(clears_password && !user.credentials().empty());
  if (change.ByteSizeLong() == 0) return absl::OkStatus();
  change.set_user(user.name());
  return cluster.Perform(change);
}

HttpResult PutUser(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const Json body, call.TakeJson());
  Fields fields(body);
  auto [wanted, hash_problem] = definitions::ReadUser(call.names[0], fields);
  fields.Require("tags");
  if (!hash_problem.empty()) fields.Refuse("password_hash", hash_problem);
  v1::Limit owner;
  owner.set_user(call.names[0]);
  const std::vector<v1::AlterLimitRequest> limits =
      definitions::ReadLimits(owner, "limits", fields);
  VARVE_RETURN_IF_ERROR(fields.status());
  VARVE_ASSIGN_OR_RETURN(const auto listed, FindUsers(*call.cluster, call.names[0]));
  const bool creates = listed.users().empty();
  const v1::User user = creates ? v1::User() : listed.users(0);
  VARVE_ASSIGN_OR_RETURN(const bool super_user, WantsSuperUser(*call.cluster, wanted, user));
  wanted.set_super_user(super_user);
  // An empty hash takes the password away.
  const bool clears =
      fields.Has("password_hash") && !wanted.has_password() && !wanted.has_password_hash();
  VARVE_RETURN_IF_ERROR(creates ? call.cluster->Perform(wanted)
                                : UpdateUser(*call.cluster, user, wanted, clears));
  for (const v1::AlterLimitRequest& limit : limits)
    VARVE_RETURN_IF_ERROR(call.cluster->Perform(limit));
  return DoneAnswer(creates);
}

HttpResult RemoveUser(ApiCall& call) {
  v1::DeleteUserRequest request;
  request.set_user(call.names[0]);
  return PerformAndAnswer(call, request);
}

HttpResult RemoveUsers(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const Json body, call.TakeJson());
  Fields fields(body);
  fields.Require("users");
  const std::vector<std::string> names = fields.Words("users");
  VARVE_RETURN_IF_ERROR(fields.status());
  for (const std::string& name : names) {
    v1::DeleteUserRequest request;
    request.set_user(name);
    if (absl::Status removed = call.cluster->Perform(request);
        !removed.ok() && !absl::IsNotFound(removed))
      return removed;
  }
  return DoneAnswer();
}

constexpr Route kUserRoutes[] = {{"GET", "whoami", GetWhoAmI},
                                 {"GET", "users", GetUsers},
                                 {"GET", "users/without-permissions", GetUsersWithoutPermissions},
                                 {"POST", "users/bulk-delete", RemoveUsers},
                                 {"GET", "users/*", GetUser},
                                 {"PUT", "users/*", PutUser},
                                 {"DELETE", "users/*", RemoveUser}};

}  // namespace

absl::StatusOr<v1::ListUsersReply> FindUsers(Backend& cluster,
                                             const std::optional<std::string>& only) {
  v1::ListUsersRequest request;
  if (only) request.add_users(*only);
  return cluster.Call<v1::ListUsersReply>(request);
}

std::span<const Route> UserRoutes() { return kUserRoutes; }

}  // namespace varve::server::management
