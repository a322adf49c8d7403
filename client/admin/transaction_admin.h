// Transactions of the wire as the public API has them.
#ifndef VARVE_CLIENT_ADMIN_TRANSACTION_ADMIN_H_
#define VARVE_CLIENT_ADMIN_TRANSACTION_ADMIN_H_

#include "varve/transaction_status.h"

namespace varve::client::wire {
class TransactionSummary;
}

namespace varve::client {

TransactionSummary FromWire(const wire::TransactionSummary& from);

}  // namespace varve::client

#endif  // VARVE_CLIENT_ADMIN_TRANSACTION_ADMIN_H_
