// StopOffsets: where `varve consume --to` ends in each partition.
#ifndef VARVE_CLIENT_CLI_RECORDS_STOP_OFFSETS_H_
#define VARVE_CLIENT_CLI_RECORDS_STOP_OFFSETS_H_

#include <cstdint>
#include <map>
#include <vector>

#include "varve/admin.h"
#include "varve/reader.h"

namespace varve::cli {

// A stop is the first offset that is not printed. Not thread-safe.
class StopOffsets {
 public:
  // With `at_end`, a partition also stops at the end that it has when it is first looked up.
  StopOffsets(const Client& client, StartPosition to, bool at_end, ReadIsolation isolation)
      : admin_(client), to_(to), at_end_(at_end), isolation_(isolation) {}

  // Asks the brokers for the stops that are missing. A time in the future has no offset yet, so
  // call this after each poll: the records of earlier polls were all appended before that time.
  Status LookUp(const std::vector<TopicPartition>& partitions, int64_t now_ms);
  // INT64_MAX while the stop is not known.
  [[nodiscard]] int64_t StopOf(const TopicPartition& partition) const;

 private:
  using Offsets = std::map<TopicPartition, int64_t>;
  Status Fill(const std::vector<TopicPartition>& partitions, StartPosition position,
              Offsets& known);

  Admin admin_;
  const StartPosition to_;
  const bool at_end_;
  const ReadIsolation isolation_;
  Offsets at_position_;
  Offsets ends_;
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_RECORDS_STOP_OFFSETS_H_
