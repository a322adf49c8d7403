#include "client/consumer/returned_records.h"

#include <algorithm>
#include <exception>
#include <utility>

#include "client/consumer/record_decoder.h"

namespace varve::client {
namespace {

// Whether the program has read by index at least as many records as its loop has left. A look at
// the first and the last one, as for a message, does not count.
bool HasFinishedByIndex(const LoopProgress& progress, size_t size) {
  const size_t indexed = progress.indexed;
  if (progress.state == LoopProgress::State::kLeft && indexed >= size) return true;
  return indexed > 2 && indexed >= size - progress.entered;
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
        return batch.progress->completed && !batch.progress->destroyed;
      });
    }
  }
  Verdict verdict;
  std::erase_if(batches_,
                [&](const Batch& batch) { return Judge(batch, occasion, now, &verdict); });
  return verdict;
}

bool ReturnedRecords::AnyAlive() const {
  return std::ranges::any_of(batches_, [](const Batch& one) { return !one.progress->destroyed; });
}

bool ReturnedRecords::Judge(const Batch& batch, Occasion occasion, MonoTime now,
                            Verdict* verdict) const {
  const Progress& progress = *batch.progress;
  if (progress.destroyed) return JudgeEndedLoop(batch, occasion, verdict);
  const bool own = batch.thread == std::this_thread::get_id();
  const bool expired = now - batch.returned >= longest_hold_;
  // A transaction has the output of all threads, so it must have their input too.
  const bool for_all = occasion == Occasion::kTransaction;
  const bool may_be_done = for_all || (occasion == Occasion::kClose && progress.completed);
  if (several_pollers_ && !own && !expired && !may_be_done) {
    AddPositionsFrom(batch, 0, &verdict->unfinished);
    return false;
  }
  if (progress.state != LoopProgress::State::kRunning)
    return JudgeEndedLoop(batch, occasion, verdict);
  if (expired && occasion == Occasion::kPoll) return true;
  // A commit in the body of a loop means to include the current record.
  const bool within_loop = for_all || (own && occasion != Occasion::kPoll);
  AddPositionsFrom(batch, progress.entered - (within_loop ? 0 : 1), &verdict->unfinished);
  return false;
}

bool ReturnedRecords::JudgeEndedLoop(const Batch& batch, Occasion occasion, Verdict* verdict) {
  using State = LoopProgress::State;
  const Progress& progress = *batch.progress;
  const State state =
      HasFinishedByIndex(progress, batch.offsets.size()) ? State::kUnknown : progress.state.load();
  const bool polls = occasion == Occasion::kPoll;
  // A loop that ends early is a search if the program has also had all records in another way.
  const bool located =
      state == State::kThrew || (state == State::kLeft && !progress.completed && !progress.opaque);
  const bool threw = state == State::kThrew || progress.by_exception;
  if (!located && !threw) return true;
  if (!located && batch.offsets.size() > 1) {
    // Repeating the whole batch would never get past a record that always throws.
    verdict->uncertain = true;
    AddPositionsFrom(batch, 0, polls ? &verdict->again : &verdict->unfinished);
    for (const Range& range : batch.ranges)
      verdict->singly_until.push_back(
          {range.partition, range.seek_number, batch.offsets[range.end - 1] + 1});
    return polls;
  }
  const size_t entered = located ? progress.entered.load() : 1;
  if (!polls) {
    // A program that catches an exception and commits its transaction has dealt with the record.
    const bool holds_last = threw && occasion != Occasion::kTransaction;
    AddPositionsFrom(batch, entered - (holds_last ? 1 : 0), &verdict->unfinished);
    return false;
  }
  AddPositionsFrom(batch, entered, &verdict->again);
  if (threw) {
    std::vector<MemberPosition> rest;
    AddPositionsFrom(batch, entered - 1, &rest);
    verdict->skipped.push_back(rest.front());
  }
  return true;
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
