// /api/vhosts
#include <algorithm>
#include <map>
#include <utility>

#include "common/base/text.h"
#include "server/listeners/management/listing.h"
#include "server/listeners/management/statistics.h"
#include "varve/v1/security.pb.h"

namespace varve::server::management {
namespace {

absl::StatusOr<std::vector<v1::VirtualHost>> FindHosts(Backend& cluster, const std::string& only) {
  VARVE_ASSIGN_OR_RETURN(const auto listed,
                         cluster.Call<v1::ListVirtualHostsReply>(v1::ListVirtualHostsRequest()));
  std::vector<v1::VirtualHost> hosts;
  for (const v1::VirtualHost& host : listed.virtual_hosts())
    if (only.empty() || host.name() == only) hosts.push_back(host);
  return hosts;
}

HttpResult GetVirtualHosts(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const auto hosts, FindHosts(*call.cluster, call.virtual_host()));
  if (hosts.empty() && !call.names.empty()) return NotFoundAnswer();
  const bool with_statistics = call.Parameter("disable_stats") != "true";
  std::map<std::string, v1::QueueStatistics> totals;
  if (with_statistics)
    VARVE_RETURN_IF_ERROR(definitions::VisitAllPages<v1::ListQueuesReply>(
        *call.cluster, ListingOf<v1::ListQueuesRequest>(call.virtual_host()),
        [&](const v1::ListQueuesReply& page) {
          for (const v1::Queue& queue : page.queues())
            AddToTotal(queue.statistics(), totals[HostName(queue.virtual_host())]);
        }));
  std::vector<Json> items;
  for (const v1::VirtualHost& host : hosts) {
    Json item = ToJson(host);
    item["protected_from_deletion"] = host.protected_from_deletion();
    item["tracing"] = false;
    if (with_statistics) {
      AddMessageCounts(totals[host.name()], item);
      item["message_stats"] = MessageStatsJson(totals[host.name()]);
    }
    items.push_back(std::move(item));
  }
  if (call.names.empty()) return ListAnswer(call, std::move(items));
  return ObjectAnswer(call, std::move(items.front()));
}

// As in RabbitMQ, an administrator gets every permission in a virtual host that it creates.
absl::Status PermitCreator(Backend& cluster, const std::string& virtual_host) {
  VARVE_ASSIGN_OR_RETURN(const auto me, cluster.Call<v1::WhoAmIReply>(v1::WhoAmIRequest()));
  if (me.super_user() || std::ranges::count(me.tags(), "administrator") == 0)
    return absl::OkStatus();
  v1::AlterPermissionRequest request;
  v1::Permission& permission = *request.mutable_permission();
  permission.set_user(me.user());
  permission.set_virtual_host(virtual_host);
  permission.set_configure(".*");
  permission.set_write(".*");
  permission.set_read(".*");
  return cluster.Perform(request);
}

HttpResult PutVirtualHost(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const Json body, call.TakeJson());
  Fields fields(body);
  const auto request = definitions::ReadVirtualHost(call.names[0], fields);
  if (fields.Flag("tracing", false)) fields.Refuse("tracing", "is not available in varve");
  VARVE_RETURN_IF_ERROR(fields.status());
  VARVE_ASSIGN_OR_RETURN(const auto reply, call.cluster->Call<v1::CreateVirtualHostReply>(request));
  if (reply.created()) VARVE_RETURN_IF_ERROR(PermitCreator(*call.cluster, call.names[0]));
  return DoneAnswer(reply.created());
}

template <bool Protect>
HttpResult SetDeletionProtection(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const auto hosts, FindHosts(*call.cluster, call.names[0]));
  if (hosts.empty()) return NotFoundAnswer();
  v1::CreateVirtualHostRequest request;
  request.set_virtual_host(call.names[0]);
  request.mutable_settings()->set_protected_from_deletion(Protect);
  return PerformAndAnswer(call, request);
}

HttpResult RemoveVirtualHost(ApiCall& call) {
  v1::DeleteVirtualHostRequest request;
  request.set_virtual_host(call.names[0]);
  HttpResult answer = PerformAndAnswer(call, request);
  if (ReasonOf(answer.status()) != Reason::QUEUE_PRECONDITION_FAILED) return answer;
  return RefusalAnswer(412, "precondition_failed", MessageOf(answer.status()));
}

constexpr Route kAccessRoutes[] = {
    {"GET", "vhosts", GetVirtualHosts},
    {"GET", "vhosts/*", GetVirtualHosts},
    {"PUT", "vhosts/*", PutVirtualHost},
    {"DELETE", "vhosts/*", RemoveVirtualHost},
    {"POST", "vhosts/*/deletion/protection", SetDeletionProtection<true>},
    {"DELETE", "vhosts/*/deletion/protection", SetDeletionProtection<false>}};

}  // namespace

std::span<const Route> AccessRoutes() { return kAccessRoutes; }

}  // namespace varve::server::management
