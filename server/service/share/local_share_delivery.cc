#include "server/service/share/local_share_delivery.h"

#include <atomic>
#include <utility>

#include "common/base/error.h"
#include "server/service/gathering.h"
#include "server/service/share/share_fetch_call.h"
#include "server/service/share/share_partitions.h"

namespace varve::server {

LocalShareDelivery::LocalShareDelivery(ShareDeliveryParts parts)
    : partitions_(std::make_shared<SharePartitions>(std::move(parts))) {}

void LocalShareDelivery::BeginStop() { partitions_->BeginStop(); }
void LocalShareDelivery::Stop() { partitions_->Stop(); }

void LocalShareDelivery::Fetch(RequestContext context, ShareFetchRequest request,
                               Reply<ShareFetchReply> reply) {
  StartShareFetch(partitions_, std::move(context), std::move(request), std::move(reply));
}

void LocalShareDelivery::Acknowledge(RequestContext context, ShareAcknowledgeRequest request,
                                     Reply<ShareAcknowledgeReply> reply) {
  const size_t count = request.partitions.size();
  if (count == 0)
    return partitions_->any_shard().Post(
        [reply = std::move(reply)]() mutable { reply(ShareAcknowledgeReply{}); });
  const auto call = std::make_shared<const ShareAcknowledgeRequest>(std::move(request));
  const auto lock_duration = std::make_shared<std::atomic<Nanos>>(0);
  const auto results = std::make_shared<Gathering<absl::Status>>(
      count, [lock_duration, partitions = partitions_, client = Requester(context),
              began = partitions_->clock().Now(),
              reply = std::move(reply)](std::vector<absl::Status> all) mutable {
        const Nanos duration = partitions->clock().Now() - began;
        if (SlowRequests* slow = partitions->slow_requests(); slow && slow->IsSlow(duration))
          slow->ReportCommit(client, {"share_acknowledge"}, duration);
        ShareAcknowledgeReply answer;
        answer.results = std::move(all);
        answer.lock_duration = lock_duration->load();
        reply(std::move(answer));
      });
  for (size_t item = 0; item < count; ++item) {
    const SharePlace place = partitions_->Locate(call->partitions[item].partition);
    place.shard->Post([partitions = partitions_, call, results, lock_duration, item, place] {
      const ShareAcknowledgeRequest::Item& asked = call->partitions[item];
      const absl::StatusOr<SharePartition*> window = partitions->Find(call->group, place);
      if (!window.ok()) return results->Set(item, window.status());
      if (*window == nullptr || !(*window)->loaded()) {
        return results->Set(item, asked.acks.empty()
                                      ? absl::OkStatus()
                                      : MakeError(Reason::RECORD_NOT_LOCKED,
                                                  "this leader has delivered no records"));
      }
      *lock_duration = (*window)->lock_duration();
      (*window)->Acknowledge(
          ShareMemberOf(call->member), asked,
          [results, item](absl::Status status) { results->Set(item, std::move(status)); });
    });
  }
}

}  // namespace varve::server
