// DeleteRecords: moves log starts up, by a Trim entry of each partition.
#include <utility>

#include "common/base/error.h"
#include "server/api/message_fields.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/replaced_topic.h"
#include "server/service/admin_handlers.h"
#include "server/service/gathering.h"
#include "varve/v1/log.pb.h"

namespace varve::server {
namespace {

constexpr EventKind kTopicTrimmed{"topic_trimmed", EventLevel::kInfo, "a trim deleted records",
                                  EventAudience::kOperators};

absl::StatusOr<AdminRequest> DescribeTrims(const v1::DeleteRecordsRequest& request) {
  RequestScope scope;
  for (const v1::DeleteRecordsItem& item : request.items()) {
    std::optional<TopicId> id;
    VARVE_RETURN_IF_ERROR(ReadTopicId(item.topic_id(), &id));
    if (!item.has_offset() && !item.high_watermark())
      return MakeError(Reason::INVALID_REQUEST,
                       "the item names neither an offset nor the high watermark");
    scope.AddItems(item.topic());
  }
  return AdminRequest(request, std::move(scope));
}

absl::StatusOr<GroupId> FindGroupToTrim(const Catalogue& catalogue,
                                        const v1::DeleteRecordsItem& item) {
  VARVE_RETURN_IF_ERROR(CheckNotInternal(item.topic()));
  const TopicRef topic = catalogue.Find(item.topic());
  if (!topic) return UnknownTopic(item.topic());
  if (!item.topic_id().empty() && item.topic_id() != topic->id.view())
    return ReplacedTopicError(item.topic());
  if (topic->mirrored) return MirroredTopicError(*topic);
  VARVE_RETURN_IF_ERROR(CheckPartition(*topic, PartitionId(item.partition())));
  return topic->partitions[item.partition()].group;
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

void DeleteRecords(const LocalServiceParts& parts, const RequestContext& context,
                   const v1::DeleteRecordsRequest& request,
                   const PendingRef<v1::DeleteRecordsReply>& pending) {
  const size_t count = request.items().size();
  if (absl::Status refused = CheckItemCount(count); !refused.ok())
    return pending->AnswerLater(refused);
  auto gathering = std::make_shared<Gathering<absl::StatusOr<Offset>>>(
      count, [pending, items = request.items()](const auto& log_starts) {
        v1::DeleteRecordsReply out;
        for (const v1::DeleteRecordsItem& item : items) {
          const absl::StatusOr<Offset>& log_start = log_starts[out.results().size()];
          v1::DeleteRecordsResult* result = out.add_results();
          result->set_topic(item.topic());
          result->set_partition(item.partition());
          if (log_start.ok()) result->set_log_start(log_start->value());
          SetItemError(log_start.status(), result);
        }
        pending->Answer(std::move(out));
      });
  for (size_t i = 0; i < count; ++i) {
    const v1::DeleteRecordsItem& item = request.items(static_cast<int>(i));
    const absl::StatusOr<GroupId> group = FindGroupToTrim(parts.catalogue, item);
    if (!group.ok()) {
      parts.host.requests().Post(
          [gathering, i, status = group.status()] { gathering->Set(i, status); });
      continue;
    }
    const auto before = item.has_offset() ? std::optional(Offset(item.offset())) : std::nullopt;
    parts.host.With(*group, [gathering, i, group = *group, &host = parts.host, before,
                             author = AuthorOf(context)](Partition* found) {
      if (found == nullptr) return gathering->Set(i, host.WhyMissing(group));
      TrimAndAnnounce(*found, before, author, [gathering, i](absl::StatusOr<Offset> log_start) {
        gathering->Set(i, std::move(log_start));
      });
    });
  }
}

}  // namespace

void AddDeleteRecordsCall(AdminHandlers& handlers) {
  handlers.Add(Rpc::kDeleteRecords, DeleteRecords, DescribeTrims);
}

}  // namespace varve::server
