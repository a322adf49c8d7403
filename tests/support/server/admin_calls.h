// The operations of AdminMethods, in the form that the helpers of the tests take.
#ifndef VARVE_TESTS_SUPPORT_SERVER_ADMIN_CALLS_H_
#define VARVE_TESTS_SUPPORT_SERVER_ADMIN_CALLS_H_

#include <optional>
#include <string>

#include "server/api/admin_methods.h"
#include "varve/v1/cluster.pb.h"

namespace varve::server {

inline constexpr auto kRebalanceCall =
    &BrokerService::CallAdmin<v1::RebalanceRequest, v1::RebalanceReply>;
inline constexpr auto kPinCall =
    &BrokerService::CallAdmin<v1::PinPartitionsRequest, v1::PinPartitionsReply>;

struct RebalanceArguments {
  bool dry_run = false;
  v1::RebalanceAction action = v1::REBALANCE_ACTION_START;
  std::optional<uint64_t> rate = {};
  std::optional<uint32_t> max_disk_use = {};
};

inline v1::RebalanceRequest RebalanceRequestOf(const RebalanceArguments& arguments) {
  v1::RebalanceRequest request;
  request.set_dry_run(arguments.dry_run);
  request.set_action(arguments.action);
  if (arguments.rate) request.set_rate(*arguments.rate);
  if (arguments.max_disk_use) request.set_max_disk_use(*arguments.max_disk_use);
  return request;
}

inline v1::PinPartitionsRequest PinRequestOf(const std::string& topic, bool release = false) {
  v1::PinPartitionsRequest request;
  request.set_topic(topic);
  request.set_release(release);
  return request;
}

}  // namespace varve::server

#endif  // VARVE_TESTS_SUPPORT_SERVER_ADMIN_CALLS_H_
