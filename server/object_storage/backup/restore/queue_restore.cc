#include "server/object_storage/backup/restore/queue_restore.h"

#include <algorithm>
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

constexpr size_t kMostQueueRestoreWarnings = 100;
// The reply has at most 100 reasons why it is partial, and these leave room for the others.
constexpr size_t kMostListedBindings = 90;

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
                           RestoreQueueRequest request)
    : parts_(parts),
      context_(std::move(context)),
      request_(std::move(request)),
      name_(request_.new_name.empty() ? request_.queue : request_.new_name),
      source_(parts, request_.source) {
  const RestoreSource& from = request_.source;
  progress_.request = StrCat(request_.time.value(), "\n", from.store_url, "\n", from.generation,
                             "\n", from.branch, "\n", request_.queue);
}

QueueRestore::~QueueRestore() = default;

template <class Step>
auto QueueRestore::Then(Step step) {
  return lifetime_.GuardOn(parts_.home, [this, step](const absl::Status& status) {
    status.ok() ? step() : Finish(status);
  });
}

template <class Step>
void QueueRestore::Describe(Step step) {
  channel_->DescribeQueue(
      name_,
      lifetime_.GuardOn(parts_.home, [this, step](const absl::StatusOr<DescribeQueueReply>& queue) {
        queue.ok() ? step(*queue) : Finish(queue.status());
      }));
}

void QueueRestore::Run(Reply<RestorePointInfo> reply) {
  reply_ = std::move(reply);
  if (const absl::Status connected = Connect(); !connected.ok()) return Finish(connected);
  channel_->DescribeQueue(
      name_,
      lifetime_.GuardOn(parts_.home, [this](const absl::StatusOr<DescribeQueueReply>& queue) {
        if (ReasonOf(queue.status()) == Reason::UNKNOWN_QUEUE) return ReadPoint();
        queue.ok() ? ReadProgress(*queue) : Finish(queue.status());
      }));
}

// The id of a queue is never used again.
std::string QueueRestore::ProgressKey(const DescribeQueueReply& queue) const {
  return StrCat(QueueRestoresPrefix(parts_.catalogue.generation()), queue.info.id());
}

// A queue that never had a message may be that of a restore which has recorded nothing yet. A
// recorded point counts for it too, because a newer point has only the empty queue.
void QueueRestore::ReadProgress(const DescribeQueueReply& queue) {
  constexpr uint64_t kMostProgressBytes = 16 << 10;
  auto take = [this, unused = PublishedTo(queue) == 0](const absl::StatusOr<ObjectPart>& object) {
    if (!object.ok() && !absl::IsNotFound(object.status()))
      return unused && !request_.source.store_url.empty() ? ReadPoint() : Finish(object.status());
    const auto saved = object.ok() ? QueueRestoreProgress::Decode(std::string(object->bytes.view()))
                                   : std::nullopt;
    if (!saved || saved->request != progress_.request)
      return unused ? ReadPoint() : Finish(Exists());
    progress_ = *saved;
    recorded_ = true;
    ReadPoint();
  };
  parts_.own_store->Get(ProgressKey(queue), {0, kMostProgressBytes}, parts_.home,
                        lifetime_.Guard(take));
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
  return WithAdvice(
      MakeError(Reason::ALREADY_EXISTS, "queue ", QuoteText(name_), " exists already"),
      name_.starts_with(queues::kDelayQueuePrefix)
          ? "Create a fanout exchange NEW with a binding to the delayed-message exchange, and "
            "restore with --as amq.delayed.NEW."
          : "Restore it under another name with --as, and move its messages with 'varve queue "
            "redrive --to'.");
}

// A newer point may have the partly restored queue, so a repeated request keeps its point.
void QueueRestore::ReadPoint() {
  const WallTime time = recorded_ ? WallTime(progress_.point_ms) : request_.time;
  source_.Find(time, "", [this](absl::StatusOr<Manifest> point) {
    if (!point.ok()) return Finish(point.status());
    if (recorded_ && point->time_ms() != progress_.point_ms)
      return Finish(WithAdvice(
          MakeError(Reason::INVALID_REQUEST, "the restore of this queue began with point ",
                    FormatPointTime(WallTime(progress_.point_ms)), ", which is gone"),
          "Restore another point with --as NEW."));
    const absl::Status admitted = source_.Admit(*point, std::bind_front(&QueueRestore::Warn, this));
    if (!admitted.ok()) return Finish(admitted);
    progress_.point_ms = point->time_ms();
    point_ = *std::move(point);
    image_ =
        std::make_unique<QueueImage>(source_.store(), parts_.home, point_, parts_.clock.Wall());
    image_->Open(request_.virtual_host, request_.queue, Then([this] { Declare(); }));
  });
}

// A new queue would copy its topic from the start, beside the restored messages.
void QueueRestore::Declare() {
  DeclareQueueRequest declare;
  declare.restores = true;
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
  channel_->DeclareQueue(
      std::move(declare),
      lifetime_.GuardOn(parts_.home, [this](const absl::StatusOr<DeclareQueueReply>& queue) {
        if (!queue.ok()) return Finish(queue.status());
        Describe([this, created = queue->created](const DescribeQueueReply& found) {
          created || recorded_ || PublishedTo(found) == 0 ? Begin(found) : Finish(Exists());
        });
      }));
}

// Messages of unknown outcome are sent again, because no counter tells them from those of clients.
void QueueRestore::Begin(const DescribeQueueReply& queue) {
  stored_name_ = queue.info.definition().name();
  if (parts_.catalogue.feature_level() >= kFeatureLevel9) progress_key_ = ProgressKey(queue);
  const uint64_t published = PublishedTo(queue);
  if (published == 0) {
    progress_.stored = 0;
  } else if (published != progress_.published && progress_.sent > 0) {
    Warn(StrCat("up to ", progress_.sent, " messages may have been restored twice"));
  }
  progress_.sent = 0;
  progress_.published = published;
  SaveProgress(Then([this] { Fill(); }));
}

// A store that is full from the start does not prevent the restore.
void QueueRestore::SaveProgress(ObjectStore::Done done) {
  if (progress_key_.empty()) return done(absl::OkStatus());
  parts_.own_store->Put(
      progress_key_, BytesSource(SharedBytes::Copy(progress_.Encode())), parts_.home,
      lifetime_.Guard([this, done = std::move(done)](const absl::Status& status) mutable {
        recorded_ = recorded_ || status.ok();
        if (!recorded_) progress_key_.clear();
        done(recorded_ ? status : absl::OkStatus());
      }));
}

void QueueRestore::Fill() {
  image_->Next([this](absl::StatusOr<std::vector<stored::QueuePublish>> messages) {
    if (!messages.ok()) return Finish(messages.status());
    if (messages->empty()) return SaveProgress(Then([this] { Bind(0); }));
    const uint64_t skipped =
        std::min<uint64_t>(progress_.stored - info_.messages, messages->size());
    info_.messages += messages->size();
    for (const stored::QueuePublish& message : *messages) info_.bytes += message.body_bytes();
    messages->erase(messages->begin(), messages->begin() + static_cast<ptrdiff_t>(skipped));
    messages->empty() ? Then([this] { Fill(); })(absl::OkStatus()) : Append(*std::move(messages));
  });
}

void QueueRestore::Append(std::vector<stored::QueuePublish> messages) {
  progress_.sent = messages.size();
  SaveProgress([this, messages = std::move(messages)](const absl::Status& saved) mutable {
    if (!saved.ok()) return Finish(saved);
    outcomes_.assign(messages.size(), absl::OkStatus());
    awaited_ = messages.size();
    for (size_t i = 0; i < messages.size(); ++i) {
      std::vector<stored::QueuePublish> one;
      one.push_back(std::move(messages[i]));
      parts_.refill_queue(stored_name_, std::move(one),
                          lifetime_.GuardOn(parts_.home, [this, i](const absl::Status& status) {
                            outcomes_[i] = status;
                            if (--awaited_ == 0) OnAppended();
                          }));
    }
  });
}

// Only the messages before the first failure count as stored.
void QueueRestore::OnAppended() {
  const auto failed = std::ranges::find_if_not(outcomes_, &absl::Status::ok);
  const auto taken = static_cast<uint64_t>(failed - outcomes_.begin());
  progress_.stored += taken;
  progress_.published += taken;
  progress_.sent =
      static_cast<uint64_t>(std::count_if(failed, outcomes_.end(), [](const absl::Status& outcome) {
        return ReasonOf(outcome) != Reason::QUEUE_FULL;
      }));
  if (failed == outcomes_.end()) return Fill();
  SaveProgress([this, why = *failed](const absl::Status& /*saved*/) { Finish(why); });
}

// If the object remains, a repeated request adds no message.
void QueueRestore::End() {
  Describe([this](const DescribeQueueReply& queue) {
    if (PublishedTo(queue) > progress_.published)
      Warn(StrCat(PublishedTo(queue) - progress_.published,
                  " other messages have arrived during the restore"));
    const stored::QueueCounters& counters = queue.info.statistics().counters();
    if (const uint64_t gone = counters.dropped() + counters.dead_lettered(); gone > 0)
      info_.stale_partitions.push_back(ToValidUtf8(StrCat(
          "queue ", QuoteText(name_), ": it has already dropped or dead-lettered ", gone,
          " messages; if a length limit or a TTL is the cause, lift it and restore with --as NEW "
          "--point ",
          FormatPointTime(WallTime(progress_.point_ms)))));
    if (name_ == request_.queue && image_->bindings().size() > info_.bindings + kMostListedBindings)
      Warn(StrCat(image_->bindings().size() - info_.bindings,
                  " bindings were not restored, of which only the first are listed"));
    if (const uint64_t purged = PurgedFrom(queue); purged > 0)
      info_.stale_partitions.push_back(ToValidUtf8(
          StrCat("queue ", QuoteText(name_), ": ", purged,
                 " messages were purged after the restore began; to get all of them, restore with "
                 "--as NEW --point ",
                 FormatPointTime(WallTime(progress_.point_ms)))));
    if (info_.messages == 0)
      Warn("the queue is empty in this point; --point chooses an earlier one");
    if (!recorded_) return Finish({});
    parts_.own_store->Delete(
        progress_key_, parts_.home,
        lifetime_.Guard([this](const absl::Status& /*deleted*/) { Finish({}); }));
  });
}

// The bindings come last, so that new messages follow the restored ones.
void QueueRestore::Bind(size_t binding) {
  if (name_ != request_.queue || binding == image_->bindings().size()) return End();
  const stored::RouteBinding& route = image_->bindings()[binding];
  const std::string exchange(queues::PlainName(route.source()));
  channel_->Bind(
      {exchange, name_, /*to_exchange=*/false, route.routing_key(), route.arguments()},
      lifetime_.GuardOn(parts_.home, [this, binding, exchange](const absl::Status& status) {
        if (status.ok()) {
          ++info_.bindings;
        } else if (info_.stale_partitions.size() < kMostListedBindings) {
          const stored::RouteBinding& failed = image_->bindings()[binding];
          info_.stale_partitions.push_back(ToValidUtf8(StrCat(
              "queue ", QuoteText(name_), ": its binding to exchange ", QuoteText(exchange),
              " with the key ", QuoteText(failed.routing_key()),
              failed.arguments().ByteSizeLong() > 0 ? " and arguments" : "", " was not restored (",
              MessageOf(status), "); remove the cause and run 'varve exchange bind'")));
        }
        Bind(binding + 1);
      }));
}

void QueueRestore::Warn(std::string warning) {
  if (info_.warnings.size() < kMostQueueRestoreWarnings)
    info_.warnings.push_back(ToValidUtf8(warning));
}

// The operator must learn that a part of the queue exists, so no client may repeat the request.
void QueueRestore::Finish(const absl::Status& status) {
  if (!status.ok() && stored_name_.empty()) return reply_(PointSource::Explain(status));
  if (!status.ok())
    return reply_(WithAdvice(
        MakeError(Reason::QUEUE_PRECONDITION_FAILED, "the restore has stopped after ",
                  progress_.stored, " messages: ", MessageOf(status)),
        recorded_
            ? "Remove the cause and repeat the command, which adds the other messages."
            : StrCat("Remove the cause, delete the new queue, and restore it again with --point ",
                     FormatPointTime(WallTime(progress_.point_ms)), ".")));
  info_.time = WallTime(point_.time_ms());
  for (const stored::StalePartition& stale : point_.stale())
    if (GroupId(stale.group_id()) == image_->group())
      info_.stale_partitions.push_back(StrCat(stale.name(), ": ", stale.cause()));
  info_.complete = info_.stale_partitions.empty();
  reply_(std::move(info_));
}

}  // namespace varve::server
