// ConditionalInput: collects the records of `varve produce --expected-offset` for one append.
#ifndef VARVE_CLIENT_CLI_RECORDS_CONDITIONAL_INPUT_H_
#define VARVE_CLIENT_CLI_RECORDS_CONDITIONAL_INPUT_H_

#include <vector>

#include "varve/conditional_writer.h"
#include "varve/producer.h"

namespace varve::cli {

class ConditionalInput {
 public:
  // Copies the record. Fails once the records exceed the largest batch.
  Status Add(const ProducerRecord& record, DeliveryCallback on_delivery);
  // Runs the callbacks only if the records were stored.
  Result<LogPosition> Append(const Client& client, const TopicPartition& partition,
                             const ConditionalWriterOptions& options, const LogPosition& expected);

 private:
  std::vector<ConditionalRecord> records_;
  std::vector<DeliveryCallback> callbacks_;
  size_t bytes_ = 0;
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_RECORDS_CONDITIONAL_INPUT_H_
