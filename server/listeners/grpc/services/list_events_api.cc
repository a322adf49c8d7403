// DiagnosticsService/ListEvents: its rights, its scope and its answer.
#include <algorithm>
#include <array>
#include <string>
#include <string_view>

#include "absl/strings/numbers.h"
#include "common/base/murmur2.h"
#include "common/base/text.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/api/security.h"
#include "server/cluster/event_history.h"
#include "server/cluster/internal_topics.h"
#include "server/listeners/grpc/services/diagnostics_api.h"
#include "varve/v1/diagnostics.pb.h"

namespace varve::server {
namespace list_events_api {
namespace {

namespace v1 = varve::v1;

constexpr uint32_t kMaxEvents = 10'000;
// Stock gRPC clients take replies of up to 4 MiB.
constexpr size_t kMaxEventBytes = 3 * limits::kMiB;

constexpr Rights kFilterRights = {.topic = Operation::kDescribe,
                                  .group = Operation::kDescribe,
                                  .transactional_id = Operation::kDescribe,
                                  .queue = Operation::kDescribe};
constexpr Rights kInternalFilterRights = {.cluster = Operation::kDescribe};

struct SubjectKind {
  EventSubject::Kind subject;
  Resource::Kind resource;
};
constexpr auto kSubjectKinds = std::to_array<SubjectKind>({
    {EventSubject::Kind::kTopic, Resource::Kind::kTopic},
    {EventSubject::Kind::kGroup, Resource::Kind::kGroup},
    {EventSubject::Kind::kTransactionalId, Resource::Kind::kTransactionalId},
    {EventSubject::Kind::kQueue, Resource::Kind::kQueue},
});

Resource ResourceOf(const EventSubject& subject) {
  for (const SubjectKind& kind : kSubjectKinds)
    if (kind.subject == subject.kind) return {kind.resource, subject.name, subject.virtual_host};
  return kClusterResource;
}

// Every user may describe an internal topic, to find coordinators. Its events are the cluster's.
bool IsInternal(const Resource& resource) {
  return resource.kind == Resource::Kind::kTopic && resource.name.starts_with('@');
}

absl::StatusOr<EventSubject> ReadSubject(const v1::EventSubject& in) {
  const auto kind =
      std::find_if(kSubjectKinds.begin(), kSubjectKinds.end(),
                   [&in](const SubjectKind& one) { return NameOf(one.resource) == in.kind(); });
  if (kind == kSubjectKinds.end())
    return MakeError(Reason::INVALID_REQUEST, "the subject's kind ", QuoteText(in.kind()),
                     " is not topic, group, queue or transactional_id");
  if (in.name().empty()) return MakeError(Reason::INVALID_REQUEST, "the subject has no name");
  const bool is_queue = kind->subject == EventSubject::Kind::kQueue;
  if (!is_queue && !in.virtual_host().empty())
    return MakeError(Reason::INVALID_REQUEST, "only a queue has a virtual host");
  if (kind->subject != EventSubject::Kind::kTopic && in.has_partition())
    return MakeError(Reason::INVALID_REQUEST, "only a topic has partitions");
  EventSubject out{kind->subject, in.name(), in.virtual_host()};
  if (is_queue && out.virtual_host.empty()) out.virtual_host = "/";
  if (in.has_partition()) out.partition = PartitionId(in.partition());
  return out;
}

absl::StatusOr<RequestScope> Scope(const v1::ListEventsRequest& request) {
  if (!request.has_subject()) return RequestScope();
  VARVE_ASSIGN_OR_RETURN(const EventSubject subject, ReadSubject(request.subject()));
  const Resource resource{ResourceOf(subject).kind, request.subject().name(),
                          request.subject().virtual_host()};
  return RequestScope{.resources = {resource},
                      .rights = IsInternal(resource) ? &kInternalFilterRights : &kFilterRights};
}

absl::StatusOr<EventLevel> ReadLevel(std::string_view name) {
  if (name.empty()) return EventLevel::kInfo;
  for (const EventLevel level :
       {EventLevel::kDebug, EventLevel::kInfo, EventLevel::kWarn, EventLevel::kError})
    if (EventLevelName(level) == name) return level;
  return MakeError(Reason::INVALID_REQUEST, "the level ", QuoteText(name),
                   " is not debug, info, warn or error");
}

// A cursor names its process, so that a restart is noticed whatever the clock did meanwhile.
std::string CursorPrefix(const DiagnosticsSources& sources) {
  return StrCat(sources.node, ".", sources.process_epoch, ".", sources.started.value(), ":");
}

// Returns 0 without a cursor of this process.
absl::StatusOr<uint64_t> ReadCursor(const std::string& cursor, const DiagnosticsSources& sources) {
  uint64_t sequence = 0;
  if (cursor.empty()) return sequence;
  const size_t colon = cursor.find(':');
  if (!cursor.starts_with(StrCat(sources.node, ".")) || colon == std::string::npos ||
      !absl::SimpleAtoi(cursor.substr(colon + 1), &sequence))
    return MakeError(Reason::INVALID_REQUEST, QuoteText(cursor), " is not a cursor of broker ",
                     sources.node);
  return cursor.starts_with(CursorPrefix(sources)) ? sequence : 0;
}

absl::StatusOr<EventQuery> ReadQuery(const v1::ListEventsRequest& request,
                                     const DiagnosticsSources& sources) {
  if (request.max_events() > kMaxEvents)
    return MakeError(Reason::INVALID_REQUEST, "max_events is more than ", kMaxEvents);
  EventQuery query;
  VARVE_ASSIGN_OR_RETURN(query.after, ReadCursor(request.cursor(), sources));
  VARVE_ASSIGN_OR_RETURN(query.min_level, ReadLevel(request.min_level()));
  if (request.has_subject()) {
    VARVE_ASSIGN_OR_RETURN(query.subject, ReadSubject(request.subject()));
  }
  if (request.since_ms() != 0) query.since = WallTime(request.since_ms());
  if (NodeId(request.broker()) != sources.node) query.broker = NodeId(request.broker());
  if (request.max_events() != 0) query.max_events = request.max_events();
  return query;
}

// A queue's leader and replicas are those of the internal partition that holds it.
std::optional<EventSubject> PartitionHolding(const EventSubject& queue, const Security* security) {
  if (queue.kind != EventSubject::Kind::kQueue || security == nullptr) return std::nullopt;
  const auto host = security->FindVirtualHost(queue.virtual_host);
  if (!host.ok()) return std::nullopt;
  const PartitionId partition(PartitionForKey(host->Qualify(queue.name), kQueuesPartitions));
  return EventSubject{EventSubject::Kind::kTopic, std::string(kQueuesTopic), "", partition};
}

// Clients choose some of these texts, and one that is not UTF-8 would spoil the whole reply.
std::string WireText(std::string_view text) {
  if (text.size() <= EventHistory::kMaxTextBytes) return ToValidUtf8(text);
  return ToValidUtf8(text, EventHistory::kMaxTextBytes - 3) + "...";
}

void WriteFields(const std::vector<EventField>& in,
                 google::protobuf::RepeatedPtrField<v1::EventField>* out) {
  for (const EventField& field : in) {
    v1::EventField& added = *out->Add();
    added.set_name(std::string(field.name));
    added.set_value(WireText(field.value));
  }
}

void WriteOccurrence(const EventOccurrence& in, v1::EventOccurrence* out) {
  out->set_time_ms(in.time.value());
  WriteFields(in.details, out->mutable_details());
  if (in.subject.kind == EventSubject::Kind::kNone) return;
  v1::EventSubject& subject = *out->mutable_subject();
  subject.set_kind(std::string(NameOf(ResourceOf(in.subject).kind)));
  subject.set_name(WireText(in.subject.name));
  subject.set_virtual_host(WireText(in.subject.virtual_host));
  if (in.subject.partition) subject.set_partition(in.subject.partition->value());
}

v1::ClusterEvent WireEvent(const MergedEvent& in, NodeId node) {
  v1::ClusterEvent out;
  out.set_node(node.value());
  out.set_time_ms(in.first_time.value());
  out.set_last_time_ms(in.last_time.value());
  out.set_name(std::string(in.kind->name));
  out.set_level(std::string(EventLevelName(in.kind->level)));
  out.set_message(std::string(in.kind->message));
  out.set_reason(WireText(in.reason));
  WriteFields(in.fields, out.mutable_fields());
  out.set_count(in.count);
  for (const EventOccurrence& one : in.occurrences) WriteOccurrence(one, out.add_occurrences());
  return out;
}

// Keeps the newest events that fit.
void WriteEvents(const EventPage& page, NodeId node, v1::ListEventsReply* reply) {
  auto& events = *reply->mutable_events();
  size_t bytes = 0;
  for (auto newest = page.events.rbegin(); newest != page.events.rend(); ++newest) {
    v1::ClusterEvent event = WireEvent(*newest, node);
    bytes += event.ByteSizeLong();
    if (bytes > kMaxEventBytes) break;
    events.Add(std::move(event));
  }
  std::reverse(events.begin(), events.end());
  reply->set_truncated(page.truncated || bytes > kMaxEventBytes);
}

absl::StatusOr<v1::ListEventsReply> Answer(const DiagnosticsApi& api, const RequestContext& context,
                                           const v1::ListEventsRequest& request) {
  const DiagnosticsSources& sources = api.sources();
  VARVE_ASSIGN_OR_RETURN(EventQuery query, ReadQuery(request, sources));
  if (query.subject) query.related = PartitionHolding(*query.subject, api.parts().gate.security());
  query.may_describe = [&](const EventSubject& subject) {
    const Resource resource = ResourceOf(subject);
    return api.parts().gate.Allows(context, Operation::kDescribe,
                                   IsInternal(resource) ? kClusterResource : resource);
  };
  const EventPage page = sources.events.Read(query);
  v1::ListEventsReply reply;
  reply.set_node(sources.node.value());
  reply.set_cluster_id(sources.cluster.bytes.data(), sources.cluster.bytes.size());
  reply.set_cursor(StrCat(CursorPrefix(sources), page.cursor));
  reply.set_started_ms(sources.started.value());
  reply.set_restarted(!request.cursor().empty() && query.after == 0);
  if (page.dropped_until) reply.set_dropped_until_ms(page.dropped_until->value());
  WriteEvents(page, sources.node, &reply);
  return reply;
}

}  // namespace
}  // namespace list_events_api

void DiagnosticsApi::BindListEvents() {
  BindLookUp(Rpc::kListEvents, list_events_api::Scope, list_events_api::Answer);
}

}  // namespace varve::server
