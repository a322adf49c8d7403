// Prints the CPU microseconds that a shard needs to emit one event while the history is full.
#include <ctime>
#include <iostream>

#include "server/cluster/catalogue.h"
#include "server/cluster/event_history.h"
#include "server/process/event_log.h"

int main() {
  static constexpr varve::EventKind kMeasured{"measured", varve::EventLevel::kInfo, "an event"};
  constexpr uint32_t kEvents = 100'000;
  varve::server::ConfigureLogging("text", "off");
  const varve::server::Catalogue catalogue;
  const auto log = varve::server::MakeEventLog("info");
  varve::server::EventHistory history(varve::RealClock(), catalogue, *log);
  const std::clock_t begin = std::clock();
  for (uint32_t i = 0; i < kEvents; ++i)
    history.Emit(varve::Event(kMeasured, "the partition exceeds retention.bytes")
                     .Broker(varve::NodeId{1})
                     .Partition(varve::kFirstTopicGroup + i)
                     .Detail("first_offset", i)
                     .Detail("last_offset", i));
  std::cout << 1e6 * static_cast<double>(std::clock() - begin) / CLOCKS_PER_SEC / kEvents << '\n';
}
