// LocalTransactionService: producers end their transactions, operators look at them.
#include <algorithm>

#include "common/base/error.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/cluster/catalogue.h"
#include "server/service/coordinator_listing.h"
#include "server/service/local_group_service.h"
#include "server/service/local_transaction_service.h"
#include "server/service/visibility.h"
#include "varve/v1/transaction.pb.h"

namespace varve::server {
namespace {

TransactionState StateOf(const TransactionalId& id) {
  if (id.ongoing()) return TransactionState::kOngoing;
  if (!id.completing()) return TransactionState::kEmpty;
  return id.decided.back().outcome == TransactionOutcome::kCommitted ? TransactionState::kCommitting
                                                                     : TransactionState::kAborting;
}

TransactionSummary SummaryOf(const std::string& name, const TransactionalId& id) {
  TransactionSummary out{name,     StateOf(id),
                         id.pair,  id.timeout,
                         id.begun, id.ongoing() ? id.enlisted.size() : id.unmarked.size()};
  if (!id.decided.empty() && id.decided.back().next == id.pair &&
      id.decided.back().by != TransactionDecider::kSuccessor)
    out.last_outcome = id.decided.back().outcome;
  return out;
}

using Summaries = ListedRows<TransactionSummary>;
using TransactionsGathering = CoordinatorListing<ListTransactionsReply, TransactionSummary,
                                                 &ListTransactionsReply::transactions>;

Summaries TransactionsAfter(const TransactionCore& core, const std::string& after,
                            const Visibility& visible, size_t limit) {
  Summaries out;
  core.ForEachId(after, [&](const std::string& id, const TransactionalId& known) {
    return !visible.Shows({Resource::Kind::kTransactionalId, id}) ||
           out.Add(id, SummaryOf(id, known), limit);
  });
  return out;
}

template <class Request>
AdminRequest OfTransaction(const Request& request) {
  return AdminRequest(request, RequestScope().AddTransactionalId(request.transactional_id()));
}

// Kafka lets a producer abort an empty transaction, but not commit one.
absl::Status CheckKafkaCommit(TransactionCore& core, const std::string& id,
                              const ProducerPair& pair) {
  const TransactionalId* known = core.Find(id);
  if (known == nullptr || known->pair != pair || !known->idle()) return absl::OkStatus();
  return MakeError(Reason::INVALID_TRANSACTION_STATE, "transactional id \"", id,
                   "\" has no open transaction");
}

}  // namespace

void LocalTransactionService::Open(const InitProducerRequest& request,
                                   PendingRef<InitProducerReply> pending) {
  const Nanos timeout = request.transaction_timeout_ms == 0
                            ? kDefaultTransactionTimeout
                            : request.transaction_timeout_ms * kMillisecond;
  if (timeout < kMinTransactionTimeout || timeout > kMaxNativeTransactionTimeout)
    return pending->AnswerLater(MakeError(Reason::INVALID_REQUEST, "transaction_timeout_ms is ",
                                          timeout / kMillisecond, "; it must be ",
                                          kMinTransactionTimeout / kMillisecond, " to ",
                                          kMaxNativeTransactionTimeout / kMillisecond));
  route_.With(
      request.transactional_id, std::move(pending),
      [id = request.transactional_id, timeout](TransactionCoordinator& coordinator,
                                               const PendingRef<InitProducerReply>& answer) {
        coordinator.Open(
            id, timeout, {}, [answer] { return answer->answered(); },
            [answer](const absl::StatusOr<ProducerPair>& pair) {
              if (!pair.ok()) return answer->Answer(pair.status());
              answer->Answer(InitProducerReply{pair->producer, pair->epoch});
            });
      });
}

void LocalTransactionService::EndTransaction(RequestContext context, EndTransactionRequest request,
                                             Reply<EndTransactionReply> reply) {
  auto pending = Admit(context, Rpc::kEndTransaction, request, std::move(reply));
  if (!pending) return;
  const auto outcome =
      request.commit ? TransactionOutcome::kCommitted : TransactionOutcome::kAborted;
  DecideThere<EndTransactionReply>(
      request.id, std::move(pending),
      [id = request.id, pair = request.pair, outcome, classic = request.keeps_epoch,
       kafka_commit = request.commit && context.listener == "kafka"](
          TransactionCore& core,
          const TransactionTimes& times) -> absl::StatusOr<EndTransactionReply> {
        if (classic) {
          VARVE_RETURN_IF_ERROR(core.EndClassic(times, id, pair, outcome));
          return EndTransactionReply{pair};
        }
        if (kafka_commit) VARVE_RETURN_IF_ERROR(CheckKafkaCommit(core, id, pair));
        VARVE_ASSIGN_OR_RETURN(const ProducerPair next, core.End(times, id, pair, outcome));
        return EndTransactionReply{next};
      });
}

void LocalTransactionService::AbortTransaction(RequestContext context,
                                               v1::AbortTransactionRequest request,
                                               Reply<v1::AbortTransactionReply> reply) {
  auto pending = Admit(context, Rpc::kAbortTransaction, OfTransaction(request), std::move(reply));
  if (!pending) return;
  DecideThere<v1::AbortTransactionReply>(
      request.transactional_id(), std::move(pending),
      [id = request.transactional_id()](TransactionCore& core, const TransactionTimes& times)
          -> absl::StatusOr<v1::AbortTransactionReply> {
        VARVE_RETURN_IF_ERROR(core.Abort(times, id));
        return v1::AbortTransactionReply{};
      });
}

void LocalTransactionService::ListTransactions(RequestContext context,
                                               v1::ListTransactionsRequest request,
                                               Reply<ListTransactionsReply> reply) {
  AdminRequest described(request, PageScope(request.page_token()));
  const auto required = RequiredCoordinators::Take(&described.required_features);
  auto pending = Admit(context, Rpc::kListTransactions, described, std::move(reply));
  if (!pending) return;
  const auto list = [visible = Visibility(parts_.gate, context), after = request.page_token()](
                        TransactionCore& core, size_t limit) {
    return TransactionsAfter(core, after, visible, limit);
  };
  TransactionsGathering::Run<TransactionCoordinator>(
      parts_.host, parts_.catalogue.Find(kTransactionsTopic), std::move(pending),
      request.page_size(), required, list);
}

void LocalTransactionService::DescribeTransaction(RequestContext context,
                                                  v1::DescribeTransactionRequest request,
                                                  Reply<DescribeTransactionReply> reply) {
  reply = Filtered(parts_.gate, context, std::move(reply),
                   [](const Visibility& visible, DescribeTransactionReply* answer) {
                     visible.KeepTopics(&answer->topics);
                   });
  auto pending =
      Admit(context, Rpc::kDescribeTransaction, OfTransaction(request), std::move(reply));
  if (!pending) return;
  DecideThere<DescribeTransactionReply>(
      request.transactional_id(), std::move(pending),
      [this, id = request.transactional_id()](TransactionCore& core, const TransactionTimes&)
          -> absl::StatusOr<DescribeTransactionReply> {
        core.Confirm(id);
        const TransactionalId* known = core.Find(id);
        if (known == nullptr)
          return MakeError(Reason::UNKNOWN_TRANSACTION, "no producer uses transactional id \"", id,
                           "\"");
        const auto& partitions = known->ongoing() ? known->enlisted : known->unmarked;
        std::vector<TopicPartition> names;
        names.reserve(partitions.size());
        for (const auto& [partition, since] : partitions) names.push_back(partition);
        return DescribeTransactionReply{SummaryOf(id, *known),
                                        NamePartitions(parts_.catalogue, names), known->decided};
      });
}

}  // namespace varve::server
