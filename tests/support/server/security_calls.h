// The operations of security, and their requests, in the form that the helpers of the tests take.
#ifndef VARVE_TESTS_SUPPORT_SERVER_SECURITY_CALLS_H_
#define VARVE_TESTS_SUPPORT_SERVER_SECURITY_CALLS_H_

#include <optional>
#include <string>
#include <vector>

#include "server/api/admin_methods.h"
#include "server/api/security_service.h"
#include "varve/v1/security.pb.h"

namespace varve::server {

inline constexpr auto kCreateUserCall =
    &BrokerService::CallAdmin<v1::CreateUserRequest, v1::CreateUserReply>;
inline constexpr auto kAlterUserCall =
    &BrokerService::CallAdmin<v1::AlterUserRequest, v1::AlterUserReply>;
inline constexpr auto kDeleteUserCall =
    &BrokerService::CallAdmin<v1::DeleteUserRequest, v1::DeleteUserReply>;
inline constexpr auto kAlterQuotaCall =
    &BrokerService::CallAdmin<v1::AlterQuotaRequest, v1::AlterQuotaReply>;
inline constexpr auto kWhoAmICall = &BrokerService::CallAdmin<v1::WhoAmIRequest, v1::WhoAmIReply>;

struct NewUser {
  std::string name;
  std::optional<std::string> password = {};
  bool super_user = false;
  std::optional<v1::PasswordHash> password_hash = {};
};

inline v1::CreateUserRequest UserCreationOf(const NewUser& user) {
  v1::CreateUserRequest request;
  request.set_user(user.name);
  if (user.password) request.set_password(*user.password);
  request.set_super_user(user.super_user);
  if (user.password_hash) *request.mutable_password_hash() = *user.password_hash;
  return request;
}

struct UserEdit {
  std::string name;
  std::optional<std::string> set_password = {};
  std::optional<std::string> add_password = {};
  bool remove_old_credentials = false;
  std::optional<bool> super_user = {};
  std::vector<SaltedPassword> set_scram = {};  // These two are not in the message.
  std::vector<ScramMechanism> remove_scram = {};
  bool keep_same_password = false;
  bool remove_all_credentials = false;
  std::optional<v1::PasswordHash> set_password_hash = {};
  std::optional<std::vector<std::string>> set_tags = {};
};

inline v1::AlterUserRequest UserAlterationOf(const UserEdit& edit) {
  v1::AlterUserRequest request;
  request.set_user(edit.name);
  if (edit.set_password) request.set_set_password(*edit.set_password);
  if (edit.add_password) request.set_add_password(*edit.add_password);
  request.set_remove_old_credentials(edit.remove_old_credentials);
  if (edit.super_user) request.set_super_user(*edit.super_user);
  request.set_keep_same_password(edit.keep_same_password);
  request.set_remove_all_credentials(edit.remove_all_credentials);
  if (edit.set_password_hash) *request.mutable_set_password_hash() = *edit.set_password_hash;
  if (edit.set_tags)
    request.mutable_set_tags()->mutable_tags()->Assign(edit.set_tags->begin(),
                                                       edit.set_tags->end());
  return request;
}

inline v1::DeleteUserRequest UserDeletionOf(const std::string& name) {
  v1::DeleteUserRequest request;
  request.set_user(name);
  return request;
}

// Leaves the values that are 0 as they are.
inline v1::AlterQuotaRequest QuotaRequestOf(const Quota& quota) {
  v1::AlterQuotaRequest request;
  request.set_user(quota.user);
  request.set_client_id(quota.client_id);
  if (quota.produce_bytes_per_second != 0)
    request.set_produce_bytes_per_second(quota.produce_bytes_per_second);
  if (quota.consume_bytes_per_second != 0)
    request.set_consume_bytes_per_second(quota.consume_bytes_per_second);
  if (quota.connections != 0) request.set_connections(quota.connections);
  return request;
}

}  // namespace varve::server

#endif  // VARVE_TESTS_SUPPORT_SERVER_SECURITY_CALLS_H_
