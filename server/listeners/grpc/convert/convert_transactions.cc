#include "server/listeners/grpc/convert/convert_transactions.h"

#include "common/base/error.h"
#include "server/listeners/grpc/convert/convert.h"
#include "server/listeners/grpc/convert/convert_groups.h"
#include "server/listeners/grpc/convert/status_codec.h"

namespace varve::server {
namespace {

namespace v1 = varve::v1;

void WriteSummary(const TransactionSummary& in, v1::TransactionSummary* out) {
  out->set_transactional_id(in.id);
  out->set_state(static_cast<v1::TransactionState>(in.state));
  out->set_producer_id(in.pair.producer);
  out->set_producer_epoch(static_cast<uint32_t>(in.pair.epoch));
  out->set_timeout_ms(static_cast<uint32_t>(in.timeout / kMillisecond));
  out->set_begun_ms(in.begun.value());
  out->set_partitions(static_cast<uint32_t>(in.partitions));
}

}  // namespace

absl::StatusOr<ProducerPair> ReadProducerPair(int64_t producer, uint32_t epoch) {
  if (producer < 0 || epoch > INT16_MAX)
    return MakeError(Reason::INVALID_REQUEST, "producer_id ", producer, " with producer_epoch ",
                     epoch, " is none");
  return ProducerPair{producer, static_cast<int16_t>(epoch)};
}

absl::StatusOr<EndTransactionRequest> FromProto(const v1::EndTransactionRequest& in) {
  VARVE_ASSIGN_OR_RETURN(const ProducerPair pair,
                         ReadProducerPair(in.producer_id(), in.producer_epoch()));
  return EndTransactionRequest{in.transactional_id(), pair, in.commit(),
                               Features(in.required_features())};
}

void ToProto(const EndTransactionReply& in, v1::EndTransactionReply* out) {
  out->set_producer_id(in.next.producer);
  out->set_producer_epoch(static_cast<uint32_t>(in.next.epoch));
}

void ToProto(const ListTransactionsReply& in, v1::ListTransactionsReply* out) {
  for (const TransactionSummary& one : in.transactions) WriteSummary(one, out->add_transactions());
  out->set_next_page_token(in.next_page_token);
}

void ToProto(const DescribeTransactionReply& in, v1::DescribeTransactionReply* out) {
  WriteSummary(in.summary, out->mutable_transaction());
  WriteTopics(in.topics, out->mutable_topics());
  for (const DecidedTransaction& one : in.ended) {
    v1::EndedTransaction* to = out->add_ended();
    to->set_producer_id(one.pair.producer);
    to->set_producer_epoch(static_cast<uint32_t>(one.pair.epoch));
    to->set_committed(one.outcome == TransactionOutcome::kCommitted);
    to->set_by(std::string(NameOf(one.by)));
    to->set_ended_ms(one.decided.value());
  }
}

}  // namespace varve::server
