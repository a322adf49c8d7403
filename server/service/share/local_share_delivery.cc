#include "server/service/share/local_share_delivery.h"

#include <atomic>
#include <utility>

#include "common/base/error.h"
#include "server/service/share/share_fetch_call.h"
#include "server/service/share/share_partitions.h"

namespace varve::server {
namespace {

// The shards fill in their results, and the last one answers.
struct AcknowledgeCall {
  void Take(size_t item, absl::Status status) {
    answer.results[item] = std::move(status);
    if (left.fetch_sub(1) > 1) return;
    answer.lock_duration = lock_duration.load();
    reply(std::move(answer));
  }

  ShareAcknowledgeRequest request;
  Reply<ShareAcknowledgeReply> reply;
  ShareAcknowledgeReply answer;
  std::atomic<size_t> left{0};
  std::atomic<Nanos> lock_duration{0};
};

}  // namespace

LocalShareDelivery::LocalShareDelivery(ShareDeliveryParts parts)
    : partitions_(std::make_shared<SharePartitions>(std::move(parts))) {}

void LocalShareDelivery::BeginStop() { partitions_->BeginStop(); }
void LocalShareDelivery::Stop() { partitions_->Stop(); }

void LocalShareDelivery::Fetch(RequestContext context, ShareFetchRequest request,
                               Reply<ShareFetchReply> reply) {
  StartShareFetch(partitions_, std::move(context), std::move(request), std::move(reply));
}

void LocalShareDelivery::Acknowledge(RequestContext /*context*/, ShareAcknowledgeRequest request,
                                     Reply<ShareAcknowledgeReply> reply) {
  const size_t count = request.partitions.size();
  const auto call = std::make_shared<AcknowledgeCall>();
  call->request = std::move(request);
  call->reply = std::move(reply);
  call->answer.results.resize(count);
  call->left = count;
  if (count == 0) partitions_->any_shard().Post([call] { call->reply(ShareAcknowledgeReply{}); });
  for (size_t item = 0; item < count; ++item) {
    const SharePlace place = partitions_->Locate(call->request.partitions[item].partition);
    place.shard->Post([partitions = partitions_, call, item, place] {
      const ShareAcknowledgeRequest::Item& asked = call->request.partitions[item];
      const absl::StatusOr<SharePartition*> window = partitions->Find(call->request.group, place);
      if (!window.ok()) return call->Take(item, window.status());
      if (*window == nullptr || !(*window)->loaded()) {
        return call->Take(item, asked.acks.empty()
                                    ? absl::OkStatus()
                                    : MakeError(Reason::RECORD_NOT_LOCKED,
                                                "this leader has delivered no records"));
      }
      call->lock_duration = (*window)->lock_duration();
      (*window)->Acknowledge(
          ShareMemberOf(call->request.member), asked,
          [call, item](absl::Status status) { call->Take(item, std::move(status)); });
    });
  }
}

}  // namespace varve::server
