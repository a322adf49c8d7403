// DeliveryLedger: what became of the records of one `varve produce`.
#ifndef VARVE_CLIENT_CLI_RECORDS_DELIVERY_LEDGER_H_
#define VARVE_CLIENT_CLI_RECORDS_DELIVERY_LEDGER_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <string_view>

#include "client/cli/core/command.h"
#include "client/cli/core/progress.h"
#include "client/cli/core/resume_point.h"
#include "varve/producer.h"

namespace varve::cli {

// Thread-safe: reports come on the client's thread.
class DeliveryLedger {
 public:
  // `unit` names what the input consists of, as for ResumePoint.
  explicit DeliveryLedger(std::string topic, std::string unit = "line")
      : topic_(std::move(topic)), resume_(std::move(unit)) {}

  // `stop` runs within the first Add that reports a failure. From this call on, End says where to
  // resume. That has no meaning for an input that is stored as a whole, or once by its ids.
  void StopAtFirstFailure(std::function<void()> stop);

  // A record that was accepted for sending has been reported. `bytes`: of key and value.
  // `item` is its number in the input, from 1.
  void Add(const DeliveryReport& report, uint64_t bytes, uint64_t item = 0);
  // A record that was not even accepted, or input that could not be read.
  void AddRefused(const Status& status, uint64_t item = 0);
  // A record that counts as delivered was in the topic already.
  void NoteDuplicate();
  // Records the result of a conditional append.
  void SetNextPosition(int64_t offset, std::string text);

  [[nodiscard]] ProgressSample Delivered() const;
  [[nodiscard]] uint64_t failed() const { return failed_; }
  // Nothing was said of any record.
  [[nodiscard]] bool empty() const;
  // OK; the first error; or, when some were delivered, the first error with exit 8.
  [[nodiscard]] CommandEnd End() const;
  // For an error that has ended the input without the failure of a record.
  [[nodiscard]] Status WithResumePoint(const Status& error) const;
  // "delivered 3 records, 42 B, to orders: partition 0 offsets 5..6, partition 1 offset 9".
  [[nodiscard]] std::string Text() const;
  // {"topic":..,"records":..,"bytes":..,"failed":..,"partitions":[{"partition":0,"records":2,
  // "first_offset":5,"last_offset":6}]}
  [[nodiscard]] std::string Json() const;

 private:
  struct PartitionRow {
    uint64_t records = 0;
    int64_t first_offset = -1;
    int64_t last_offset = -1;
  };
  // Requires the lock.
  void AddFailure(const Status& status, uint64_t item, RequestOutcome outcome);

  const std::string topic_;
  mutable std::mutex mutex_;
  std::map<uint32_t, PartitionRow> partitions_;
  uint64_t records_ = 0;
  uint64_t bytes_ = 0;
  std::atomic<uint64_t> failed_ = 0;
  uint64_t duplicates_ = 0;
  Status first_error_;
  ResumePoint resume_;
  bool resumable_ = false;
  std::function<void()> stop_;
  int64_t next_offset_ = -1;
  std::string next_position_;
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_RECORDS_DELIVERY_LEDGER_H_
