// TransactionDoor: varve.v1.TransactionService on the in-process service.
#ifndef VARVE_SERVER_GRPC_TRANSACTION_DOOR_H_
#define VARVE_SERVER_GRPC_TRANSACTION_DOOR_H_

#include <grpcpp/grpcpp.h>

#include <memory>

#include "common/env/clock.h"
#include "server/api/transaction_service.h"

namespace varve::server {

// Both outlive the door, which outlives the gRPC server that it is registered with.
std::unique_ptr<grpc::Service> NewTransactionDoor(TransactionService& service, const Clock& clock);

}  // namespace varve::server

#endif  // VARVE_SERVER_GRPC_TRANSACTION_DOOR_H_
