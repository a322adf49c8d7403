#include "server/listeners/kafka/mirror/acl_sync.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

#include "common/base/text.h"
#include "server/api/token_login.h"
#include "server/listeners/kafka/acl_creation.h"
#include "server/listeners/kafka/wire/describe_acls.h"

namespace varve::server::mirror {
namespace {

// The mirror's value lists those that it has created, and must fit a batch of the metadata log.
constexpr size_t kMaxMirroredAcls = 10'000;
constexpr int8_t kAnyAcl = 1;
constexpr int8_t kDenyingAcl = 2;

using AclSet = std::set<Acl>;

Acl Normalized(Acl acl) {
  if (acl.kind == Resource::Kind::kCluster) acl.name = kClusterResource.name;
  return acl;
}

AclSet Without(const AclSet& all, const AclSet& others) {
  AclSet out;
  std::set_difference(all.begin(), all.end(), others.begin(), others.end(),
                      std::inserter(out, out.end()));
  return out;
}

AclSet CreatedAcls(const stored::MirrorValue& mirror) {
  AclSet out;
  for (const stored::MirroredAcl& acl : mirror.acls())
    out.insert({static_cast<Resource::Kind>(acl.kind()), static_cast<PatternType>(acl.pattern()),
                acl.name(), acl.user(), acl.host(), static_cast<Operation>(acl.operation()),
                acl.allow()});
  return out;
}

Async<absl::Status> StoreCreatedAcls(MirrorScope& scope, const AclSet& acls) {
  return scope.local.EditMirror(scope.spec.name(), [acls](stored::MirrorValue& mirror) {
    mirror.clear_acls();
    for (const Acl& acl : acls) {
      stored::MirroredAcl& out = *mirror.add_acls();
      out.set_kind(static_cast<uint32_t>(acl.kind));
      out.set_pattern(static_cast<uint32_t>(acl.pattern));
      out.set_name(acl.name);
      out.set_user(acl.user);
      out.set_host(acl.host);
      out.set_operation(static_cast<uint32_t>(acl.operation));
      out.set_allow(acl.allow);
    }
  });
}

bool ConcernsMirror(const MirrorScope& scope,
                    const kafka::wire::DescribeAclsResponse::DescribeAclsResource& resource) {
  constexpr int8_t kTopic = 2;
  return resource.resource_type != kTopic ||
         resource.pattern_type != static_cast<int8_t>(PatternType::kLiteral) ||
         resource.resource_name == kWildcard || scope.Selects(resource.resource_name);
}

// Without one of the source's denials, its other ACLs would allow too much. So nothing is returned.
std::optional<std::vector<Acl>> TranslateAcls(const MirrorScope& scope,
                                              const kafka::wire::DescribeAclsResponse& response,
                                              Problems* problems) {
  AclSet acls;
  bool complete = true;
  for (const auto& resource : response.resources) {
    if (!ConcernsMirror(scope, resource)) continue;
    for (const auto& entry : resource.acls) {
      const absl::StatusOr<Acl> acl = kafka::ReadAclCreation(
          {resource.resource_type, resource.resource_name, resource.pattern_type, entry.principal,
           entry.host, entry.operation, entry.permission_type});
      // A certificate names its user here by one attribute, so a distinguished name matches nobody.
      const bool distinguished = acl.ok() && acl->user.find('=') != std::string::npos;
      const bool denies = entry.permission_type == kDenyingAcl;
      if (acl.ok() && !(distinguished && denies)) acls.insert(Normalized(*acl));
      if (acl.ok() && !distinguished) continue;
      complete = complete && !denies;
      problems->push_back(
          {kAclRefused,
           StrCat("the ACL that ", denies ? "denies " : "allows ", QuoteText(entry.principal),
                  " access to ", QuoteText(resource.resource_name), " may have no effect here: ",
                  acl.ok() ? "it names a distinguished name" : MessageOf(acl.status())),
           {},
           denies});
    }
  }
  if (acls.size() > kMaxMirroredAcls) {
    complete = false;
    problems->push_back(
        {kAclRefused, StrCat("the source has more than ", kMaxMirroredAcls, " ACLs")});
  }
  if (!complete) return std::nullopt;
  return std::vector<Acl>(acls.begin(), acls.end());
}

Async<absl::Status> ChangeAcls(LocalCluster& local, const AclSet& acls, bool allow, bool create) {
  SecurityService& security = *local.services().security_service;
  for (auto at = acls.begin(); at != acls.end();) {
    CreateAclsRequest creation;
    DeleteAclsRequest deletion;
    for (; at != acls.end() && creation.acls.size() < kMaxAclsPerRequest; ++at) {
      if (at->allow != allow) continue;
      creation.acls.push_back(*at);
      deletion.filters.push_back(
          {at->kind, at->pattern, at->name, false, at->user, at->host, at->operation, at->allow});
    }
    if (creation.acls.empty()) break;
    if (create) {
      const auto created = co_await local.Ask(security, &SecurityService::CreateAcls, creation);
      VARVE_CO_RETURN_IF_ERROR(created.status());
    } else {
      const auto deleted = co_await local.Ask(security, &SecurityService::DeleteAcls, deletion);
      VARVE_CO_RETURN_IF_ERROR(deleted.status());
    }
  }
  co_return absl::OkStatus();
}

// An ACL is recorded before it is created and after it is deleted, so that a crash orphans none.
// The order of the changes never allows more than the source does before or after.
Async<absl::Status> ApplyAcls(MirrorScope& scope, const AclSet& wanted) {
  LocalCluster& local = scope.local;
  const ListAclsRequest all;
  VARVE_CO_ASSIGN_OR_RETURN(
      const ListAclsReply listed,
      co_await local.Ask(*local.services().security_service, &SecurityService::ListAcls, all));
  const MirrorRef mirror = local.catalogue().FindMirror(scope.spec.name());
  if (mirror == nullptr) co_return absl::OkStatus();
  AclSet present;
  for (const Acl& acl : listed.acls) present.insert(Normalized(acl));
  AclSet created = CreatedAcls(*mirror);
  const AclSet missing = Without(wanted, present);
  const AclSet obsolete = Without(created, wanted);
  if (!Without(missing, created).empty()) {
    created.insert(missing.begin(), missing.end());
    VARVE_CO_RETURN_IF_ERROR(co_await StoreCreatedAcls(scope, created));
  }
  VARVE_CO_RETURN_IF_ERROR(co_await ChangeAcls(local, missing, /*allow=*/false, /*create=*/true));
  VARVE_CO_RETURN_IF_ERROR(co_await ChangeAcls(local, obsolete, /*allow=*/true, /*create=*/false));
  VARVE_CO_RETURN_IF_ERROR(co_await ChangeAcls(local, missing, /*allow=*/true, /*create=*/true));
  VARVE_CO_RETURN_IF_ERROR(co_await ChangeAcls(local, obsolete, /*allow=*/false, /*create=*/false));
  if (obsolete.empty()) co_return absl::OkStatus();
  created = Without(created, obsolete);
  co_return co_await StoreCreatedAcls(scope, created);
}

}  // namespace

Async<std::optional<std::vector<Acl>>> ReadSourceAcls(MirrorScope& scope, Problems* problems) {
  if (scope.spec.skip_acls()) co_return std::nullopt;
  kafka::wire::DescribeAclsRequest request;
  request.resource_type_filter = request.pattern_type_filter = request.operation =
      request.permission_type = kAnyAcl;
  const auto response = co_await scope.source.Ask(scope.source.any_broker(), request, 1, 3);
  if (response.ok() && response->error_code == kafka::ErrorCode::SECURITY_DISABLED)
    co_return std::nullopt;
  if (response.ok() && response->error_code == kafka::ErrorCode::NONE)
    co_return TranslateAcls(scope, *response, problems);
  problems->push_back(
      {kAclRefused, StrCat("the source's ACLs cannot be read: ",
                           response.ok() ? DescribeSourceError(response->error_code)
                                         : std::string(MessageOf(response.status())))});
  co_return std::nullopt;
}

Job SyncAcls(MirrorScope& scope, Problems* problems) {
  const std::optional<std::vector<Acl>> acls = co_await ReadSourceAcls(scope, problems);
  if (!acls) co_return Finished();
  const AclSet wanted(acls->begin(), acls->end());
  const absl::Status status = co_await ApplyAcls(scope, wanted);
  if (!status.ok())
    problems->push_back(
        {kAclRefused, StrCat("the ACLs here cannot be changed: ", MessageOf(status))});
  co_return Finished();
}

Job NoteMissingUsers(MirrorScope& scope, const std::vector<Acl>& acls, Problems* problems) {
  std::set<std::string> users;
  for (const Acl& acl : acls)
    if (acl.user != kWildcard && !acl.user.starts_with(kTokenGroupPrefix)) users.insert(acl.user);
  const ListUsersRequest all;
  const auto listed = co_await scope.local.Ask(*scope.local.services().security_service,
                                               &SecurityService::ListUsers, all);
  if (listed.ok())
    for (const UserInfo& user : listed->users) users.erase(user.name);
  for (const std::string& user : users)
    problems->push_back({kUserMissing,
                         StrCat("ACLs name the user ", QuoteText(user),
                                "; create it here unless it logs in with a token"),
                         {},
                         false});
  co_return Finished();
}

}  // namespace varve::server::mirror
