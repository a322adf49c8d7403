// Registers the Kafka APIs for producer ids and transactions.
#include "server/kafka/api_table.h"

namespace varve::server::kafka {

void AddTransactionApis(ApiTable& /*table*/) {}

}  // namespace varve::server::kafka
