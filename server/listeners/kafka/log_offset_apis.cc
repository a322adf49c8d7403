// Kafka's ListOffsets, OffsetForLeaderEpoch and DeleteRecords.
#include <algorithm>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "common/base/limits.h"
#include "server/api/admin_methods.h"
#include "server/api/message_fields.h"
#include "server/kafka_protocol/wire/delete_records.h"
#include "server/kafka_protocol/wire/list_offsets.h"
#include "server/kafka_protocol/wire/offset_for_leader_epoch.h"
#include "server/listeners/kafka/fetch_session.h"
#include "server/listeners/kafka/record_apis.h"
#include "varve/v1/log.pb.h"

namespace varve::server::kafka {
namespace {

// Collects one service item per partition, submits the items in calls of an allowed size, and
// responds when every result has been written into the response. Used on the connection's executor.
template <class Response>
class PartitionBatch : public std::enable_shared_from_this<PartitionBatch<Response>> {
 public:
  using Item = ListOffsetsItem;
  using Result = ListOffsetsResult;

  PartitionBatch(CallPtr call, Nanos timeout)
      : call_(std::move(call)), context_(call_->Context(timeout)) {}

  // `take` may point into `response`.
  void Add(Item item, std::function<void(const Result&)> take) {
    items_.push_back(std::move(item));
    takers_.push_back(std::move(take));
  }

  void Submit(size_t from = 0) {
    if (from == items_.size()) return call_->Respond(std::move(response));
    const size_t to = std::min<size_t>(items_.size(), from + limits::kMaxRequestItems);
    ListOffsetsRequest part = request;
    for (size_t i = from; i < to; ++i) part.items.push_back(std::move(items_[i]));
    auto done = [self = this->shared_from_this(), from,
                 to](const absl::StatusOr<ListOffsetsReply>& reply) {
      Result failure;
      failure.status = reply.status();
      for (size_t i = from; i < to; ++i)
        self->takers_[i](reply.ok() ? reply->results[i - from] : failure);
      self->Submit(to);
    };
    call_->services().broker.ListOffsets(context_, std::move(part), call_->Then(std::move(done)));
  }

  ListOffsetsRequest request;  // every field but the items
  Response response;

 private:
  const CallPtr call_;
  const RequestContext context_;
  std::vector<Item> items_;
  std::vector<std::function<void(const Result&)>> takers_;
};

// The special timestamps of ListOffsets.
constexpr int64_t kLatestOffset = -1;
constexpr int64_t kMaxTimestampOffset = -3;
constexpr int64_t kEarliestLocalOffset = -4;
constexpr int64_t kLatestTieredOffset = -5;
constexpr int64_t kEarliestPendingUploadOffset = -6;

ListOffsetsItem ItemForTimestamp(const std::string& topic, int32_t partition, int64_t timestamp) {
  ListOffsetsItem item{topic, PartitionAt(partition), StartPosition{}};
  if (timestamp == kLatestOffset) item.position = EndPosition{};
  if (timestamp == kMaxTimestampOffset) item.query = MaxTimestampQuery{};
  if (timestamp == kEarliestLocalOffset) item.query = TierQuery::kLocalStart;
  if (timestamp <= kLatestTieredOffset) item.query = TierQuery::kArchiveEnd;
  if (timestamp >= 0) item.query = RecordTimeQuery{WallTime(timestamp)};
  return item;
}

ErrorCode LookupError(const Call& call, const ListOffsetsResult& result, int32_t expected_epoch,
                      bool knows_storage_error) {
  return result.status.ok() ? CheckLeaderEpoch(expected_epoch, result.leader_epoch)
                            : PartitionError(call, result.status, knows_storage_error);
}

void TakeListedOffset(const Call& call, const wire::ListOffsetsRequest::ListOffsetsPartition& asked,
                      const ListOffsetsResult& result,
                      wire::ListOffsetsResponse::ListOffsetsPartitionResponse* out) {
  out->error_code = LookupError(call, result, asked.current_leader_epoch, call.version() >= 2);
  if (out->error_code != ErrorCode::NONE) return;
  if (result.match) {
    out->offset = result.match->offset.value() - (asked.timestamp == kLatestTieredOffset ? 1 : 0);
    out->timestamp = result.match->timestamp.value();
    if (result.match->epoch != Term{})
      out->leader_epoch = static_cast<int32_t>(result.match->epoch.value());
  } else if (asked.timestamp == kLatestOffset) {
    out->offset = result.offset.value();
    out->leader_epoch = static_cast<int32_t>(result.leader_epoch.value());
  }
}

void HandleListOffsets(const CallPtr& call, const wire::ListOffsetsRequest& request) {
  const auto batch = std::make_shared<PartitionBatch<wire::ListOffsetsResponse>>(
      call, request.timeout_ms > 0 ? request.timeout_ms * kMillisecond : 30 * kSecond);
  batch->request.isolation = IsolationOfLevel(request.isolation_level);
  const auto restored = call->ConnectionState<RestoredEnds>();
  batch->response.topics.reserve(request.topics.size());
  for (const auto& data : request.topics) {
    const NamedTopic topic = ResolveTopicName(*call, data.name);
    auto& response = batch->response.topics.emplace_back();
    response.name = data.name;
    response.partitions.reserve(data.partitions.size());
    for (const auto& asked : data.partitions) {
      auto& out = response.partitions.emplace_back();
      out.partition_index = asked.partition_index;
      out.error_code = asked.timestamp < kEarliestPendingUploadOffset
                           ? ErrorCode::UNSUPPORTED_VERSION
                           : topic.ErrorOf(*call, asked.partition_index);
      if (out.error_code != ErrorCode::NONE) continue;
      const auto end = restored->offsets.find({data.name, asked.partition_index});
      const bool resets = asked.timestamp == kLatestOffset && end != restored->offsets.end();
      batch->Add(ItemForTimestamp(data.name, asked.partition_index, asked.timestamp),
                 [call, asked, most = resets ? end->second : INT64_MAX,
                  &out](const ListOffsetsResult& result) {
                   TakeListedOffset(*call, asked, result, &out);
                   out.offset = std::min(out.offset, most);
                 });
    }
  }
  batch->Submit();
}

void HandleOffsetForLeaderEpoch(const CallPtr& call,
                                const wire::OffsetForLeaderEpochRequest& request) {
  const auto batch =
      std::make_shared<PartitionBatch<wire::OffsetForLeaderEpochResponse>>(call, 30 * kSecond);
  batch->request.isolation = Isolation::kReadUncommitted;
  batch->response.topics.reserve(request.topics.size());
  for (const auto& data : request.topics) {
    const NamedTopic topic = ResolveTopicName(*call, data.topic);
    auto& response = batch->response.topics.emplace_back();
    response.topic = data.topic;
    response.partitions.reserve(data.partitions.size());
    for (const auto& asked : data.partitions) {
      auto& out = response.partitions.emplace_back();
      out.partition = asked.partition;
      out.error_code = topic.ErrorOf(*call, asked.partition);
      if (out.error_code != ErrorCode::NONE) continue;
      ListOffsetsItem item{data.topic, PartitionAt(asked.partition), StartPosition{}};
      if (asked.leader_epoch >= 0)
        item.query = EpochEndQuery{Term(static_cast<uint64_t>(asked.leader_epoch))};
      batch->Add(std::move(item), [call, asked, &out](const ListOffsetsResult& result) {
        out.error_code = LookupError(*call, result, asked.current_leader_epoch, true);
        // ListOffsets keeps this error, because librdkafka's admin client refreshes its metadata
        // after it, but not after an error of the epoch.
        if (out.error_code == ErrorCode::NOT_LEADER_OR_FOLLOWER)
          out.error_code = WithEpochCheckedFirst(*call, result.topic, result.partition,
                                                 asked.current_leader_epoch, out.error_code);
        if (out.error_code != ErrorCode::NONE || asked.leader_epoch < 0 || !result.match) return;
        out.leader_epoch = static_cast<int32_t>(result.match->epoch.value());
        out.end_offset = result.match->offset.value();
      });
    }
  }
  batch->Submit();
}

struct RecordDeletion {
  // One call of an allowed size. The results point into the response.
  struct Part {
    v1::DeleteRecordsRequest request;
    std::vector<wire::DeleteRecordsResponse::DeleteRecordsPartitionResult*> results;
  };
  RequestContext context;
  std::vector<Part> parts = {};
  wire::DeleteRecordsResponse response = {};
};

void DeleteRecordsFrom(const CallPtr& call, const std::shared_ptr<RecordDeletion>& deletion,
                       size_t part) {
  if (part == deletion->parts.size()) return call->Respond(std::move(deletion->response));
  auto done = [call, deletion, part](const absl::StatusOr<v1::DeleteRecordsReply>& reply) {
    for (int i = 0; auto* out : deletion->parts[part].results) {
      const absl::Status status =
          reply.ok() ? DecodeStatus(reply->results(i).error()) : reply.status();
      out->error_code = PartitionError(*call, status, /*knows_storage_error=*/true);
      if (status.ok()) out->low_watermark = reply->results(i).log_start();
      ++i;
    }
    DeleteRecordsFrom(call, deletion, part + 1);
  };
  call->services().broker.CallAdmin(deletion->context, std::move(deletion->parts[part].request),
                                    Reply<v1::DeleteRecordsReply>(call->Then(std::move(done))));
}

void HandleDeleteRecords(const CallPtr& call, const wire::DeleteRecordsRequest& request) {
  const auto deletion = std::make_shared<RecordDeletion>(
      RecordDeletion{call->Context(std::max(request.timeout_ms * kMillisecond, kSecond))});
  std::vector<RecordDeletion::Part>& parts = deletion->parts;
  deletion->response.topics.reserve(request.topics.size());
  for (const auto& data : request.topics) {
    const NamedTopic topic = ResolveTopicName(*call, data.name);
    auto& response = deletion->response.topics.emplace_back();
    response.name = data.name;
    response.partitions.reserve(data.partitions.size());
    for (const auto& asked : data.partitions) {
      auto& out = response.partitions.emplace_back();
      out.partition_index = asked.partition_index;
      out.low_watermark = -1;
      out.error_code = topic.ErrorOf(*call, asked.partition_index);
      if (out.error_code != ErrorCode::NONE) continue;
      if (parts.empty() || parts.back().results.size() == limits::kMaxRequestItems)
        parts.emplace_back();
      parts.back().results.push_back(&out);
      v1::DeleteRecordsItem* item = parts.back().request.add_items();
      item->set_topic(data.name);
      item->set_partition(PartitionAt(asked.partition_index).value());
      asked.offset == kLatestOffset ? item->set_high_watermark(true)
                                    : item->set_offset(asked.offset);
    }
  }
  DeleteRecordsFrom(call, deletion, 0);
}

}  // namespace

void AddLogOffsetApis(ApiTable& table) {
  table.Add<wire::ListOffsetsRequest>(1, 11, HandleListOffsets);
  table.Add<wire::OffsetForLeaderEpochRequest>(2, 4, HandleOffsetForLeaderEpoch);
  table.Add<wire::DeleteRecordsRequest>(0, 2, HandleDeleteRecords);
}

}  // namespace varve::server::kafka
