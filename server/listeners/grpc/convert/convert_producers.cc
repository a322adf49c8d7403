// Conversions: producers and what partitions remember of them.
#include "server/listeners/grpc/convert/convert.h"

namespace varve::server {

namespace v1 = varve::v1;

absl::StatusOr<InitProducerRequest> FromProto(const v1::InitProducerRequest& in) {
  return InitProducerRequest{in.transactional_id(), in.transaction_timeout_ms(),
                             Features(in.required_features())};
}

absl::StatusOr<DescribeProducerRequest> FromProto(const v1::DescribeProducerRequest& in) {
  return DescribeProducerRequest{in.topic(), PartitionId(in.partition()), in.producer_id(),
                                 Features(in.required_features())};
}

void ToProto(const InitProducerReply& in, v1::InitProducerReply* out) {
  out->set_producer_id(in.producer_id);
  out->set_producer_epoch(static_cast<uint32_t>(in.producer_epoch));
}

void ToProto(const DescribeProducerReply& in, v1::DescribeProducerReply* out) {
  out->set_known(in.state.has_value());
  if (!in.state) return;
  out->set_producer_epoch(static_cast<uint32_t>(in.state->epoch));
  for (const RememberedBatch& batch : in.state->batches) {
    v1::RememberedBatch* to = out->add_batches();
    to->set_first_sequence(batch.first_sequence);
    to->set_last_sequence(batch.last_sequence);
    to->set_base_offset(batch.base_offset.value());
    to->set_append_time_ms(batch.append_time.value());
  }
}

}  // namespace varve::server
