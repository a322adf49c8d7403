// Kafka's Fetch: one call of BrokerService::Fetch for all partitions of the request or its session.
#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/base/limits.h"
#include "server/kafka_protocol/wire/fetch.h"
#include "server/listeners/kafka/fetch_positions.h"
#include "server/listeners/kafka/fetch_session.h"
#include "server/listeners/kafka/record_apis.h"
#include "server/listeners/kafka/replica_selector.h"

namespace varve::server::kafka {
namespace {

// The replica id with which kafka-replica-verification reads from followers too.
constexpr int32_t kDebuggingReplica = -2;
// From this version on, a consumer may read from any replica (KIP-392).
constexpr int kFollowerFetchVersion = 11;

// Where the connection's next oversized request begins to read.
struct FetchRotation {
  size_t next = 0;
};

// A consumer that keeps up with many partitions would ask again for every few records, and each
// request costs both sides work for all its partitions. So its reads lie some time apart.
struct FetchPace {
  static constexpr size_t kLeastPartitions = 100;
  static constexpr size_t kKeepingUpBytes = 256 * limits::kKiB;
  static constexpr Nanos kPerPartition = 15 * kMicrosecond;
  // The LogEndCache does not answer for a follower.
  static constexpr Nanos kPerFollowerPartition = 60 * kMicrosecond;
  static constexpr Nanos kLongest = 20 * kMillisecond;
  MonoTime next_read;
};

// The service takes 0 as its default; Kafka returns one batch.
uint32_t FetchByteLimit(int32_t bytes) { return static_cast<uint32_t>(std::max(bytes, 1)); }

// kafka-go (version 10 of Fetch, without a session) and kafka-python 2.0 (version 4) show markers
// as records. After a response without any record, kafka-go returns to offset 1.
Markers MarkersFor(int version, const wire::FetchRequest& request) {
  if (version == 10 && request.session_epoch == -1) return Markers::kShownWithoutEmptyReads;
  if (version > 10 || IsolationOfLevel(request.isolation_level) == Isolation::kReadCommitted)
    return Markers::kShown;
  return version > 4 ? Markers::kShownWithTransactions : Markers::kShownWithoutEmptyReads;
}

// One Fetch request, on the connection's executor. The service call owns it.
class FetchExchange : public std::enable_shared_from_this<FetchExchange> {
 public:
  explicit FetchExchange(CallPtr call) : call_(std::move(call)), hints_(*call_) {}

  void Start(wire::FetchRequest request) {
    response_.error_code = call_->ConnectionState<FetchSession>()->Expand(*call_, &request);
    if (response_.error_code != ErrorCode::NONE) return Finish();
    replica_id_ = call_->version() >= 15 ? request.replica_state.replica_id : request.replica_id;
    if (replica_id_ == kDebuggingReplica ||
        (replica_id_ < 0 && call_->version() >= kFollowerFetchVersion))
      source_ = ReadSource::kAnyReplica;
    response_.responses.resize(request.topics.size());
    size_t partitions = 0;
    for (const auto& topic : request.topics) partitions += topic.partitions.size();
    slots_.reserve(partitions);
    for (size_t i = 0; i < request.topics.size(); ++i)
      AddTopic(request.topics[i], &response_.responses[i]);
    FetchRequest fetch;
    fetch.max_bytes = FetchByteLimit(request.max_bytes);
    fetch.min_bytes = static_cast<uint32_t>(std::max(request.min_bytes, 0));
    fetch.markers = MarkersFor(call_->version(), request);
    if (const uint64_t rate = call_->QuotaRate(Traffic::kConsume); rate != 0) {
      fetch.max_bytes = static_cast<uint32_t>(std::min<uint64_t>(fetch.max_bytes, rate));
      fetch.min_bytes = std::min(fetch.min_bytes, fetch.max_bytes);
    }
    // Like Kafka, the broker reports an error at once.
    fetch.max_wait_ms = failed_ ? 0 : static_cast<uint32_t>(std::max(request.max_wait_ms, 0));
    fetch.isolation = IsolationOfLevel(request.isolation_level);
    reads_committed_ = fetch.isolation == Isolation::kReadCommitted;
    if (slots_.size() > limits::kMaxRequestItems) TakeTurns(&fetch);
    if (!request.rack_id.empty() && ChooseReplicas(request.rack_id)) fetch.max_wait_ms = 0;
    fetch.partitions.reserve(slots_.size());
    for (const Slot& slot : slots_) fetch.partitions.push_back(slot.asked);
    if (slots_.empty()) return Finish();
    const MonoTime now = call_->clock().Now();
    const MonoTime start = std::min(call_->ConnectionState<FetchPace>()->next_read,
                                    now + fetch.max_wait_ms * kMillisecond);
    if (start <= now) return Read(std::move(fetch));
    fetch.max_wait_ms -= static_cast<uint32_t>((start - now) / kMillisecond);
    call_->executor()->RunAt(
        start, [self = shared_from_this(), fetch = std::move(fetch)]() mutable {
          self->call_->Post(
              [self, later = std::move(fetch)]() mutable { self->Read(std::move(later)); });
        });
  }

 private:
  void Read(FetchRequest fetch) {
    RequestContext context = call_->Context(fetch.max_wait_ms * kMillisecond + 20 * kSecond);
    call_->services().broker.Fetch(
        std::move(context), std::move(fetch),
        call_->Then([self = shared_from_this()](const absl::StatusOr<FetchReply>& reply) {
          for (size_t i = 0; i < self->slots_.size(); ++i) {
            if (reply.ok())
              self->Take(self->slots_[i], reply->results[i]);
            else
              self->Fail(self->slots_[i], reply.status());
          }
          self->Finish();
        }));
  }

  using PartitionData = wire::FetchResponse::PartitionData;
  struct Slot {
    FetchPartition asked;
    int32_t current_leader_epoch;
    PartitionData* out;
    TopicId topic;
    NodeId redirect_to = {};
  };

  void AddTopic(const wire::FetchRequest::FetchTopic& data,
                wire::FetchResponse::FetchableTopicResponse* response) {
    const NamedTopic topic = call_->version() >= 13 ? ResolveTopicId(*call_, data.topic_id)
                                                    : ResolveTopicName(*call_, data.topic);
    response->topic = data.topic;
    response->topic_id = data.topic_id;
    response->partitions.resize(data.partitions.size());
    for (size_t i = 0; i < data.partitions.size(); ++i) {
      const wire::FetchRequest::FetchPartition& asked = data.partitions[i];
      PartitionData& out = response->partitions[i];
      out.partition_index = asked.partition;
      out.error_code = topic.ErrorOf(*call_, asked.partition);
      out.high_watermark = -1;
      if (out.error_code != ErrorCode::NONE) {
        out.aborted_transactions.emplace();
        failed_ = true;
        continue;
      }
      slots_.push_back(
          {{topic.summary.name, PartitionAt(asked.partition), Offset(asked.fetch_offset),
            FetchByteLimit(asked.partition_max_bytes),
            Term(static_cast<uint64_t>(std::max(asked.last_fetched_epoch, 0))), source_},
           asked.current_leader_epoch,
           &out,
           topic.summary.id});
      slots_.back().asked.jump = positions_->JumpOf(topic.summary.id, slots_.back().asked);
      if (asked.current_leader_epoch >= 0)
        slots_.back().asked.expected_epoch =
            Term(static_cast<uint64_t>(asked.current_leader_epoch));
    }
  }

  // Reads as many partitions as one service call takes. The others stay empty until their turn.
  void TakeTurns(FetchRequest* fetch) {
    constexpr uint32_t kLongestTurnMs = 50;
    size_t& next = call_->ConnectionState<FetchRotation>()->next;
    next %= slots_.size();
    std::rotate(slots_.begin(), slots_.begin() + static_cast<ptrdiff_t>(next), slots_.end());
    slots_.resize(limits::kMaxRequestItems);
    next += slots_.size();
    fetch->max_wait_ms = std::min(fetch->max_wait_ms, kLongestTurnMs);
  }

  // Returns whether the consumer is redirected for some partition.
  bool ChooseReplicas(const std::string& rack) {
    const auto selector = call_->ConnectionState<ReplicaSelector>();
    selector->Begin(*call_, rack);
    bool redirects = false;
    for (Slot& slot : slots_) {
      const auto choice = selector->Choose(*call_, slot.asked);
      slot.asked.source = choice.source;
      slot.redirect_to = choice.follower;
      redirects = redirects || choice.source == ReadSource::kRedirect;
    }
    return redirects;
  }

  // Whether the consumer must ask the leader instead of taking this follower's result.
  bool NeedsLeader(const Slot& slot, const FetchResult& result) {
    // All replicas share an archived segment, so the leader could not read a lost one either.
    if (!result.status.ok()) return ErrorDetail("archived", result.status).empty();
    return replica_id_ != kDebuggingReplica &&
           !call_->ConnectionState<ReplicaSelector>()->IsInSyncHere(*call_, slot.asked);
  }

  void Take(const Slot& slot, const FetchResult& result) {
    pause_ += result.from_follower ? FetchPace::kPerFollowerPartition : FetchPace::kPerPartition;
    if (result.from_follower && NeedsLeader(slot, result)) {
      SetError(slot, ErrorCode::NOT_LEADER_OR_FOLLOWER);
      return;
    }
    if (!result.status.ok()) return Fail(slot, result.status);
    if (!SetError(slot, CheckLeaderEpoch(slot.current_leader_epoch, result.leader_epoch))) return;
    // The right may have been removed while the request waited.
    if (!result.entries.empty() && !SetError(slot, call_->AuthorizeTopic(slot.asked.topic))) return;
    // A read that stays at the end changes nothing.
    if (slot.asked.jump || result.next_offset != slot.asked.offset)
      positions_->Note(slot.topic, slot.asked, result.next_offset);
    PartitionData& out = *slot.out;
    if (!restored_->offsets.empty())
      restored_->offsets.erase({slot.asked.topic, out.partition_index});
    // The broker leaves aborted batches out, so the client has nothing to filter.
    if (reads_committed_) out.aborted_transactions.emplace();
    out.high_watermark = result.bounds.high_watermark.value();
    out.last_stable_offset = result.bounds.last_stable.value();
    out.log_start_offset = result.bounds.log_start.value();
    if (slot.asked.source == ReadSource::kRedirect) {
      out.preferred_read_replica = BrokerId(slot.redirect_to);
      call_->ConnectionState<ReplicaSelector>()->NoteRedirect(*call_, slot.asked,
                                                              result.leader_epoch);
    }
    const Offset end = reads_committed_ ? result.bounds.last_stable : result.bounds.high_watermark;
    if (!result.entries.empty() && result.next_offset < end) has_backlog_ = true;
    out.records.chunks.reserve(result.entries.size());
    for (const Entry& entry : result.entries) {
      out.records.chunks.push_back(
          entry.frame.Slice(kEntryHeaderBytes, entry.header.payload_bytes));
      bytes_ += entry.header.payload_bytes;
    }
  }

  void Fail(const Slot& slot, const absl::Status& why) {
    // A storage error would be retried forever; the application must learn of lost records.
    ErrorCode code =
        ReasonOf(why) == Reason::DATA_LOSS
            ? ErrorCode::CORRUPT_MESSAGE
            : PartitionError(*call_, why, /*knows_storage_error=*/call_->version() >= 6);
    // A consumer with a stale epoch must validate its position before it resets it.
    if (code == ErrorCode::OFFSET_OUT_OF_RANGE || code == ErrorCode::NOT_LEADER_OR_FOLLOWER)
      code = WithEpochCheckedFirst(*call_, slot.asked.topic, slot.asked.partition,
                                   slot.current_leader_epoch, code);
    if (code == ErrorCode::OFFSET_OUT_OF_RANGE) {
      int64_t end = 0;
      if (absl::SimpleAtoi(ErrorDetail("divergent_offset", why), &end)) {
        // A client that has named no epoch does not look for a diverging one.
        if (slot.asked.leader_epoch != Term{}) {
          slot.out->diverging_epoch = {static_cast<int32_t>(slot.asked.leader_epoch.value()), end};
          return;
        }
        restored_->offsets[{slot.asked.topic, slot.out->partition_index}] = end;
      }
    }
    SetError(slot, code);
  }

  // Returns true for NONE.
  bool SetError(const Slot& slot, ErrorCode code) {
    PartitionData& out = *slot.out;
    out.error_code = code;
    if (call_->version() >= 16)
      hints_.Add(slot.asked.topic, out.partition_index, code, &out.current_leader);
    return code == ErrorCode::NONE;
  }

  // As in Kafka, a client that is over its quota gets no records, only the time to wait.
  void ApplyQuota() {
    response_.throttle_time_ms = call_->ChargeQuota(Traffic::kConsume, 0);
    if (response_.throttle_time_ms == 0) {
      response_.throttle_time_ms = call_->ChargeQuota(Traffic::kConsume, bytes_);
      return;
    }
    for (const Slot& slot : slots_) slot.out->records.chunks.clear();
  }

  void Finish() {
    if (bytes_ > 0) ApplyQuota();
    const bool keeps_up = !has_backlog_ && bytes_ < FetchPace::kKeepingUpBytes;
    if (keeps_up && slots_.size() >= FetchPace::kLeastPartitions)
      call_->ConnectionState<FetchPace>()->next_read =
          call_->clock().Now() + std::min(pause_, FetchPace::kLongest);
    call_->ConnectionState<FetchSession>()->Reduce(&response_);
    hints_.AddEndpoints(&response_);
    call_->Respond(std::move(response_));
  }

  const CallPtr call_;
  LeaderHints hints_;
  const std::shared_ptr<RestoredEnds> restored_ = call_->ConnectionState<RestoredEnds>();
  const std::shared_ptr<FetchPositions> positions_ = call_->ConnectionState<FetchPositions>();
  wire::FetchResponse response_;
  std::vector<Slot> slots_;  // the partitions of the service call, in order
  int32_t replica_id_ = -1;
  ReadSource source_ = ReadSource::kLeader;  // unless the rack decides otherwise
  bool failed_ = false;
  bool reads_committed_ = false;
  bool has_backlog_ = false;  // A partition has more records than the response carries.
  Nanos pause_ = 0;           // before the connection's next read
  size_t bytes_ = 0;          // of the records in the response
};

}  // namespace

void AddFetchApi(ApiTable& table) {
  table.Add<wire::FetchRequest>(4, 18, [](const CallPtr& call, wire::FetchRequest request) {
    std::make_shared<FetchExchange>(call)->Start(std::move(request));
  });
}

}  // namespace varve::server::kafka
