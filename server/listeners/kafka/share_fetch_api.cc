// Kafka's ShareFetch and ShareAcknowledge. Both acknowledge first, and ShareFetch then acquires, so
// that no record is locked while its member waits for the coordinator.
#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/api/share_delivery_service.h"
#include "server/api/topology.h"
#include "server/kafka_protocol/wire/share_acknowledge.h"
#include "server/kafka_protocol/wire/share_fetch.h"
#include "server/listeners/kafka/api_table.h"
#include "server/listeners/kafka/record_apis.h"
#include "server/listeners/kafka/share_sessions.h"

namespace varve::server::kafka {
namespace {

constexpr size_t kMaxMemberIdBytes = 36;
// Shorter than any lock, because a pause also holds back acknowledgements.
constexpr Nanos kLongestQuotaPause = 500 * kMillisecond;

struct Verdict {
  ErrorCode code = ErrorCode::NONE;
  std::optional<std::string> message = {};
};

// A batch has one type for all its offsets, or one for each.
template <class Batch>
absl::Status AddAcks(const Batch& batch, bool may_renew, std::vector<ShareAck>* acks) {
  const Offset first(batch.first_offset);
  const Offset last(batch.last_offset);
  const std::vector<int8_t>& types = batch.acknowledge_types;
  if (first < (acks->empty() ? Offset(0) : acks->back().last) || first > last)
    return MakeError(Reason::INVALID_REQUEST, "the offsets of acknowledgements must ascend");
  if (types.empty() || (types.size() > 1 && static_cast<size_t>(last - first) != types.size() - 1))
    return MakeError(Reason::INVALID_REQUEST, "offsets ", first, " to ", last, " have ",
                     types.size(), " acknowledgement types");
  const ShareAckType highest = may_renew ? ShareAckType::kRenew : ShareAckType::kReject;
  for (size_t i = 0; i < types.size(); ++i) {
    const auto type = static_cast<ShareAckType>(types[i]);
    if (type > highest)
      return MakeError(Reason::INVALID_REQUEST, "acknowledgement type ", int{types[i]},
                       " is not allowed in this request");
    const Offset at = first + static_cast<int64_t>(i);
    if (i == 0 || acks->back().type != type) acks->push_back({at, at, type});
    acks->back().last = types.size() == 1 ? last : at;
  }
  return absl::OkStatus();
}

// Java's consumer fails on any code of a partition that it does not expect.
ErrorCode FetchErrorOf(const absl::Status& status) {
  const Reason reason = ReasonOf(status);
  if (status.ok()) return ErrorCode::NONE;
  if (reason == Reason::DATA_LOSS) return ErrorCode::CORRUPT_MESSAGE;
  if (reason == Reason::UNKNOWN_GROUP || reason == Reason::UNKNOWN_PARTITION ||
      reason == Reason::UNKNOWN_TOPIC)
    return ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
  return ErrorCode::NOT_LEADER_OR_FOLLOWER;
}

ErrorCode AcknowledgeErrorOf(const absl::Status& status) {
  const Reason reason = ReasonOf(status);
  if (reason == Reason::RECORD_NOT_LOCKED) return ErrorCode::INVALID_RECORD_STATE;
  if (reason == Reason::INVALID_REQUEST) return ErrorCode::INVALID_REQUEST;
  return reason == Reason::OUTCOME_UNKNOWN ? ErrorCode::REQUEST_TIMED_OUT : FetchErrorOf(status);
}

// One request, on the connection's executor. The service calls own it.
template <class Request>
class ShareExchange : public std::enable_shared_from_this<ShareExchange<Request>> {
 public:
  ShareExchange(CallPtr call, Request request)
      : call_(std::move(call)), request_(std::move(request)), began_(call_->clock().Now()) {}

  void Start() {
    Verdict refusal = Check();
    if (refusal.code == ErrorCode::NONE) refusal = AdvanceSession();
    response_.error_code = refusal.code;
    response_.error_message = std::move(refusal.message);
    if (refusal.code == ErrorCode::NONE) return Acknowledge();
    rows_.clear();
    if (refusal.code == ErrorCode::SHARE_SESSION_LIMIT_REACHED) return RespondAfterWait();
    Respond();
  }

 private:
  static constexpr bool kFetches = std::is_same_v<Request, wire::ShareFetchRequest>;
  // A partition of the response.
  struct Row {
    std::vector<ShareAck> acks;
    bool has_acks = false;
    bool releases = false;
    Verdict acknowledged;
    Verdict fetched;
    ShareFetchResult result;
  };

  [[nodiscard]] bool closes() const {
    return request_.share_session_epoch == ShareSessions::kClosingEpoch;
  }

  Verdict Check() const {
    const Resource group{Resource::Kind::kGroup, request_.group_id ? *request_.group_id : empty_};
    if (group.name.empty() || !CheckResource(group).ok())
      return {ErrorCode::INVALID_REQUEST, "the request has no valid group id"};
    if (const absl::Status allowed = call_->Authorize(group); !allowed.ok())
      return {call_->Error(allowed), ErrorMessage(allowed)};
    if (!request_.member_id || request_.member_id->empty() ||
        request_.member_id->size() > kMaxMemberIdBytes)
      return {ErrorCode::INVALID_REQUEST, "a member id must have 1 to 36 bytes"};
    if constexpr (kFetches) {
      if (request_.is_renew_ack &&
          (request_.max_bytes | request_.min_bytes | request_.max_records | request_.max_wait_ms))
        return {ErrorCode::INVALID_REQUEST, "a request that renews locks must fetch nothing"};
      if (request_.share_acquire_mode != 0 && request_.share_acquire_mode != 1)
        return {ErrorCode::INVALID_REQUEST, "the acquire mode must be 0 or 1"};
    } else if (request_.share_session_epoch == ShareSessions::kOpeningEpoch) {
      return {ErrorCode::INVALID_SHARE_SESSION_EPOCH, "only ShareFetch opens a share session"};
    }
    return {};
  }

  Verdict AdvanceSession() {
    std::vector<TopicPartition> added;
    std::vector<TopicPartition> forgotten;
    for (const auto& topic : request_.topics) {
      for (const auto& partition : topic.partitions) {
        const TopicPartition named{topic.topic_id, PartitionAt(partition.partition_index)};
        if (kFetches) added.push_back(named);
        ReadAcks(partition.acknowledgement_batches, rows_[named]);
        if (rows_.size() > limits::kMaxRequestItems)
          return {ErrorCode::INVALID_REQUEST,
                  StrCat("a request names at most ", limits::kMaxRequestItems, " partitions")};
        if (rows_[named].has_acks && request_.share_session_epoch == ShareSessions::kOpeningEpoch)
          return {ErrorCode::INVALID_REQUEST, "a request that opens a session cannot acknowledge"};
      }
    }
    if constexpr (kFetches) {
      for (const auto& topic : request_.forgotten_topics_data)
        for (const int32_t index : topic.partitions)
          forgotten.push_back({topic.topic_id, PartitionAt(index)});
    }
    ShareSessions::Step step =
        call_->share_sessions()->Advance(*call_, {*request_.group_id, *request_.member_id},
                                         request_.share_session_epoch, added, forgotten);
    session_ = std::move(step.partitions);
    if (step.error == ErrorCode::NONE) return {};
    return {step.error, std::move(step.message)};
  }

  template <class Batches>
  void ReadAcks(const Batches& batches, Row& row) {
    for (const auto& batch : batches) {
      row.has_acks = true;
      if (row.acknowledged.code != ErrorCode::NONE) return;
      const absl::Status added = AddAcks(batch, request_.is_renew_ack, &row.acks);
      if (!added.ok()) row.acknowledged = {ErrorCode::INVALID_REQUEST, ErrorMessage(added)};
    }
  }

  // Also authorises, once for each topic.
  const NamedTopic& TopicOf(TopicPartition partition) {
    auto at = topics_.find(partition.topic);
    if (at == topics_.end())
      at = topics_.emplace(partition.topic, ResolveTopicId(*call_, partition.topic)).first;
    return at->second;
  }
  ErrorCode ErrorOf(TopicPartition partition) {
    return TopicOf(partition).ErrorOf(*call_, static_cast<int32_t>(partition.partition.value()));
  }

  void Acknowledge() {
    ShareAcknowledgeRequest request{*request_.group_id, *request_.member_id, {}};
    std::vector<Row*> asked;
    for (auto& [partition, row] : rows_) {
      if (kFetches && !row.has_acks) continue;
      if (const ErrorCode error = ErrorOf(partition); error != ErrorCode::NONE)
        row.acknowledged = {error};
      if (row.acknowledged.code != ErrorCode::NONE || !row.has_acks) continue;
      row.releases = std::ranges::any_of(
          row.acks, [](const ShareAck& ack) { return ack.type == ShareAckType::kRelease; });
      request.partitions.push_back({partition, std::move(row.acks)});
      asked.push_back(&row);
    }
    // A partition takes its items in order.
    for (size_t i = 0; closes() && i < session_.size(); ++i)
      request.partitions.push_back({session_[i], {}, /*releases_rest=*/true});
    if (request.partitions.empty()) return Fetch();
    call_->services().share_delivery->Acknowledge(
        call_->Context(), std::move(request),
        call_->Then([self = this->shared_from_this(),
                     asked = std::move(asked)](const absl::StatusOr<ShareAcknowledgeReply>& reply) {
          for (size_t i = 0; i < asked.size(); ++i) {
            const absl::Status& status = reply->results[i];
            asked[i]->acknowledged = {AcknowledgeErrorOf(status), ErrorMessage(status)};
          }
          self->lock_duration_ = reply->lock_duration;
          self->Fetch();
        }));
  }

  void Fetch() {
    if constexpr (kFetches) {
      if (closes() || request_.is_renew_ack) return Respond();
      ShareFetchRequest fetch = FetchOfSession();
      // A client that is over its quota gets no records, only the time to wait.
      ChargeQuota(0);
      if (request_.max_records <= 0 || request_.max_bytes <= 0 || response_.throttle_time_ms > 0) {
        // The leader must still learn of a new member. Java's first request may ask for nothing.
        fetch.max_records = 0;
        std::erase_if(fetch.partitions, [](const auto& item) { return !item.joins; });
      }
      if (fetch.partitions.empty()) return Respond();
      std::vector<ShareFetchRequest::Item> asked = fetch.partitions;
      call_->services().share_delivery->Fetch(
          call_->Context(), std::move(fetch),
          call_->Then([self = this->shared_from_this(),
                       asked = std::move(asked)](absl::StatusOr<ShareFetchReply> reply) {
            self->TakeRecords(asked, *std::move(reply));
          }));
    } else {
      Respond();
    }
  }

  // A client names a partition without acknowledging anything when it begins to read it. A request
  // that releases records leaves their partition out and does not wait, or it would get them back,
  // and a member that is about to close would use up two of their attempts.
  ShareFetchRequest FetchOfSession() {
    ShareFetchRequest fetch;
    fetch.group = *request_.group_id;
    fetch.member = *request_.member_id;
    bool releases = false;
    for (const TopicPartition& partition : session_) {
      const auto named = rows_.find(partition);
      if (const ErrorCode error = ErrorOf(partition); error != ErrorCode::NONE)
        rows_[partition].fetched = {error};
      else if (named != rows_.end() && named->second.releases)
        releases = true;
      else
        fetch.partitions.push_back({partition, named != rows_.end() && !named->second.has_acks});
    }
    fetch.max_records = static_cast<uint32_t>(std::max(request_.max_records, 0));
    fetch.exact = request_.share_acquire_mode == 1;
    fetch.range_records = static_cast<uint32_t>(std::max(request_.batch_size, 1));
    fetch.max_bytes = static_cast<size_t>(std::max(request_.max_bytes, 0));
    if (const uint64_t rate = call_->QuotaRate(Traffic::kConsume); rate != 0)
      fetch.max_bytes = std::min<uint64_t>(fetch.max_bytes, rate);
    fetch.min_bytes = static_cast<size_t>(std::max(request_.min_bytes, 0));
    fetch.max_wait =
        std::max<Nanos>(began_ + request_.max_wait_ms * kMillisecond - call_->clock().Now(), 0);
    if (releases) fetch.max_wait = 0;
    return fetch;
  }

  void TakeRecords(const std::vector<ShareFetchRequest::Item>& asked, ShareFetchReply reply) {
    size_t bytes = 0;
    for (size_t i = 0; i < asked.size(); ++i) {
      ShareFetchResult& result = reply.results[i];
      if (result.status.ok() && result.acquired.empty()) continue;
      Row& row = rows_[asked[i].partition];
      row.fetched = {FetchErrorOf(result.status), ErrorMessage(result.status)};
      // The right may have been removed while the request waited.
      if (result.status.ok())
        row.fetched.code = call_->AuthorizeTopic(TopicOf(asked[i].partition).summary.name);
      if (row.fetched.code != ErrorCode::NONE) continue;
      for (const SharedBytes& batch : result.batches) bytes += batch.size();
      row.result = std::move(result);
    }
    if (reply.lock_duration > 0) lock_duration_ = reply.lock_duration;
    if (bytes > 0) ChargeQuota(bytes);
    Respond();
  }

  void ChargeQuota(size_t bytes) {
    const Nanos pause =
        std::min(call_->CountAgainstQuota(Traffic::kConsume, bytes), kLongestQuotaPause);
    response_.throttle_time_ms = call_->PauseConnection(pause, pause);
  }

  // Clients ask again at once.
  void RespondAfterWait() {
    if constexpr (kFetches) {
      const Nanos wait = std::clamp<Nanos>(request_.max_wait_ms * kMillisecond, 0, kSecond);
      call_->executor()->RunAt(began_ + wait, [self = this->shared_from_this()] {
        self->call_->Post([self] { self->Respond(); });
      });
    } else {
      Respond();
    }
  }

  void Respond() {
    LeaderHints hints(*call_);
    for (auto& [partition, row] : rows_) {
      auto& topics = response_.responses;
      if (topics.empty() || topics.back().topic_id != partition.topic)
        topics.emplace_back().topic_id = partition.topic;
      auto& out = topics.back().partitions.emplace_back();
      out.partition_index = static_cast<int32_t>(partition.partition.value());
      const Verdict& verdict = kFetches ? row.fetched : row.acknowledged;
      out.error_code = verdict.code;
      out.error_message = verdict.message;
      if (verdict.code == ErrorCode::NOT_LEADER_OR_FOLLOWER ||
          row.acknowledged.code == ErrorCode::NOT_LEADER_OR_FOLLOWER) {
        out.current_leader = {-1, -1};
        hints.Add(TopicOf(partition).summary.name, out.partition_index,
                  ErrorCode::NOT_LEADER_OR_FOLLOWER, &out.current_leader);
      }
      if constexpr (kFetches) {
        out.acknowledge_error_code = row.acknowledged.code;
        out.acknowledge_error_message = row.acknowledged.message;
        out.records.chunks = std::move(row.result.batches);
        for (const AcquiredRange& range : row.result.acquired)
          out.acquired_records.push_back({range.first.value(), range.last.value(),
                                          static_cast<int16_t>(range.delivery_count)});
      }
    }
    hints.AddEndpoints(&response_);
    if (response_.error_code == ErrorCode::NONE) {
      const Nanos lock =
          lock_duration_ > 0 ? lock_duration_ : ShareDeliverySettings().lock_duration;
      response_.acquisition_lock_timeout_ms = static_cast<int32_t>(lock / kMillisecond);
      // A busy member sends nothing here, and closing the connection would release its records.
      call_->KeepOpenFor(lock);
    }
    call_->Respond(std::move(response_));
  }

  const CallPtr call_;
  const Request request_;
  const MonoTime began_;
  const std::string empty_;
  typename Request::Response response_;
  std::map<TopicPartition, Row> rows_;
  std::map<TopicId, NamedTopic> topics_;
  std::vector<TopicPartition> session_;
  Nanos lock_duration_ = 0;
};

template <class Request>
void HandleShareRequest(const CallPtr& call, Request request) {
  std::make_shared<ShareExchange<Request>>(call, std::move(request))->Start();
}

}  // namespace

void AddShareFetchApis(ApiTable& table) {
  table.Add<wire::ShareFetchRequest>(1, 2, HandleShareRequest<wire::ShareFetchRequest>);
  table.Add<wire::ShareAcknowledgeRequest>(1, 2, HandleShareRequest<wire::ShareAcknowledgeRequest>);
  // Version 2 adds dead-letter topics.
  table.AddFeature({"share.version", 2});
}

}  // namespace varve::server::kafka
