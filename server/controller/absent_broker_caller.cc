#include "server/controller/absent_broker_caller.h"

#include <string>
#include <vector>

namespace varve::server {
namespace {

// Formation waits for several intervals.
constexpr Nanos kAbsentCallInterval = 250 * kMillisecond;
constexpr Nanos kAbsentCallTimeout = kSecond;
// Only the live brokers with the lowest ids call, which bounds the calls in a large cluster.
constexpr size_t kCallingBrokers = 2;

}  // namespace

void AbsentBrokerCaller::Review() {
  if (waiting_ || !view_.FindBroker(self_.node)) return;
  std::vector<std::string> absent;
  size_t lower = 0;
  for (const BrokerInfo& broker : view_.brokers()) {
    if (view_.IsLive(broker.node)) {
      lower += broker.node < self_.node ? 1 : 0;
    } else if (!broker.peer_address.empty()) {
      absent.push_back(broker.peer_address);
    }
  }
  if (absent.empty() || lower >= kCallingBrokers) return;
  // Without a directory, the call cannot register this broker, whose own may have been retired.
  const JoinRequest call{{self_.node, {}, "", self_.peer_address}};
  for (const std::string& address : absent)
    client_.Call(address, call, kAbsentCallTimeout, [](const absl::StatusOr<JoinReply>&) {});
  waiting_ = true;
  home_.RunAt(clock_.Now() + kAbsentCallInterval, lifetime_.Guard([this] {
    waiting_ = false;
    Review();
  }));
}

}  // namespace varve::server
