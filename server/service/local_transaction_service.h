// LocalTransactionService: TransactionService by the coordinators of this broker.
#ifndef VARVE_SERVER_SERVICE_LOCAL_TRANSACTION_SERVICE_H_
#define VARVE_SERVER_SERVICE_LOCAL_TRANSACTION_SERVICE_H_

#include <string>
#include <utility>

#include "server/api/transaction_service.h"
#include "server/coordinator/transaction_coordinator.h"
#include "server/service/admission.h"
#include "server/service/coordinator_route.h"

namespace varve::server {

// All references outlive the service.
struct LocalTransactionServiceParts {
  const Clock& clock;
  Gate& gate;
  BrokerMetrics& metrics;
  const Catalogue& catalogue;
  PartitionHost& host;
  // As in LocalServiceParts.
  std::function<Controller*()> controller;
};

class LocalTransactionService final : public TransactionService {
 public:
  explicit LocalTransactionService(LocalTransactionServiceParts parts)
      : parts_(std::move(parts)),
        route_(InternalTopicNamed(kTransactionsTopic), parts_.catalogue, parts_.host,
               parts_.controller) {}

  // InitProducer with a transactional id.
  void Open(const InitProducerRequest& request, PendingRef<InitProducerReply> pending);

  void EndTransaction(RequestContext context, EndTransactionRequest request,
                      Reply<EndTransactionReply> reply) override;
  void AbortTransaction(RequestContext context, v1::AbortTransactionRequest request,
                        Reply<v1::AbortTransactionReply> reply) override;
  void ListTransactions(RequestContext context, v1::ListTransactionsRequest request,
                        Reply<ListTransactionsReply> reply) override;
  void DescribeTransaction(RequestContext context, v1::DescribeTransactionRequest request,
                           Reply<DescribeTransactionReply> reply) override;
  // transaction_kafka_calls.cc
  void InitTransactions(RequestContext context, InitTransactionsRequest request,
                        Reply<InitProducerReply> reply) override;
  void AddToTransaction(RequestContext context, AddToTransactionRequest request,
                        Reply<AddToTransactionReply> reply) override;
  void DescribePartitionProducers(RequestContext context, PartitionProducersRequest request,
                                  Reply<PartitionProducersReply> reply) override;
  void AbortInPartition(RequestContext context, AbortInPartitionRequest request,
                        Reply<v1::AbortTransactionReply> reply) override;

 private:
  template <class T, class Request>
  PendingRef<T> Admit(const RequestContext& context, Rpc rpc, const Request& request,
                      Reply<T> reply) {
    return Admission{parts_.gate, parts_.metrics, parts_.clock, parts_.host.requests()}.Admit(
        context, rpc, request, std::move(reply));
  }
  // Answers what the id's coordinator decides, once that is durable.
  template <class T>
  void DecideThere(std::string id, PendingRef<T> pending,
                   TransactionCoordinator::Log::Decide<T> decide) {
    const size_t bytes = 512 + id.size();
    route_.With(std::move(id), std::move(pending),
                [bytes, decide = std::move(decide)](TransactionCoordinator& coordinator,
                                                    PendingRef<T> answer) mutable {
                  coordinator.AskCurrent<T>(bytes, std::move(decide), AnswerWith(answer));
                });
  }

  const LocalTransactionServiceParts parts_;
  const CoordinatorRoute<TransactionCoordinator> route_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_LOCAL_TRANSACTION_SERVICE_H_
