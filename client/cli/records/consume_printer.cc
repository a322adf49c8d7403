#include "client/cli/records/consume_printer.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "client/cli/core/interruptible.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "common/base/strings.h"

namespace varve::cli {

ConsumePrinter::ConsumePrinter(const GlobalOptions& global, const ConsumeOptions& options,
                               const Client& client, RecordFormat format,
                               std::optional<StartPosition> to)
    : global_(global),
      options_(options),
      keys_(options.keys.begin(), options.keys.end()),
      text_(global, options.text, std::move(format), client),
      outages_(global, client) {
  if (to || (options.exit_at_end && !options.group.empty()))
    stops_.emplace(global, client, options, to.value_or(StartPosition::End()));
  if (!options.group.empty()) tracked_.emplace();
}

CommandEnd ConsumePrinter::Run(const ConsumeSource& source) {
  const Progress progress(WantsProgress(), "consumed", [this] {
    const std::lock_guard lock(progress_mutex_);
    return progress_;
  });
  // With --exit, a reader that has left matters only if there is another record for it.
  while (!CountReached() && !Interrupted() && (options_.exit_at_end || !OutputClosed())) {
    const Result<Records> records = source.poll();
    if (!records.ok()) {
      if (!GoOnAfter(records.status(), source)) break;
      continue;
    }
    if (!records->empty()) silent_since_ = {};
    if (Status status = LookUpStops(*records, source); !status.ok()) {
      if (!Interrupted()) failure_ = std::move(status);
      if (!records->empty()) lowest_unprinted_ = std::min(lowest_unprinted_, (*records)[0].offset);
      break;
    }
    if (Status status = Print(*records, source); !status.ok()) return status;
    if (unread_) break;
    reached_end_ = !CountReached() && AtEnd(*records, source);
    if (reached_end_) break;
    if (progress.active() && !records->empty()) PublishProgress(source);
  }
  if (failure_.ok()) return Status();
  return printed_ > 0 ? CommandEnd(kExitPartial, failure_) : CommandEnd(failure_);
}

std::string ConsumePrinter::Summary() const {
  std::string text = StrCat("consumed ", printed_, printed_ == 1 ? " record, " : " records, ",
                            HumanSize(bytes_), ", from ");
  for (const std::string& topic : options_.topics)
    text.append(&topic == &options_.topics.front() ? "" : ", ") += topic;
  if (text_.malformed() > 0) text += StrCat("; ", text_.malformed(), " did not parse");
  return text;
}

Status ConsumePrinter::PrintPosition(LogPosition polled) const {
  polled.offset = std::min(polled.offset, lowest_unprinted_);
  return WriteOut(text_.PositionLine(polled, line_open_));
}

// Records on the terminal show the progress themselves, and so does the next program of a pipe that
// follows a topic.
bool ConsumePrinter::WantsProgress() const {
  if (global_.quiet || text_.terminal()) return false;
  struct stat output {};
  const bool pipe = fstat(STDOUT_FILENO, &output) == 0 && S_ISFIFO(output.st_mode);
  return !pipe || options_.bounded() || options_.count > 0;
}

std::optional<std::vector<ReaderPosition>> ConsumePrinter::LivePositions(
    const ConsumeSource& source) const {
  auto positions = source.positions();
  if (positions)
    std::erase_if(*positions, [&](const ReaderPosition& at) {
      return failed_partitions_.contains(at.partition);
    });
  return positions;
}

Status ConsumePrinter::LookUpStops(const Records& records, const ConsumeSource& source) {
  if (!stops_) return Status();
  // A member may have records of a partition that it has lost since.
  std::vector<ReaderPosition> positions = PositionsAfter(records);
  const auto has_caught_up = [this](const ReaderPosition& at) {
    return at.partition == behind_ && at.next_offset >= stops_->StopOf(at.partition);
  };
  if (records.empty() || std::chrono::steady_clock::now() >= behind_until_ ||
      std::ranges::any_of(positions, has_caught_up))
    behind_.reset();
  if (auto live = behind_ ? std::nullopt : LivePositions(source))
    std::ranges::move(*live, std::back_inserter(positions));
  return Interruptibly([&] {
    const Status status = stops_->LookUp(positions, UnixTimeMs());
    stops_->NoteTimestamps(records);
    return status.ok() ? stops_->FollowCompaction(positions, source.take_compacted()) : status;
  });
}

// While writers go on, a member with --exit may never get an empty poll.
bool ConsumePrinter::AtEnd(const Records& polled, const ConsumeSource& source) {
  if (!stops_) return polled.empty() && options_.exit_at_end && source.at_end();
  // With --redeliver, the next poll may go back.
  if (options_.redelivery.probability > 0 && !polled.empty()) {
    const ReadRecord& last = polled[polled.size() - 1];
    if (last.offset < stops_->StopOf({std::string(last.topic), last.partition})) return false;
  }
  const auto positions = behind_ ? std::nullopt : LivePositions(source);
  if (!positions) return false;
  const auto behind = std::find_if(positions->rbegin(), positions->rend(), [&](const auto& at) {
    return at.next_offset < stops_->StopOf(at.partition);
  });
  if (behind == positions->rend()) return true;
  behind_ = behind->partition;
  behind_until_ = std::chrono::steady_clock::now() + kConsumePollTime;
  return false;
}

// Connection trouble causes one warning and is retried, with --exit or --to for at most --timeout.
// The failure of one partition leaves the others.
bool ConsumePrinter::GoOnAfter(const Status& status, const ConsumeSource& source) {
  if (status.retryable()) {
    const auto now = std::chrono::steady_clock::now();
    if (silent_since_ == std::chrono::steady_clock::time_point()) {
      silent_since_ = now;
      outages_.Warn(std::string(status.message()) + "; retrying");
    }
    if (!options_.bounded() || now - silent_since_ < global_.timeout) return true;
    failure_ = status;
    return false;
  }
  const Result<uint64_t> number = ParseCount(status.Detail("partition"));
  if (failure_.ok()) failure_ = status;
  if (!number.ok()) return false;
  const bool several = options_.regex || options_.topics.size() > 1;
  const TopicPartition partition{
      several ? std::string(status.Detail("topic")) : options_.topics.front(),
      static_cast<uint32_t>(*number)};
  const bool continues = source.recover(partition, status);
  // A pattern outlives its topics, and one of them may be created again.
  if (!options_.regex || options_.bounded()) {
    if (!continues) failed_partitions_.insert(partition);
    if (const auto live = LivePositions(source); live && live->empty()) return false;
  }
  // Printed at once and even with --quiet: a command that follows a topic may never end.
  WriteErrLine(
      StrCat("warning: partition ", *number, several ? " of " + partition.topic : "", ": ",
             status.message(),
             continues ? "; continuing after the gap" : "; continuing with the other partitions"));
  return true;
}

Status ConsumePrinter::Print(const Records& records, const ConsumeSource& source) {
  out_.clear();
  std::vector<const ReadRecord*> taken;
  std::vector<size_t> ends;
  std::set<TopicPartition> stopped;
  for (const ReadRecord& record : records) {
    if (CountReached()) {
      lowest_unprinted_ = std::min(lowest_unprinted_, record.offset);
      break;
    }
    if (!options_.to.empty()) {
      TopicPartition partition{std::string(record.topic), record.partition};
      if (record.offset >= stops_->StopOf(partition)) {
        stopped.insert(std::move(partition));
        lowest_unprinted_ = std::min(lowest_unprinted_, record.offset);
        continue;
      }
    }
    if (!keys_.empty() && !(record.key && keys_.contains(*record.key))) continue;
    text_.Append(record, out_);
    if (tracked_) taken.push_back(&record);
    ends.push_back(out_.size());
    ++printed_;
    bytes_ += record.key->size() + record.value->size();
  }
  for (const TopicPartition& partition : stopped) source.pause(partition);
  if (!out_.empty()) line_open_ = !out_.ends_with('\n');
  text_.Finish(out_);  // A terminal needs no `ends`.
  return tracked_ ? PassOn(taken, ends, source) : WriteOutItems(out_, ends).status;
}

Status ConsumePrinter::PassOn(std::span<const ReadRecord* const> records,
                              std::span<const size_t> ends, const ConsumeSource& source) {
  size_t read = 0;
  const Result<size_t> written = tracked_->Write(out_, ends, [&](size_t first, size_t last) {
    source.printed(records.subspan(first, last - first), last < records.size());
    read = last;
  });
  for (const ReadRecord* record : records.subspan(read)) {
    unread_ = true;
    lowest_unprinted_ = std::min(lowest_unprinted_, record->offset);
    --printed_;
    bytes_ -= record->key.value_or("").size() + record->value.value_or("").size();
  }
  return written.status();
}

void ConsumePrinter::PublishProgress(const ConsumeSource& source) {
  ProgressSample sample{.records = printed_, .bytes = bytes_};
  const auto printed = static_cast<double>(printed_);
  if (options_.count > 0) sample.done = printed / static_cast<double>(options_.count);
  // A member is not told where its partitions end.
  if (options_.bounded() && options_.group.empty()) {
    double left = 0;
    for (const ReaderPosition& at : LivePositions(source).value_or(std::vector<ReaderPosition>())) {
      const int64_t end =
          std::min(at.high_watermark, stops_ ? stops_->StopOf(at.partition) : INT64_MAX);
      if (at.next_offset >= 0 && end > at.next_offset)
        left += static_cast<double>(end - at.next_offset);
    }
    sample.done = std::max(sample.done.value_or(0), printed / std::max(1.0, printed + left));
  }
  const std::lock_guard lock(progress_mutex_);
  progress_ = sample;
}

}  // namespace varve::cli
