#include "server/listeners/grpc/convert/produce_options.h"

#include <cstddef>
#include <cstdint>

#include "common/base/error.h"
#include "common/base/limits.h"

namespace varve::server {

// After a wrap, a partition that the producer seldom writes could mistake a new batch for an old
// one.
absl::Status CheckTopicSequence(const varve::v1::PlainRecords& records) {
  if (!records.has_producer_id() || records.producer_id() < 0)
    return MakeError(Reason::INVALID_REQUEST, "sequence_may_skip requires a producer_id");
  if (records.first_sequence() < 0 || records.records_size() > INT32_MAX - records.first_sequence())
    return MakeError(Reason::INVALID_REQUEST, "sequences that count for a whole topic must lie ",
                     "between 0 and ", INT32_MAX - 1, "; call InitProducer, and begin at 0 again");
  return absl::OkStatus();
}

namespace {

absl::Status CheckItemByKey(const varve::v1::ProduceRequest& request,
                            const varve::v1::ProduceItem& item) {
  const varve::v1::PlainRecords& records = item.records();
  if (records.records().empty())
    return MakeError(Reason::INVALID_REQUEST,
                     "partition_by_key requires plain records in every item");
  if (!records.has_producer_id() || records.producer_id() < 0) return absl::OkStatus();
  // A later item could pass a failed one, which the partition would then never accept.
  if (request.items_size() > 1)
    return MakeError(Reason::INVALID_REQUEST,
                     "with partition_by_key, records with a producer_id must be the only item");
  if (request.partition_count() == 0 && !item.has_partition())
    return MakeError(Reason::INVALID_REQUEST, "with partition_by_key, records with a producer_id ",
                     "require partition_count; GetTopic returns it");
  return CheckTopicSequence(records);
}

}  // namespace

absl::Status CheckProduceOptions(const varve::v1::ProduceRequest& request) {
  size_t records = 0;
  for (const varve::v1::ProduceItem& item : request.items()) {
    if (item.records().sequence_may_skip())
      VARVE_RETURN_IF_ERROR(CheckTopicSequence(item.records()));
    if (request.partition_by_key()) VARVE_RETURN_IF_ERROR(CheckItemByKey(request, item));
    records += item.records().records().size();
  }
  if (!request.partition_by_key() && request.partition_count() != 0)
    return MakeError(Reason::INVALID_REQUEST, "partition_count requires partition_by_key");
  if (request.partition_by_key() && records > limits::kMaxRequestItems)
    return MakeError(Reason::REQUEST_TOO_LARGE, "the request has ", records,
                     " records; the limit with partition_by_key is ", limits::kMaxRequestItems);
  return absl::OkStatus();
}

}  // namespace varve::server
