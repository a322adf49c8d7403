// DescribeAcls, CreateAcls and DeleteAcls. Kafka has no queues or exchanges, so these APIs neither
// show nor delete their ACLs.
#include <algorithm>
#include <array>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "common/base/text.h"
#include "server/api/security_service.h"
#include "server/api/token_login.h"
#include "server/kafka_protocol/acls.h"
#include "server/kafka_protocol/wire/create_acls.h"
#include "server/kafka_protocol/wire/delete_acls.h"
#include "server/kafka_protocol/wire/describe_acls.h"
#include "server/listeners/kafka/admin_apis.h"

namespace varve::server::kafka {
namespace {

// Returns one filter for each kind of resource that can match; there may be none.
template <class Filter>
absl::StatusOr<std::vector<AclFilter>> ReadAclFilter(const Filter& asked) {
  if (asked.resource_type_filter < kAclAny || asked.operation < kAclAny ||
      asked.permission_type < kAclAny || asked.permission_type > kAclAllow ||
      asked.pattern_type_filter < kAclAny ||
      asked.pattern_type_filter > static_cast<int8_t>(PatternType::kPrefixed))
    return MakeError(Reason::INVALID_REQUEST,
                     "the filter has an unknown resource type, pattern, operation or permission");
  std::vector<AclFilter> filters;
  if ((asked.operation != kAclAny && !IsAclOperation(asked.operation)) ||
      (asked.principal_filter && !AclUserOf(*asked.principal_filter)))
    return filters;
  AclFilter filter;
  if (IsAclPattern(asked.pattern_type_filter))
    filter.pattern = static_cast<PatternType>(asked.pattern_type_filter);
  filter.name = asked.resource_name_filter;
  filter.match = asked.pattern_type_filter == kAclMatchPattern && filter.name;
  if (asked.principal_filter) filter.user = AclUserOf(*asked.principal_filter);
  filter.host = asked.host_filter;
  if (asked.operation != kAclAny) filter.operation = static_cast<Operation>(asked.operation);
  if (asked.permission_type != kAclAny) filter.allow = asked.permission_type == kAclAllow;
  for (const auto& [type, kind] : kAclResourceTypes) {
    filter.kind = kind;
    if (asked.resource_type_filter == kAclAny || asked.resource_type_filter == type)
      filters.push_back(filter);
  }
  return filters;
}

template <class Entry>
void WriteAclEntry(const Acl& acl, Entry* out) {
  out->principal = AclPrincipalOf(acl.user);
  out->host = acl.host;
  out->operation = static_cast<int8_t>(acl.operation);
  out->permission_type = acl.allow ? kAclAllow : kAclDeny;
}

template <class Pattern>
void WriteAclPattern(const Acl& acl, Pattern* out) {
  out->resource_type = AclResourceTypeOf(acl.kind).value_or(0);
  out->resource_name = acl.name;
  out->pattern_type = static_cast<int8_t>(acl.pattern);
}

void RespondAcls(Call& call, const absl::StatusOr<ListAclsReply>& reply) {
  wire::DescribeAclsResponse response;
  SetSecurityStatus(call, reply.status(), &response);
  const Acl* last = nullptr;
  for (size_t i = 0; reply.ok() && i < reply->acls.size(); ++i) {
    const Acl& acl = reply->acls[i];
    if (!AclResourceTypeOf(acl.kind)) continue;
    if (last == nullptr || std::tie(acl.kind, acl.pattern, acl.name) !=
                               std::tie(last->kind, last->pattern, last->name))
      WriteAclPattern(acl, &response.resources.emplace_back());
    WriteAclEntry(acl, &response.resources.back().acls.emplace_back());
    last = &acl;
  }
  call.Respond(std::move(response));
}

void HandleDescribeAcls(const CallPtr& call, const wire::DescribeAclsRequest& request) {
  if (const absl::Status allowed = call->Authorize(kClusterResource); !allowed.ok())
    return RespondAcls(*call, allowed);
  const auto filters = ReadAclFilter(request);
  if (!filters.ok()) return RespondAcls(*call, filters.status());
  if (filters->empty()) return RespondAcls(*call, ListAclsReply{});
  ListAclsRequest list{filters->front()};
  if (filters->size() > 1) list.filter.kind.reset();
  call->services().security_service->ListAcls(
      call->Context(), std::move(list),
      call->Then([call](const absl::StatusOr<ListAclsReply>& got) { RespondAcls(*call, got); }));
}

// The valid ACLs are created in as few calls as the service allows.
void HandleCreateAcls(const CallPtr& call, const wire::CreateAclsRequest& request) {
  struct Part {
    CreateAclsRequest request;
    std::vector<size_t> positions;  // in the response
  };
  const absl::Status allowed = call->Authorize(kClusterResource);
  const auto response = std::make_shared<wire::CreateAclsResponse>();
  const auto parts = std::make_shared<std::vector<Part>>();
  response->results.resize(request.creations.size());
  for (size_t i = 0; i < request.creations.size(); ++i) {
    absl::StatusOr<Acl> acl = allowed.ok() ? ReadAclCreation(request.creations[i]) : allowed;
    const absl::Status usable = acl.ok() ? CheckAclCanMatch(*acl) : acl.status();
    SetSecurityStatus(*call, usable, &response->results[i]);
    if (!usable.ok()) continue;
    if (parts->empty() || parts->back().positions.size() == kMaxAclsPerRequest)
      parts->emplace_back();
    parts->back().request.acls.push_back(*std::move(acl));
    parts->back().positions.push_back(i);
  }
  const auto create = [call, response, parts](size_t i, Task done) {
    call->services().security_service->CreateAcls(
        ControllerContext(*call), std::move((*parts)[i].request),
        call->Then([call, response, parts, i,
                    done = std::move(done)](const absl::StatusOr<CreateAclsReply>& reply) mutable {
          for (const size_t position : (*parts)[i].positions)
            SetSecurityStatus(*call, reply.status(), &response->results[position]);
          done();
        }));
  };
  ForEachItem(parts->size(), create, [call, response] { call->Respond(std::move(*response)); });
}

void HandleDeleteAcls(const CallPtr& call, wire::DeleteAclsRequest request) {
  using Result = wire::DeleteAclsResponse::DeleteAclsFilterResult;
  const auto run = [call, allowed = call->Authorize(kClusterResource),
                    context = ControllerContext(*call)](
                       const wire::DeleteAclsRequest::DeleteAclsFilter& asked, Result* result,
                       Task done) {
    absl::StatusOr<std::vector<AclFilter>> filters = allowed.ok() ? ReadAclFilter(asked) : allowed;
    SetSecurityStatus(*call, filters.status(), result);
    if (!filters.ok() || filters->empty()) return done();
    auto deleted = [call, result,
                    done = std::move(done)](const absl::StatusOr<DeleteAclsReply>& reply) mutable {
      SetSecurityStatus(*call, reply.status(), result);
      for (size_t i = 0; reply.ok() && i < reply->deleted.size(); ++i) {
        for (const Acl& acl : reply->deleted[i]) {
          WriteAclPattern(acl, &result->matching_acls.emplace_back());
          WriteAclEntry(acl, &result->matching_acls.back());
        }
      }
      done();
    };
    call->services().security_service->DeleteAcls(context, {*std::move(filters)},
                                                  call->Then(std::move(deleted)));
  };
  RespondPerItem(call, std::move(request.filters), &wire::DeleteAclsResponse::filter_results, run);
}

}  // namespace

void AddAclApis(ApiTable& table) {
  table.Add<wire::DescribeAclsRequest>(1, 3, HandleDescribeAcls);
  table.Add<wire::CreateAclsRequest>(1, 3, HandleCreateAcls);
  table.Add<wire::DeleteAclsRequest>(1, 3, HandleDeleteAcls);
}

}  // namespace varve::server::kafka
