// Registers the Kafka APIs for consumer groups and their offsets.
#include "server/kafka/api_table.h"

namespace varve::server::kafka {

void AddGroupApis(ApiTable& /*table*/) {}

}  // namespace varve::server::kafka
