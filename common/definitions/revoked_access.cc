#include "common/definitions/revoked_access.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <tuple>
#include <utility>

#include "common/base/text.h"
#include "common/pattern/pattern_cover.h"

namespace varve::definitions {
namespace {

constexpr std::string_view kHowToRegrant = " Import with --regrant to give it back.";

using PermissionName = std::tuple<std::string, std::string, bool, std::string>;

PermissionName NameOfPermission(const v1::Permission& permission) {
  return {permission.user(), HostName(permission.virtual_host()), permission.has_exchange(),
          permission.exchange()};
}

// The access of the file's users as the cluster has it, and what has been revoked of it.
class RevokedAccess {
 public:
  RevokedAccess(const v1::ListUsersReply& users, const v1::ListPermissionsReply& listed,
                std::vector<Omission>& omissions)
      : omissions_(omissions) {
    for (const v1::User& user : users.users()) users_[user.name()] = user;
    for (const v1::Revocation& one : listed.revocations()) revocations_[one.user()] = one;
    for (const v1::Permission& one : listed.permissions())
      permissions_[NameOfPermission(one)] = one;
  }

  bool IsDeleted(const std::string& user) { return revocations_[user].deleted(); }
  void LeaveOutPassword(v1::CreateUserRequest& wanted);
  void LeaveOutTags(v1::CreateUserRequest& wanted);
  // Returns whether the permission must be left out.
  bool LeavesOut(const v1::Permission& wanted);
  void Note(std::string kind, std::string virtual_host, const std::string& user, std::string why) {
    omissions_.push_back(
        {std::move(kind), std::move(virtual_host), user, std::move(why), /*intended=*/true});
  }

 private:
  std::vector<Omission>& omissions_;
  std::map<std::string, v1::User> users_;
  std::map<std::string, v1::Revocation> revocations_;
  std::map<PermissionName, v1::Permission> permissions_;
};

// An import leaves super users alone anyway, and says so.
void RevokedAccess::LeaveOutPassword(v1::CreateUserRequest& wanted) {
  if (!revocations_[wanted.user()].password() || users_[wanted.user()].super_user() ||
      (!wanted.has_password() && !wanted.has_password_hash()))
    return;
  wanted.clear_password();
  wanted.clear_password_hash();
  Note("user", "", wanted.user(),
       "It keeps its password, which no import has set. Use 'varve user set-password' to change "
       "it.");
}

void RevokedAccess::LeaveOutTags(v1::CreateUserRequest& wanted) {
  const v1::Revocation& revoked = revocations_[wanted.user()];
  const v1::User& user = users_[wanted.user()];
  if (user.super_user()) return;
  const auto tags = std::move(*wanted.mutable_tags());
  wanted.clear_tags();
  for (const std::string& tag : tags) {
    if (std::ranges::count(user.tags(), tag) > 0 ||
        (!revoked.all_rights() && std::ranges::count(revoked.tags(), tag) == 0)) {
      wanted.add_tags(tag);
    } else {
      Note("user", "", wanted.user(),
           StrCat("Its tag ", QuoteText(tag), " was revoked here.", kHowToRegrant));
    }
  }
}

bool RevokedAccess::LeavesOut(const v1::Permission& wanted) {
  const v1::Revocation& revoked = revocations_[wanted.user()];
  const auto names_wanted = [&wanted](v1::Permission one) {
    if (one.virtual_host() == "*") one.set_virtual_host(wanted.virtual_host());
    return NameOfPermission(one) == NameOfPermission(wanted);
  };
  if (!revoked.all_rights() && std::ranges::none_of(revoked.permissions(), names_wanted))
    return false;
  // An import may always narrow a permission, and a first topic permission only restricts.
  const auto current = permissions_.find(NameOfPermission(wanted));
  if (current == permissions_.end()
          ? wanted.has_exchange() && !revoked.deleted()
          : SurelyCovers(current->second.configure(), wanted.configure()) &&
                SurelyCovers(current->second.write(), wanted.write()) &&
                SurelyCovers(current->second.read(), wanted.read()))
    return false;
  Note(wanted.has_exchange() ? "topic permission of" : "permission of",
       HostName(wanted.virtual_host()), wanted.user(),
       StrCat("It was removed or changed here.", kHowToRegrant));
  return true;
}

}  // namespace

absl::Status LeaveOutRevokedAccess(ClusterCalls& calls, bool regrant, Definitions& wanted) {
  std::set<std::string> names;
  for (const v1::CreateUserRequest& user : wanted.users) names.insert(user.user());
  for (const auto& request : wanted.permissions) names.insert(request.permission().user());
  if (names.empty()) return absl::OkStatus();
  v1::ListPermissionsRequest request;
  request.mutable_revocations_of()->Assign(names.begin(), names.end());
  VARVE_ASSIGN_OR_RETURN(const auto users, calls.Call<v1::ListUsersReply>(v1::ListUsersRequest()));
  VARVE_ASSIGN_OR_RETURN(const auto listed, calls.Call<v1::ListPermissionsReply>(request));
  RevokedAccess access(users, listed, wanted.omissions);
  for (v1::CreateUserRequest& user : wanted.users) access.LeaveOutPassword(user);
  if (regrant) return absl::OkStatus();
  std::erase_if(wanted.users, [&](const v1::CreateUserRequest& user) {
    if (!access.IsDeleted(user.user())) return false;
    access.Note("user", "", user.user(),
                "It was deleted here. Import with --regrant to create it again.");
    return true;
  });
  std::erase_if(wanted.limits, [&](const v1::AlterLimitRequest& one) {
    return access.IsDeleted(one.limit().user());
  });
  for (v1::CreateUserRequest& user : wanted.users) access.LeaveOutTags(user);
  std::erase_if(wanted.permissions, [&](const v1::AlterPermissionRequest& one) {
    return access.LeavesOut(one.permission());
  });
  return absl::OkStatus();
}

}  // namespace varve::definitions
