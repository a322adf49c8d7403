// Registers the Kafka APIs for topics, settings and replicas.
#include "server/kafka/api_table.h"

namespace varve::server::kafka {

void AddAdminApis(ApiTable& /*table*/) {}

}  // namespace varve::server::kafka
