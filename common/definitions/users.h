// Users, permissions and limits in RabbitMQ's JSON. Definitions files and the management API use
// the same members. All functions are thread-safe.
#ifndef VARVE_COMMON_DEFINITIONS_USERS_H_
#define VARVE_COMMON_DEFINITIONS_USERS_H_

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/definitions/fields.h"
#include "varve/v1/security.pb.h"

namespace varve::definitions {

// What a request with a password hash or tags must require, because an older broker ignores them.
inline constexpr char kPermissionsFeature[] = "permissions";

// Whether a user can have this name. Other names have special meanings in an ACL.
bool IsUserName(std::string_view name);
// Whether the caller is a super user, or has no login and is not held to ACLs.
bool HasEveryRight(const v1::WhoAmIReply& me);

struct UserDefinition {
  v1::CreateUserRequest request;
  // Why "password_hash" cannot be used, continuing a sentence that begins with that key.
  std::string hash_problem;
};
UserDefinition ReadUser(const std::string& name, Fields& fields);
// The change that gives an existing user the password and the tags of `wanted`, if one is needed.
std::optional<v1::AlterUserRequest> ChangeOfUser(const v1::User& user,
                                                 const v1::CreateUserRequest& wanted);
// The stored tags, and "administrator" for a super user.
std::vector<std::string> ShownTags(const google::protobuf::RepeatedPtrField<std::string>& tags,
                                   bool super_user);

// A topic permission has "exchange" instead of "configure". The patterns must compile.
v1::Permission ReadPermission(const std::string& user, const std::string& virtual_host, bool topic,
                              Fields& fields);
Json ToJson(const v1::Permission& permission);

// The member `key` is an object of limits. `owner` has the user or the virtual host.
std::vector<v1::AlterLimitRequest> ReadLimits(const v1::Limit& owner, const std::string& key,
                                              Fields& fields);
// The limits of each user, or else of each virtual host, as an object of objects.
Json LimitsByOwner(const v1::ListLimitsReply& listed, bool of_users);

}  // namespace varve::definitions

#endif  // VARVE_COMMON_DEFINITIONS_USERS_H_
