// LocalService: who produces: names for producers, and what partitions remember of them.
#include <utility>

#include "common/base/error.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/cluster/catalogue.h"
#include "server/service/admin_handlers.h"
#include "varve/v1/log.pb.h"

namespace varve::server {
namespace {

v1::DescribeProducerReply ProducerReplyOf(const std::optional<ProducerState>& state) {
  v1::DescribeProducerReply out;
  if (!state) return out;
  out.set_known(true);
  out.set_producer_epoch(static_cast<uint32_t>(state->epoch));
  for (const RememberedBatch& batch : state->batches) {
    v1::RememberedBatch* to = out.add_batches();
    to->set_first_sequence(batch.first_sequence);
    to->set_last_sequence(batch.last_sequence);
    to->set_base_offset(batch.base_offset.value());
    to->set_append_time_ms(batch.append_time.value());
  }
  return out;
}

void DescribeProducer(const LocalServiceParts& parts, const RequestContext& /*context*/,
                      const v1::DescribeProducerRequest& request,
                      const PendingRef<v1::DescribeProducerReply>& pending) {
  const auto group = parts.catalogue.FindGroup(request.topic(), PartitionId(request.partition()));
  if (!group.ok()) return pending->AnswerLater(group.status());
  parts.host.With(*group, [pending, group = *group, &host = parts.host,
                           producer = request.producer_id()](Partition* partition) {
    if (partition == nullptr) return pending->Answer(host.WhyMissing(group));
    partition->DescribeProducer(producer, [pending](const auto& state) {
      if (!state.ok()) return pending->Answer(state.status());
      pending->Answer(ProducerReplyOf(*state));
    });
  });
}

}  // namespace

void LocalService::InitProducer(RequestContext context, InitProducerRequest request,
                                Reply<InitProducerReply> reply) {
  auto pending = Admit(context, Rpc::kInitProducer, request, std::move(reply));
  if (!pending) return;
  if (!request.transactional_id.empty())
    return parts_.transactions.Open(request, std::move(pending));
  parts_.producer_ids.Take([pending](absl::StatusOr<int64_t> id) {
    if (!id.ok()) return pending->Answer(id.status());
    pending->Answer(InitProducerReply{*id, 0});
  });
}

void AddProducerCalls(AdminHandlers& handlers) {
  handlers.Add(Rpc::kDescribeProducer, DescribeProducer, [](const auto& request) {
    return AdminRequest(request, RequestScope().AddTopic(request.topic()));
  });
}

}  // namespace varve::server
