#include "server/service/listener_conditions.h"

#include <string>

#include "common/base/error.h"

namespace varve::server {

void AddMissingExternalListeners(const std::vector<BrokerInfo>& brokers,
                                 std::vector<Condition>* out) {
  bool grpc_in_use = false;
  bool kafka_in_use = false;
  for (const BrokerInfo& broker : brokers) {
    grpc_in_use = grpc_in_use || !broker.external.grpc.empty();
    kafka_in_use = kafka_in_use || !broker.external.kafka.empty();
  }
  for (const BrokerInfo& broker : brokers) {
    std::string missing;
    if (grpc_in_use && broker.external.grpc.empty()) missing = "external.grpc.address";
    if (kafka_in_use && broker.external.kafka.empty())
      missing += StrCat(missing.empty() ? "" : " and ", "external.kafka.address");
    if (missing.empty()) continue;
    out->push_back({ConditionCode::kExternalListenerMissing, 0,
                    StrCat("node ", broker.node, " lacks ", missing, ", which other brokers have"),
                    broker.node, GroupId{}});
  }
}

}  // namespace varve::server
