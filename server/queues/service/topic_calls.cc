#include "server/queues/service/topic_calls.h"

#include <algorithm>
#include <vector>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/api/broker_service.h"
#include "server/queues/core/message.h"
#include "server/queues/core/queue_limits.h"
#include "server/queues/service/record_mapping.h"

namespace varve::server::queueing {
namespace {

constexpr Nanos kTopicCallTimeout = 2500 * kMillisecond;
constexpr uint32_t kFeedWaitMs = 1'000;
// A message gains up to 1 KiB of names and headers over its record. Together, these two limits
// keep the messages of one fetch within one QueueFeed.
constexpr uint32_t kFeedFetchBytes = 160 * limits::kKiB;
constexpr size_t kFeedFetchRecords = 1'000;
static_assert(8 * kFeedFetchBytes + kFeedFetchRecords * 2 * limits::kKiB <=
              queues::kMaxJoinedBytes);

using ResultSender = absl::AnyInvocable<void(const absl::Status&, pb::LinkResult)>;

absl::StatusOr<TopicRef> TopicWithId(const Catalogue& catalogue, const std::string& bytes) {
  TopicId id;
  std::copy_n(bytes.begin(), std::min(bytes.size(), id.bytes.size()), id.bytes.begin());
  if (TopicRef topic = catalogue.FindById(id)) return topic;
  // The caller may have seen the topic first. If it was deleted, the caller learns that itself.
  return MakeError(Reason::LEADER_UNKNOWN, "this broker does not know topic ", id.ToString());
}

void ServeAppend(const ServiceParts& parts, const TopicEntry& topic, const pb::LinkAppend& append,
                 ResultSender send) {
  std::vector<PlainRecord> records;
  records.reserve(static_cast<size_t>(append.messages_size()));
  for (const std::string& bytes : append.messages()) {
    pb::QueueMessage message;
    if (!message.ParseFromString(bytes))
      return send(MakeError(Reason::INVALID_MESSAGE, "the message does not parse"), {});
    records.push_back(ToRecord(std::move(message)));
  }
  ProduceRequest request;
  request.topic = topic.name;
  request.items.push_back({.partition = PartitionId(append.partition()),
                           .data = std::move(records),
                           .producer = {append.producer_id(), 0},
                           .first_sequence = append.first_sequence()});
  parts.broker.Produce(InternalContext(parts.clock.Now() + kTopicCallTimeout), std::move(request),
                       [send = std::move(send)](absl::StatusOr<ProduceReply> reply) mutable {
                         send(reply.ok() ? reply->results.front().status : reply.status(), {});
                       });
}

// The partitions that have records share the limit equally.
void LimitRecordCount(std::vector<FetchResult>& results) {
  const auto sharing = std::ranges::count_if(
      results, [](const FetchResult& result) { return !result.records.empty(); });
  if (sharing == 0) return;
  const size_t share = std::max<size_t>(1, kFeedFetchRecords / static_cast<size_t>(sharing));
  for (FetchResult& result : results) {
    if (result.records.size() <= share) continue;
    result.next_offset = result.records[share].offset;
    result.records.resize(share);
  }
}

void AddFetched(FetchResult& result, const pb::LinkFetch& fetch, pb::LinkFetched* out) {
  out->set_next_offset(result.next_offset.value());
  if (ReasonOf(result.status) == Reason::RECORD_UNREADABLE) return out->set_skipped(1);
  if (!result.status.ok()) *out->mutable_error() = queues::ToQueueError(result.status);
  const RecordOrigin origin{result.topic, result.partition.value(), fetch.queue(),
                            fetch.content_type()};
  for (PlainRecord& record : result.records) {
    const pb::QueueMessage message = ToMessage(std::move(record), origin);
    auto publish = queues::MakePublish(message);
    // A record cannot be refused, so an invalid x-delay is ignored.
    if (!publish.ok()) publish = queues::MakePublish(message, queues::PublishOrigin::kBroker);
    if (publish.ok()) {
      *out->add_records() = *std::move(publish);
    } else {
      out->set_skipped(out->skipped() + 1);
    }
  }
}

void ServeFetch(const ServiceParts& parts, const TopicEntry& topic, pb::LinkFetch fetch,
                ResultSender send) {
  FetchRequest request;
  request.partitions.reserve(static_cast<size_t>(fetch.from_size()));
  for (const pb::LinkFetch::From& from : fetch.from())
    request.partitions.push_back(
        {topic.name, PartitionId(from.partition()), Offset(from.offset())});
  request.max_bytes = kFeedFetchBytes;
  request.min_bytes = 1;
  request.max_wait_ms = kFeedWaitMs;
  request.isolation = Isolation::kReadCommitted;
  request.plain_records = true;
  parts.broker.Fetch(
      InternalContext(parts.clock.Now() + kTopicCallTimeout), std::move(request),
      [fetch = std::move(fetch), send = std::move(send)](absl::StatusOr<FetchReply> reply) mutable {
        pb::LinkResult out;
        if (reply.ok()) {
          LimitRecordCount(reply->results);
          for (FetchResult& result : reply->results) AddFetched(result, fetch, out.add_fetched());
        }
        send(reply.status(), std::move(out));
      });
}

}  // namespace

void ServeTopicCall(const ServiceParts& parts, NodeId from, pb::LinkCall call) {
  ResultSender send = [&parts, home = parts.home, from, id = call.id()](const absl::Status& status,
                                                                        pb::LinkResult result) {
    result.set_id(id);
    if (!status.ok()) *result.mutable_error() = queues::ToQueueError(status);
    pb::LinkPacket packet;
    *packet.mutable_result() = std::move(result);
    home.Post([&parts, from, packet = std::move(packet)]() mutable {
      parts.send(from, std::move(packet));
    });
  };
  if (!call.has_append() && !call.has_fetch())
    return send(MakeError(Reason::UNSUPPORTED_FEATURE, "this broker does not know the call"), {});
  const auto topic = TopicWithId(
      parts.catalogue, call.has_append() ? call.append().topic_id() : call.fetch().topic_id());
  if (!topic.ok()) return send(topic.status(), {});
  if (call.has_append()) return ServeAppend(parts, **topic, call.append(), std::move(send));
  ServeFetch(parts, **topic, std::move(*call.mutable_fetch()), std::move(send));
}

}  // namespace varve::server::queueing
