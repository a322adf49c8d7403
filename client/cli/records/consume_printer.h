// ConsumePrinter: the loop of `varve consume`, from polled records to standard output.
#ifndef VARVE_CLIENT_CLI_RECORDS_CONSUME_PRINTER_H_
#define VARVE_CLIENT_CLI_RECORDS_CONSUME_PRINTER_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "client/cli/core/outage_watch.h"
#include "client/cli/core/progress.h"
#include "client/cli/core/record_format.h"
#include "client/cli/core/tracked_output.h"
#include "client/cli/records/consume.h"
#include "client/cli/records/stop_offsets.h"

namespace varve::cli {

// Where records come from: a reader, or a member of a group.
struct ConsumeSource {
  std::function<Result<Records>()> poll;
  // For --exit without --to and --group.
  std::function<bool()> at_end;
  // Absent while the partitions are not known.
  std::function<std::optional<std::vector<ReaderPosition>>()> positions;
  std::function<std::vector<TopicPartition>()> take_compacted;
  std::function<void(const TopicPartition&)> pause;
  // Gets the records that the output's reader has taken, and whether more of the same poll follow.
  // Only a group needs it.
  std::function<void(std::span<const ReadRecord* const>, bool more)> printed;
  // Handles the error of one partition, and returns whether reading it continues elsewhere.
  std::function<bool(const TopicPartition&, const Status&)> recover;
};

// Prints records until the count, the end, the position `to` or an interrupt. Not thread-safe.
class ConsumePrinter {
 public:
  ConsumePrinter(const GlobalOptions& global, const ConsumeOptions& options, const Client& client,
                 RecordFormat format, std::optional<StartPosition> to);

  // The error of one partition does not stop the others; the first one is how the command ends.
  CommandEnd Run(const ConsumeSource& source);

  [[nodiscard]] bool reached_end() const { return reached_end_; }
  // Whether the command has done all that it was asked for. One without an end always has.
  [[nodiscard]] bool complete() const {
    return reached_end_ || CountReached() || (!options_.bounded() && options_.count == 0);
  }
  // Whether a record was polled that no reader has taken.
  [[nodiscard]] bool has_unprinted() const { return lowest_unprinted_ != INT64_MAX; }
  // Whether --to lets all records below `offset` be printed.
  [[nodiscard]] bool IsWithinRange(const TopicPartition& partition, int64_t offset) const {
    return !stops_ || offset <= stops_->StopOf(partition);
  }
  [[nodiscard]] std::string Summary() const;
  // Prints where reading must go on. `polled` is the position of the only partition after Run.
  Status PrintPosition(LogPosition polled) const;

 private:
  [[nodiscard]] bool CountReached() const {
    return options_.count > 0 && printed_ >= options_.count;
  }
  [[nodiscard]] bool WantsProgress() const;
  // The positions of the partitions that have not failed.
  [[nodiscard]] std::optional<std::vector<ReaderPosition>> LivePositions(
      const ConsumeSource& source) const;
  Status LookUpStops(const Records& records, const ConsumeSource& source);
  bool AtEnd(const Records& polled, const ConsumeSource& source);
  bool GoOnAfter(const Status& status, const ConsumeSource& source);
  Status Print(const Records& records, const ConsumeSource& source);
  Status PassOn(std::span<const ReadRecord* const> records, std::span<const size_t> ends,
                const ConsumeSource& source);
  void PublishProgress(const ConsumeSource& source);

  const GlobalOptions& global_;
  const ConsumeOptions& options_;
  const std::set<std::string_view> keys_;  // empty: all
  RecordText text_;
  std::optional<StopOffsets> stops_;
  OutageWatch outages_;
  std::optional<TrackedOutput> tracked_;  // for a group
  bool unread_ = false;                   // The reader has not taken all that was meant for it.
  std::string out_;
  uint64_t printed_ = 0;
  uint64_t bytes_ = 0;
  int64_t lowest_unprinted_ = INT64_MAX;  // of the offsets that were polled
  bool line_open_ = false;
  std::set<TopicPartition> failed_partitions_;
  // A partition that was before its stop. Until it gets there or the time is over, polls with
  // records need no look at all partitions.
  std::optional<TopicPartition> behind_;
  std::chrono::steady_clock::time_point behind_until_;
  bool reached_end_ = false;
  Status failure_;
  std::chrono::steady_clock::time_point silent_since_;  // the epoch: not silent
  std::mutex progress_mutex_;
  ProgressSample progress_;  // read by the thread that draws it
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_RECORDS_CONSUME_PRINTER_H_
