// Registers the Kafka APIs for writing and reading records.
#include "server/kafka/api_table.h"

namespace varve::server::kafka {

void AddRecordApis(ApiTable& /*table*/) {}

}  // namespace varve::server::kafka
