// LocalService: who produces: names for producers, and what partitions remember of them.
#include <utility>

#include "common/base/error.h"
#include "server/service/local_service.h"

namespace varve::server {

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

void LocalService::DescribeProducer(RequestContext context, DescribeProducerRequest request,
                                    Reply<DescribeProducerReply> reply) {
  auto pending = Admit(context, Rpc::kDescribeProducer, request, std::move(reply));
  if (!pending) return;
  const auto group = parts_.catalogue.FindGroup(request.topic, request.partition);
  if (!group.ok()) return pending->AnswerLater(group.status());
  parts_.host.With(*group, [pending, group = *group, &host = parts_.host,
                            producer = request.producer_id](Partition* partition) {
    if (partition == nullptr) return pending->Answer(host.WhyMissing(group));
    partition->DescribeProducer(producer, [pending](auto state) {
      if (!state.ok()) return pending->Answer(state.status());
      pending->Answer(DescribeProducerReply{*std::move(state)});
    });
  });
}

}  // namespace varve::server
