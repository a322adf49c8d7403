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
      *core_, client::CallKind::kWrite, "CreateVirtualHost", request);
  if (!reply.ok()) return reply.status();
  return reply->created();
}

Result<bool> VirtualHostClient::Configure(const std::string& name,
                                          const VirtualHostSettings& settings, bool validate_only) {
  if (name.empty()) return client::Error(Reason::INVALID_REQUEST, "a virtual host needs a name");
  std::vector<std::string> texts = settings.tags.value_or(std::vector<std::string>());
  texts.push_back(settings.description.value_or(""));
  texts.push_back(settings.default_queue_type.value_or(""));
  for (const std::string& text : texts)
    if (Status status = client::CheckUtf8("a setting", text); !status.ok()) return status;
  client::wire::CreateVirtualHostRequest request;
  request.set_virtual_host(name);
  request.set_validate_only(validate_only);
  request.add_required_features("virtual_host_settings");
  client::wire::VirtualHostSettings& out = *request.mutable_settings();
  if (settings.description) out.set_description(*settings.description);
  if (settings.tags)
    out.mutable_tags()->mutable_names()->Add(settings.tags->begin(), settings.tags->end());
  if (settings.default_queue_type) out.set_default_queue_type(*settings.default_queue_type);
  if (settings.protected_from_deletion)
    out.set_protected_from_deletion(*settings.protected_from_deletion);
  const auto reply = client::AwaitAdmin<client::wire::CreateVirtualHostReply>(
      *core_, client::CallKind::kWrite, "CreateVirtualHost", request);
  if (!reply.ok()) return reply.status();
  return reply->created();
}

Result<std::vector<VirtualHostDescription>> VirtualHostClient::List() {
  const auto reply = client::AwaitAdmin<client::wire::ListVirtualHostsReply>(
      *core_, client::CallKind::kRead, "ListVirtualHosts", client::wire::ListVirtualHostsRequest());
  if (!reply.ok()) return reply.status();
  std::vector<VirtualHostDescription> hosts;
  for (const client::wire::VirtualHost& host : reply->virtual_hosts()) {
    hosts.push_back({host.name(),
                     host.description(),
                     host.created_ms(),
                     {host.tags().begin(), host.tags().end()},
                     host.default_queue_type().empty() ? "classic" : host.default_queue_type(),
                     host.protected_from_deletion()});
  }
  return hosts;
}

Result<DeletedVirtualHost> VirtualHostClient::Delete(const std::string& name) {
  client::wire::DeleteVirtualHostRequest request;
  request.set_virtual_host(name);
  const auto reply = client::AwaitAdmin<client::wire::DeleteVirtualHostReply>(
      *core_, client::CallKind::kWrite, "DeleteVirtualHost", request, client::Repeat::kNever);
  if (!reply.ok()) return reply.status();
  return DeletedVirtualHost{reply->queues(), reply->messages()};
}

}  // namespace v0
}  // namespace varve
