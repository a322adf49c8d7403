// Admin: one transactional id, asked of its coordinator.
#include "client/admin/transaction_admin.h"

#include <utility>

#include "client/core/admin_call.h"
#include "client/core/blocking.h"
#include "client_wire/transaction.pb.h"
#include "varve/admin.h"

namespace varve {
namespace client {

TransactionSummary FromWire(const wire::TransactionSummary& from) {
  TransactionSummary to;
  to.transactional_id = from.transactional_id();
  if (from.state() <= wire::TRANSACTION_STATE_ABORTING)
    to.state = static_cast<TransactionState>(from.state());
  to.producer_id = from.producer_id();
  to.producer_epoch = from.producer_epoch();
  to.timeout_ms = from.timeout_ms();
  to.begun_ms = from.begun_ms();
  to.partitions = from.partitions();
  return to;
}

}  // namespace client

inline namespace v0 {

using client::Ask;
using client::Await;
using client::CallKind;
namespace wire = client::wire;

void Admin::DescribeTransactionAsync(std::string_view transactional_id,
                                     Callback<TransactionDescription> done) {
  wire::DescribeTransactionRequest request;
  request.set_transactional_id(std::string(transactional_id));
  Ask<wire::DescribeTransactionReply>(
      *core_, CallKind::kRead, "/varve.v1.TransactionService/DescribeTransaction",
      std::move(request), std::move(done), [](const wire::DescribeTransactionReply& reply) {
        TransactionDescription out;
        out.summary = client::FromWire(reply.transaction());
        for (const wire::TopicPartitions& topic : reply.topics())
          for (const uint32_t partition : topic.partitions())
            out.partitions.push_back({topic.topic(), partition});
        for (const wire::EndedTransaction& ended : reply.ended())
          out.ended.push_back({ended.producer_id(), ended.producer_epoch(), ended.committed(),
                               ended.by(), ended.ended_ms()});
        return out;
      });
}

void Admin::AbortTransactionAsync(std::string_view transactional_id, StatusCallback done) {
  wire::AbortTransactionRequest request;
  request.set_transactional_id(std::string(transactional_id));
  Ask<wire::AbortTransactionReply>(*core_, CallKind::kWrite,
                                   "/varve.v1.TransactionService/AbortTransaction",
                                   std::move(request), std::move(done));
}

Result<TransactionDescription> Admin::DescribeTransaction(std::string_view transactional_id) {
  return Await(*core_, *this, &Admin::DescribeTransactionAsync, transactional_id);
}
Status Admin::AbortTransaction(std::string_view transactional_id) {
  return Await(*core_, *this, &Admin::AbortTransactionAsync, transactional_id);
}

}  // namespace v0
}  // namespace varve
