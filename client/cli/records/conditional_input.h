// ConditionalInput: collects the records of `varve produce` for one conditional append.
#ifndef VARVE_CLIENT_CLI_RECORDS_CONDITIONAL_INPUT_H_
#define VARVE_CLIENT_CLI_RECORDS_CONDITIONAL_INPUT_H_

#include <vector>

#include "client/cli/records/record_view.h"
#include "varve/conditional_writer.h"
#include "varve/producer.h"

namespace varve::cli {

class ConditionalInput {
 public:
  // Copies the record. Fails once the records exceed the largest batch.
  Status Add(const RecordView& record, DeliveryCallback on_delivery);
  [[nodiscard]] const std::vector<ConditionalRecord>& records() const { return records_; }
  // Runs the callbacks.
  void ReportStored(const TopicPartition& partition, int64_t first_offset) const;

 private:
  std::vector<ConditionalRecord> records_;
  std::vector<DeliveryCallback> callbacks_;
  size_t bytes_ = 0;
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_RECORDS_CONDITIONAL_INPUT_H_
