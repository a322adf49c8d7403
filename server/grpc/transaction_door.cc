#include "server/grpc/transaction_door.h"

#include "server/grpc/call_context.h"
#include "varve/v1/transaction.grpc.pb.h"

namespace varve::server {
namespace {

namespace v1 = varve::v1;

class TransactionDoor final : public v1::TransactionService::CallbackService {
 public:
  using Service = server::TransactionService;
  TransactionDoor(Service& service, const Clock& clock) : service_(service), clock_(clock) {}
  grpc::ServerUnaryReactor* EndTransaction(grpc::CallbackServerContext* call,
                                           const v1::EndTransactionRequest* request,
                                           v1::EndTransactionReply* reply) override {
    return CallUnary(service_, clock_, call, request, reply, &Service::EndTransaction);
  }
  grpc::ServerUnaryReactor* AbortTransaction(grpc::CallbackServerContext* call,
                                             const v1::AbortTransactionRequest* request,
                                             v1::AbortTransactionReply* reply) override {
    return CallUnary(service_, clock_, call, request, reply, &Service::AbortTransaction);
  }
  grpc::ServerUnaryReactor* ListTransactions(grpc::CallbackServerContext* call,
                                             const v1::ListTransactionsRequest* request,
                                             v1::ListTransactionsReply* reply) override {
    return CallUnary(service_, clock_, call, request, reply, &Service::ListTransactions);
  }
  grpc::ServerUnaryReactor* DescribeTransaction(grpc::CallbackServerContext* call,
                                                const v1::DescribeTransactionRequest* request,
                                                v1::DescribeTransactionReply* reply) override {
    return CallUnary(service_, clock_, call, request, reply, &Service::DescribeTransaction);
  }

 private:
  Service& service_;
  const Clock& clock_;
};

}  // namespace

std::unique_ptr<grpc::Service> NewTransactionDoor(TransactionService& service, const Clock& clock) {
  return std::make_unique<TransactionDoor>(service, clock);
}

}  // namespace varve::server
