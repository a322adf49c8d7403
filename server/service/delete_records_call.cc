// LocalService::DeleteRecords: moves log starts up, by a Trim entry of each partition.
#include <utility>

#include "common/base/error.h"
#include "server/service/gathering.h"
#include "server/service/local_service.h"

namespace varve::server {

void LocalService::DeleteRecords(RequestContext context, DeleteRecordsRequest request,
                                 Reply<DeleteRecordsReply> reply) {
  auto pending = Admit(context, Rpc::kDeleteRecords, request, std::move(reply));
  if (!pending) return;
  if (absl::Status refused = CheckItemCount(request.items.size()); !refused.ok())
    return pending->AnswerLater(refused);
  auto gathering = std::make_shared<Gathering<absl::StatusOr<Offset>>>(
      request.items.size(), [pending, items = request.items](const auto& log_starts) {
        DeleteRecordsReply out;
        for (size_t i = 0; i < items.size(); ++i) {
          DeleteRecordsResult& result = out.results.emplace_back();
          result.topic = items[i].topic;
          result.partition = items[i].partition;
          result.status = log_starts[i].status();
          if (result.status.ok()) result.log_start = *log_starts[i];
        }
        pending->Answer(std::move(out));
      });
  for (size_t i = 0; i < request.items.size(); ++i) {
    const DeleteRecordsItem& item = request.items[i];
    auto group = parts_.catalogue.FindGroup(item.topic, item.partition);
    if (absl::Status status = CheckNotInternal(item.topic); !status.ok()) group = status;
    if (const TopicRef topic = parts_.catalogue.Find(item.topic); topic && topic->mirrored)
      group = MirroredTopicError(*topic);
    if (!group.ok()) {
      parts_.host.requests().Post(
          [gathering, i, status = group.status()] { gathering->Set(i, status); });
      continue;
    }
    parts_.host.With(*group, [gathering, i, group = *group, &host = parts_.host,
                              before = item.before](Partition* found) {
      if (found == nullptr) return gathering->Set(i, host.WhyMissing(group));
      found->TrimTo(before, [gathering, i](absl::StatusOr<Offset> log_start) {
        gathering->Set(i, std::move(log_start));
      });
    });
  }
}

}  // namespace varve::server
