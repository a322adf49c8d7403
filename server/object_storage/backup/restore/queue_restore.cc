#include "server/object_storage/backup/restore/queue_restore.h"

#include <algorithm>
#include <deque>
#include <functional>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/api/queue_service.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/cluster/catalogue.h"
#include "server/object_storage/backup/restore/queue_image.h"
#include "server/queues/core/message.h"

namespace varve::server {
namespace {

constexpr int kMostQueueRestoreWarnings = 100;
// The reply has at most 100 reasons why it is partial, and these leave room for the others.
constexpr int kMostListedBindings = 90;

// Every failure also reaches the reply of a call.
class IgnoredQueueEvents final : public QueueConnectionEvents, public QueueChannelEvents {
 public:
  void OnResume() override {}
  void OnBlocked(const std::string& /*reason*/) override {}
  void OnUnblocked() override {}
  void OnLost(const absl::Status& /*why*/) override {}
  void OnDeliveries(std::vector<ChannelDelivery> /*deliveries*/) override {}
  void OnPublished(std::vector<PublishOutcome> /*outcomes*/) override {}
  void OnConsumerCancelled(const std::string& /*tag*/, const absl::Status& /*why*/) override {}
  void OnChannelError(const absl::Status& /*why*/) override {}
};

uint64_t PublishedTo(const DescribeQueueReply& queue) {
  return queue.info.statistics().counters().published();
}

// A purge is the only way for a message to leave that no counter records.
uint64_t PurgedFrom(const DescribeQueueReply& queue) {
  const auto& now = queue.info.statistics();
  const uint64_t known = now.ready() + now.unacknowledged() + now.delayed() +
                         now.counters().acknowledged() + now.counters().dropped() +
                         now.counters().dead_lettered();
  return PublishedTo(queue) - std::min(PublishedTo(queue), known);
}

}  // namespace

QueueRestore::QueueRestore(const BackupParts& parts, RequestContext context,
                           v1::RestoreQueueRequest request)
    : parts_(parts),
      context_(std::move(context)),
      request_(std::move(request)),
      name_(request_.new_name().empty() ? request_.queue() : request_.new_name()),
      source_(parts, {request_.source().store_url(), request_.source().generation(),
                      request_.source().branch()}) {
  const v1::RestoreSource& from = request_.source();
  progress_.request = StrCat(request_.time_ms(), "\n", from.store_url(), "\n", from.generation(),
                             "\n", from.branch(), "\n", request_.queue());
}

QueueRestore::~QueueRestore() = default;

// The operator must learn that a part of the queue exists, so no client may repeat the request.
AsyncOr<v1::RestoreQueueReply> QueueRestore::Run() {
  const absl::Status status = co_await Restore();
  if (!status.ok() && stored_name_.empty()) co_return PointSource::Explain(status);
  if (!status.ok()) {
    const std::string advice =
        recorded_
            ? "Remove the cause and repeat the command, which adds the other messages."
            : StrCat("Remove the cause, delete the new queue, and restore it again with --point ",
                     FormatPointTime(WallTime(progress_.point_ms)), ".");
    co_return WithAdvice(
        MakeError(Reason::QUEUE_PRECONDITION_FAILED, "the restore has stopped after ",
                  progress_.stored, " messages: ", MessageOf(status)),
        advice);
  }
  restored_point().set_time_ms(point_.time_ms());
  for (const stored::StalePartition& stale : point_.stale())
    if (GroupId(stale.group_id()) == image_->group())
      restored_point().add_stale_partitions(StrCat(stale.name(), ": ", stale.cause()));
  restored_point().set_complete(restored_point().stale_partitions().empty());
  co_return std::move(info_);
}

AsyncStatus QueueRestore::Restore() {
  VARVE_CO_RETURN_IF_ERROR(Connect());
  VARVE_CO_RETURN_IF_ERROR(co_await ReadProgress());
  VARVE_CO_RETURN_IF_ERROR(co_await ReadPoint());
  VARVE_CO_RETURN_IF_ERROR(co_await Declare());
  VARVE_CO_RETURN_IF_ERROR(co_await SaveProgress());
  VARVE_CO_RETURN_IF_ERROR(co_await Fill());
  VARVE_CO_RETURN_IF_ERROR(co_await SaveProgress());
  // The bindings come last, so that new messages follow the restored ones.
  if (name_ == request_.queue())
    for (const stored::RouteBinding& route : image_->bindings()) co_await Bind(route);
  VARVE_CO_ASSIGN_OR_RETURN(const DescribeQueueReply queue, co_await Describe());
  NoteOutcome(queue);
  // If the object remains, a repeated request adds no message.
  if (recorded_) (co_await own_store_.Delete(progress_key_)).IgnoreError();
  co_return absl::OkStatus();
}

AsyncOr<DescribeQueueReply> QueueRestore::Describe() {
  const Future<absl::StatusOr<DescribeQueueReply>> queue(parts_.home);
  channel_->DescribeQueue(name_, queue.Setter());
  co_return co_await queue;
}

// The id of a queue is never used again.
std::string QueueRestore::ProgressKey(const DescribeQueueReply& queue) const {
  return StrCat(QueueRestoresPrefix(parts_.catalogue.generation()), queue.info.id());
}

// A queue that never had a message may be that of a restore which has recorded nothing yet. A
// recorded point counts for it too, because a newer point has only the empty queue.
AsyncStatus QueueRestore::ReadProgress() {
  constexpr uint64_t kMostProgressBytes = 16 << 10;
  const absl::StatusOr<DescribeQueueReply> queue = co_await Describe();
  if (ReasonOf(queue.status()) == Reason::UNKNOWN_QUEUE) co_return absl::OkStatus();
  VARVE_CO_RETURN_IF_ERROR(queue.status());
  const bool unused = PublishedTo(*queue) == 0;
  const auto object = co_await own_store_.Get(ProgressKey(*queue), 0, kMostProgressBytes);
  if (!object.ok() && !absl::IsNotFound(object.status()))
    co_return unused && !request_.source().store_url().empty() ? absl::OkStatus() : object.status();
  const auto saved =
      object.ok() ? QueueRestoreProgress::Decode(std::string(object->bytes.view())) : std::nullopt;
  if (!saved || saved->request != progress_.request) co_return unused ? absl::OkStatus() : Exists();
  progress_ = *saved;
  recorded_ = true;
  co_return absl::OkStatus();
}

absl::Status QueueRestore::Connect() {
  if (request_.queue().empty())
    return MakeError(Reason::INVALID_REQUEST, "the request names no queue");
  VARVE_RETURN_IF_ERROR(source_.Open());
  const auto events = std::make_shared<IgnoredQueueEvents>();
  VARVE_ASSIGN_OR_RETURN(connection_, parts_.queues->Connect(context_, events));
  channel_ = connection_->OpenChannel({}, events);
  return absl::OkStatus();
}

absl::Status QueueRestore::Exists() const {
  return WithAdvice(
      MakeError(Reason::ALREADY_EXISTS, "queue ", QuoteText(name_), " exists already"),
      name_.starts_with(queues::kDelayQueuePrefix)
          ? "Create a fanout exchange NEW with a binding to the delayed-message exchange, and "
            "restore with --as amq.delayed.NEW."
          : "Restore it under another name with --as, and move its messages with 'varve queue "
            "redrive --to'.");
}

// A newer point may have the partly restored queue, so a repeated request keeps its point.
AsyncStatus QueueRestore::ReadPoint() {
  const WallTime time(recorded_ ? progress_.point_ms : request_.time_ms());
  VARVE_CO_ASSIGN_OR_RETURN(point_, co_await source_.Find(time, ""));
  if (recorded_ && point_.time_ms() != progress_.point_ms)
    co_return WithAdvice(
        MakeError(Reason::INVALID_REQUEST, "the restore of this queue began with point ",
                  FormatPointTime(WallTime(progress_.point_ms)), ", which is gone"),
        "Restore another point with --as NEW.");
  source_.WarnIfForeign(point_, std::bind_front(&QueueRestore::Warn, this));
  progress_.point_ms = point_.time_ms();
  image_ = std::make_unique<QueueImage>(AsyncStore(source_.store(), parts_.home), point_,
                                        parts_.clock.Wall());
  co_return co_await image_->Open(request_.virtual_host(), request_.queue());
}

// A new queue would copy its topic from the start, beside the restored messages.
AsyncStatus QueueRestore::Declare() {
  DeclareQueueRequest declare;
  declare.restores = true;
  declare.definition.set_name(name_);
  declare.definition.set_durable(image_->definition().durable());
  declare.definition.set_auto_delete(image_->definition().auto_delete());
  declare.definition.set_safe_defaults(image_->definition().safe_defaults());
  stored::FieldTable& arguments = *declare.definition.mutable_arguments();
  arguments = image_->definition().arguments();
  if (queues::FindField(arguments, "x-varve-topic") != nullptr) {
    if (name_ == request_.queue())
      co_return MakeError(Reason::INVALID_REQUEST, "queue ", QuoteText(name_),
                          " works off a topic, so only its messages can be restored: add --as NEW");
    for (const char* argument : {"x-varve-topic", "x-varve-topic-start", "x-varve-content-type"})
      queues::EraseField(&arguments, argument);
    Warn("the restored queue does not work off the topic of the original");
  }
  const Future<absl::StatusOr<DeclareQueueReply>> answer(parts_.home);
  channel_->DeclareQueue(std::move(declare), answer.Setter());
  VARVE_CO_ASSIGN_OR_RETURN(const DeclareQueueReply declared, co_await answer);
  VARVE_CO_ASSIGN_OR_RETURN(const DescribeQueueReply queue, co_await Describe());
  if (!declared.created && !recorded_ && PublishedTo(queue) > 0) co_return Exists();
  Begin(queue);
  co_return absl::OkStatus();
}

// Messages of unknown outcome are sent again, because no counter tells them from those of clients.
void QueueRestore::Begin(const DescribeQueueReply& queue) {
  stored_name_ = queue.info.definition().name();
  progress_key_ = ProgressKey(queue);
  const uint64_t published = PublishedTo(queue);
  if (published == 0) {
    progress_.stored = 0;
  } else if (published != progress_.published && progress_.sent > 0) {
    Warn(StrCat("up to ", progress_.sent, " messages may have been restored twice"));
  }
  progress_.sent = 0;
  progress_.published = published;
}

// A store that is full from the start does not prevent the restore.
AsyncStatus QueueRestore::SaveProgress() {
  if (progress_key_.empty()) co_return absl::OkStatus();
  const absl::Status status =
      co_await own_store_.Put(progress_key_, SharedBytes::Copy(progress_.Encode()));
  recorded_ = recorded_ || status.ok();
  if (!recorded_) progress_key_.clear();
  co_return recorded_ ? status : absl::OkStatus();
}

AsyncStatus QueueRestore::Fill() {
  for (;;) {
    VARVE_CO_ASSIGN_OR_RETURN(auto messages, co_await image_->Next());
    if (messages.empty()) co_return absl::OkStatus();
    const uint64_t skipped =
        std::min<uint64_t>(progress_.stored - info_.messages(), messages.size());
    info_.set_messages(info_.messages() + messages.size());
    for (const stored::QueuePublish& message : messages)
      restored_point().set_bytes(restored_point().bytes() + message.body_bytes());
    messages.erase(messages.begin(), messages.begin() + static_cast<ptrdiff_t>(skipped));
    if (messages.empty()) {
      co_await Yield(parts_.home);
    } else {
      VARVE_CO_RETURN_IF_ERROR(co_await Append(std::move(messages)));
    }
  }
}

// Only the messages before the first failure count as stored.
AsyncStatus QueueRestore::Append(std::vector<stored::QueuePublish> messages) {
  progress_.sent = messages.size();
  VARVE_CO_RETURN_IF_ERROR(co_await SaveProgress());
  std::deque<Future<absl::Status>> outcomes;
  for (stored::QueuePublish& message : messages) {
    std::vector<stored::QueuePublish> one;
    one.push_back(std::move(message));
    parts_.refill_queue(stored_name_, std::move(one), outcomes.emplace_back(parts_.home).Setter());
  }
  absl::Status failure;
  progress_.sent = 0;
  for (const Future<absl::Status>& outcome : outcomes) {
    const absl::Status status = co_await outcome;
    failure.Update(status);
    if (failure.ok()) {
      ++progress_.stored;
      ++progress_.published;
    } else if (ReasonOf(status) != Reason::QUEUE_FULL) {
      ++progress_.sent;
    }
  }
  if (!failure.ok()) (co_await SaveProgress()).IgnoreError();
  co_return failure;
}

void QueueRestore::NoteOutcome(const DescribeQueueReply& queue) {
  if (PublishedTo(queue) > progress_.published)
    Warn(StrCat(PublishedTo(queue) - progress_.published,
                " other messages have arrived during the restore"));
  const stored::QueueCounters& counters = queue.info.statistics().counters();
  if (const uint64_t gone = counters.dropped() + counters.dead_lettered(); gone > 0)
    restored_point().add_stale_partitions(ToValidUtf8(StrCat(
        "queue ", QuoteText(name_), ": it has already dropped or dead-lettered ", gone,
        " messages; if a length limit or a TTL is the cause, lift it and restore with --as NEW "
        "--point ",
        FormatPointTime(WallTime(progress_.point_ms)))));
  if (name_ == request_.queue() &&
      image_->bindings().size() > info_.bindings() + kMostListedBindings)
    Warn(StrCat(image_->bindings().size() - info_.bindings(),
                " bindings were not restored, of which only the first are listed"));
  if (const uint64_t purged = PurgedFrom(queue); purged > 0)
    restored_point().add_stale_partitions(ToValidUtf8(
        StrCat("queue ", QuoteText(name_), ": ", purged,
               " messages were purged after the restore began; to get all of them, restore with "
               "--as NEW --point ",
               FormatPointTime(WallTime(progress_.point_ms)))));
  if (info_.messages() == 0)
    Warn("the queue is empty in this point; --point chooses an earlier one");
}

Async<void> QueueRestore::Bind(const stored::RouteBinding& route) {
  const std::string exchange(queues::PlainName(route.source()));
  const Future<absl::Status> bound(parts_.home);
  channel_->Bind({exchange, name_, /*to_exchange=*/false, route.routing_key(), route.arguments()},
                 bound.Setter());
  const absl::Status status = co_await bound;
  if (status.ok()) {
    info_.set_bindings(info_.bindings() + 1);
  } else if (restored_point().stale_partitions().size() < kMostListedBindings) {
    restored_point().add_stale_partitions(ToValidUtf8(
        StrCat("queue ", QuoteText(name_), ": its binding to exchange ", QuoteText(exchange),
               " with the key ", QuoteText(route.routing_key()),
               route.arguments().ByteSizeLong() > 0 ? " and arguments" : "", " was not restored (",
               MessageOf(status), "); remove the cause and run 'varve exchange bind'")));
  }
}

void QueueRestore::Warn(std::string warning) {
  if (info_.warnings().size() < kMostQueueRestoreWarnings) info_.add_warnings(ToValidUtf8(warning));
}

}  // namespace varve::server
