#include "common/definitions/access_plan.h"

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "common/base/text.h"
#include "common/definitions/import_losses.h"
#include "common/definitions/users.h"

namespace varve::definitions {
namespace {

std::string DescribeChange(const v1::AlterUserRequest& request) {
  return Describe("user", "", request.user());
}
std::string DescribeChange(const v1::AlterPermissionRequest& request) {
  const v1::Permission& permission = request.permission();
  return Describe(permission.has_exchange() ? "topic permission of" : "permission of",
                  permission.virtual_host(), permission.user());
}
std::string DescribeChange(const v1::AlterLimitRequest& request) {
  const v1::Limit& limit = request.limit();
  return Describe(limit.user().empty() ? limit.name() : limit.name() + " of", limit.virtual_host(),
                  limit.user());
}

// What identifies a permission or a limit, without its values.
std::string IdentityOf(v1::Permission permission) {
  permission.clear_configure();
  permission.clear_write();
  permission.clear_read();
  return permission.SerializeAsString();
}
std::string IdentityOf(v1::Limit limit) {
  limit.clear_value();
  return limit.SerializeAsString();
}

// Returns the names of all users after the import.
absl::StatusOr<std::set<std::string>> PlanImportedUsers(ClusterCalls& calls, Definitions& wanted,
                                                        ImportPlan& plan) {
  VARVE_ASSIGN_OR_RETURN(const auto listed, calls.Call<v1::ListUsersReply>(v1::ListUsersRequest()));
  VARVE_ASSIGN_OR_RETURN(const auto me, calls.Call<v1::WhoAmIReply>(v1::WhoAmIRequest()));
  std::map<std::string, const v1::User*> current;
  std::set<std::string> names;
  for (const v1::User& user : listed.users()) current[*names.insert(user.name()).first] = &user;
  for (v1::CreateUserRequest& request : wanted.users) {
    request.set_imported(true);
    if (names.insert(request.user()).second) {
      plan.missing.users.push_back(std::move(request));
      continue;
    }
    const v1::User& user = *current.at(request.user());
    // A file must not lock out those who administer the cluster.
    const bool kept = user.super_user() || user.name() == me.user();
    const std::optional<v1::AlterUserRequest> change =
        kept ? std::nullopt : ChangeOfUser(user, request);
    ++(change && change->has_set_tags() ? plan.users_with_new_tags : plan.existing["users"]);
    if (change) plan.missing.changed_users.emplace_back(*change).set_imported(true);
    if (change) NoteLostTags(user, *change, plan);
    if (kept && (request.has_password() || request.has_password_hash() ||
                 ShownTags(user.tags(), user.super_user()) != ShownTags(request.tags(), false))) {
      plan.missing.omissions.push_back(
          {"user", "", user.name(),
           "It keeps its password and tags, because it is a super user or the one who imports.",
           /*intended=*/true});
    }
  }
  return names;
}

// Without a topic permission, a user may use every routing key. Any other permission deletes the
// ACLs in which an older release stored its predecessor.
void NoteLossesOfNewPermission(const v1::Permission& wanted, const std::set<std::string>& new_users,
                               const std::set<std::pair<std::string, std::string>>& with_older_acls,
                               ImportPlan& plan) {
  const std::string host = HostName(wanted.virtual_host());
  if (new_users.contains(wanted.user()) || plan.new_hosts.contains(host)) return;
  if (wanted.has_exchange()) {
    v1::Permission unrestricted;
    unrestricted.set_write(".*");
    unrestricted.set_read(".*");
    NoteNarrowerPatterns(unrestricted, wanted, plan);
  } else if (with_older_acls.contains({wanted.user(), host})) {
    plan.lost_rights.push_back(
        {"user", host, wanted.user(), "the permission replaces its ACLs on queues and exchanges"});
  }
}

absl::Status PlanImportedPermissions(ClusterCalls& calls, const std::set<std::string>& users,
                                     const std::set<std::string>& virtual_hosts,
                                     Definitions& wanted, ImportPlan& plan) {
  if (wanted.permissions.empty()) return absl::OkStatus();
  VARVE_ASSIGN_OR_RETURN(const auto listed,
                         calls.Call<v1::ListPermissionsReply>(v1::ListPermissionsRequest()));
  std::map<std::string, const v1::Permission*> current;
  for (const v1::Permission& permission : listed.permissions())
    current[IdentityOf(permission)] = &permission;
  std::set<std::string> new_users;
  for (const v1::CreateUserRequest& user : plan.missing.users) new_users.insert(user.user());
  std::set<std::pair<std::string, std::string>> with_older_acls;
  for (const v1::Acl& acl : listed.older_acls())
    with_older_acls.emplace(acl.user(), HostName(acl.virtual_host()));
  for (v1::AlterPermissionRequest& request : wanted.permissions) {
    const v1::Permission& permission = request.permission();
    if (!users.contains(permission.user()))
      return AddContext(NeitherDefinedNorPresent("the user"), DescribeChange(request));
    if (!virtual_hosts.contains(permission.virtual_host()))
      return AddContext(
          NeitherDefinedNorPresent("virtual host " + QuoteText(permission.virtual_host())),
          DescribeChange(request));
    const auto found = current.find(IdentityOf(permission));
    if (found != current.end() &&
        found->second->SerializeAsString() == permission.SerializeAsString()) {
      ++plan.existing["permissions"];
      continue;
    }
    if (found == current.end()) {
      NoteLossesOfNewPermission(permission, new_users, with_older_acls, plan);
    } else {
      ++plan.replaced_permissions;
      NoteNarrowerPatterns(*found->second, permission, plan);
    }
    request.set_imported(true);
    plan.missing.permissions.push_back(std::move(request));
  }
  // A topic permission restricts, so it must be there before the permission is.
  std::stable_partition(plan.missing.permissions.begin(), plan.missing.permissions.end(),
                        [](const auto& request) { return request.permission().has_exchange(); });
  return absl::OkStatus();
}

absl::Status PlanImportedLimits(ClusterCalls& calls, const std::set<std::string>& virtual_hosts,
                                Definitions& wanted, ImportPlan& plan) {
  if (wanted.limits.empty()) return absl::OkStatus();
  VARVE_ASSIGN_OR_RETURN(const auto listed,
                         calls.Call<v1::ListLimitsReply>(v1::ListLimitsRequest()));
  std::map<std::string, std::string> current;
  for (const v1::Limit& limit : listed.limits())
    current[IdentityOf(limit)] = limit.SerializeAsString();
  for (v1::AlterLimitRequest& request : wanted.limits) {
    const std::string& host = request.limit().virtual_host();
    if (!host.empty() && !virtual_hosts.contains(host))
      return AddContext(NeitherDefinedNorPresent("the virtual host"), DescribeChange(request));
    const auto found = current.find(IdentityOf(request.limit()));
    if (found != current.end() && found->second == request.limit().SerializeAsString()) {
      ++plan.existing["limits"];
    } else {
      if (found != current.end()) ++plan.replaced_limits;
      plan.missing.limits.push_back(std::move(request));
    }
  }
  return absl::OkStatus();
}

// A cluster refuses the users and permissions that it would not enforce. The rest of a file is of
// use without them.
void OmitUnenforcedUsers(ClusterCalls& calls, Definitions& wanted, ImportPlan& plan) {
  if (wanted.users.empty() && wanted.permissions.empty()) return;
  v1::AlterPermissionRequest trial;
  trial.mutable_permission()->set_user("guest");
  trial.set_validate_only(true);
  const absl::Status tried = calls.Perform(trial);
  if (ReasonOf(tried) != Reason::SECURITY_DISABLED) return;
  std::set<std::string> names;
  for (const v1::CreateUserRequest& user : std::exchange(wanted.users, {}))
    names.insert(user.user());
  for (const v1::AlterPermissionRequest& request : std::exchange(wanted.permissions, {}))
    names.insert(request.permission().user());
  std::erase_if(plan.missing.omissions, [&names](const Omission& omission) {
    return omission.kind == "user" && names.contains(omission.name);
  });
  for (const std::string& name : names) {
    const bool guest = name == "guest";
    plan.missing.omissions.push_back({"user", "", name,
                                      guest
                                          ? "It is left out. Its default login works without it."
                                          : StrCat("It is left out with its permissions, because ",
                                                   MessageOf(tried), ". Then import again."),
                                      /*intended=*/guest});
  }
}

// A trial finds a missing right or too low a feature level before anything has changed.
absl::Status TryAccessChange(ClusterCalls& calls, const Definitions& missing) {
  if (missing.permissions.empty() && missing.limits.empty() && missing.changed_users.empty())
    return absl::OkStatus();
  v1::AlterPermissionRequest trial;
  trial.mutable_permission()->set_user("guest");
  trial.set_remove(true);
  trial.set_validate_only(true);
  return AddContext(calls.Perform(trial), "the users, permissions and limits");
}

std::vector<v1::AlterPermissionRequest> PlannedPermissions(const ImportPlan& plan,
                                                           bool in_new_hosts) {
  std::vector<v1::AlterPermissionRequest> requests = plan.missing.permissions;
  std::erase_if(requests, [&](const v1::AlterPermissionRequest& request) {
    return plan.new_hosts.contains(request.permission().virtual_host()) != in_new_hosts;
  });
  return requests;
}

template <class Request>
absl::Status PerformChanges(ClusterCalls& calls, const std::vector<Request>& requests) {
  for (size_t first = 0; first < requests.size(); first += kCallsAtOnce) {
    std::vector<std::string> batch;
    for (size_t i = first; i < std::min(first + kCallsAtOnce, requests.size()); ++i)
      batch.push_back(requests[i].SerializeAsString());
    const std::vector<ClusterCalls::Answer> answers =
        calls.CallAll(MethodOf(requests[first]), batch);
    for (size_t i = 0; i < answers.size(); ++i)
      if (!answers[i].ok())
        return AddContext(answers[i].status(), DescribeChange(requests[first + i]));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status PlanAccess(ClusterCalls& calls, const std::set<std::string>& virtual_hosts,
                        Definitions& wanted, ImportPlan& plan) {
  OmitUnenforcedUsers(calls, wanted, plan);
  if (!wanted.users.empty() || !wanted.permissions.empty()) {
    VARVE_ASSIGN_OR_RETURN(const auto users, PlanImportedUsers(calls, wanted, plan));
    VARVE_RETURN_IF_ERROR(PlanImportedPermissions(calls, users, virtual_hosts, wanted, plan));
  }
  VARVE_RETURN_IF_ERROR(PlanImportedLimits(calls, virtual_hosts, wanted, plan));
  return TryAccessChange(calls, plan.missing);
}

absl::Status InstallPermissionsOfNewHosts(ClusterCalls& calls, const ImportPlan& plan) {
  return PerformChanges(calls, PlannedPermissions(plan, /*in_new_hosts=*/true));
}

absl::Status InstallAccess(ClusterCalls& calls, const ImportPlan& plan) {
  VARVE_RETURN_IF_ERROR(PerformChanges(calls, plan.missing.changed_users));
  VARVE_RETURN_IF_ERROR(PerformChanges(calls, PlannedPermissions(plan, /*in_new_hosts=*/false)));
  return PerformChanges(calls, plan.missing.limits);
}

}  // namespace varve::definitions
