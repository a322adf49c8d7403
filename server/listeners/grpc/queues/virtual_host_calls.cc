#include "server/listeners/grpc/queues/virtual_host_calls.h"

#include "server/api/security_service.h"
#include "server/listeners/grpc/unary_service.h"
#include "varve/v1/queue_admin.pb.h"

namespace varve::server {
namespace {

std::string NameOrDefault(const std::string& name) {
  return name.empty() ? std::string(queues::kDefaultVirtualHost) : name;
}

VirtualHostSettings SettingsFromProto(const varve::v1::VirtualHostSettings& in) {
  VirtualHostSettings out;
  if (in.has_description()) out.description = in.description();
  if (in.has_tags()) out.tags.emplace(in.tags().names().begin(), in.tags().names().end());
  if (in.has_default_queue_type()) out.default_queue_type = in.default_queue_type();
  if (in.has_protected_from_deletion()) out.protected_from_deletion = in.protected_from_deletion();
  return out;
}

}  // namespace

void AddVirtualHostCalls(UnaryService& api, SecurityService& service) {
  namespace wire = varve::v1;
  api.Bind<wire::CreateVirtualHostRequest, wire::CreateVirtualHostReply>(
      Rpc::kCreateVirtualHost, service, &SecurityService::CreateVirtualHost,
      [](const wire::CreateVirtualHostRequest& in) {
        return CreateVirtualHostRequest{NameOrDefault(in.virtual_host()), in.description(),
                                        in.validate_only(), Features(in.required_features()),
                                        SettingsFromProto(in.settings())};
      },
      [](const CreateVirtualHostReply& in, wire::CreateVirtualHostReply* out) {
        out->set_created(in.created);
      });
  api.Bind<wire::ListVirtualHostsRequest, wire::ListVirtualHostsReply>(
      Rpc::kListVirtualHosts, service, &SecurityService::ListVirtualHosts,
      [](const wire::ListVirtualHostsRequest& in) {
        return ListVirtualHostsRequest{Features(in.required_features())};
      },
      [](const ListVirtualHostsReply& in, wire::ListVirtualHostsReply* out) {
        for (const VirtualHostInfo& host : in.virtual_hosts) {
          wire::VirtualHost* added = out->add_virtual_hosts();
          added->set_name(host.name);
          added->set_description(host.description);
          added->set_created_ms(host.created.value());
          for (const std::string& tag : host.tags) added->add_tags(tag);
          added->set_default_queue_type(host.quorum_by_default ? "quorum" : "classic");
          added->set_protected_from_deletion(host.protected_from_deletion);
        }
      });
  api.Bind<wire::DeleteVirtualHostRequest, wire::DeleteVirtualHostReply>(
      Rpc::kDeleteVirtualHost, service, &SecurityService::DeleteVirtualHost,
      [](const wire::DeleteVirtualHostRequest& in) {
        return DeleteVirtualHostRequest{NameOrDefault(in.virtual_host()),
                                        Features(in.required_features())};
      },
      [](const DeleteVirtualHostReply& in, wire::DeleteVirtualHostReply* out) {
        out->set_queues(in.queues);
        out->set_messages(in.messages);
      });
}

}  // namespace varve::server
