#include "tests/sim/cluster/idempotent_writer.h"

#include <utility>

#include "common/log/producer_state.h"
#include "common/record/record_batch_builder.h"

namespace varve::clustersim {

using server::BrokerService;

std::string IdempotentWriter::Outstanding() const {
  for (const auto& [place, stream] : streams_)
    if (!stream.batches.empty())
      return StrCat("batch ", stream.batches.front()->number, " of ", World::RouteOf(place),
                    " is not acknowledged: ", MessageOf(stream.batches.front()->told));
  return "";
}

void IdempotentWriter::AskForId() {
  const size_t node = world_.random->Below(world_.cluster.size());
  if (asking_ || !world_.Serves(node)) return;
  asking_ = true;
  world_.Call<server::InitProducerReply>(
      node, &BrokerService::InitProducer, server::InitProducerRequest{},
      [this](const absl::StatusOr<server::InitProducerReply>& reply) {
        asking_ = false;
        if (!reply.ok()) return;
        producer_ = reply->producer_id;
        world_.Note("producer", static_cast<uint64_t>(*producer_));
        world_.oracle.NewProducer(*producer_);
      });
}

void IdempotentWriter::Write() {
  if (!producer_) return AskForId();
  const auto place = world_.AnyPlace();
  if (!place) return;
  Stream& stream = streams_[*place];
  if (stream.batches.size() >= kRememberedBatches) return;
  auto batch = std::make_shared<Batch>();
  batch->records =
      1 + static_cast<uint32_t>(world_.random->Below(world_.options.max_batch_records));
  batch->number = world_.oracle.Send(*place, batch->records);
  RecordBatchBuilder builder;
  for (uint32_t i = 0; i < batch->records; ++i) {
    const auto bytes = static_cast<uint32_t>(world_.random->Below(world_.options.max_value_bytes));
    const std::string value = Oracle::Value(batch->number, i, bytes);
    VARVE_CHECK(builder.Add(WallTime{1}, {}, value).ok());
  }
  builder.SetProducer(*producer_, 0, stream.next_sequence);
  stream.next_sequence = SequencePlus(stream.next_sequence, batch->records);
  batch->bytes = *builder.Build();
  stream.batches.push_back(std::move(batch));
  Send(*place, stream);
}

void IdempotentWriter::Repeat() {
  for (auto& [place, stream] : streams_) Send(place, stream);
}

// In order, from the first one that is not under way.
void IdempotentWriter::Send(const Place& place, Stream& stream) {
  for (const auto& batch : stream.batches)
    if (!batch->under_way && !batch->base) SendOne(place, batch);
}

void IdempotentWriter::SendOne(const Place& place, const std::shared_ptr<Batch>& batch) {
  const size_t node = world_.Route(World::RouteOf(place));
  if (!world_.Serves(node)) return;
  server::ProduceRequest request;
  request.topic = place.topic;
  request.items.push_back({place.partition, FrameBuffer::Copy(batch->bytes)});
  batch->under_way = true;
  batch->sent_as_first = streams_.at(place).batches.front() == batch;
  if (std::exchange(batch->sent, true)) ++repeated_;
  world_.Note("send", batch->number);
  world_.Call<server::ProduceReply>(
      node, &BrokerService::Produce, std::move(request),
      [this, place, node, batch](const absl::StatusOr<server::ProduceReply>& reply) {
        OnAnswer(place, node, batch, reply);
      });
}

void IdempotentWriter::OnAnswer(const Place& place, size_t node,
                                const std::shared_ptr<Batch>& batch,
                                const absl::StatusOr<server::ProduceReply>& reply) {
  batch->under_way = false;
  const absl::Status status = reply.ok() ? reply->results.at(0).status : reply.status();
  const Reason reason = ReasonOf(status);
  batch->told = status;
  world_.Note("sent", batch->number * 64 + static_cast<uint64_t>(reason));
  world_.Learn(World::RouteOf(place), node, status);
  const auto at = streams_.find(place);
  if (at == streams_.end()) return;
  if (!status.ok()) {
    // A broker may not know the topic yet.
    const bool gone = world_.topics.at(place.topic).state == KnownTopic::State::kGone;
    if (reason == Reason::UNKNOWN_TOPIC && gone) return Forget(place);
    // Whoever sends everything in order, and remembers five, gets none of these. That the first
    // batches are missing is no wonder to those behind them, and such a refusal may arrive after
    // the acknowledgement of their retry.
    if ((reason == Reason::PRODUCER_STATE_LOST && batch->sent_as_first) ||
        reason == Reason::PRODUCER_FENCED || reason == Reason::DUPLICATE_SEQUENCE ||
        reason == Reason::INVALID_BATCH)
      world_.oracle.Violate("batch ", batch->number, " of ", place.topic, "/", place.partition,
                            " got ", MessageOf(status));
    return;  // sent again by and by
  }
  batch->base = reply->results[0].base_offset;
  world_.oracle.Acknowledged(batch->number, *batch->base);
  world_.acknowledged_at[place] = world_.Now();
  Stream& stream = at->second;
  while (!stream.batches.empty() && stream.batches.front()->base) {
    const Batch& first = *stream.batches.front();
    if (*first.base < stream.end)
      world_.oracle.Violate("batch ", first.number, " of ", place.topic, "/", place.partition,
                            " is at offset ", *first.base, ", before its producer's last one");
    stream.end = *first.base + first.records;
    stream.batches.pop_front();
  }
}

void IdempotentWriter::Forget(const Place& place) {
  for (const auto& batch : streams_.at(place).batches)
    if (!batch->base) world_.oracle.GaveUp(batch->number);
  streams_.erase(place);
}

}  // namespace varve::clustersim
