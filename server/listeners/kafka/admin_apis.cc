#include "server/listeners/kafka/admin_apis.h"

#include <algorithm>

#include "server/api/topology.h"

namespace varve::server::kafka {

RequestContext ControllerContext(const Call& call, int32_t timeout_ms) {
  constexpr Nanos kLongestTimeout = 300 * kSecond;
  RequestContext context = timeout_ms > 0
                               ? call.Context(std::min(timeout_ms * kMillisecond, kLongestTimeout))
                               : call.Context();
  context.forward = true;
  return context;
}

bool AdmitLookUp(Call& call) {
  const absl::Status admitted = call.services().topology.Admit(call.Context());
  if (!admitted.ok()) call.CloseConnection(admitted);
  return admitted.ok();
}

google::protobuf::RepeatedField<uint32_t> NodesOfBrokerIds(const std::vector<int32_t>& broker_ids) {
  google::protobuf::RepeatedField<uint32_t> nodes;
  for (const int32_t id : broker_ids) nodes.Add(static_cast<uint32_t>(std::max(id, 0)));
  return nodes;
}

}  // namespace varve::server::kafka
