#include "server/listeners/kafka/share_apis.h"

#include "server/api/feature_level.h"
#include "server/api/topology.h"

namespace varve::server::kafka {

void AddShareApis(ApiTable& table) {
  // For the group's coordinator.
  AddShareHeartbeatApi(table);

  // For the leaders of partitions.
  AddShareFetchApis(table);

  // For operators.
  AddShareOffsetApis(table);

  // Version 2 adds dead-letter topics.
  table.AddFeature({"share.version", 2, [](const Services& services) -> int16_t {
                      if (services.topology.FeatureLevel() >= kFeatureLevel10) return 2;
                      return services.topology.FeatureLevel() >= kFeatureLevel9 ? 1 : 0;
                    }});
}

}  // namespace varve::server::kafka
