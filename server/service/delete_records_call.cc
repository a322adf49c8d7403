// LocalService::DeleteRecords: moves log starts up, by a Trim entry of each partition.
#include <utility>

#include "common/base/error.h"
#include "server/cluster/replaced_topic.h"
#include "server/service/gathering.h"
#include "server/service/local_service.h"

namespace varve::server {
namespace {

constexpr EventKind kTopicTrimmed{"topic_trimmed", EventLevel::kInfo, "a trim deleted records",
                                  EventAudience::kOperators};

absl::StatusOr<GroupId> FindGroupToTrim(const Catalogue& catalogue, const DeleteRecordsItem& item) {
  VARVE_RETURN_IF_ERROR(CheckNotInternal(item.topic));
  const TopicRef topic = catalogue.Find(item.topic);
  if (!topic) return UnknownTopic(item.topic);
  if (item.topic_id && *item.topic_id != topic->id) return ReplacedTopicError(item.topic);
  if (topic->mirrored) return MirroredTopicError(*topic);
  VARVE_RETURN_IF_ERROR(CheckPartition(*topic, item.partition));
  return topic->partitions[item.partition.value()].group;
}

void TrimAndAnnounce(Partition& partition, std::optional<Offset> before, Author author,
                     Partition::TrimDone done) {
  partition.TrimTo(before, [&events = partition.events(), group = partition.group(),
                            former = partition.bounds().log_start, author = std::move(author),
                            done = std::move(done)](absl::StatusOr<Offset> start) mutable {
    if (start.ok() && *start > former)
      events.Emit(EventBy(author, kTopicTrimmed, "a client asked for it")
                      .Partition(group)
                      .Detail("first_offset", former)
                      .Detail("last_offset", *start - 1));
    done(std::move(start));
  });
}

}  // namespace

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
    const absl::StatusOr<GroupId> group = FindGroupToTrim(parts_.catalogue, item);
    if (!group.ok()) {
      parts_.host.requests().Post(
          [gathering, i, status = group.status()] { gathering->Set(i, status); });
      continue;
    }
    parts_.host.With(*group, [gathering, i, group = *group, &host = parts_.host,
                              before = item.before, author = AuthorOf(context)](Partition* found) {
      if (found == nullptr) return gathering->Set(i, host.WhyMissing(group));
      TrimAndAnnounce(*found, before, author, [gathering, i](absl::StatusOr<Offset> log_start) {
        gathering->Set(i, std::move(log_start));
      });
    });
  }
}

}  // namespace varve::server
