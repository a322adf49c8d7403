#include "server/queues/service/topic_calls.h"

#include <algorithm>
#include <vector>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/api/broker_service.h"
#include "server/api/gate.h"
#include "server/api/work_pool.h"
#include "server/cluster/catalogue.h"
#include "server/coordinator/transaction_coordinator.h"
#include "server/partition/log/partition_reader.h"
#include "server/partition/partition_host.h"
#include "server/partition/producers/state_keeper.h"
#include "server/queues/core/message.h"
#include "server/queues/service/feed_decoder.h"
#include "server/queues/service/record_mapping.h"

namespace varve::server::queueing {
namespace {

constexpr Nanos kTopicCallTimeout = 2500 * kMillisecond;
constexpr uint32_t kFeedWaitMs = 1'000;
constexpr uint32_t kFeedFetchBytes = 160 * limits::kKiB;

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
                           .first_sequence = append.first_sequence(),
                           .options = {.any_first_sequence = true}});
  parts.broker.Produce(InternalContext(parts.clock.Now() + kTopicCallTimeout), std::move(request),
                       [send = std::move(send)](absl::StatusOr<ProduceReply> reply) mutable {
                         send(reply.ok() ? reply->results.front().status : reply.status(), {});
                       });
}

FetchRequest FeedFetchRequest(const TopicEntry& topic, const pb::LinkFetch& fetch) {
  FetchRequest request;
  request.partitions.reserve(static_cast<size_t>(fetch.from_size()));
  for (const pb::LinkFetch::From& from : fetch.from())
    request.partitions.push_back({topic.name, PartitionId(from.partition()), Offset(from.offset()),
                                  from.one_batch() ? 1U : 0U, Term(from.leader_epoch())});
  request.max_bytes = kFeedFetchBytes;
  request.min_bytes = 1;
  request.max_wait_ms = kFeedWaitMs;
  request.isolation = Isolation::kReadCommitted;
  return request;
}

void ServeFetch(const ServiceParts& parts, WorkPool& workers, const TopicEntry& topic,
                pb::LinkFetch fetch, ResultSender send) {
  FetchRequest request = FeedFetchRequest(topic, fetch);
  auto decode = [&parts, &workers, home = parts.home, fetch = std::move(fetch),
                 send = std::move(send)](absl::StatusOr<FetchReply> reply) mutable {
    if (!reply.ok() || !home.running()) return send(reply.status(), {});
    // A fetch finds its topic by name, and the topic may have been created again while it waited.
    if (const auto same = TopicWithId(parts.catalogue, fetch.topic_id()); !same.ok())
      return send(same.status(), {});
    size_t bytes = 0;
    for (const FetchResult& result : reply->results)
      for (const Entry& entry : result.entries) bytes += entry.header.payload_bytes;
    if (bytes == 0) return send(absl::OkStatus(), DecodeForFeed(fetch, reply->results));
    const auto client = std::make_shared<ClientShare>();
    workers.Post(client, [memory = parts.gate.Charge(client, MemoryUse::kReplies, bytes),
                          fetch = std::move(fetch), results = std::move(reply->results),
                          send = std::move(send)]() mutable {
      send(absl::OkStatus(), DecodeForFeed(fetch, results));
    });
  };
  parts.broker.Fetch(InternalContext(parts.clock.Now() + kTopicCallTimeout), std::move(request),
                     std::move(decode));
}

// The partition's transaction state must be current.
pb::QueueTopicCursor CursorAtEnd(const Partition& partition, const pb::LinkFindEnd& asked) {
  const LogBounds bounds = partition.bounds();
  pb::QueueTopicCursor cursor;
  cursor.set_topic_id(asked.topic_id());
  cursor.set_partition(asked.partition());
  cursor.set_next_offset(bounds.last_stable.value());
  cursor.set_leader_epoch(partition.leader_epoch().value());
  if (bounds.last_stable == bounds.high_watermark) return cursor;
  pb::QueueTopicEnd& end = *cursor.mutable_end();
  end.set_high_watermark(bounds.high_watermark.value());
  end.set_leader_epoch(cursor.leader_epoch());
  for (const OpenTransaction& open : OpenTransactionsIn(partition.state().items())) {
    pb::QueueTopicEnd::Transaction& added = *end.add_open();
    added.set_producer_id(open.pair.producer);
    added.set_first_offset(open.first_offset.value());
  }
  return cursor;
}

void ServeFindEnd(const ServiceParts& parts, PartitionHost& host, const pb::LinkFindEnd& asked,
                  ResultSender send) {
  const auto topic = TopicWithId(parts.catalogue, asked.topic_id());
  if (!topic.ok() || asked.partition() >= (*topic)->partitions.size())
    return send(MakeError(Reason::LEADER_UNKNOWN, "this broker does not know the partition"), {});
  const GroupId group = (*topic)->partitions[asked.partition()].group;
  host.With(group, [&host, group, asked, send = std::move(send)](Partition* partition) mutable {
    if (partition == nullptr) return send(host.WhyMissing(group), {});
    // This loads the transaction state. The caller repeats its call until that is done.
    partition->reader().FindBounds(Isolation::kReadCommitted,
                                   [](const absl::StatusOr<LogBounds>&) {});
    partition->ConfirmLeading([partition, asked,
                               send = std::move(send)](const absl::Status& leads) mutable {
      if (!leads.ok()) return send(leads, {});
      if (!partition->serving() || !partition->state().current())
        return send(MakeError(Reason::OFFSET_NOT_AVAILABLE, "the partition is being loaded"), {});
      pb::LinkResult result;
      *result.mutable_cursor() = CursorAtEnd(*partition, asked);
      send(absl::OkStatus(), std::move(result));
    });
  });
}

void ServeHoldMarkers(const ServiceParts& parts, PartitionHost& host, NodeId from,
                      const pb::LinkHoldMarkers& asked, ResultSender send) {
  const auto topic = TopicWithId(parts.catalogue, asked.topic_id());
  const TopicRef coordinators = parts.catalogue.Find(kTransactionsTopic);
  if (!topic.ok() || !coordinators || asked.coordinator() >= coordinators->partitions.size())
    return send(MakeError(Reason::LEADER_UNKNOWN, "this broker does not know the topic"), {});
  const GroupId group = coordinators->partitions[asked.coordinator()].group;
  auto answer = [send = std::move(send)](const absl::StatusOr<uint64_t>& hold) mutable {
    pb::LinkResult result;
    result.set_hold(hold.value_or(0));
    send(hold.status(), std::move(result));
  };
  host.With(group, [&host, group, from, asked, id = (*topic)->id,
                    answer = std::move(answer)](Partition*) mutable {
    auto* coordinator = static_cast<TransactionCoordinator*>(host.FindCoordinator(group));
    if (coordinator == nullptr) return answer(host.WhyMissing(group));
    coordinator->HoldMarkers(id, {from, asked.holder()}, asked.duration_ms() * kMillisecond,
                             std::move(answer));
  });
}

}  // namespace

std::optional<GroupId> PartitionOfTopicCall(const Catalogue& catalogue, const pb::LinkCall& call) {
  if (!call.has_append() && call.fetch().from().empty()) return std::nullopt;
  const auto topic = TopicWithId(
      catalogue, call.has_append() ? call.append().topic_id() : call.fetch().topic_id());
  const uint32_t partition =
      call.has_append() ? call.append().partition() : call.fetch().from(0).partition();
  if (!topic.ok() || partition >= (*topic)->partitions.size()) return std::nullopt;
  return (*topic)->partitions[partition].group;
}

void ServeTopicCall(const ServiceParts& parts, PartitionHost& host, WorkPool& workers, NodeId from,
                    pb::LinkCall call) {
  ResultSender send = [&parts, home = parts.home, from, id = call.id()](const absl::Status& status,
                                                                        pb::LinkResult result) {
    home.Post([&parts, from, packet = ResultPacket(id, status, std::move(result))]() mutable {
      parts.send(from, std::move(packet));
    });
  };
  if (call.has_find_end()) return ServeFindEnd(parts, host, call.find_end(), std::move(send));
  if (call.has_hold_markers())
    return ServeHoldMarkers(parts, host, from, call.hold_markers(), std::move(send));
  if (!call.has_append() && !call.has_fetch())
    return send(MakeError(Reason::UNSUPPORTED_FEATURE, "this broker does not know the call"), {});
  const auto topic = TopicWithId(
      parts.catalogue, call.has_append() ? call.append().topic_id() : call.fetch().topic_id());
  if (!topic.ok()) return send(topic.status(), {});
  if (call.has_append()) return ServeAppend(parts, **topic, call.append(), std::move(send));
  ServeFetch(parts, workers, **topic, std::move(*call.mutable_fetch()), std::move(send));
}

}  // namespace varve::server::queueing
