#include "client/core/client_access.h"
#include "client/queue/queue_request.h"
#include "varve/virtual_hosts.h"

namespace varve {
inline namespace v0 {

VirtualHostClient::VirtualHostClient(const Client& client)
    : core_(client::ClientAccess::CoreOf(client)) {}

Result<bool> VirtualHostClient::Create(const NewVirtualHost& host) {
  if (host.name.empty())
    return client::Error(Reason::INVALID_REQUEST, "a virtual host needs a name");
  if (Status status = client::CheckUtf8("the description", host.description); !status.ok())
    return status;
  client::wire::CreateVirtualHostRequest request;
  request.set_virtual_host(host.name);
  request.set_description(host.description);
  request.set_validate_only(host.validate_only);
  const auto reply = client::AwaitAdmin<client::wire::CreateVirtualHostReply>(
      *core_, "CreateVirtualHost", request);
  if (!reply.ok()) return reply.status();
  return reply->created();
}

Result<std::vector<VirtualHostDescription>> VirtualHostClient::List() {
  const auto reply = client::AwaitAdmin<client::wire::ListVirtualHostsReply>(
      *core_, "ListVirtualHosts", client::wire::ListVirtualHostsRequest());
  if (!reply.ok()) return reply.status();
  std::vector<VirtualHostDescription> hosts;
  for (const client::wire::VirtualHost& host : reply->virtual_hosts())
    hosts.push_back({host.name(), host.description(), host.created_ms()});
  return hosts;
}

Result<DeletedVirtualHost> VirtualHostClient::Delete(const std::string& name) {
  client::wire::DeleteVirtualHostRequest request;
  request.set_virtual_host(name);
  const auto reply = client::AwaitAdmin<client::wire::DeleteVirtualHostReply>(
      *core_, "DeleteVirtualHost", request, client::Repeat::kNever);
  if (!reply.ok()) return reply.status();
  return DeletedVirtualHost{reply->queues(), reply->messages()};
}

}  // namespace v0
}  // namespace varve
