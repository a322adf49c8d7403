// DeliveryLedger: what became of the records of one `varve produce`.
#ifndef VARVE_CLIENT_CLI_RECORDS_DELIVERY_LEDGER_H_
#define VARVE_CLIENT_CLI_RECORDS_DELIVERY_LEDGER_H_

#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <string_view>

#include "client/cli/core/command.h"
#include "client/cli/core/progress.h"
#include "varve/producer.h"

namespace varve::cli {

// Thread-safe: reports come on the client's thread.
class DeliveryLedger {
 public:
  explicit DeliveryLedger(std::string topic) : topic_(std::move(topic)) {}

  // A record that was accepted for sending has been reported. `bytes`: of key and value.
  // An error names `line` of the input, unless that is 0.
  void Add(const DeliveryReport& report, uint64_t bytes, uint64_t line = 0);
  // A record that was not even accepted, or input that could not be read.
  void AddRefused(const Status& status, uint64_t line = 0);
  // A record that counts as delivered was in the topic already.
  void NoteDuplicate();
  // Records the result of a conditional append.
  void SetNextPosition(int64_t offset, std::string text);

  [[nodiscard]] ProgressSample Delivered() const;
  [[nodiscard]] uint64_t failed() const;
  // Nothing was said of any record.
  [[nodiscard]] bool empty() const;
  // OK; the first error; or, when some were delivered, the first error with exit 8.
  [[nodiscard]] CommandEnd End() const;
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
  const std::string topic_;
  mutable std::mutex mutex_;
  std::map<uint32_t, PartitionRow> partitions_;
  uint64_t records_ = 0;
  uint64_t bytes_ = 0;
  uint64_t failed_ = 0;
  uint64_t duplicates_ = 0;
  Status first_error_;
  int64_t next_offset_ = -1;
  std::string next_position_;
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_RECORDS_DELIVERY_LEDGER_H_
