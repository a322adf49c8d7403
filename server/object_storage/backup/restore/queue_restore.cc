#include "server/object_storage/backup/restore/queue_restore.h"

#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "server/api/queue_service.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/object_storage/backup/restore/queue_image.h"
#include "server/queues/core/message.h"

namespace varve::server {
namespace {

constexpr size_t kMostQueueRestoreWarnings = 100;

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

}  // namespace

QueueRestore::QueueRestore(const BackupParts& parts, RequestContext context,
                           RestoreQueueRequest request)
    : parts_(parts),
      context_(std::move(context)),
      request_(std::move(request)),
      name_(request_.new_name.empty() ? request_.queue : request_.new_name),
      source_(parts, request_.source) {}

QueueRestore::~QueueRestore() = default;

template <class Step>
auto QueueRestore::Then(Step step) {
  return lifetime_.GuardOn(parts_.home, [this, step](const absl::Status& status) {
    status.ok() ? step() : Finish(status);
  });
}

void QueueRestore::Run(Reply<RestorePointInfo> reply) {
  reply_ = std::move(reply);
  if (const absl::Status connected = Connect(); !connected.ok()) return Finish(connected);
  channel_->DescribeQueue(
      name_,
      lifetime_.GuardOn(parts_.home, [this](const absl::StatusOr<DescribeQueueReply>& queue) {
        if (ReasonOf(queue.status()) == Reason::UNKNOWN_QUEUE) return ReadPoint();
        Finish(queue.ok() ? Exists() : queue.status());
      }));
}

absl::Status QueueRestore::Connect() {
  if (request_.queue.empty())
    return MakeError(Reason::INVALID_REQUEST, "the request names no queue");
  VARVE_RETURN_IF_ERROR(source_.Open());
  const auto events = std::make_shared<IgnoredQueueEvents>();
  VARVE_ASSIGN_OR_RETURN(connection_, parts_.queues->Connect(context_, events));
  channel_ = connection_->OpenChannel({}, events);
  return absl::OkStatus();
}

absl::Status QueueRestore::Exists() const {
  absl::Status why =
      MakeError(Reason::ALREADY_EXISTS, "queue ", QuoteText(name_), " exists already");
  SetErrorDetail("advice",
                 "Restore it under another name with --as, and move its messages with 'varve queue "
                 "redrive --to'.",
                 &why);
  return why;
}

void QueueRestore::ReadPoint() {
  source_.Find(request_.time, "", [this](absl::StatusOr<Manifest> point) {
    if (!point.ok()) return Finish(point.status());
    point_ = *std::move(point);
    image_ =
        std::make_unique<QueueImage>(source_.store(), parts_.home, point_, parts_.clock.Wall());
    image_->Open(request_.virtual_host, request_.queue, Then([this] { Declare(); }));
  });
}

// A new queue would copy its topic from the start, beside the restored messages.
void QueueRestore::Declare() {
  DeclareQueueRequest declare;
  declare.definition.set_name(name_);
  declare.definition.set_durable(image_->definition().durable());
  declare.definition.set_auto_delete(image_->definition().auto_delete());
  stored::FieldTable& arguments = *declare.definition.mutable_arguments();
  arguments = image_->definition().arguments();
  if (queues::FindField(arguments, "x-varve-topic") != nullptr) {
    if (name_ == request_.queue)
      return Finish(
          MakeError(Reason::INVALID_REQUEST, "queue ", QuoteText(name_),
                    " works off a topic, so only its messages can be restored: add --as NEW"));
    for (const char* argument : {"x-varve-topic", "x-varve-topic-start", "x-varve-content-type"})
      queues::EraseField(&arguments, argument);
    Warn("the restored queue does not work off the topic of the original");
  }
  const auto fill = [this](const absl::StatusOr<DescribeQueueReply>& queue) {
    if (!queue.ok()) return Finish(queue.status());
    stored_name_ = queue->info.definition().name();
    Fill();
  };
  channel_->DeclareQueue(
      std::move(declare),
      lifetime_.GuardOn(parts_.home, [this, fill](const absl::StatusOr<DeclareQueueReply>& queue) {
        if (!queue.ok() || !queue->created) return Finish(queue.ok() ? Exists() : queue.status());
        channel_->DescribeQueue(name_, lifetime_.GuardOn(parts_.home, fill));
      }));
}

void QueueRestore::Fill() {
  image_->Next([this](absl::StatusOr<std::vector<stored::QueuePublish>> messages) {
    if (!messages.ok()) return Finish(messages.status());
    if (messages->empty()) return Bind(0);
    const size_t count = messages->size();
    for (const stored::QueuePublish& message : *messages) info_.bytes += message.body_bytes();
    parts_.refill_queue(stored_name_, *std::move(messages), Then([this, count] {
                          info_.messages += count;
                          Fill();
                        }));
  });
}

// The bindings come last, so that new messages follow the restored ones.
void QueueRestore::Bind(size_t binding) {
  if (name_ != request_.queue || binding == image_->bindings().size()) return Finish({});
  const stored::RouteBinding& route = image_->bindings()[binding];
  const std::string exchange(queues::PlainName(route.source()));
  channel_->Bind(
      {exchange, name_, /*to_exchange=*/false, route.routing_key(), route.arguments()},
      lifetime_.GuardOn(parts_.home, [this, binding, exchange](const absl::Status& status) {
        if (status.ok()) {
          ++info_.bindings;
        } else {
          Warn(StrCat("the binding to exchange ", QuoteText(exchange),
                      " was not restored: ", MessageOf(status)));
        }
        Bind(binding + 1);
      }));
}

void QueueRestore::Warn(std::string warning) {
  if (info_.warnings.size() < kMostQueueRestoreWarnings)
    info_.warnings.push_back(ToValidUtf8(warning));
}

// Nobody must repeat a request that has left a part of the queue.
void QueueRestore::Finish(const absl::Status& status) {
  if (!status.ok() && stored_name_.empty()) return reply_(PointSource::Explain(status));
  if (!status.ok()) {
    absl::Status why =
        MakeError(Reason::QUEUE_PRECONDITION_FAILED, "the restore has stopped after ",
                  info_.messages, " messages: ", MessageOf(status));
    SetErrorDetail("advice", "Remove the cause, delete the new queue, and restore it again.", &why);
    return reply_(why);
  }
  info_.time = WallTime(point_.time_ms());
  for (const stored::StalePartition& stale : point_.stale())
    if (GroupId(stale.group_id()) == image_->group())
      info_.stale_partitions.push_back(StrCat(stale.name(), ": ", stale.cause()));
  info_.complete = info_.stale_partitions.empty();
  reply_(std::move(info_));
}

}  // namespace varve::server
