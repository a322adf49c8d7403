#include "storage/segment/reference_writer.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/env/wake_batch.h"
#include "storage/defect.h"

namespace varve::storage {
namespace {

// Each segment costs a sync, and the journal needs only one per commit. A round therefore syncs the
// segments with the most bytes, and more only if each saves the journal a quarter of a commit.
constexpr size_t kSegmentsPerRound = 8;
constexpr size_t kAlwaysWorthASync = limits::kMaxCommitBytes / 4;
// The journal's sync waits for all that the device has cached. So for kCarefulBytes after a small
// append, large ones are synced in slices.
constexpr int64_t kCarefulBytes = 12 * limits::kMiB;

// A slice ends with a block, so that the next one does not write that block again.
uint64_t SliceBytes(uint64_t position, size_t slice_bytes) {
  const uint64_t end = position + slice_bytes;
  return (end + limits::kBlockBytes - 1) / limits::kBlockBytes * limits::kBlockBytes - position;
}

void ReplaceAppendWithReference(JournalFrame* frame) {
  for (JournalStep& step : frame->steps) {
    const auto* append = std::get_if<AppendStep>(&step);
    if (append == nullptr) continue;
    const EntryHeader& first = append->entries.front().header;
    ReferenceStep reference{append->file,      append->position,  0,
                            first.first_index, first.base_offset, frame->scalars.end};
    for (const Entry& entry : append->entries) reference.bytes += entry.frame.size();
    step = reference;
  }
}

// Whether the target's entries may be written before their frame is durable. Every earlier
// truncation and the creation of the file must be durable and carried out. A later truncation has
// taken the entries out of the cache. The replica's mutex is held.
bool MayWriteEarly(const ReferenceWriter::Target& target) {
  const ReplicaFiles& replica = *target.replica;
  const WrittenMark& written = replica.written;
  return !replica.removed && replica.truncations == target.truncations &&
         (written.truncations == target.truncations ||
          Planted(Defect::kReferenceBeforeTruncation)) &&
         written.point.file == target.end.file && target.end.index <= written.reference_limit;
}

void ReleaseClaim(ReplicaFiles& replica) {
  std::lock_guard lock(replica.mutex);
  replica.claimed_by_reference = false;
}

}  // namespace

std::optional<ReferenceWriter::Target> ReferenceWriter::TargetOf(const FileWork& work) {
  if (!work.ExtendsOneSegment()) return std::nullopt;
  return Target{work.replica,     work.appends.front().segment,
                work.end,         work.truncations,
                work.dirty_bytes, work.large};
}

bool ReferenceWriter::IsLarge(size_t bytes) {
  if (parts_.least_bytes == 0 || bytes < parts_.least_bytes) return false;
  if (enabled_.load()) return true;
  if (parts_.allowed != nullptr && parts_.allowed() && !enabling_.exchange(true)) {
    parts_.writer->RunOnWriter([weak = weak_from_this()] {
      if (const auto self = weak.lock()) self->Enable();
    });
  }
  return false;
}

// On a full disk the next large append tries again.
void ReferenceWriter::Enable() {
  const absl::Status status = parts_.enable();
  if (status.ok()) return enabled_.store(true);
  if (ReasonOf(status) == Reason::NO_SPACE) return enabling_.store(false);
  parts_.writer->Fail(status);
}

void ReferenceWriter::Submit(JournalFrame frame, bool urgent, std::optional<Target> target,
                             Journal::Done done) {
  const bool large = target && target->large;
  const GroupId group = frame.group;
  std::unique_lock lock(mutex_);
  if (journal_ == nullptr) return;
  const bool waits = large && Admit(target->bytes, &done);
  const auto paused = paused_.find(group);
  if (!waits && !held_.contains(group)) {
    Journal& journal = *journal_;  // outlives the callers of Submit
    lock.unlock();
    if (target && !large) careful_bytes_.store(kCarefulBytes, std::memory_order_relaxed);
    return journal.Submit(std::move(frame), urgent, std::move(done));
  }
  ++held_[group];
  if (paused == paused_.end() && next_round_.empty()) PostRound();
  (paused == paused_.end() ? next_round_[group] : paused->second)
      .push_back({std::move(frame), urgent, std::move(target), std::move(done)});
}

void ReferenceWriter::PostRound() {
  parts_.writer->RunOnWriter([weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->Round();
  });
}

// The average keeps a heavy load on references in the moments when all its appends were answered.
bool ReferenceWriter::Admit(size_t bytes, Journal::Done* done) {
  const size_t in_flight = *in_flight_ += bytes;
  *done = [counter = in_flight_, bytes, done = std::move(*done)](absl::Status status) mutable {
    *counter -= bytes;
    done(std::move(status));
  };
  usual_in_flight_ = (7 * usual_in_flight_ + in_flight) / 8;
  return std::max(in_flight, usual_in_flight_) >= parts_.least_bytes * journal_->sync_factor();
}

void ReferenceWriter::EndPauses() {
  std::lock_guard lock(mutex_);
  may_pause_ = false;
  while (!paused_.empty()) Resume(paused_.begin()->first);
}

void ReferenceWriter::Detach() {
  std::map<GroupId, std::vector<Waiting>> dropped;  // destroyed without the lock
  std::lock_guard lock(mutex_);
  journal_ = nullptr;
  dropped.swap(next_round_);
  dropped.merge(paused_);
}

void ReferenceWriter::Round() {
  std::vector<Run> runs;
  size_t sync_factor = 1;
  {
    std::lock_guard lock(mutex_);
    if (journal_ != nullptr) sync_factor = journal_->sync_factor();
    runs.reserve(next_round_.size());
    for (auto& [group, frames] : next_round_) runs.push_back({std::move(frames)});
    next_round_.clear();
  }
  for (Run& run : runs) Measure(&run);
  std::stable_sort(runs.begin(), runs.end(),
                   [](const Run& a, const Run& b) { return a.bytes > b.bytes; });
  size_t chosen = 0;
  while (chosen < runs.size() &&
         runs[chosen].bytes >= (chosen < kSegmentsPerRound
                                    ? parts_.least_bytes
                                    : std::max(parts_.least_bytes, kAlwaysWorthASync)))
    ++chosen;
  const auto others = runs.begin() + static_cast<ptrdiff_t>(chosen);
  Forward({std::make_move_iterator(others), std::make_move_iterator(runs.end())});
  runs.erase(others, runs.end());
  WriteRuns(runs, sync_factor);
  Forward(std::move(runs));
}

size_t ReferenceWriter::UnsyncedBytesAllowed(size_t sync_factor) const {
  return std::max(slice_budget_.bytes(), sync_factor * SliceBudget::kLeastBytes);
}

void ReferenceWriter::WriteRuns(std::vector<Run>& runs, size_t sync_factor) {
  if (runs.empty()) return;
  Slicing slicing{runs.size(), sync_factor};
  if (careful_bytes_.load() > 0) {
    slicing.width =
        std::min(runs.size(), UnsyncedBytesAllowed(sync_factor) / SliceBudget::kLeastBytes);
  }
  parts_.syncers->ForEach(runs.size(), slicing.width, [&](size_t index) {
    Run& run = runs[index];
    if (!Store(*run.frames[run.count - 1].target, slicing)) {
      run.hindered = true;
      return;
    }
    run.referenced = run.count;
    for (size_t i = 0; i < run.count; ++i)
      if (run.frames[i].target) ReplaceAppendWithReference(&run.frames[i].frame);
  });
}

// What holds for a target holds for all earlier ones of its replica.
void ReferenceWriter::Measure(Run* run) {
  for (size_t i = 0; i < run->frames.size(); ++i) {
    const std::optional<Target>& target = run->frames[i].target;
    if (!target) continue;
    std::lock_guard lock(target->replica->mutex);
    run->hindered = !MayWriteEarly(*target);
    if (run->hindered) return;
    run->count = i + 1;
    run->bytes += target->bytes;
  }
}

// After a failure the replica stays claimed, so that no pass vouches for its segment.
bool ReferenceWriter::Store(const Target& target, const Slicing& slicing) {
  if (!parts_.writer->health().ok() || parts_.reserve->is_short()) return false;
  uint64_t position = 0;
  const std::vector<Entry> entries = Claim(target, &position);
  if (entries.empty()) return false;
  const DiskWatch::Scope watched(parts_.watch.get());
  absl::Status status = WriteAndSync(target, position, entries, slicing);
  // The segment writer knows how to wait for room, and writes the same bytes again.
  if (ReasonOf(status) == Reason::NO_SPACE) {
    ReleaseClaim(*target.replica);
    return false;
  }
  if (status.ok()) status = SyncName(target);
  if (!status.ok()) {
    parts_.writer->Fail(status);
    return false;
  }
  target.replica->referenced = {target.end, target.truncations};
  ReleaseClaim(*target.replica);
  return true;
}

absl::Status ReferenceWriter::WriteAndSync(const Target& target, uint64_t position,
                                           std::span<const Entry> entries, const Slicing& slicing) {
  Segment& segment = *target.segment;
  const bool uncached = !parts_.writer->Caches(*target.replica, segment);
  std::string_view rest;  // of the frame in which the last slice has ended
  while (!rest.empty() || !entries.empty()) {
    const bool careful = careful_bytes_.load(std::memory_order_relaxed) > 0;
    const size_t share = std::max(UnsyncedBytesAllowed(slicing.sync_factor) / slicing.width,
                                  SliceBudget::kLeastBytes);
    const uint64_t most = careful ? SliceBytes(position, share) : UINT64_MAX;
    std::vector<std::string_view> pieces;
    size_t bytes = 0;
    while (bytes < most && (!rest.empty() || !entries.empty())) {
      if (rest.empty()) {
        rest = entries.front().frame.view();
        entries = entries.subspan(1);
      }
      pieces.push_back(rest.substr(0, most - bytes));
      rest.remove_prefix(pieces.back().size());
      bytes += pieces.back().size();
    }
    const MonoTime began = parts_.clock.Now();
    VARVE_RETURN_IF_ERROR(segment.WriteBytes(position, pieces, uncached));
    position += bytes;
    VARVE_RETURN_IF_ERROR(parts_.writer->health());
    if (Planted(Defect::kReferenceNotSynced)) continue;
    if (const absl::Status status = segment.SyncData(); !status.ok()) {
      parts_.writer->Fail(status);  // also for a full disk, unlike a write
      return parts_.writer->health();
    }
    if (!careful) continue;
    careful_bytes_.fetch_sub(static_cast<int64_t>(bytes), std::memory_order_relaxed);
    slice_budget_.Note(bytes * slicing.width, parts_.clock.Now() - began);
  }
  return absl::OkStatus();
}

// Earlier appends that are still on their way through the journal are written too, so the file gets
// no hole. The cache holds every entry that the segment writer has not written.
std::vector<Entry> ReferenceWriter::Claim(const Target& target, uint64_t* position) {
  ReplicaFiles& replica = *target.replica;
  std::lock_guard lock(replica.mutex);
  if (!MayWriteEarly(target)) return {};
  if (replica.claimed_by_pass && !Planted(Defect::kSyncsOverlap)) return {};
  SyncPoint from = replica.written.point;
  const ReferencedMark& referenced = replica.referenced;
  if (referenced.truncations == target.truncations && referenced.point.file == from.file &&
      referenced.point.position > from.position)
    from = referenced.point;
  const auto after = [&replica](Index index) {
    return std::partition_point(replica.cache.begin(), replica.cache.end(),
                                [index](const Entry& e) { return e.header.last_index <= index; });
  };
  if (from.index >= target.end.index) return {};
  std::vector<Entry> entries(after(from.index), after(target.end.index));
  uint64_t end = from.position;
  for (const Entry& entry : entries) end += entry.frame.size();
  if (end != target.end.position) return {};  // a trim or a removal has emptied the cache
  replica.claimed_by_reference = true;
  *position = from.position;
  return entries;
}

absl::Status ReferenceWriter::SyncName(const Target& target) {
  if (Planted(Defect::kReferencedNameNotSynced)) return absl::OkStatus();
  ReplicaFiles& replica = *target.replica;
  {
    std::lock_guard lock(replica.mutex);
    if (!std::exchange(replica.directory_changed, false)) return absl::OkStatus();
  }
  return parts_.files.SyncDirectory(replica.directory);
}

void ReferenceWriter::Forward(std::vector<Run> runs) {
  const WakeBatch one_commit;
  std::lock_guard lock(mutex_);
  if (journal_ == nullptr) return;
  for (Run& run : runs) {
    if (run.hindered && may_pause_) Pause(&run);
    const auto held = held_.find(run.frames.front().frame.group);
    held->second -= run.frames.size();
    if (held->second == 0) held_.erase(held);
    for (Waiting& waiting : run.frames)
      journal_->Submit(std::move(waiting.frame), waiting.urgent, std::move(waiting.done));
  }
}

// Leaves in the run what is submitted now.
void ReferenceWriter::Pause(Run* run) {
  const GroupId group = run->frames.front().frame.group;
  auto end = run->frames.begin() + static_cast<ptrdiff_t>(run->referenced);
  for (size_t bytes = 0; end != run->frames.end(); ++end) {
    const size_t more = end->target ? end->target->bytes : 0;
    if (bytes > 0 && bytes + more > limits::kMaxCommitBytes) break;
    bytes += more;
  }
  std::vector<Waiting>& paused = paused_[group];
  std::move(end, run->frames.end(), std::back_inserter(paused));
  run->frames.erase(end, run->frames.end());
  if (auto later = next_round_.extract(group))
    std::ranges::move(later.mapped(), std::back_inserter(paused));
  // The frame's own callback comes first, because it hands the frame to the segment writer.
  Journal::Done& last = run->frames.back().done;
  last = [weak = weak_from_this(), group, done = std::move(last)](absl::Status status) mutable {
    done(std::move(status));
    if (const auto self = weak.lock()) {
      std::lock_guard lock(self->mutex_);
      self->Resume(group);
    }
  };
}

void ReferenceWriter::Resume(GroupId group) {
  auto paused = paused_.extract(group);
  if (!paused || paused.mapped().empty()) return;
  if (next_round_.empty()) PostRound();
  next_round_.insert(std::move(paused));
}

}  // namespace varve::storage
