#include "tests/sim/cluster/competing_writer.h"

#include <utility>
#include <vector>

#include "common/base/error_detail.h"
#include "common/record/record_batch_builder.h"

namespace varve::clustersim {

void CompetingWriter::Act(bool working) {
  if (waiting_ || (!working && !pending_)) return;
  if (idempotent_ && !producer_) return RequestProducerId();
  if (!pending_) {
    const auto place = world_.AnyPlace();
    if (!place) return;
    Begin(*place);
  }
  Send();
}

void CompetingWriter::RequestProducerId() {
  const size_t node = world_.random->Below(world_.cluster.size());
  if (!world_.Serves(node)) return;
  waiting_ = true;
  world_.Call<server::InitProducerReply>(
      node, &server::BrokerService::InitProducer, server::InitProducerRequest{},
      [this](const absl::StatusOr<server::InitProducerReply>& reply) {
        waiting_ = false;
        if (reply.ok()) producer_ = reply->producer_id;
      });
}

void CompetingWriter::Begin(const Place& place) {
  // This stands for a read that has just reached the end.
  if (const Offset end = world_.oracle.KnownEnd(place);
      end > ends_[place].offset && world_.random->OneIn(2))
    ends_[place] = {end};
  const auto records = 1 + static_cast<uint32_t>(world_.random->Below(4));
  const BatchNumber number = world_.oracle.Send(place, records);
  RecordBatchBuilder builder;
  std::vector<std::string> keys;
  for (uint32_t i = 0; i < records; ++i) {
    std::optional<std::string_view> key;
    if (world_.options.key_conditions) key = keys.emplace_back(DrawKey());
    VARVE_CHECK(builder.Add(WallTime{1}, key, Oracle::Value(number, i, 100)).ok());
  }
  // The leader does not look at the keys of a batch with the other condition.
  const bool on_keys = world_.options.key_conditions && !world_.random->OneIn(10);
  world_.oracle.SetKeys(number, std::move(keys),
                        on_keys ? std::optional(ends_[place].offset) : std::nullopt);
  if (producer_) builder.SetProducer(*producer_, 0, next_sequence_);
  next_sequence_ += static_cast<int32_t>(records);
  pending_ = Pending{place, number, *builder.Build(),
                     on_keys ? server::ConditionScope::kKeys : server::ConditionScope::kPartition};
}

std::string CompetingWriter::DrawKey() {
  const uint64_t key = world_.random->Below(8);
  return world_.random->OneIn(3) ? StrCat("shared ", key)
                                 : StrCat("writer ", number_, " key ", key);
}

void CompetingWriter::Send() {
  const Place& place = pending_->place;
  // A random broker may be a deposed leader.
  const size_t node = world_.random->OneIn(4) ? world_.random->Below(world_.cluster.size())
                                              : world_.Route(World::RouteOf(place));
  if (!world_.Serves(node)) return;
  server::ProduceRequest request;
  request.topic = place.topic;
  request.items.push_back({.partition = place.partition,
                           .data = FrameBuffer::Copy(pending_->batch),
                           .options = {.condition = ends_[place]}});
  request.items.front().options.condition->scope = pending_->scope;
  waiting_ = true;
  world_.Note("append", pending_->number);
  world_.Call<server::ProduceReply>(
      node, &server::BrokerService::Produce, std::move(request),
      [this, node, known_end = world_.oracle.KnownEnd(place)](
          const absl::StatusOr<server::ProduceReply>& reply) {
        waiting_ = false;
        if (idempotent_ && world_.random->OneIn(10)) return;  // The answer is lost.
        OnResult(node, known_end,
                 reply.ok() ? reply->results.at(0) : server::ProduceResult{reply.status()});
      });
}

void CompetingWriter::OnResult(size_t node, Offset known_end, const server::ProduceResult& result) {
  const auto& [place, number, batch, scope] = *pending_;
  const Reason reason = ReasonOf(result.status);
  world_.Note("appended", number * 256 + static_cast<uint64_t>(reason));
  world_.Learn(World::RouteOf(place), node,
               reason == Reason::OFFSET_CONFLICT ? absl::OkStatus() : result.status);
  if (reason == Reason::OK) {
    const bool on_keys = scope == server::ConditionScope::kKeys;
    if (on_keys ? result.base_offset < ends_[place].offset
                : result.base_offset != ends_[place].offset)
      world_.oracle.Violate("batch ", number, " expected offset ", ends_[place].offset,
                            " and is at ", result.base_offset);
    world_.oracle.Acknowledged(number, result.base_offset);
    world_.acknowledged_at[place] = world_.Now();
    if (!on_keys) ends_[place] = {result.next_offset, result.leader_epoch, result.topic_id};
  } else if (reason == Reason::OFFSET_CONFLICT) {
    OnConflict(node, known_end, result.status);
  } else if (reason == Reason::LOG_DIVERGED || reason == Reason::OUT_OF_ORDER_SEQUENCE) {
    world_.oracle.Violate("batch ", number, " got ", MessageOf(result.status));
  } else if (reason == Reason::INVALID_REQUEST && scope == server::ConditionScope::kKeys) {
    world_.oracle.GaveUp(number);  // The topic has grown, perhaps after an earlier attempt.
  } else if (idempotent_) {
    return;
  } else {
    world_.oracle.Failed(number, result.status);
  }
  pending_.reset();
}

// The writer expects only offsets that were committed, so a true conflict names a later one.
void CompetingWriter::OnConflict(size_t node, Offset known_end, const absl::Status& conflict) {
  const Place& place = pending_->place;
  const Offset end(std::stoll(ErrorDetail("log_end", conflict)));
  if (end <= ends_[place].offset || end < known_end)
    world_.oracle.Violate("batch ", pending_->number, " got a false conflict from broker ",
                          node + 1, ": ", MessageOf(conflict));
  world_.oracle.Failed(pending_->number, conflict);
  ends_[place] = {end};
}

}  // namespace varve::clustersim
