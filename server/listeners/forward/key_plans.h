// The plans of the calls by key and by id.
#ifndef VARVE_SERVER_LISTENERS_FORWARD_KEY_PLANS_H_
#define VARVE_SERVER_LISTENERS_FORWARD_KEY_PLANS_H_

#include <memory>

#include "server/listeners/forward/call_plan.h"
#include "varve/v1/log.pb.h"

namespace varve::server {

// As PlanCall. They leave an invalid request to this broker's service, which words the error.
std::unique_ptr<CallPlan> PlanProduceOnce(v1::ProduceOnceRequest& request,
                                          const ForwardingCluster& cluster);
std::unique_ptr<CallPlan> PlanKeyRead(v1::ReadKeysRequest& request,
                                      const ForwardingCluster& cluster);
std::unique_ptr<CallPlan> PlanKeyRead(v1::ReadKeyHistoryRequest& request,
                                      const ForwardingCluster& cluster);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_FORWARD_KEY_PLANS_H_
