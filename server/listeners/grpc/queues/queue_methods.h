// QueueMethods: the gRPC methods that the queue service works on.
#ifndef VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_METHODS_H_
#define VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_METHODS_H_

#include <string>
#include <utility>

#include "common/base/error.h"
#include "server/api/broker_metrics.h"
#include "server/api/request_scope.h"
#include "server/listeners/grpc/queues/queue_call.h"
#include "server/listeners/grpc/unary_service.h"

namespace varve::server {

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

// The resources on which the Gate checks the rights of a request.
template <class ProtoRequest>
RequestScope QueueScopeOf(const ProtoRequest& request) {
  RequestScope scope;
  const auto add_exchange = [&scope](const std::string& name) {
    // The service checks the right on the topic instead.
    if (!name.starts_with(kTopicExchangePrefix)) scope.AddExchange(name);
  };
  if constexpr (requires { request.queue(); }) scope.AddQueue(request.queue());
  if constexpr (requires { request.exchange().name(); }) {
    add_exchange(request.exchange().name());
  } else if constexpr (requires { request.exchange(); }) {
    add_exchange(request.exchange());
  }
  if constexpr (requires { request.binding(); }) {
    add_exchange(request.binding().source());
    if (!request.binding().to_exchange()) scope.AddQueue(request.binding().destination());
  }
  scope.bytes = request.SpaceUsedLong();
  return scope;
}

// Serves QueueService and QueueAdminService. Add all methods before it is registered.
class QueueMethods final : public UnaryService {
 public:
  // Checks a request and copies what it needs of it. Thread-safe.
  template <class ProtoRequest>
  using Planner = absl::StatusOr<QueueWork> (*)(const ProtoRequest&);

  QueueMethods(const DoorParts& door, QueueService& queues)
      : UnaryService(door), holders_(queues, door.gate, door.clock) {}

  template <class ProtoRequest>
  void Add(Rpc rpc, Planner<ProtoRequest> plan) {
    const auto invoke = [this, rpc, plan](RequestContext context,
                                          const google::protobuf::Message& message,
                                          UnaryCall& call) {
      const absl::Status begun =
          Begin(rpc, plan, std::move(context), static_cast<const ProtoRequest&>(message), call);
      if (begun.ok()) return;
      parts().gate.metrics().CountRefusal(rpc, ReasonOf(begun));
      call.Refuse(begun);
    };
    Bind({rpc, &ProtoRequest::default_instance(), invoke});
  }

  QueueHolders& holders() { return holders_; }

 private:
  template <class ProtoRequest>
  absl::Status Begin(Rpc rpc, Planner<ProtoRequest> plan, RequestContext context,
                     const ProtoRequest& request, UnaryCall& call) {
    context.virtual_host = VirtualHostOf(request);
    VARVE_ASSIGN_OR_RETURN(MemoryPermit memory,
                           parts().gate.Admit(context, rpc, QueueScopeOf(request)));
    VARVE_RETURN_IF_ERROR(CheckFeatures(Features(request.required_features())));
    VARVE_ASSIGN_OR_RETURN(QueueWork work, plan(request));
    Post(rpc, std::move(context), std::move(memory), std::move(work), call);
    return absl::OkStatus();
  }
  // Hands an admitted call to the QueueThread.
  void Post(Rpc rpc, RequestContext context, MemoryPermit memory, QueueWork work, UnaryCall& call);

  QueueHolders holders_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_METHODS_H_
