#include "server/mirror/acl_sync.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <utility>

#include "absl/strings/str_join.h"
#include "common/base/text.h"
#include "server/api/token_login.h"
#include "server/cluster/catalogue.h"
#include "server/kafka_protocol/acls.h"
#include "server/kafka_protocol/wire/describe_acls.h"
#include "server/mirror/acl_scope.h"
#include "server/mirror/source_groups.h"
#include "server/security/acl_set.h"
#include "varve/v1/security.pb.h"

namespace varve::server::mirror {
namespace {

constexpr size_t kMaxWriterSentences = 20;
constexpr int8_t kDenyingAcl = 2;

Acl Normalized(Acl acl) {
  if (acl.kind == Resource::Kind::kCluster) acl.name = kClusterResource.name;
  return acl;
}

Acls Without(const Acls& all, const Acls& others) {
  Acls out;
  std::set_difference(all.begin(), all.end(), others.begin(), others.end(),
                      std::inserter(out, out.end()));
  return out;
}

Acls CreatedAcls(const MirrorRef& mirror) {
  Acls out;
  if (mirror == nullptr) return out;
  for (const stored::MirroredAcl& acl : mirror->acls())
    out.insert({static_cast<Resource::Kind>(acl.kind()), static_cast<PatternType>(acl.pattern()),
                acl.name(), acl.user(), acl.host(), static_cast<Operation>(acl.operation()),
                acl.allow()});
  return out;
}

Async<absl::Status> StoreCreatedAcls(MirrorScope& scope, const Acls& acls) {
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
std::optional<Acls> TranslateAcls(const MirrorScope& scope,
                                  const kafka::wire::DescribeAclsResponse& response,
                                  Problems* problems) {
  Acls acls;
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
  return complete ? std::optional(std::move(acls)) : std::nullopt;
}

Async<std::optional<Acls>> FetchAcls(MirrorScope& scope, Problems* problems) {
  if (scope.spec.skip_acls()) co_return std::nullopt;
  const auto response = co_await scope.source.AllAcls();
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

AsyncOr<Acls> ListLocalAcls(LocalCluster& local) {
  const ListAclsRequest all;
  VARVE_CO_ASSIGN_OR_RETURN(
      const ListAclsReply listed,
      co_await local.Ask(*local.services().security_service, &SecurityService::ListAcls, all));
  Acls present;
  for (const Acl& acl : listed.acls) present.insert(Normalized(acl));
  co_return present;
}

struct AclPlan {
  Acls wanted;
  Acls created;
  Acls missing;
  Acls obsolete;
};

Async<std::optional<AclPlan>> PlanAcls(MirrorScope& scope, const SourceMetadata& metadata,
                                       Problems* problems) {
  const std::optional<Acls> source = co_await FetchAcls(scope, problems);
  if (!source) co_return std::nullopt;
  Names groups;
  if (!scope.spec.groups().empty()) {
    const size_t known = problems->size();
    const ListedGroups listed = co_await ListSourceGroups(scope, metadata, problems);
    if (problems->size() > known) co_return std::nullopt;
    for (const ListedGroup& group : listed) groups.insert(group.name);
  }
  const absl::StatusOr<Acls> present = co_await ListLocalAcls(scope.local);
  if (!present.ok()) {
    problems->push_back(
        {kAclRefused, StrCat("the ACLs here cannot be read: ", MessageOf(present.status()))});
    co_return std::nullopt;
  }
  AclPlan plan;
  plan.created = CreatedAcls(scope.local.catalogue().FindMirror(scope.spec.name()));
  const AclScope own(scope, metadata, *present, plan.created);
  plan.wanted = own.Narrow(*source, groups, problems);
  if (plan.wanted.size() > kMaxMirroredAcls) {
    problems->push_back(
        {kAclRefused, StrCat("the mirror's topics and groups need more than ", kMaxMirroredAcls,
                             " ACLs; select them by prefix, or use --no-acls")});
    co_return std::nullopt;
  }
  plan.missing = Without(plan.wanted, *present);
  plan.obsolete = Without(plan.created, plan.wanted);
  std::erase_if(plan.obsolete, [&](const Acl& acl) { return own.IsSettled(acl); });
  co_return plan;
}

Async<absl::Status> ChangeAcls(LocalCluster& local, const Acls& acls, bool allow, bool create) {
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
// No step allows a request that is refused both before and after the changes.
Async<absl::Status> ApplyAcls(MirrorScope& scope, AclPlan plan) {
  LocalCluster& local = scope.local;
  Acls& created = plan.created;
  const Acls& missing = plan.missing;
  const Acls& obsolete = plan.obsolete;
  if (!Without(missing, created).empty()) {
    created.insert(missing.begin(), missing.end());
    VARVE_CO_RETURN_IF_ERROR(co_await StoreCreatedAcls(scope, created));
  }
  VARVE_CO_RETURN_IF_ERROR(co_await ChangeAcls(local, missing, /*allow=*/false, /*create=*/true));
  VARVE_CO_RETURN_IF_ERROR(co_await ChangeAcls(local, missing, /*allow=*/true, /*create=*/true));
  VARVE_CO_RETURN_IF_ERROR(co_await ChangeAcls(local, obsolete, /*allow=*/true, /*create=*/false));
  VARVE_CO_RETURN_IF_ERROR(co_await ChangeAcls(local, obsolete, /*allow=*/false, /*create=*/false));
  if (obsolete.empty()) co_return absl::OkStatus();
  created = Without(created, obsolete);
  co_return co_await StoreCreatedAcls(scope, created);
}

// Names at most five.
std::string SomeOf(const Names& names) {
  const size_t shown = std::min<size_t>(names.size(), 5);
  return absl::StrJoin(names.begin(), std::next(names.begin(), static_cast<int>(shown)), ", ") +
         (shown < names.size() ? StrCat(" and ", names.size() - shown, " more") : "");
}

// The topics, by the users whom the ACLs let write to them from some address.
std::map<Names, Names> TopicsByWriters(const Acls& acls, const std::vector<TopicRef>& topics) {
  AclSet rights;
  for (const Acl& acl : acls) rights.Insert(acl);
  std::map<std::string, Names> writers;
  for (const TopicRef& topic : topics) writers[topic->name];
  for (const Acl& acl : acls) {
    if (acl.kind != Resource::Kind::kTopic ||
        (acl.operation != Operation::kWrite && acl.operation != Operation::kAll))
      continue;
    const AclTarget target = AclTarget::Of(acl);
    for (auto at = writers.lower_bound(target.name);
         at != writers.end() && target.Covers({at->first}); ++at)
      if (rights.Decide({acl.user, acl.host, Operation::kWrite, {acl.kind, at->first}}) ==
          AclVerdict::kAllow)
        at->second.insert(acl.user == kWildcard ? "every user" : QuoteText(acl.user));
  }
  std::map<Names, Names> out;
  for (const auto& [topic, users] : writers) out[users].insert(topic);
  return out;
}

}  // namespace

Async<std::optional<std::vector<Acl>>> ReadSourceAcls(MirrorScope& scope,
                                                      const SourceMetadata& metadata,
                                                      Problems* problems) {
  const std::optional<AclPlan> plan = co_await PlanAcls(scope, metadata, problems);
  if (!plan) co_return std::nullopt;
  co_return std::vector<Acl>(plan->wanted.begin(), plan->wanted.end());
}

Job SyncAcls(MirrorScope& scope, const SourceMetadata& metadata, Problems* problems) {
  const std::optional<AclPlan> plan = co_await PlanAcls(scope, metadata, problems);
  if (!plan) co_return;
  const absl::Status status = co_await ApplyAcls(scope, *plan);
  if (!status.ok())
    problems->push_back(
        {kAclRefused, StrCat("the ACLs here cannot be changed: ", MessageOf(status))});
}

Async<std::vector<std::string>> DescribeWriters(MirrorScope& scope, std::vector<TopicRef> topics) {
  std::vector<std::string> out;
  if (!scope.local.services().security->checks_rights()) co_return out;
  const absl::StatusOr<Acls> acls = co_await ListLocalAcls(scope.local);
  if (!acls.ok()) {
    out.push_back(StrCat("who may write is not known: ", MessageOf(acls.status())));
    co_return out;
  }
  for (const auto& [users, names] : TopicsByWriters(*acls, topics)) {
    if (out.size() == kMaxWriterSentences) {
      out.emplace_back("'varve acl list' shows who may write to the other topics");
      break;
    }
    out.push_back(users.empty() ? StrCat("no ACL lets a user write to ", SomeOf(names),
                                         "; grant that with 'varve acl allow'")
                                : StrCat("ACLs let ", SomeOf(users), " write to ", SomeOf(names)));
  }
  co_return out;
}

Job NoteMissingUsers(MirrorScope& scope, const std::vector<Acl>& acls, Problems* problems) {
  Names users;
  for (const Acl& acl : acls)
    if (acl.user != kWildcard && !acl.user.starts_with(kTokenGroupPrefix)) users.insert(acl.user);
  const v1::ListUsersRequest all;
  const auto listed = co_await scope.local.Ask(*scope.local.services().security_service,
                                               &SecurityService::ListUsers, all);
  if (listed.ok())
    for (const UserInfo& user : listed->users) users.erase(user.name);
  for (const std::string& user : users)
    problems->push_back(
        Warning(kUserMissing, StrCat("ACLs name the user ", QuoteText(user),
                                     "; create it here unless it logs in with a token")));
}

}  // namespace varve::server::mirror
