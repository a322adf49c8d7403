// The Kafka APIs with which operators inspect producers and transactions, and abort hanging ones.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_TRANSACTION_ADMIN_APIS_H_
#define VARVE_SERVER_LISTENERS_KAFKA_TRANSACTION_ADMIN_APIS_H_

#include "server/listeners/kafka/api_table.h"

namespace varve::server::kafka {

// Registers WriteTxnMarkers, DescribeProducers, DescribeTransactions and ListTransactions.
void AddTransactionAdminApis(ApiTable& table);

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_TRANSACTION_ADMIN_APIS_H_
