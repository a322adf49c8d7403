// Translates the calls of QueueAdminService that concern virtual hosts.
#ifndef VARVE_SERVER_LISTENERS_GRPC_QUEUES_VIRTUAL_HOST_CALLS_H_
#define VARVE_SERVER_LISTENERS_GRPC_QUEUES_VIRTUAL_HOST_CALLS_H_

#include <string>

namespace varve::server {

class SecurityService;
class UnaryService;

// `service` must outlive `api`.
void AddVirtualHostCalls(UnaryService& api, SecurityService& service);

// The virtual host that a request of QueueService or QueueAdminService acts in.
template <class ProtoRequest>
std::string VirtualHostOf(const ProtoRequest& request) {
  if constexpr (requires { request.all_virtual_hosts(); }) {
    if (request.all_virtual_hosts()) return {};
  }
  if constexpr (requires { request.virtual_host(); }) {
    return request.virtual_host();
  } else if constexpr (requires { request.exchange().virtual_host(); }) {
    return request.exchange().virtual_host();
  } else if constexpr (requires { request.binding().virtual_host(); }) {
    return request.binding().virtual_host();
  } else if constexpr (requires { request.policy().virtual_host(); }) {
    return request.policy().virtual_host();
  } else {
    return {};
  }
}

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_QUEUES_VIRTUAL_HOST_CALLS_H_
