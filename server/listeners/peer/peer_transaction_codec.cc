// The messages of PeerService::Enlist and Mark.
#include "common/base/error.h"
#include "server/listeners/grpc/convert/convert_transactions.h"
#include "server/listeners/peer/peer_codec.h"

namespace varve::server {

namespace pb = varve::internal::v1;

void ToProto(const EnlistRequest& in, pb::EnlistRequest* out) {
  out->set_transactional_id(in.id);
  out->set_producer_id(in.pair.producer);
  out->set_producer_epoch(static_cast<uint32_t>(in.pair.epoch));
  out->set_topic_id(std::string(in.partition.topic.view()));
  out->set_partition(in.partition.partition.value());
  out->set_metadata_index(in.metadata.value());
  out->set_verify_only(in.verify_only);
}

absl::StatusOr<EnlistRequest> FromProto(const pb::EnlistRequest& in) {
  EnlistRequest out;
  out.id = in.transactional_id();
  VARVE_ASSIGN_OR_RETURN(out.pair, ReadProducerPair(in.producer_id(), in.producer_epoch()));
  if (!out.partition.topic.Read(in.topic_id()))
    return MakeError(Reason::INVALID_REQUEST, "topic_id has ", in.topic_id().size(),
                     " bytes, not 16");
  out.partition.partition = PartitionId(in.partition());
  out.metadata = Index(in.metadata_index());
  out.verify_only = in.verify_only();
  return out;
}

void ToProto(const EnlistReply& in, pb::EnlistReply* out) { out->set_number(in.number); }
absl::StatusOr<EnlistReply> FromProto(const pb::EnlistReply& in) {
  return EnlistReply{in.number()};
}

void ToProto(const MarkRequest& in, pb::MarkRequest* out) {
  out->set_group_id(in.partition.value());
  out->set_producer_id(in.marker.pair.producer);
  out->set_producer_epoch(static_cast<uint32_t>(in.marker.pair.epoch));
  out->set_committed(in.marker.outcome == TransactionOutcome::kCommitted);
  out->set_decision(in.marker.decision);
  out->set_keeps_epoch(in.marker.keeps_epoch);
}

absl::StatusOr<MarkRequest> FromProto(const pb::MarkRequest& in) {
  if (in.group_id() == 0) return MakeError(Reason::INVALID_REQUEST, "group_id must be given");
  MarkRequest out{GroupId(in.group_id()), {}};
  VARVE_ASSIGN_OR_RETURN(out.marker.pair, ReadProducerPair(in.producer_id(), in.producer_epoch()));
  out.marker.outcome =
      in.committed() ? TransactionOutcome::kCommitted : TransactionOutcome::kAborted;
  out.marker.decision = in.decision();
  out.marker.keeps_epoch = in.keeps_epoch();
  return out;
}

void ToProto(const MarkReply& /*in*/, pb::MarkReply* /*out*/) {}
absl::StatusOr<MarkReply> FromProto(const pb::MarkReply& /*in*/) { return MarkReply{}; }

}  // namespace varve::server
