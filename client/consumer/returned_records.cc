#include "client/consumer/returned_records.h"

#include <algorithm>
#include <exception>
#include <utility>

#include "client/consumer/record_decoder.h"

namespace varve::client {
namespace {

using LoopState = LoopProgress::State;

// How many records the latest loop has begun with, over iterators or else by index.
size_t ReachedByLoop(const LoopProgress& progress) {
  return progress.state == LoopState::kUnknown ? progress.indexed : progress.entered;
}

// The index of the record at which the latest loop has ended early, if it has.
std::optional<size_t> EndOfLoop(const LoopProgress& progress, size_t size) {
  const LoopState state = progress.state;
  const size_t reached = ReachedByLoop(progress);
  if (state == LoopState::kCompleted || reached == 0) return std::nullopt;
  if (state == LoopState::kUnknown && (progress.opaque || reached == size)) return std::nullopt;
  // A loop by index has followed a search.
  if (state == LoopState::kLeft && size > 2 && progress.indexed == size) return std::nullopt;
  return reached - 1;
}

}  // namespace

void ReturnedRecords::Add(Records* records, const ConsumerMember& member, MonoTime now) {
  Batch& batch = batches_.emplace_back();
  batch.thread = std::this_thread::get_id();
  batch.returned = now;
  batch.progress = std::make_shared<Progress>();
  batch.offsets.reserve(records->size());
  for (const ReadRecord& record : RecordsAccess::records(*records)) {
    if (batch.ranges.empty() || batch.ranges.back().partition.partition != record.partition ||
        batch.ranges.back().partition.topic != record.topic) {
      const TopicPartition partition{std::string(record.topic), record.partition};
      batch.ranges.push_back({partition, member.SeekNumber(partition)});
    }
    batch.offsets.push_back(record.offset);
    batch.ranges.back().end = batch.offsets.size();
  }
  const auto note_end = [progress = batch.progress,
                         exceptions = std::uncaught_exceptions()](LoopProgress*) {
    progress->by_exception = std::uncaught_exceptions() > exceptions;
    progress->destroyed = true;
  };
  RecordsAccess::progress(*records) = {static_cast<LoopProgress*>(batch.progress.get()), note_end};
}

ReturnedRecords::Verdict ReturnedRecords::Review(Occasion occasion, MonoTime now) {
  if (occasion == Occasion::kPoll) {
    const std::thread::id previous = std::exchange(last_poller_, std::this_thread::get_id());
    const bool changed = previous != std::thread::id() && previous != last_poller_;
    // A program may poll once, keep those records, and leave the consumer to another thread.
    if (changed && !std::exchange(several_pollers_, true)) {
      std::erase_if(batches_, [](const Batch& batch) {
        return batch.progress->state == LoopState::kCompleted && !batch.progress->destroyed;
      });
    }
  }
  Verdict verdict;
  for (auto batch = batches_.begin(); batch != batches_.end();)
    batch = Judge(*batch, occasion, now, &verdict) ? batches_.erase(batch) : batch + 1;
  return verdict;
}

bool ReturnedRecords::AnyAlive() const {
  return std::ranges::any_of(batches_, [](const Batch& one) { return !one.progress->destroyed; });
}

void ReturnedRecords::NoteOutput() {
  for (Batch& batch : batches_) batch.output_at = ReachedByLoop(*batch.progress);
}

void ReturnedRecords::ForgetOutput() {
  for (Batch& batch : batches_) batch.output_at.reset();
}

bool ReturnedRecords::Judge(Batch& batch, Occasion occasion, MonoTime now, Verdict* verdict) const {
  const Progress& progress = *batch.progress;
  if (progress.destroyed) return JudgeEndedLoop(batch, occasion, verdict);
  const bool own = batch.thread == std::this_thread::get_id();
  const bool expired = now - batch.returned >= longest_hold_;
  // A transaction has the output of all threads, so it must have their input too.
  const bool for_all = occasion == Occasion::kTransaction;
  const bool may_be_done =
      for_all || (occasion == Occasion::kClose && progress.state == LoopState::kCompleted);
  const bool held = several_pollers_ || occasion == Occasion::kClose;
  if (held && !own && !expired && !may_be_done) {
    AddPositionsFrom(batch, 0, &verdict->unfinished);
    return false;
  }
  if (progress.state != LoopState::kRunning) return JudgeEndedLoop(batch, occasion, verdict);
  if (expired && occasion == Occasion::kPoll) return true;
  // A commit in the body of a loop means to include the current record.
  const size_t entered = progress.entered;
  if (for_all || (own && occasion == Occasion::kCommit)) batch.committed = entered;
  AddPositionsFrom(batch, std::max(entered - 1, batch.committed), &verdict->unfinished);
  return false;
}

bool ReturnedRecords::JudgeEndedLoop(const Batch& batch, Occasion occasion, Verdict* verdict) {
  const Progress& progress = *batch.progress;
  const std::optional<size_t> end = EndOfLoop(progress, batch.offsets.size());
  // An exception after a loop may concern any record that the loop has collected.
  const bool whole = progress.by_exception && (!end || progress.state == LoopState::kLeft);
  if (!end && !whole) return true;
  const size_t first = std::max(whole ? 0 : *end, batch.committed);
  const bool polls = occasion == Occasion::kPoll;
  AddPositionsFrom(batch, first, polls ? &verdict->again : &verdict->unfinished);
  if (batch.output_at && (whole || *batch.output_at > first))
    AddPositionsFrom(batch, first, &verdict->with_output);
  return polls;
}

void ReturnedRecords::AddPositionsFrom(const Batch& batch, size_t index,
                                       std::vector<MemberPosition>* to) {
  for (const Range& range : batch.ranges) {
    if (index >= range.end) continue;
    to->push_back({range.partition, range.seek_number, batch.offsets[index]});
    index = range.end;
  }
}

}  // namespace varve::client
