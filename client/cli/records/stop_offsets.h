// StopOffsets: where `varve consume --to`, and a group's member with --exit, end in each partition.
#ifndef VARVE_CLIENT_CLI_RECORDS_STOP_OFFSETS_H_
#define VARVE_CLIENT_CLI_RECORDS_STOP_OFFSETS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "client/cli/records/consume.h"
#include "varve/admin.h"
#include "varve/reader.h"

namespace varve::cli {

// Calls Reader::StopAtEnd, with --timeout only if that was given: an abandoned transaction stays
// open for longer than the default. It prints a note if the call takes long.
Status StopReaderAtEnd(const GlobalOptions& global, Reader& reader);

inline bool HaveSamePartition(const ReadRecord& one, const ReadRecord& other) {
  return one.partition == other.partition && one.topic == other.topic;
}
// The position after each run of records that have the same partition.
std::vector<ReaderPosition> PositionsAfter(const Records& records);

// A stop is the first offset that is not printed. That of a time is where --from would begin, so
// adjacent ranges have each record once, also if timestamps are out of order. Not thread-safe.
class StopOffsets {
 public:
  // With --exit or `to` at the end, a partition stops at the end that it has when it is first
  // looked up. `global` and `options` must outlive this object.
  StopOffsets(const GlobalOptions& global, const Client& client, const ConsumeOptions& options,
              StartPosition to)
      : global_(global), client_(client), options_(options), to_(to) {}

  // Asks the brokers for the stops that are missing. A time in the future has no offset yet, so
  // call this after each poll: the records of earlier polls were all appended before that time.
  Status LookUp(const std::vector<ReaderPosition>& positions, int64_t now_ms);
  // A producer's clock may be ahead, so a record can reach a time that is still to come. Call this
  // after LookUp, with the result of the poll.
  void NoteTimestamps(const Records& records);
  // Call this next, with the positions that the poll has reached, and the partitions in
  // which it met compaction. Their ends then move as those of a Reader do.
  Status FollowCompaction(const std::vector<ReaderPosition>& positions,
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

  Status AwaitOpenTransactions(const std::vector<TopicPartition>& partitions);
  Result<std::vector<OffsetAnswer>> FindEnds(const std::vector<TopicPartition>& partitions);
  // Also true if the topic was compacted at an earlier call.
  Result<bool> IsCompacted(const std::string& topic);
  Status Renew(const TopicPartition& partition, End& end);

  const GlobalOptions& global_;
  const Client client_;
  const ConsumeOptions& options_;
  const StartPosition to_;
  std::map<TopicPartition, int64_t> at_position_;
  std::map<TopicPartition, End> ends_;
  std::map<std::string, bool> compacted_;  // by topic
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_RECORDS_STOP_OFFSETS_H_
