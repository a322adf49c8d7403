// Between the messages of varve/v1/transaction.proto and the structs of TransactionService, field
// by field.
#ifndef VARVE_SERVER_LISTENERS_GRPC_CONVERT_CONVERT_TRANSACTIONS_H_
#define VARVE_SERVER_LISTENERS_GRPC_CONVERT_CONVERT_TRANSACTIONS_H_

#include "absl/status/statusor.h"
#include "server/api/transaction_service.h"
#include "server/listeners/grpc/convert/convert.h"
#include "varve/v1/transaction.pb.h"

namespace varve::server {

// Requests: hostile. INVALID_REQUEST names the field.
absl::StatusOr<ProducerPair> ReadProducerPair(int64_t producer, uint32_t epoch);
absl::StatusOr<EndTransactionRequest> FromProto(const varve::v1::EndTransactionRequest& in);

void ToProto(const EndTransactionReply& in, varve::v1::EndTransactionReply* out);
void ToProto(const ListTransactionsReply& in, varve::v1::ListTransactionsReply* out);
void ToProto(const DescribeTransactionReply& in, varve::v1::DescribeTransactionReply* out);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_CONVERT_CONVERT_TRANSACTIONS_H_
