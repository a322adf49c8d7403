// LocalService::Fetch: read each partition; while there is too little, wait for more and read
// again.
#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/api/fetch_order.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/api/security.h"
#include "server/api/throttle.h"
#include "server/cluster/catalogue.h"
#include "server/groups/reading_position.h"
#include "server/partition/log/log_end_cache.h"
#include "server/partition/log/partition_reader.h"
#include "server/service/batch_intake.h"
#include "server/service/download_patience.h"
#include "server/service/fetch_wait.h"
#include "server/service/local_service.h"
#include "server/service/plain_decoder.h"
#include "server/service/read_timer.h"
#include "server/service/transfer_charge.h"

namespace varve::server {
namespace {

constexpr uint32_t kDefaultFetchBytes = 1 * limits::kMiB;
// An answer leaves this long before the caller's deadline, so that it still arrives.
constexpr Nanos kAnswerMargin = 50 * kMillisecond;
// Rounds of one fetch lie so far apart from the second on: many small commits must not make it read
// the same bytes for each of them.
constexpr Nanos kRoundInterval = 10 * kMillisecond;
// A fetch that finds no memory tries again at growing intervals, up to this one.
constexpr Nanos kLongestMemoryPause = 200 * kMillisecond;
// A fetch that has found no memory settles for this much, which is seldom refused.
constexpr size_t kFetchBytesUnderPressure = 48 * limits::kKiB;
// Small records take several times their size on the wire once they are decoded.
constexpr size_t kPlainMemoryFactor = 4;

// More partitions with records are read shard by shard, after the first in the fetch's order.
constexpr size_t kMostReadsInOrder = 8;

// A fetch starts on a shard that it must visit anyway.
Executor& FirstShard(const LocalServiceParts& parts, const FetchRequest& request) {
  const FetchPartition& first = request.partitions.front();
  const absl::StatusOr<GroupId> group = parts.catalogue.FindGroup(first.topic, first.partition);
  return group.ok() ? parts.host.ShardOf(*group) : parts.host.requests();
}

// Kafka's protocol promises the order of the request, and its clients rotate their partitions.
FetchOrder OrderOfFetch(const FetchRequest& request, MetricsApi api) {
  FetchOrder order;
  if (api == MetricsApi::kKafka) return order;
  for (const FetchPartition& asked : request.partitions) order.AddOffset(asked.offset.value());
  return order;
}

// One fetch under way. A round visits each shard once to find the partitions that have something
// to read. It reads those one after another, so that what it holds in memory stays within the limit
// and nothing but the waiting needs a lock. A read from the object store may be given up for the
// sake of the local partitions (DownloadPatience); its late result is then dropped.
class FetchCall : public std::enable_shared_from_this<FetchCall> {
 public:
  FetchCall(const LocalServiceParts& parts, const RequestContext& context, FetchRequest request,
            PendingRef<FetchReply> pending)
      : parts_(parts),
        client_(context.client ? context.client : std::make_shared<ClientShare>()),
        requester_(context),
        request_(std::move(request)),
        home_(FirstShard(parts, request_)),
        max_bytes_(
            std::min<size_t>(request_.max_bytes == 0 ? kDefaultFetchBytes : request_.max_bytes,
                             limits::kMaxFetchBytes)),
        pending_(std::move(pending)),
        order_(OrderOfFetch(request_, pending_->api())),
        wait_(std::make_shared<FetchWait>(parts.host, request_.isolation)),
        needed_(request_.plain_records ? max_bytes_ * kPlainMemoryFactor : 0) {}

  void Begin(MonoTime deadline) {
    timer_ = ReadTimer(parts_.clock.Now());
    answer_by_ = deadline - kAnswerMargin;
    give_up_ = std::min(
        parts_.clock.Now() + static_cast<Nanos>(request_.max_wait_ms) * kMillisecond, answer_by_);
    home_.Post([self = shared_from_this()] { self->Round(); });
    // A caller that goes away, or a deadline, leaves no waiter and no timer behind.
    pending_->WhenAnswered([wait = wait_] { wait->Close(); });
  }

 private:
  struct Place {
    size_t item;  // in the request
    GroupId group;
    bool archived = false;
    bool skippable = false;  // It has an empty result already, so its read may be given up.
  };
  struct ShardPlaces {
    Executor* shard;
    std::vector<Place> places;
  };

  // Reads every partition once.
  void Round() {
    round_began_ = parts_.clock.Now();
    if (const absl::Status held = HoldAtLeast(needed_); !held.ok()) return WaitForMemory(held);
    results_.clear();
    results_.resize(request_.partitions.size());
    bytes_ = 0;
    full_ = false;
    to_read_.clear();
    next_read_ = 0;
    FindShards();
    Survey(0);
  }

  void FindShards() {
    shards_.clear();
    TopicRef topic;
    for (size_t item = 0; item < request_.partitions.size(); ++item) {
      const FetchPartition& asked = request_.partitions[item];
      if (!topic || topic->name != asked.topic) topic = parts_.catalogue.Find(asked.topic);
      const absl::Status found =
          topic ? CheckPartition(*topic, asked.partition) : UnknownTopic(asked.topic);
      if (!found.ok()) {
        Take(item, found);
        continue;
      }
      results_[item].topic_id = topic->id;
      const GroupId group = topic->partitions[asked.partition.value()].group;
      Executor* const shard = &parts_.host.ShardOf(group);
      auto at = std::ranges::find(shards_, shard, &ShardPlaces::shard);
      if (at == shards_.end())
        at = shards_.insert(shard->InExecutor() ? shards_.begin() : shards_.end(), {shard, {}});
      at->places.push_back({item, group});
    }
  }

  void Survey(size_t next) {
    for (; next < shards_.size(); ++next) {
      if (!shards_[next].shard->InExecutor())
        return shards_[next].shard->Post([self = shared_from_this(), next] { self->Survey(next); });
      LogEndCache& log_ends = parts_.host.LogEndsOf(shards_[next].places.front().group);
      for (Place& place : shards_[next].places)
        if (!TakeCached(place, log_ends) && MustRead(place, log_ends)) to_read_.push_back(place);
    }
    if (std::ranges::any_of(to_read_, &Place::skippable)) WatchLocalPartitions();
    // Only the first partition with records is sure to get some.
    const auto rank = [this](const Place& place) { return order_.RankOf(place.item); };
    if (to_read_.size() <= kMostReadsInOrder)
      std::ranges::sort(to_read_, {}, rank);
    else
      std::rotate(to_read_.begin(), std::ranges::min_element(to_read_, {}, rank), to_read_.end());
    ReadNext();
  }

  // On the partition's shard.
  bool TakeCached(const Place& place, const LogEndCache& log_ends) {
    const FetchPartition& asked = request_.partitions[place.item];
    if (asked.source == ReadSource::kRedirect || asked.jump) return false;
    const LogEndCache::Answer* const end = log_ends.Find(
        place.group, {{asked.offset, asked.leader_epoch}, request_.isolation}, round_began_);
    if (end == nullptr) return false;
    Take(place.item, ReadOutcome{{}, asked.offset, end->bounds, end->leader_epoch});
    return true;
  }

  // On the partition's shard.
  bool MustRead(Place& place, LogEndCache& log_ends) {
    Partition* const partition = parts_.host.Find(place.group);
    if (partition == nullptr) return true;
    PartitionReader& reader = partition->reader();
    const FetchPartition& asked = request_.partitions[place.item];
    if (asked.jump && !bytes_before_) NoteJump(*partition, asked);
    const ReadPoint from{asked.offset, asked.leader_epoch};
    results_[place.item].from_follower = reader.ServesAsFollower(asked.source);
    if (auto nothing = reader.ReadAtEnd(from, request_.isolation, asked.source, log_ends)) {
      Take(place.item, *std::move(nothing));
      return false;
    }
    place.archived = reader.IsArchived(from.offset);
    if (!place.archived) return true;
    if (auto nothing = reader.SkipArchived(from, request_.isolation, asked.source)) {
      Take(place.item, *std::move(nothing));
      place.skippable = true;
      reader.Prefetch(from.offset);
    }
    return true;
  }

  void WatchLocalPartitions() {
    auto local = Positions([this](const Place& place) {
      return place.archived ? std::nullopt : std::optional(request_.partitions[place.item].offset);
    });
    if (local.empty()) return;
    patience_ = std::make_shared<DownloadPatience>(parts_.host, parts_.clock, request_.isolation,
                                                   std::move(local), answer_by_);
  }

  void EndPatience() {
    if (const auto patience = std::exchange(patience_, nullptr)) patience->Close();
  }

  void Hold(size_t bytes) {
    memory_ = MemoryPermit();
    memory_ = parts_.gate.Charge(client_, MemoryUse::kReplies, bytes);
    held_ = bytes;
  }

  absl::Status HoldAtLeast(size_t bytes) {
    if (bytes <= held_) return absl::OkStatus();
    const auto more = parts_.gate.Reserve(client_, MemoryUse::kReplies, bytes - held_);
    if (more.ok()) Hold(bytes);
    return more.status();
  }

  // The first batch or record may be far larger than what was reserved. Without memory for it, the
  // round is dropped (false), and the next one reserves enough before it reads.
  bool KeepWhatWasRead(size_t bytes) {
    const absl::Status held = HoldAtLeast(bytes);
    if (held.ok()) {
      Hold(std::max(bytes, needed_));
      return true;
    }
    needed_ = bytes;
    WaitForMemory(held);
    return false;
  }

  void WaitForMemory(const absl::Status& refusal) {
    EndPatience();
    results_.clear();
    reply_ = {};
    Hold(0);
    const size_t smaller = std::min(max_bytes_, kFetchBytesUnderPressure);
    if (needed_ == max_bytes_ * kPlainMemoryFactor) needed_ = smaller * kPlainMemoryFactor;
    max_bytes_ = smaller;
    memory_pause_ = std::clamp(2 * memory_pause_, kMillisecond, kLongestMemoryPause);
    const MonoTime next = parts_.clock.Now() + memory_pause_;
    if (next >= answer_by_) {
      ReportIfSlow();
      return pending_->Answer(refusal);
    }
    home_.RunAt(next, [self = shared_from_this()] {
      if (!self->pending_->answered()) self->Round();
    });
  }

  void ReadNext() {
    if (pending_->answered()) {
      ReportIfSlow();
      return EndPatience();
    }
    while (next_read_ < to_read_.size())
      if (ReadOne(to_read_[next_read_++])) return;
    EndPatience();
    EndRound();
  }

  // Returns false if the partition is skipped. Otherwise the round goes on in another task.
  bool ReadOne(Place place) {
    const FetchPartition& asked = request_.partitions[place.item];
    const size_t share = std::max<size_t>(max_bytes_ / request_.partitions.size(), 1);
    const size_t wanted = asked.max_bytes == 0 ? share : asked.max_bytes;
    size_t limit = full_ ? 0 : std::min(wanted, max_bytes_ - bytes_);
    if (limit > 0 && !request_.plain_records) {
      if (const absl::Status held = HoldAtLeast(bytes_ + limit); !held.ok()) {
        if (bytes_ == 0) {
          WaitForMemory(held);
          return true;
        }
        full_ = true;  // The reply leaves with what it has.
        limit = 0;
      }
    }
    const auto patience = place.skippable ? patience_ : nullptr;
    if (patience &&
        !patience->BeginRead([weak = weak_from_this(), place, began = parts_.clock.Now()] {
          const auto self = weak.lock();
          if (!self) return;
          self->TimeRead(place, began);
          if (self->KeepWhatWasRead(self->bytes_)) self->ReadNext();
        }))
      return false;
    auto take = [self = shared_from_this(), place, patience](MonoTime began,
                                                             absl::StatusOr<ReadOutcome> outcome) {
      if (patience && !patience->EndRead()) return;
      self->TimeRead(place, began);
      self->Take(place.item, std::move(outcome));
      if (self->KeepWhatWasRead(self->bytes_)) self->ReadNext();
    };
    // `take` keeps this call alive.
    parts_.host.With(place.group, [this, &asked, limit, group = place.group,
                                   take = std::move(take)](Partition* partition) {
      const MonoTime now = parts_.clock.Now();
      if (partition == nullptr) return take(now, parts_.host.WhyMissing(group));
      partition->reader().Read({asked.offset, asked.leader_epoch}, limit, request_.isolation,
                               request_.markers, std::bind_front(take, now), asked.source);
    });
    return true;
  }

  // On the partition's shard.
  void NoteJump(Partition& partition, const FetchPartition& asked) const {
    if (!partition.serving()) return;
    const LogBounds bounds = partition.bounds();
    if (asked.offset < bounds.log_start || asked.offset > bounds.high_watermark) return;
    partition.reader().start_reads().AddStart(
        {KafkaReaderKey(requester_.client_id, requester_.address), asked.offset,
         parts_.clock.Wall()},
        asked.jump->previous);
  }

  void TimeRead(const Place& place, MonoTime began) {
    const FetchPartition& asked = request_.partitions[place.item];
    timer_.AddRead(asked.topic, asked.partition, place.archived, parts_.clock.Now() - began);
  }

  void ReportIfSlow() const {
    timer_.ReportIfSlow(parts_.gate.slow_requests(), requester_, parts_.clock.Now());
  }

  // Only the first batch of all may exceed the limit.
  void Take(size_t item, absl::StatusOr<ReadOutcome> outcome) {
    const FetchPartition& asked = request_.partitions[item];
    FetchResult& result = results_[item];
    result.topic = asked.topic;
    result.partition = asked.partition;
    result.next_offset = asked.offset;
    result.leader_epoch = asked.leader_epoch;
    if (!outcome.ok()) {
      failed_ = true;
      result.status = outcome.status();
      return;
    }
    result.bounds = outcome->bounds;
    result.leader_epoch = outcome->leader_epoch;
    if (asked.expected_epoch && *asked.expected_epoch != result.leader_epoch) failed_ = true;
    for (Entry& entry : outcome->entries) {
      const size_t bytes = entry.header.payload_bytes;
      full_ = full_ || (bytes_ > 0 && bytes_ + bytes > max_bytes_);
      if (full_) break;
      bytes_ += bytes;
      result.next_offset = entry.header.next_offset();
      result.entries.push_back(std::move(entry));
    }
    // Nobody asks again for what was left out behind the last entry.
    if (result.entries.size() == outcome->entries.size()) result.next_offset = outcome->next_offset;
    full_ = full_ || bytes_ >= max_bytes_;
  }

  void EndRound() {
    // A round that brought nothing new was woken for what the partitions' own limits leave out.
    const bool in_vain = bytes_before_ && bytes_ <= *bytes_before_;
    const bool enough = failed_ || bytes_ >= request_.min_bytes || full_ || in_vain ||
                        request_.max_wait_ms == 0 || parts_.clock.Now() >= give_up_;
    if (enough) return Finish();
    bytes_before_ = bytes_;
    Wait();
  }

  // `offset_of` gives the offset to wait beyond, or nothing for a partition that is left out.
  std::vector<std::vector<FetchWait::Position>> Positions(
      absl::FunctionRef<std::optional<Offset>(const Place&)> offset_of) const {
    std::vector<std::vector<FetchWait::Position>> positions;
    for (const ShardPlaces& shard : shards_) {
      positions.emplace_back().reserve(shard.places.size());
      for (const Place& place : shard.places)
        if (const std::optional<Offset> offset = offset_of(place))
          positions.back().push_back(
              {place.group, *offset, request_.partitions[place.item].source});
      if (positions.back().empty()) positions.pop_back();
    }
    return positions;
  }

  void Wait() {
    ReportIfSlow();
    auto positions =
        Positions([this](const Place& place) { return results_[place.item].next_offset; });
    // Read again when there is enough: a fetch that waits holds nothing.
    results_.clear();
    Hold(0);
    wait_->Begin(std::move(positions), give_up_, [self = shared_from_this()] { self->Wake(); });
  }

  void Wake() {
    timer_ = ReadTimer(parts_.clock.Now());
    const MonoTime next = std::min(round_began_ + kRoundInterval, give_up_);
    if (!woken_ || parts_.clock.Now() >= next) {
      woken_ = true;
      return Round();
    }
    home_.RunAt(next, [self = shared_from_this()] {
      if (!self->pending_->answered()) self->Round();
    });
  }

  void Finish() {
    reply_.results = std::move(results_);
    decoder_.reset();
    if (!request_.plain_records || bytes_ == 0) return Answer();
    decoder_.emplace(max_bytes_, reply_);
    decoded_bytes_.assign(reply_.results.size(), 0);
    // One task for each partition, so that other clients get their turns in between.
    for (const size_t i : order_.Items(reply_.results.size())) {
      if (reply_.results[i].entries.empty()) continue;
      parts_.workers.Post(client_, [self = shared_from_this(), i] {
        if (self->parts_.gate.closed()) self->pending_->Answer(BrokerStopping());
        if (self->pending_->answered()) return;
        self->decoded_bytes_[i] =
            self->decoder_->Decode(self->request_.partitions[i], &self->reply_.results[i]);
      });
    }
    parts_.workers.Post(client_, [self = shared_from_this()] { self->Answer(); });
  }

  // The listener counts the reply's memory from here on.
  void Answer() {
    if (pending_->answered()) return;
    if (decoder_ && !KeepWhatWasRead(decoder_->bytes())) return;
    Count(reply_);
    ReportIfSlow();
    // The client's next request may arrive before Answer returns, and must find the reserve free.
    Hold(decoder_ ? decoder_->bytes() : bytes_);
    pending_->Answer(std::move(reply_));
    Hold(0);
  }

  void Count(const FetchReply& reply) {
    for (size_t i = 0; i < reply.results.size(); ++i) {
      const FetchResult& result = reply.results[i];
      if (result.entries.empty() && result.records.empty()) continue;
      auto cells = parts_.metrics.TopicsOf(pending_->api()).Of(result.topic);
      for (const Entry& entry : result.entries) {
        cells->bytes_out.Add(entry.header.payload_bytes);
        cells->records_out.Add(RecordsIn(entry));
      }
      cells->records_out.Add(result.records.size());
      if (decoder_) cells->bytes_out.Add(decoded_bytes_[i]);
    }
  }

  const LocalServiceParts& parts_;
  const ClientRef client_;
  const Requester requester_;
  const FetchRequest request_;
  Executor& home_;  // starts the rounds that no partition wakes
  size_t max_bytes_;
  const PendingRef<FetchReply> pending_;
  const FetchOrder order_;
  const std::shared_ptr<FetchWait> wait_;
  size_t needed_;  // the memory that a round reserves before it reads
  MonoTime give_up_;
  MonoTime answer_by_;
  Nanos memory_pause_ = 0;
  // Of the round under way: each step of it is posted by the one before.
  MemoryPermit memory_;
  size_t held_ = 0;  // by memory_
  std::vector<FetchResult> results_;
  std::vector<ShardPlaces> shards_;
  std::vector<Place> to_read_;
  size_t next_read_ = 0;
  std::shared_ptr<DownloadPatience> patience_;
  FetchReply reply_;
  std::optional<PlainDecoder> decoder_;
  std::vector<size_t> decoded_bytes_;  // the stored size of each result's plain records
  size_t bytes_ = 0;
  bool full_ = false;
  bool failed_ = false;
  bool woken_ = false;
  std::optional<size_t> bytes_before_;  // read by the round before
  MonoTime round_began_;
  ReadTimer timer_;
};

}  // namespace

// Begins the fetch anew. It is empty for a caller without a quota.
using RepeatFetch = absl::AnyInvocable<void(Reply<FetchReply>)>;

// A fetch may wait for long, so the caller's right is checked again before it gets the records.
static Reply<FetchReply> GuardedFetchReply(const Gate& gate, const RequestContext& context,
                                           RepeatFetch repeat, Reply<FetchReply> reply) {
  if (gate.security() == nullptr && !repeat) return reply;
  RequestContext caller = context;
  caller.cancellation = nullptr;
  return [&gate, caller = std::move(caller), repeat = std::move(repeat),
          reply = std::move(reply)](absl::StatusOr<FetchReply> answer) mutable {
    if (!answer.ok()) return reply(std::move(answer));
    size_t bytes = 0;
    size_t overhead = 0;
    for (FetchResult& result : answer->results) {
      if (result.entries.empty() && result.records.empty()) continue;
      const Resource topic{Resource::Kind::kTopic, result.topic};
      if (absl::Status allowed = gate.Authorize(caller, Operation::kRead, topic); !allowed.ok()) {
        result.status = std::move(allowed);
        result.entries.clear();
        result.records.clear();
      }
      for (const Entry& entry : result.entries) bytes += entry.header.payload_bytes;
      for (const PlainRecord& record : result.records) {
        const size_t content = ContentBytesOf(record);
        bytes += content;
        overhead += MemoryOf(record) - content;
      }
    }
    const size_t cost = bytes + overhead;
    const Throttle throttle(gate, caller, Traffic::kConsume);
    // Other fetches may have used up the quota while this one waited for records.
    if (cost > 0 && repeat && throttle.Pause() >= kMaxThrottle) return repeat(std::move(reply));
    ChargeTransfer(gate, caller, Traffic::kConsume, bytes, cost);
    reply(std::move(answer));
  };
}

void LocalService::Fetch(RequestContext context, FetchRequest request, Reply<FetchReply> reply) {
  const Throttle throttle(parts_.gate, context, Traffic::kConsume);
  RepeatFetch repeat;
  if (throttle.rate() != 0)
    repeat = [this, context, request](Reply<FetchReply> again) {
      Fetch(context, request, std::move(again));
    };
  const bool in_debt = repeat && throttle.Pause() > 0;
  auto pending =
      Admit(context, Rpc::kFetch, request,
            GuardedFetchReply(parts_.gate, context, std::move(repeat), std::move(reply)));
  if (!pending) return;
  Executor& home = parts_.host.requests();
  if (const absl::Status status = CheckItemCount(request.partitions.size()); !status.ok())
    return pending->AnswerLater(status);
  auto call = std::make_shared<FetchCall>(parts_, context, std::move(request), pending);
  if (!in_debt) return call->Begin(context.deadline);
  const auto begin = [call, pending, deadline = context.deadline](const absl::Status& status) {
    status.ok() ? call->Begin(deadline) : pending->Answer(status);
  };
  home.Post([throttle, &clock = parts_.clock, &home, begin, pending, deadline = context.deadline] {
    throttle.AwaitTurnOfCall(
        clock, home,
        {clock.Now(), deadline, kMaxThrottle, [pending] { return pending->answered(); }, begin});
  });
}

}  // namespace varve::server
