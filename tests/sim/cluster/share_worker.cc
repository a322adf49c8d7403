#include "tests/sim/cluster/share_worker.h"

#include <algorithm>
#include <utility>

#include "common/record/record_batch.h"
#include "server/api/share_group_service.h"
#include "server/cluster/catalogue.h"

namespace varve::clustersim {
namespace {

using server::ShareAckType;

constexpr char kShareGroup[] = "share";
constexpr Nanos kShareLock = kSecond;
constexpr uint16_t kShareAttempts = 10;

}  // namespace

void ShareWorker::Act() {
  if (world_.random->OneIn(100)) world_.TransferAny(server::kGroupsTopic);
  if (world_.Now() >= next_beat_) Coordinate();
  if (!book_->configured) return;
  if (!book_->reads_letters) ReadDeadLetters();
  for (const Place& place : world_.Places())
    if (!busy_.contains(place)) Fetch(place);
}

// Leaders do not check membership, so the member only joins in order to start the windows.
void ShareWorker::Coordinate() {
  next_beat_ = world_.Now() + kSecond / 2;
  const size_t node = world_.Route(kShareGroup);
  if (!world_.Serves(node)) return;
  if (!book_->configured) {
    server::GroupSettingsRequest request;
    request.group = kShareGroup;
    request.change.values = {{"share.auto.offset.reset", "earliest"},
                             {"share.record.lock.duration.ms", StrCat(kShareLock / kMillisecond)},
                             {"share.delivery.count.limit", StrCat(kShareAttempts)},
                             {"share.partition.max.record.locks", "300"},
                             {"errors.deadletterqueue.topic.name", kDeadLettersOfShareGroup},
                             {"errors.deadletterqueue.copy.record.enable", "true"}};
    return world_.CallAt<server::GroupSettingsReply>(
        node, &server::Broker::share_groups, &server::ShareGroupService::AlterSettings,
        std::move(request), [this](const absl::StatusOr<server::GroupSettingsReply>& reply) {
          book_->configured = book_->configured || reply.ok();
        });
  }
  server::ConsumerHeartbeatRequest request;
  request.group = kShareGroup;
  request.id.member = member_;
  request.topics.emplace();
  for (const Place& place : world_.Places()) request.topics->insert(place.topic);
  world_.CallAt<server::ConsumerHeartbeatReply>(
      node, &server::Broker::share_groups, &server::ShareGroupService::Heartbeat,
      std::move(request),
      [this, node](const absl::StatusOr<server::ConsumerHeartbeatReply>& reply) {
        world_.Learn(kShareGroup, node, reply.status());
      });
}

void ShareWorker::Fetch(const Place& place) {
  const size_t node = world_.Route(World::RouteOf(place));
  if (!world_.Serves(node)) return;
  const server::TopicRef topic = world_.cluster.node(node).broker().catalogue().Find(place.topic);
  if (!topic) return world_.Learn(World::RouteOf(place), node, absl::NotFoundError(""));
  const Source source{place, {topic->id, place.partition}, node};
  server::ShareFetchRequest request;
  request.group = kShareGroup;
  request.member = member_;
  request.partitions = {{source.partition, /*joins=*/world_.random->OneIn(20)}};
  request.max_records = 1 + static_cast<uint32_t>(world_.random->Below(200));
  request.exact = world_.random->OneIn(2);
  request.max_wait = 300 * kMillisecond;
  busy_.insert(place);
  world_.CallAt<server::ShareFetchReply>(
      node, &server::Broker::share_delivery, &server::ShareDeliveryService::Fetch,
      std::move(request),
      [this, source,
       asked_at = world_.Now()](const absl::StatusOr<server::ShareFetchReply>& reply) {
        busy_.erase(source.place);
        const absl::Status status = reply.ok() ? reply->results.at(0).status : reply.status();
        world_.Learn(World::RouteOf(source.place), source.node, status);
        if (!status.ok()) return;
        if (reply->results[0].acquired.empty()) return FindEnd(source);
        Take(source, asked_at, reply->results[0]);
      });
}

void ShareWorker::Take(const Source& source, MonoTime asked_at,
                       const server::ShareFetchResult& result) {
  const Place& place = source.place;
  std::set<Offset> present;
  for (const SharedBytes& bytes : result.batches) {
    RecordBatchReader reader(*RecordBatchView::Parse(bytes.view()));
    while (const RecordView* record = reader.Next()) {
      world_.oracle.Found(place, record->offset, record->value.value_or(""));
      present.insert(record->offset);
    }
  }
  std::vector<server::ShareAck> acks;
  for (const server::AcquiredRange& range : result.acquired) {
    for (Offset at = range.first; at <= range.last; ++at) {
      if (!present.contains(at)) world_.oracle.Violate("acquired offset ", at, " has no record");
      CheckDelivery(place, at, asked_at, result, range.delivery_count);
      const bool poison = at.value() % 300 == 7;
      const uint64_t choice = poison ? 2 : world_.random->Below(1000);
      if (choice == 0) continue;
      acks.push_back({at, at,
                      choice == 1   ? ShareAckType::kRenew
                      : choice < 50 ? ShareAckType::kRelease
                      : choice < 80 ? ShareAckType::kReject
                                    : ShareAckType::kAccept});
    }
  }
  world_.Note("acquired", acks.size());
  if (world_.Serves(source.node) && !world_.random->OneIn(200))
    Acknowledge(source, std::move(acks));
}

// A deposed leader may deliver a record again until it learns of its successor.
void ShareWorker::CheckDelivery(const Place& place, Offset offset, MonoTime asked_at,
                                const server::ShareFetchResult& result, uint16_t deliveries) {
  ShareBook::Partition& partition = book_->partitions[place];
  ShareBook::Record& record = partition.records[offset];
  const uint64_t epoch = result.state_epoch;
  partition.state_epoch = std::max(partition.state_epoch, epoch);
  world_.group.Deliver(place, offset);
  if (record.confirmed_at && *record.confirmed_at <= asked_at && epoch >= record.confirmed_in)
    world_.oracle.Violate("offset ", offset, " of ", World::RouteOf(place),
                          " came again after its end was confirmed");
  if (epoch == record.state_epoch &&
      (deliveries == record.deliveries ||
       (deliveries > record.deliveries && world_.Now() < record.held_until)))
    world_.oracle.Violate("two members hold offset ", offset, " of ", World::RouteOf(place));
  if (std::pair(epoch, deliveries) < std::pair(record.state_epoch, record.deliveries)) return;
  record.state_epoch = epoch;
  record.deliveries = deliveries;
  record.held_until = asked_at + kShareLock;
}

void ShareWorker::Acknowledge(const Source& source, std::vector<server::ShareAck> acks) {
  ShareBook::Partition& partition = book_->partitions[source.place];
  std::vector<Offset> ended;
  for (const server::ShareAck& ack : acks) {
    ShareBook::Record& record = partition.records[ack.first];
    if (ack.type == ShareAckType::kRelease) record.held_until = {};
    if (ack.type != ShareAckType::kAccept && ack.type != ShareAckType::kReject) continue;
    (ack.type == ShareAckType::kAccept ? record.may_be_finished : record.may_be_rejected) = true;
    ended.push_back(ack.first);
  }
  busy_.insert(source.place);
  world_.CallAt<server::ShareAcknowledgeReply>(
      source.node, &server::Broker::share_delivery, &server::ShareDeliveryService::Acknowledge,
      server::ShareAcknowledgeRequest{kShareGroup, member_, {{source.partition, std::move(acks)}}},
      [this, place = source.place, &partition,
       ended](const absl::StatusOr<server::ShareAcknowledgeReply>& reply) {
        busy_.erase(place);
        if (!reply.ok() || !reply->results.at(0).ok()) return;
        for (const Offset offset : ended) {
          ShareBook::Record& record = partition.records[offset];
          if (record.confirmed_at) continue;
          record.confirmed_at = world_.Now();
          record.confirmed_in = partition.state_epoch;
        }
      });
}

void ShareWorker::FindEnd(const Source& source) {
  if (!world_.Serves(source.node)) return;
  server::FetchRequest request;
  request.partitions.push_back({source.place.topic, source.place.partition, Offset(0), 1});
  world_.Call<server::FetchReply>(
      source.node, &server::BrokerService::Fetch, std::move(request),
      [this, place = source.place](const absl::StatusOr<server::FetchReply>& reply) {
        if (!reply.ok() || !reply->results.at(0).status.ok()) return;
        ShareBook::Partition& partition = book_->partitions[place];
        while (partition.records[partition.finished].may_be_finished) ++partition.finished;
        world_.group.Commit(place, partition.finished);
        world_.group.ReachEnd(place, reply->results[0].bounds.high_watermark);
      });
}

void ShareWorker::ReadDeadLetters() {
  const Place place{kDeadLettersOfShareGroup, PartitionId(0)};
  const size_t node = world_.Route(World::RouteOf(place));
  if (!world_.Serves(node)) return;
  server::FetchRequest request;
  request.partitions.push_back({place.topic, place.partition, book_->next_letter, 1 << 20});
  request.plain_records = true;
  book_->reads_letters = true;
  world_.Call<server::FetchReply>(
      node, &server::BrokerService::Fetch, std::move(request),
      [this, place, node](const absl::StatusOr<server::FetchReply>& reply) {
        book_->reads_letters = false;
        const absl::Status status = reply.ok() ? reply->results.at(0).status : reply.status();
        world_.Learn(World::RouteOf(place), node, status);
        if (!status.ok()) return;
        for (const server::PlainRecord& letter : reply->results[0].records) CheckDeadLetter(letter);
        book_->next_letter = reply->results[0].next_offset;
      });
}

void ShareWorker::CheckDeadLetter(const server::PlainRecord& letter) {
  const auto header = [&](size_t i) { return letter.headers.at(i).second.value(); };
  const Place place{header(0), PartitionId(static_cast<uint32_t>(std::stoul(header(1))))};
  const Offset offset(std::stoll(header(2)));
  world_.oracle.Found(place, offset, letter.value.value_or(""));
  ShareBook::Record& record = book_->partitions[place].records[offset];
  if (!record.may_be_rejected && std::stoi(header(4)) != kShareAttempts)
    world_.oracle.Violate("offset ", offset, " of ", World::RouteOf(place),
                          " has a dead letter, but was neither rejected nor at its last attempt");
  record.may_be_finished = true;
}

}  // namespace varve::clustersim
