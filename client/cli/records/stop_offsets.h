// StopOffsets: where `varve consume --to`, and a group's member with --exit, end in each partition.
#ifndef VARVE_CLIENT_CLI_RECORDS_STOP_OFFSETS_H_
#define VARVE_CLIENT_CLI_RECORDS_STOP_OFFSETS_H_

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "client/cli/records/consume.h"
#include "varve/admin.h"
#include "varve/reader.h"

namespace varve::cli {

// Call this before the ends of the partitions are looked up. If an open transaction holds one of
// them back, it warns, or with --wait-for-transactions waits for at most `timeout`.
Status CheckOpenTransactions(const Client& client, const ConsumeOptions& options,
                             const std::vector<TopicPartition>& partitions,
                             std::chrono::milliseconds timeout);

// A stop is the first offset that is not printed. Not thread-safe.
class StopOffsets {
 public:
  // With --exit or `to` at the end, a partition stops at the end that it has when it is first
  // looked up. `options` must outlive this object.
  StopOffsets(const Client& client, const ConsumeOptions& options, StartPosition to,
              std::chrono::milliseconds timeout)
      : client_(client), options_(options), to_(to), timeout_(timeout) {}

  // Asks the brokers for the stops that are missing. A time in the future has no offset yet, so
  // call this after each poll: the records of earlier polls were all appended before that time.
  Status LookUp(const std::vector<TopicPartition>& partitions, int64_t now_ms);
  // Call this next, with the result of the poll, the positions after it, and the partitions in
  // which it met compaction. Their ends then move as those of a Reader do.
  Status FollowCompaction(const Records& records, const std::vector<ReaderPosition>& positions,
                          const std::vector<TopicPartition>& compacted);
  // INT64_MAX while the stop is not known.
  [[nodiscard]] int64_t StopOf(const TopicPartition& partition) const;

 private:
  struct End {
    int64_t offset = 0;
    int64_t read_to = 0;
    bool met_compaction = false;  // before the end
    uint32_t rounds = 0;
  };

  // Also true if the topic was compacted at an earlier call.
  Result<bool> IsCompacted(const std::string& topic);
  Status Renew(const TopicPartition& partition, End& end);

  const Client client_;
  const ConsumeOptions& options_;
  const StartPosition to_;
  const std::chrono::milliseconds timeout_;
  std::map<TopicPartition, int64_t> at_position_;
  std::map<TopicPartition, End> ends_;
  std::map<std::string, bool> compacted_;  // by topic
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_RECORDS_STOP_OFFSETS_H_
