// The creation and deletion of virtual hosts, from the request to the records of the metadata log.
#ifndef VARVE_SERVER_SECURITY_VIRTUAL_HOST_PLAN_H_
#define VARVE_SERVER_SECURITY_VIRTUAL_HOST_PLAN_H_

#include "absl/status/statusor.h"
#include "server/security/security_plan.h"

namespace varve::v1 {
class CreateVirtualHostRequest;
class DeleteVirtualHostRequest;
class ListVirtualHostsReply;
}  // namespace varve::v1

namespace varve::server {

// These validate the request.
absl::StatusOr<SecurityChange> ChangeOf(const v1::CreateVirtualHostRequest& request, WallTime now);
absl::StatusOr<SecurityChange> ChangeOf(const v1::DeleteVirtualHostRequest& request);

// Also finds "/". Null if there is none.
const VirtualHostValue* FindVirtualHostValue(const SecurityData& data, std::string_view name);
// Lists "/" first, and then the others in order of name.
v1::ListVirtualHostsReply DescribeVirtualHosts(const SecurityData& data);

// Parts of PlanSecurityChange.
absl::StatusOr<SecurityPlan> PlanCreateVirtualHost(const SecurityData& data,
                                                   const SecurityChange& change);
absl::StatusOr<SecurityPlan> PlanDeleteVirtualHost(const SecurityData& data,
                                                   const SecurityChange& change);

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_VIRTUAL_HOST_PLAN_H_
