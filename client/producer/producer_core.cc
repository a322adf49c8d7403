#include "client/producer/producer_core.h"

#include <algorithm>
#include <utility>

#include "client/core/blocking.h"
#include "client/core/metadata.h"
#include "client/core/records_access.h"
#include "client/core/status_mapping.h"
#include "client/producer/producer_durations.h"
#include "client/producer/waiting_sender.h"

namespace varve::client {
namespace {

// What a record costs in memory besides its encoded bytes.
constexpr size_t kRecordOverhead = sizeof(DeliveryCallback);
// How long Send waits for fresh metadata before it decides on what is known.
constexpr Nanos kMetadataWait = 2 * kSecond;

// Incompressible records grow a little under a codec; the batch must still fit.
size_t UncompressedLimit(size_t batch_max_bytes, Compression compression) {
  if (compression == Compression::kNone) return batch_max_bytes;
  return batch_max_bytes - std::min(batch_max_bytes / 64 + 1024, batch_max_bytes / 2);
}

}  // namespace

ProducerCore::ProducerCore(std::shared_ptr<ClientCore> core, ProducerOptions options,
                           ProducerHooks hooks, std::string transactional_id)
    : WeaklyHeld(std::move(core)),
      options_(WithMaxRestored(std::move(options))),
      hooks_(std::move(hooks)),
      transactional_id_(std::move(transactional_id)),
      delivery_timeout_(ToNanos(options_.delivery_timeout)),
      budget_(options_.buffer_bytes, [this] { Post(&ProducerCore::RunSpaceCallback); }),
      topics_(options_, hooks_.partitioner),
      reports_(*core_, [this](const DeliveryReports::Group& group) { Finished(group); }),
      // A transaction reports its failed records in Commit.
      unheard_(std::make_shared<UnheardFailures>(core_, /*reports_problems=*/!transactional())),
      standstill_(*core_, [this](Nanos delay) { After(delay, &ProducerCore::CheckStandstill); }) {}

bool ProducerCore::MayBlock() const {
  return options_.when_full == WhenFull::kBlock && !InExecutor();
}

Status ProducerCore::Reserve(size_t bytes) {
  if (budget_.TryTake(bytes)) return {};
  while (MayBlock()) {
    const uint64_t before = throttles_;
    if (budget_.Take(bytes, options_.delivery_timeout)) return {};
    if (throttles_ == before || closed_ || StopRequested()) break;
  }
  if (closed_) return Closed("producer");
  if (MayBlock() && StopRequested()) return Interrupted(RequestOutcome::kNotApplied);
  budget_.RequestSpace(bytes);
  return Error(Reason::OVERLOADED, "the producer's ", options_.buffer_bytes,
               " bytes of buffer are full");
}

void ProducerCore::SetSpaceCallback(std::function<void()> callback) {
  Post([callback = std::move(callback)](ProducerCore& self) { self.space_callback_ = callback; });
}

void ProducerCore::RunSpaceCallback() {
  const CallbackGate::Pass pass(*callbacks_);
  if (pass && space_callback_) core_->RunCallback("the space callback", space_callback_);
}

Status ProducerCore::Send(const RecordRef& record, DeliveryCallback callback) {
  if (core_->inherited()) return InheritedThroughFork();
  if (closed_) return Closed("producer");
  ReportedBy reported_by = callback ? ReportedBy::kCallback : ReportedBy::kFlush;
  if (WaitingSender::IsIn(callback)) reported_by = ReportedBy::kSendSync;
  if (!hooks_.on_send && !hooks_.partitioner)
    return Accept(record, std::move(callback), reported_by);
  const CallbackGate::Pass pass(*callbacks_);
  if (!pass) return Closed("producer");
  if (!hooks_.on_send) return Accept(record, std::move(callback), reported_by);
  return SendThroughHook(record, std::move(callback), reported_by);
}

Status ProducerCore::SendThroughHook(const RecordRef& record, DeliveryCallback callback,
                                     ReportedBy reported_by) {
  SendAdditions additions;
  try {
    // The hook gets a copy, because its on_delivery may keep a view of a field.
    const ProducerRecord lent = RecordsAccess::Lend(record);
    additions = hooks_.on_send(ProducerRecord(lent));
  } catch (...) {
    return CaughtException("the on_send hook");
  }
  std::vector<HeaderView> headers(record.headers.begin(), record.headers.end());
  for (const auto& added : additions.headers)
    std::erase_if(headers, [&](const HeaderView& own) { return own.key == added.first; });
  for (const auto& [key, value] : additions.headers)
    headers.push_back(RecordsAccess::Lend(key, value));
  const RecordRef extended{record.topic, record.partition, record.key,
                           record.value, headers,          record.timestamp_ms};
  if (!additions.on_delivery) return Accept(extended, std::move(callback), reported_by);
  const auto hook = [this, run = std::make_shared<DeliveryCallback>(
                               std::move(additions.on_delivery))](const DeliveryReport& report) {
    core_->RunCallback("the on_delivery hook", [&] { (*run)(report); });
  };
  auto both = [hook, callback = std::move(callback)](const DeliveryReport& report) {
    hook(report);
    if (callback) callback(report);
  };
  Status status = Accept(extended, std::move(both), reported_by);
  if (!status.ok()) hook({record.topic, record.partition.value_or(0), -1, -1, status});
  return status;
}

Status ProducerCore::Accept(const RecordRef& record, DeliveryCallback callback,
                            ReportedBy reported_by) {
  if (record.topic.empty() || record.topic.size() > limits::kMaxTopicNameBytes) {
    return Error(Reason::INVALID_REQUEST, "topic: must have 1 to ", limits::kMaxTopicNameBytes,
                 " bytes");
  }
  const size_t bytes = RecordBound(record) + kRecordOverhead;
  // The overhead is left out, so that the default buffer takes the largest record.
  if (bytes - kRecordOverhead > options_.buffer_bytes) {
    return Error(Reason::BATCH_TOO_LARGE, "the record needs about ", bytes,
                 " bytes, but the producer's buffer_bytes is ", options_.buffer_bytes);
  }
  if (Status status = Reserve(bytes); !status.ok()) return status;
  const RecordOrigin origin = AddPending(reported_by);  // before the sender may report it
  Status status = Enqueue(record, bytes, callback, origin);
  if (status.ok()) {
    ++accepted_;
  } else {
    budget_.Release(bytes);
    const OriginRun refused(origin, 1);
    RemovePending({&refused, 1});
  }
  return status;
}

// A record is refused on fresh metadata where Send may wait for it: the topic may have gained
// partitions or changed its settings since the last refresh.
Status ProducerCore::Enqueue(const RecordRef& record, size_t bytes, DeliveryCallback& callback,
                             const RecordOrigin& origin) {
  // A transaction's Send holds a lock of its session.
  const bool sender_waits = !transactional() && WaitingSender::IsIn(callback);
  bool refreshed = false;
  while (true) {
    ProducerTopic* topic = topics_.Get(record.topic);
    if (topic == nullptr) return Closed("producer");
    const bool doubtful = bytes > options_.batch_max_bytes && !topic->resolved();
    if (!doubtful || refreshed || !MayBlock()) {
      const MonoTime now = core_->Now();
      ProducerTopic::Added added = topic->Add(record, now, now + delivery_timeout_, bytes, callback,
                                              options_.batch_bytes, origin);
      if (added.resolve) Post([topic](ProducerCore& self) { self.ResolveTopic(*topic, 0); });
      if (added.wake != nullptr && !(sender_waits && DispatchHere(*added.wake)))
        Post([partition = added.wake](ProducerCore& self) { self.Dispatch(*partition); });
      if (added.status.ok()) return {};
      if (topic->retired()) continue;
      // Fresh metadata would not help a partitioner that has thrown.
      const bool threw = HasReason(added.status, Reason::INVALID_REQUEST);
      if (refreshed || threw || closed_ || !MayBlock()) return added.status;
    }
    AwaitMetadata(*topic);
    refreshed = true;
  }
}

void ProducerCore::AwaitMetadata(ProducerTopic& topic) {
  const auto answered = std::make_shared<Answer<bool>>();
  Post([&topic, answered](ProducerCore& self) {
    self.ResolveTopic(topic, 0);
    // Joins the request that ResolveTopic made, and is called after it.
    self.core_->metadata().Refresh(topic.name(),
                                   [answered](const Status&, const auto&) { answered->Set(true); });
  });
  answered->Wait(std::min(kMetadataWait, delivery_timeout_));
}

ProducerStats ProducerCore::stats() const {
  ProducerStats out;
  out.records_accepted = accepted_;
  out.records_delivered = delivered_;
  out.records_failed = failed_;
  out.batches_sent = batches_;
  out.batches_resent = resent_;
  out.batch_bytes_sent = bytes_sent_;
  out.possible_duplicates = duplicates_;
  out.duplicates_avoided = duplicates_avoided_;
  out.producer_ids = producer_ids_;
  out.reconnects = reconnects_;
  out.buffered_bytes = budget_.used();
  return out;
}

void ProducerCore::ResolveTopic(ProducerTopic& topic, uint32_t failures) {
  ExpireWaiting(topic);
  if (options_.idempotent && pair_ == ProducerPair{}) AskForPair(0);  // both take a while
  const auto done = [&topic, failures](ProducerCore& self, const Status& status, const auto& info) {
    self.OnTopicAnswer(topic, failures, status, info.get());
  };
  core_->metadata().Refresh(topic.name(), IfAlive(done));
}

void ProducerCore::OnTopicAnswer(ProducerTopic& topic, uint32_t failures, const Status& status,
                                 const TopicInfo* info) {
  const bool replaced = info != nullptr && info->id != topic.id();
  if (DropIfDeleted(topic, replaced ? TopicReplaced(topic.name()) : status)) return;
  topic.lookup_error = status;
  const auto partitions = info != nullptr ? static_cast<uint32_t>(info->leaders.size()) : 0;
  if (!status.ok() && !status.retryable()) {
    for (WaitingRecord& record : topic.TakeWaiting()) FailWaiting(topic, record, status);
    return;
  }
  if (!status.ok() || partitions == 0) {
    if (topic.GiveUpIfIdle()) return;  // all expired
    if (!status.ok()) {
      Warn(status.ToString());
      standstill_.OnFailure(status);
    }
    return After(core_->BackoffFor(failures + 1), [&topic, failures](ProducerCore& self) {
      self.ResolveTopic(topic, failures + 1);
    });
  }
  topic.set_id(info->id);
  const size_t max_batch_bytes =
      info->max_batch_bytes == 0 ? limits::kDefaultBatchBytes : info->max_batch_bytes;
  PartitionQueue::Limits limits;
  limits.batch_bytes = options_.batch_bytes;
  limits.batch_max_bytes =
      UncompressedLimit(std::min(options_.batch_max_bytes, max_batch_bytes), options_.compression);
  limits.topic_max_bytes = max_batch_bytes;
  limits.requires_key = info->compacted;
  limits.delivery_timeout = delivery_timeout_;
  limits.batch.codec = static_cast<Codec>(options_.compression);
  limits.batch.transactional = transactional();
  std::vector<ProducerTopic::Refused> refused;
  const std::vector<ProducerPartition*> wake =
      topic.Resolve(partitions, limits, core_->Now(), &refused);
  for (auto& [record, why] : refused) FailWaiting(topic, record, why);
  for (ProducerPartition* partition : wake) Dispatch(*partition);
}

bool ProducerCore::DropIfDeleted(ProducerTopic& topic, const Status& why) {
  if (topic.retired()) return true;
  if (!topic.resolved() || !HasReason(why, Reason::UNKNOWN_TOPIC)) return false;
  topics_.Retire(topic);
  // The next object numbers its records from 0 again. If a lagging broker was wrong about the
  // deletion, the same producer id would make them look like duplicates.
  for (const auto& partition : topic.partitions())
    if (partition->window.pair() == pair_) NoteFailure(why);
  if (!transactional()) pair_ = {};
  // Later, so that a batch whose refusal is being processed is reported with its own outcome.
  Post([&topic, why](ProducerCore& self) {
    for (const auto& partition : topic.partitions()) self.FailAll(*partition, why);
  });
  return true;
}

void ProducerCore::ExpireWaiting(ProducerTopic& topic) {
  const Status why =
      WithOutcome(Error(Reason::DEADLINE_EXCEEDED, "no metadata for topic \"",
                        std::string_view(topic.name()), "\" arrived within the delivery timeout",
                        topic.lookup_error.ok() ? "" : ": ", topic.lookup_error.message()),
                  RequestOutcome::kNotApplied);
  const MonoTime now = core_->Now();
  for (WaitingRecord& record : topic.TakeExpired(now)) FailWaiting(topic, record, why);
  const auto oldest = topic.OldestDeadline();
  if (!oldest || std::exchange(topic.expiry_armed, true)) return;
  After(*oldest - now, [&topic](ProducerCore& self) {
    topic.expiry_armed = false;
    self.ExpireWaiting(topic);
  });
}

void ProducerCore::FailWaiting(ProducerTopic& topic, WaitingRecord& record, const Status& status) {
  NoteFailure(status);
  QueueReports({{topic.name(), record.partition.value_or(0), -1, -1,
                 WithOutcome(status, RequestOutcome::kNotApplied)},
                {std::move(record.callback)},
                {std::move(record.run)},
                1,
                record.charged});
}

}  // namespace varve::client
