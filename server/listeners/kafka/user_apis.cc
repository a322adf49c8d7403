// DescribeUserScramCredentials and AlterUserScramCredentials.
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/api/security_service.h"
#include "server/kafka_protocol/wire/alter_user_scram_credentials.h"
#include "server/kafka_protocol/wire/describe_user_scram_credentials.h"
#include "server/listeners/kafka/admin_apis.h"
#include "varve/v1/security.pb.h"

namespace varve::server::kafka {
namespace {

using DescribedUser =
    wire::DescribeUserScramCredentialsResponse::DescribeUserScramCredentialsResult;
using AlteredUser = wire::AlterUserScramCredentialsResponse::AlterUserScramCredentialsResult;

// Kafka knows one credential for each mechanism. During a rotation this shows the newer one.
DescribedUser DescribeScramUser(const UserInfo& user) {
  std::map<ScramMechanism, uint32_t> iterations;
  for (const CredentialInfo& credential : user.credentials)
    for (const CredentialInfo::Scram& scram : credential.mechanisms)
      iterations[scram.mechanism] = scram.iterations;
  DescribedUser described{.user = user.name};
  for (const auto& [mechanism, count] : iterations)
    described.credential_infos.push_back(
        {static_cast<int8_t>(mechanism), static_cast<int32_t>(count)});
  return described;
}

// `wanted` counts how often the request names each user. If it is empty, all users are wanted.
void RespondScramUsers(Call& call, std::map<std::string, size_t> wanted,
                       const absl::StatusOr<ListUsersReply>& reply) {
  wire::DescribeUserScramCredentialsResponse response;
  SetSecurityStatus(call, reply.status(), &response);
  if (!reply.ok()) return call.Respond(std::move(response));
  const bool all = wanted.empty();
  for (const UserInfo& user : reply->users) {
    const auto named = wanted.find(user.name);
    if (user.credentials.empty() || (!all && (named == wanted.end() || named->second > 1)))
      continue;
    response.results.push_back(DescribeScramUser(user));
    if (!all) wanted.erase(named);
  }
  for (const auto& [name, times] : wanted) {
    DescribedUser& result = response.results.emplace_back();
    result.user = name;
    if (times > 1)
      SetAdminError(ErrorCode::DUPLICATE_RESOURCE, "the request names this user twice", &result);
    else
      SetAdminError(ErrorCode::RESOURCE_NOT_FOUND, "this user has no SCRAM credential", &result);
  }
  call.Respond(std::move(response));
}

void HandleDescribeUserScramCredentials(const CallPtr& call,
                                        const wire::DescribeUserScramCredentialsRequest& request) {
  std::map<std::string, size_t> wanted;
  if (request.users)
    for (const auto& user : *request.users) ++wanted[user.name];
  call->services().security_service->ListUsers(
      call->Context(), {},
      call->Then(
          [call, wanted = std::move(wanted)](const absl::StatusOr<ListUsersReply>& got) mutable {
            RespondScramUsers(*call, std::move(wanted), got);
          }));
}

// The changes of one user, which take effect together.
struct ScramUserChange {
  ScramChanges scram;
  std::set<int8_t> mechanisms;
  AlteredUser result;

  // Returns false after it has put the refusal into `result`.
  bool Names(int8_t mechanism) {
    if (mechanism != static_cast<int8_t>(ScramMechanism::kSha256) &&
        mechanism != static_cast<int8_t>(ScramMechanism::kSha512))
      SetAdminError(ErrorCode::UNSUPPORTED_SASL_MECHANISM, "unknown SCRAM mechanism", &result);
    else if (!mechanisms.insert(mechanism).second)
      SetAdminError(ErrorCode::DUPLICATE_RESOURCE, "the request changes this credential twice",
                    &result);
    return result.error_code == ErrorCode::NONE;
  }
};

std::vector<ScramUserChange> ReadScramChanges(wire::AlterUserScramCredentialsRequest request) {
  std::map<std::string, ScramUserChange> by_user;
  for (const auto& deletion : request.deletions)
    if (ScramUserChange& change = by_user[deletion.name]; change.Names(deletion.mechanism))
      change.scram.remove.push_back(static_cast<ScramMechanism>(deletion.mechanism));
  for (auto& upsertion : request.upsertions)
    if (ScramUserChange& change = by_user[upsertion.name]; change.Names(upsertion.mechanism))
      change.scram.set.push_back({static_cast<ScramMechanism>(upsertion.mechanism),
                                  static_cast<uint32_t>(upsertion.iterations),
                                  std::move(upsertion.salt), std::move(upsertion.salted_password)});
  std::vector<ScramUserChange> changes;
  changes.reserve(by_user.size());
  for (auto& [name, change] : by_user) {
    change.result.user = name;
    changes.push_back(std::move(change));
  }
  return changes;
}

void HandleAlterUserScramCredentials(const CallPtr& call,
                                     wire::AlterUserScramCredentialsRequest request) {
  const auto run = [call, allowed = call->Authorize(kClusterResource),
                    context = ControllerContext(*call)](const ScramUserChange& change,
                                                        AlteredUser* result, Task done) {
    *result = change.result;
    if (!allowed.ok()) SetSecurityStatus(*call, allowed, result);
    if (result->error_code != ErrorCode::NONE) return done();
    auto altered = [call, result, done = std::move(done)](
                       const absl::StatusOr<v1::AlterUserReply>& user) mutable {
      SetSecurityStatus(*call, user.status(), result);
      done();
    };
    call->services().security_service->AlterScram(context, change.result.user, change.scram,
                                                  call->Then(std::move(altered)));
  };
  RespondPerItem(call, ReadScramChanges(std::move(request)),
                 &wire::AlterUserScramCredentialsResponse::results, run);
}

}  // namespace

void AddUserApis(ApiTable& table) {
  table.Add<wire::DescribeUserScramCredentialsRequest>(0, 0, HandleDescribeUserScramCredentials);
  table.Add<wire::AlterUserScramCredentialsRequest>(0, 0, HandleAlterUserScramCredentials);
}

}  // namespace varve::server::kafka
