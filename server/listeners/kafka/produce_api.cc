// Kafka's Produce: one call of BrokerService::Produce for each topic of the request.
#include <algorithm>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/record/record_batch.h"
#include "common/record/record_batch_layout.h"
#include "server/api/broker_metrics.h"
#include "server/api/sequence_gap.h"
#include "server/api/slow_requests.h"
#include "server/kafka_protocol/wire/produce.h"
#include "server/listeners/kafka/offset_commit_watch.h"
#include "server/listeners/kafka/produce_pipeline.h"
#include "server/listeners/kafka/produce_window.h"
#include "server/listeners/kafka/record_apis.h"

namespace varve::server::kafka {
namespace {

// Checks what the protocol version adds to the broker's own validation.
absl::StatusOr<RecordBatchView> ParseProducedBatch(const Records& records, int16_t version) {
  if (version < 3)
    return MakeError(Reason::UNSUPPORTED_FEATURE, "Produce requires version 3 or later");
  if (records.chunks.empty())
    return MakeError(Reason::INVALID_BATCH, "the partition's data holds no record batch");
  const std::string_view bytes = records.chunks.front().view();
  if (bytes.size() > batch_layout::kMagicAt && bytes[batch_layout::kMagicAt] != kBatchMagic)
    return MakeError(Reason::INVALID_BATCH, "only record batches of format version 2 are accepted");
  if (bytes.size() > limits::kMaxBatchBytes)
    return MakeError(Reason::BATCH_TOO_LARGE, "the batch has ", bytes.size(),
                     " bytes, and no topic accepts more than ", limits::kMaxBatchBytes);
  VARVE_ASSIGN_OR_RETURN(const RecordBatchView batch, RecordBatchView::ParsePrefix(bytes));
  if (batch.bytes().size() != bytes.size())
    return MakeError(Reason::INVALID_BATCH, "the partition's data must be exactly one batch");
  if (batch.codec() == Codec::kZstd && version < 7)
    return MakeError(Reason::UNSUPPORTED_COMPRESSION, "zstd requires Produce version 7 or later");
  return batch;
}

ErrorCode ProduceError(const Call& call, const absl::Status& status) {
  if (!ErrorDetail("required_replicas", status).empty())
    return ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND;
  switch (ReasonOf(status)) {
    // Kafka has one code for every gap. DUPLICATE_SEQUENCE_NUMBER would claim success for a batch
    // from before the sequence at which a forgotten producer resumed.
    case Reason::PRODUCER_STATE_LOST:
    case Reason::DUPLICATE_SEQUENCE:
      return ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER;
    case Reason::TRANSACTION_ABORTED:  // Kafka fences the producer of a transaction that it aborts.
      return ErrorCode::INVALID_PRODUCER_EPOCH;
    case Reason::INVALID_TRANSACTION_STATE:  // Version 11 verifies, and knows the gentler code.
      return call.version() == 11 ? ErrorCode::TRANSACTION_ABORTABLE : ErrorCode::INVALID_TXN_STATE;
    case Reason::UNKNOWN_TRANSACTION:
      return ErrorCode::INVALID_PRODUCER_ID_MAPPING;
    case Reason::CONCURRENT_TRANSACTIONS:  // Older clients do not retry this code on Produce.
      return call.version() < 12 ? ErrorCode::NOT_ENOUGH_REPLICAS
                                 : ErrorCode::CONCURRENT_TRANSACTIONS;
    default:
      return PartitionError(call, status, /*knows_storage_error=*/call.version() >= 4);
  }
}

std::string NameOrId(const wire::ProduceRequest::TopicProduceData& data) {
  const auto& id = data.topic_id.bytes;
  return data.topic_id.empty() ? data.name : std::string(id.begin(), id.end());
}

// Returns nothing unless the batch is from an idempotent producer.
std::optional<ProducePipeline::SequencedBatch> SequenceOf(
    const wire::ProduceRequest::TopicProduceData& data, int32_t partition,
    const RecordBatchView& batch) {
  if (batch.producer_id() == kNoProducerId || batch.base_sequence() < 0) return std::nullopt;
  return ProducePipeline::SequencedBatch{NameOrId(data),
                                         PartitionAt(partition),
                                         {batch.producer_id(), batch.producer_epoch()},
                                         batch.base_sequence()};
}

ProducePipeline::Result ResultOf(const absl::Status& status) {
  using enum ProducePipeline::Result;
  if (status.ok()) return kAppended;
  if (IsSequenceGap(status)) return kGap;
  const auto& info = InfoOf(ReasonOf(status));
  // Kafka's clients also retry these codes.
  const auto code = static_cast<ErrorCode>(info.kafka_code);
  const bool retriable = info.retryable || code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION ||
                         code == ErrorCode::KAFKA_STORAGE_ERROR;
  return retriable ? kRetriable : kFailed;
}

// Classifies the refusal of a batch that was not submitted.
ProducePipeline::Result ResultOfRefusal(ErrorCode code) {
  using enum ProducePipeline::Result;
  const bool permanent =
      code == ErrorCode::TOPIC_AUTHORIZATION_FAILED || code == ErrorCode::INVALID_REQUIRED_ACKS;
  return permanent ? kFailed : kRetriable;
}

ProducePacer::Request PacedRequestOf(const wire::ProduceRequest& request) {
  return {request.timeout_ms, request.transactional_id.has_value()};
}

// One Produce request, on the connection's executor. The service calls own it.
class ProduceExchange : public std::enable_shared_from_this<ProduceExchange> {
 public:
  ProduceExchange(CallPtr call, wire::ProduceRequest request)
      : call_(std::move(call)),
        pipeline_(call_->ConnectionState<ProducePipeline>()),
        acks_(request.acks),
        hints_(*call_),
        request_(std::move(request)) {}

  // The connection's next request waits until this one has its share of the window.
  void Start() {
    claim_.emplace(call_->produce_window());
    topics_.reserve(request_.topic_data.size());
    size_t received = 0;
    for (const auto& data : request_.topic_data) {
      const NamedTopic& topic =
          topics_.emplace_back(call_->version() >= 13 ? ResolveTopicId(*call_, data.topic_id)
                                                      : ResolveTopicName(*call_, data.name));
      for (const auto& partition : data.partition_data) {
        const size_t bytes =
            partition.records.chunks.empty() ? 0 : partition.records.chunks.front().size();
        received += bytes;
        if (topic.ErrorOf(*call_, partition.index) == ErrorCode::NONE &&
            bytes <= limits::kMaxBatchBytes)
          claim_->Add({topic.summary.id, PartitionAt(partition.index)}, bytes);
      }
    }
    const Nanos debt = call_->CountAgainstQuota(Traffic::kProduceAhead, received);
    const MonoTime now = call_->clock().Now();
    const ProducePacer::Pause pause =
        pipeline_->pacer().Charge(PacedRequestOf(request_), debt, now);
    response_.throttle_time_ms = call_->PauseConnection(pause.enforced, pause.announced);
    const bool granted = claim_->Acquire([self = shared_from_this(), now] {
      self->call_->Post([self, now] { self->SubmitAfterWait(now); });
    });
    if (granted) SubmitAll();
  }

 private:
  using PartitionResponse = wire::ProduceResponse::PartitionProduceResponse;
  struct Submitted {
    PartitionResponse* out;
    std::optional<ProducePipeline::SequencedBatch> sequenced;
  };

  void SubmitAfterWait(MonoTime since) {
    SlowRequests& slow = call_->services().gate.slow_requests();
    if (const Nanos waited = call_->clock().Now() - since; slow.IsSlow(waited))
      slow.Report(Requester(call_->Context(0)), {"produce", {.queue = waited}});
    SubmitAll();
  }

  void SubmitAll() {
    // The batches are copied, so the request's frame is freed on return.
    const wire::ProduceRequest request = std::move(request_);
    // Kafka applies the timeout to replication only, so clients that do not wait for it may send 0.
    const Nanos least = acks_ == -1 ? kSecond : 30 * kSecond;
    RequestContext context = call_->Context(std::max(request.timeout_ms * kMillisecond, least));
    // A producer with acks=0 may disconnect as soon as it has sent its records.
    if (acks_ == 0) context.cancellation = std::make_shared<Cancellation>();
    response_.responses.resize(request.topic_data.size());
    for (size_t i = 0; i < request.topic_data.size(); ++i)
      StartTopic(context, request, request.topic_data[i], topics_[i], &response_.responses[i]);
    pipeline_->BeginRequest(call_, bytes_);
    if (calls_ == 0) Finish();
  }

  void StartTopic(const RequestContext& context, const wire::ProduceRequest& request,
                  const wire::ProduceRequest::TopicProduceData& data, const NamedTopic& topic,
                  wire::ProduceResponse::TopicProduceResponse* response) {
    response->name = data.name;
    response->topic_id = data.topic_id;
    response->partition_responses.resize(data.partition_data.size());
    ProduceRequest produce;
    produce.topic = topic.summary.name;
    produce.verify_only = call_->version() < 12;
    std::vector<Submitted> submitted;
    for (size_t i = 0; i < data.partition_data.size(); ++i) {
      PartitionResponse& out = response->partition_responses[i];
      out.index = data.partition_data[i].index;
      out.base_offset = -1;
      const bool acks_valid = acks_ >= -1 && acks_ <= 1;
      out.error_code =
          acks_valid ? topic.ErrorOf(*call_, out.index) : ErrorCode::INVALID_REQUIRED_ACKS;
      if (!acks_valid) call_->CountRefusal(Reason::INVALID_REQUEST);
      const auto batch = ParseProducedBatch(data.partition_data[i].records, call_->version());
      const auto sequenced = batch.ok() ? SequenceOf(data, out.index, *batch) : std::nullopt;
      if (out.error_code != ErrorCode::NONE) {
        if (sequenced) pipeline_->RefuseBatch(*sequenced, ResultOfRefusal(out.error_code));
        continue;
      }
      if (!batch.ok()) {
        pipeline_->RefuseUnparsedBatch(NameOrId(data), PartitionAt(out.index));
        call_->CountRefusal(ReasonOf(batch.status()));
        call_->services().gate.metrics().batches_refused.Add(1);
        Fail(produce.topic, batch.status(), &out);
        continue;
      }
      if (batch->is_transactional())
        produce.transactional_id = request.transactional_id.value_or("");
      ProduceItem& item = produce.items.emplace_back();
      item.partition = PartitionAt(out.index);
      item.data = FrameBuffer::Copy(batch->bytes());
      item.options.any_first_sequence = sequenced && pipeline_->BeginBatch(*sequenced);
      // With KIP-890 every transaction has its own epoch, so it starts at sequence 0.
      if (batch->is_transactional() && !produce.verify_only)
        item.options.any_first_sequence = false;
      bytes_ += batch->bytes().size();
      submitted.push_back({&out, sequenced});
    }
    if (!submitted.empty()) Submit(context, std::move(produce), std::move(submitted));
  }

  void Submit(const RequestContext& context, ProduceRequest produce,
              std::vector<Submitted> submitted) {
    ++calls_;
    // min.insync.replicas applies only to acks=all, which idempotence implies.
    const auto idempotent = [](const Submitted& batch) { return batch.sequenced.has_value(); };
    if (acks_ != -1 && std::ranges::none_of(submitted, idempotent)) produce.acks = Acks::kLeader;
    auto done = [self = shared_from_this(), topic = produce.topic,
                 submitted = std::move(submitted)](const absl::StatusOr<ProduceReply>& reply) {
      for (size_t i = 0; i < submitted.size(); ++i) {
        self->Take(topic, submitted[i],
                   reply.ok() ? reply->results[i] : ProduceResult{.status = reply.status()});
      }
      if (--self->calls_ == 0) self->Finish();
    };
    call_->services().broker.Produce(context, std::move(produce), call_->Then(std::move(done)));
  }

  void Take(const std::string& topic, const Submitted& batch, const ProduceResult& result) {
    absl::Status status = result.status;
    if (batch.sequenced) {
      // After a sequence error, librdkafka starts a new epoch. It would then write each batch with
      // an unknown outcome a second time, in any partition.
      if (pipeline_->MayPrecedeRetry(*batch.sequenced)) status = AfterFailedBatch(status);
      pipeline_->EndBatch(*batch.sequenced, ResultOf(result.status));
    }
    if (!status.ok()) return Fail(topic, status, batch.out);
    batch.out->base_offset = result.base_offset.value();
    batch.out->log_start_offset = result.log_start.value();
    if (result.log_append_time) batch.out->log_append_time_ms = result.append_time.value();
  }

  void Fail(const std::string& topic, const absl::Status& why, PartitionResponse* out) {
    out->error_code = ProduceError(*call_, why);
    out->error_message = ErrorMessage(why);
    if (int32_t record = 0; absl::SimpleAtoi(ErrorDetail("record", why), &record))
      out->record_errors.push_back({record, out->error_message});
    const std::string more = ErrorDetail("more_records", why);
    for (const absl::string_view text : absl::StrSplit(more, ','))
      if (int32_t record = 0; absl::SimpleAtoi(text, &record))
        out->record_errors.push_back({record, std::nullopt});
    if (call_->version() >= 10)
      hints_.Add(topic, out->index, out->error_code, &out->current_leader);
  }

  void Finish() {
    claim_.reset();
    pipeline_->EndRequest(bytes_);
    if (acks_ != 0) {
      hints_.AddEndpoints(&response_);
      return call_->Respond(std::move(response_));
    }
    // Closing the connection is the only way to make such a producer refresh its metadata.
    for (const auto& topic : response_.responses) {
      for (const PartitionResponse& partition : topic.partition_responses) {
        if (partition.error_code == ErrorCode::NONE) continue;
        return call_->CloseConnection(
            MakeError(Reason::INVALID_REQUEST, "a Produce request with acks=0 failed with code ",
                      static_cast<int>(partition.error_code), ": ",
                      partition.error_message.value_or(
                          "the topic or partition is not here, or writing to it is denied")));
      }
    }
    call_->FinishWithoutResponse();
  }

  const CallPtr call_;
  const std::shared_ptr<ProducePipeline> pipeline_;
  const int16_t acks_;
  LeaderHints hints_;
  wire::ProduceRequest request_;  // until it is submitted
  std::vector<NamedTopic> topics_;
  std::optional<ProduceWindow::Claim> claim_;
  wire::ProduceResponse response_;
  size_t calls_ = 0;  // service calls in flight
  size_t bytes_ = 0;
};

}  // namespace

// Versions 0 to 2 are refused but must be advertised: librdkafka before 2.11 otherwise turns off
// gzip, snappy and lz4.
void AddProduceApi(ApiTable& table) {
  table.Add<wire::ProduceRequest>(0, 13, [](const CallPtr& call, wire::ProduceRequest request) {
    if (request.transactional_id) call->ConnectionState<OffsetCommitWatch>()->NoteTransactional();
    const Nanos patience = call->ConnectionState<ProducePipeline>()->pacer().Patience(
        PacedRequestOf(request), call->clock().Now());
    call->AwaitProduceQuota(patience, [exchange = std::make_shared<ProduceExchange>(
                                           call, std::move(request))] { exchange->Start(); });
  });
}

}  // namespace varve::server::kafka
