#include "server/queues/service/topic_appender.h"

#include <algorithm>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/api/broker_service.h"
#include "server/cluster/catalogue.h"
#include "server/queues/service/dispatcher.h"

namespace varve::server::queueing {
namespace {

constexpr size_t kAppendBatchBytes = 256 * limits::kKiB;
// More than a record takes beyond its serialized message, for the names of its headers.
constexpr size_t kRecordHeaderBytes = 512;
// A partition may forget a producer after 15 minutes.
constexpr Nanos kProducerIdle = 600 * kSecond;
constexpr Nanos kAppendSpacePause = 250 * kMillisecond;
constexpr int32_t kLastAppendSequence = 2'000'000'000;

}  // namespace

void TopicAppender::Append(const TopicRef& topic, const std::string& key,
                           std::shared_ptr<const pb::QueuePublish> publish,
                           std::shared_ptr<PatientPublisher> publisher, StatusDone done) {
  const MonoTime now = parts_.clock.Now();
  const auto count = static_cast<uint32_t>(topic->partitions.size());
  const uint32_t partition = key.empty()
                                 ? static_cast<uint32_t>(now.value() / (10 * kMillisecond) % count)
                                 : PartitionForKey(key, count);
  Producer& producer = producers_[topic->partitions[partition].group];
  producer.topic = topic;
  producer.partition = partition;
  producer.used = now;
  producer.waiting.push_back(
      {std::move(publish), now, !key.empty(), std::move(publisher), std::move(done)});
  if (std::exchange(producer.busy, true)) return;
  parts_.home.Post([this, &producer] { Continue(producer); });
}

void TopicAppender::Continue(Producer& producer) {
  producer.busy = !producer.waiting.empty();
  if (!producer.busy) return;
  if (!parts_.catalogue.FindById(producer.topic->id))
    return Finish(producer, producer.waiting.size(), UnknownTopic(producer.topic->name));
  if (!producer.id || producer.next_sequence > kLastAppendSequence) return TakeId(producer);
  SendBatch(producer);
}

void TopicAppender::TakeId(Producer& producer) {
  auto use = [this, &producer](const absl::StatusOr<InitProducerReply>& reply) {
    const MonoTime now = parts_.clock.Now();
    if (reply.ok()) {
      producer.id = reply->producer_id;
      producer.next_sequence = 0;
      return Continue(producer);
    }
    if (ReasonOf(reply.status()) == Reason::NO_SPACE) return AwaitSpace(producer, reply.status());
    if (now - producer.waiting.front().since >= kLeaderPatience)
      return Finish(producer, producer.waiting.size(), reply.status());
    parts_.home.RunAt(now + 100 * kMillisecond, [this, &producer] { Continue(producer); });
  };
  parts_.broker.InitProducer(InternalContext(parts_.clock.Now() + 5 * kSecond), {},
                             parts_.home.Posting(use));
}

void TopicAppender::SendBatch(Producer& producer) {
  const size_t topic_limit = producer.topic->config.max_batch_bytes;
  // A header of a few bytes takes less than twice as much in a record as in a message.
  const size_t limit =
      topic_limit == 0 ? kAppendBatchBytes : std::min(topic_limit / 2, kAppendBatchBytes);
  pb::LinkCall call;
  pb::LinkAppend& append = *call.mutable_append();
  append.set_topic_id(BytesOf(producer.topic->id));
  append.set_partition(producer.partition);
  append.set_producer_id(*producer.id);
  append.set_first_sequence(producer.next_sequence);
  size_t bytes = 0;
  for (const Waiting& next : producer.waiting) {
    bytes += next.publish->message().size() + kRecordHeaderBytes;
    const auto taken = static_cast<size_t>(append.messages_size());
    if (producer.batch > 0 ? taken == producer.batch : bytes > limit && taken > 0) break;
    // On a full disk, a batch waits or is refused as a whole.
    if (!next.publisher != !producer.waiting.front().publisher) break;
    // A compacted topic refuses a whole batch for one record without a key.
    if (next.has_key != producer.waiting.front().has_key) break;
    append.add_messages(next.publish->message());
  }
  const int count = append.messages_size();
  producer.batch = static_cast<size_t>(count);
  calls_.Call(producer.topic->partitions[producer.partition].group, std::move(call),
              kLeaderPatience, [this, &producer, count](absl::Status status, pb::LinkResult&) {
                if (ReasonOf(status) == Reason::NO_SPACE) return AwaitSpace(producer, status);
                if (ReasonOf(status) == Reason::DUPLICATE_SEQUENCE) status = absl::OkStatus();
                producer.next_sequence += count;
                // The batch may have used its sequence numbers or not.
                if (!status.ok()) producer.id.reset();
                const bool no_leader = ReasonOf(status) == Reason::DEADLINE_EXCEEDED;
                Finish(producer, no_leader ? producer.waiting.size() : static_cast<size_t>(count),
                       status);
              });
}

void TopicAppender::Waiting::Answer(const absl::Status& status) {
  if (std::exchange(blocked, false)) publisher->OnWaiting(false);
  if (done) std::exchange(done, nullptr)(status);
}

// An earlier attempt may have appended the batch, so it is repeated unchanged for as long as any of
// its publishers waits.
void TopicAppender::AwaitSpace(Producer& producer, const absl::Status& why) {
  const MonoTime now = parts_.clock.Now();
  std::deque<Waiting>& waiting = producer.waiting;
  // A callback may add messages, which invalidates iterators.
  for (size_t i = 0, count = waiting.size(); i < count; ++i) {
    Waiting& message = waiting[i];
    message.since = now;
    if (!message.publisher || message.publisher->gives_up()) {
      message.Answer(why);
    } else if (!std::exchange(message.blocked, true)) {
      message.publisher->OnWaiting(true);
    }
  }
  const auto answered = [](const Waiting& message) { return !message.done; };
  auto unsent = waiting.begin() + static_cast<ptrdiff_t>(producer.batch);
  if (std::all_of(waiting.begin(), unsent, answered)) {
    producer.id.reset();
    producer.batch = 0;
    unsent = waiting.begin();
  }
  waiting.erase(std::remove_if(unsent, waiting.end(), answered), waiting.end());
  parts_.home.RunAt(now + kAppendSpacePause, [this, &producer] { Continue(producer); });
}

void TopicAppender::Finish(Producer& producer, size_t count, const absl::Status& status) {
  producer.batch = 0;
  for (size_t i = 0; i < count; ++i) {
    Waiting message = std::move(producer.waiting.front());
    producer.waiting.pop_front();
    message.Answer(status);
  }
  Continue(producer);
}

void TopicAppender::Tick() {
  std::erase_if(producers_, [now = parts_.clock.Now()](const auto& entry) {
    return !entry.second.busy && now - entry.second.used >= kProducerIdle;
  });
}

}  // namespace varve::server::queueing
