// SegmentLog: how staged segments become the log, all of it or some.
#include <algorithm>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"
#include "storage/log/placeholder_files.h"
#include "storage/log/segment_log.h"
#include "storage/log/state_files.h"

namespace varve::storage {
namespace {

PlacedSegment Place(StagedSegment staged) {
  return {std::move(staged.segment), staged.end, staged.end, staged.begin_time, absl::OkStatus()};
}

// The directory of a replica is DIR/groups/ID.
PlaceholderFiles PlaceholderFilesOf(const LogParts& parts, const ReplicaFiles& files) {
  const std::string groups = files.directory.substr(0, files.directory.rfind('/'));
  return {parts.context, groups.substr(0, groups.rfind('/')), parts.reader, parts.clock};
}

}  // namespace

std::unique_ptr<StagedLog> SegmentLog::Stage() {
  VARVE_CHECK(shard_.InExecutor());
  return std::make_unique<StagedLog>(
      parts_.journal, parts_.writer, parts_.context, files_, shard_,
      [placeholders = PlaceholderFilesOf(parts_, *files_), files = files_](const auto& indices) {
        return placeholders.Prepare(*files, indices);
      });
}

void SegmentLog::FindLastPlaceholder(absl::AnyInvocable<void(Index)> found) {
  parts_.reader.Post([placeholders = PlaceholderFilesOf(parts_, *files_), group = group(),
                      start = start().index, answer = OnShard(std::move(found))]() mutable {
    if (const std::optional<Index> last = placeholders.FindLast(group, start)) answer(*last);
  });
}

void SegmentLog::Refuse(Done done, absl::Status why) { OnShard(std::move(done))(std::move(why)); }

absl::Status SegmentLog::WhyNotInstall(const StagedLog& staged, const InstalledLog& as) const {
  const ReplicaScalars& now = files_->scalars;
  if (!staged.finished()) return MakeError(Reason::INTERNAL, "the staged log is not finished");
  if (as.start.index != staged.first_index() || as.start.offset < staged.base_offset() ||
      as.start.offset > staged.end().next_offset || as.start.offset < now.start.offset) {
    return MakeError(Reason::DATA_LOSS, "group ", files_->group, ": a log from index ",
                     staged.first_index(), " cannot start at ", as.start.index, ", offset ",
                     as.start.offset, ", after ", now.start.index, ", offset ", now.start.offset);
  }
  if (staged.end().last_index < now.commit_index || staged.end().last_term > now.hard_state.term) {
    return MakeError(Reason::DATA_LOSS, "group ", files_->group, ": a log to index ",
                     staged.end().last_index, ", term ", staged.end().last_term,
                     ", cannot replace one that is committed to ", now.commit_index, " in term ",
                     now.hard_state.term);
  }
  // A log that holds the last entry of the other agrees with it up to there, and may have
  // acknowledged what follows. One that does not hold it loses nothing that can ever be committed
  // (docs/internals/design-notes.md).
  const LogEnd& end = staged.end();
  if (end.last_index < now.end.last_index && TermAt(end.last_index) == end.last_term) {
    return MakeError(Reason::DATA_LOSS, "group ", files_->group, ": a log to index ",
                     end.last_index, ", term ", end.last_term,
                     ", is a prefix of the local log, which ends at index ", now.end.last_index);
  }
  return absl::OkStatus();
}

void SegmentLog::Install(std::unique_ptr<StagedLog> staged, InstalledLog as, Done done) {
  VARVE_CHECK(shard_.InExecutor());
  absl::Status why = parts_.writer->health();
  why.Update(files_->Suspicion());
  if (why.ok()) why = WhyNotInstall(*staged, as);
  if (!why.ok()) return Refuse(std::move(done), std::move(why));
  Draft draft = NewDraft();
  {
    std::lock_guard lock(files_->mutex);
    ReplaceAll(*staged, as, &draft);
    files_->configurations = as.configurations;
    draft.frame.steps.push_back(ConfigurationsStep{std::move(as.configurations)});
  }
  Submit(std::move(draft), /*urgent=*/true, std::move(done));
}

// files_->mutex held. Entries that were written before and are not durable yet are void: they count
// as truncated.
void SegmentLog::ReplaceAll(StagedLog& staged, const InstalledLog& as, Draft* draft) {
  SegmentSetStep set;
  for (PlacedSegment& placed : files_->segments) {
    set.removed.push_back(placed.segment->file());
    draft->work.retire.push_back(std::move(placed.segment));
  }
  files_->segments.clear();
  const LogEnd end = staged.end();
  if (staged.state()) AddState(*staged.state(), &files_->states);
  files_->epochs = staged.epochs();
  for (StagedSegment& segment : staged.Take()) {
    set.put.push_back(segment.ref);
    files_->segments.push_back(Place(std::move(segment)));
  }
  draft->frame.steps.push_back(std::move(set));
  DropEpochsBefore(as.start.index, &files_->epochs);
  ReplicaScalars& scalars = files_->scalars;
  scalars.start = as.start;
  scalars.end = end;
  scalars.commit_index = end.last_index;
  scalars.consistent_from = std::max(as.consistent_from, staged.consistent_from());
  scalars.compacted_through = Index{};  // the next pass looks at everything
  ++files_->copies;
  const PlacedSegment& active = files_->segments.back();
  files_->tail.assign({{end, active.segment->file(), active.end}});
  files_->cache.clear();
  files_->pending_trims.clear();
  files_->damaged.clear();
  files_->durable_index = Index{};
  files_->written_index = end.last_index;
  ++files_->truncations;
  ++files_->trims;
}

// The place of the segments that the staged ones stand for: whole closed ones.
absl::StatusOr<std::pair<size_t, size_t>> SegmentLog::FindReplaced(const StagedLog& staged) const {
  const auto misfit = [&](std::string_view what) {
    return MakeError(Reason::DATA_LOSS, "group ", files_->group, ": entries ",
                     staged.empty() ? Index{} : staged.first_index(), " to ",
                     staged.end().last_index, " cannot replace segments of the log: ", what);
  };
  if (!staged.finished()) return misfit("they are not completely written");
  const auto& segments = files_->segments;
  size_t from = 0;
  while (from < segments.size() && segments[from].segment->first_index() != staged.first_index()) {
    ++from;
  }
  size_t to = from;
  while (to < segments.size() && segments[to].segment->first_index() <= staged.end().last_index) {
    ++to;
  }
  if (from == to || to >= segments.size()) return misfit("they are not in closed segments");
  const Segment& next = *segments[to].segment;
  if (segments[from].segment->base_offset() != staged.base_offset() ||
      next.first_index() != staged.end().last_index + 1 ||
      next.base_offset() != staged.end().next_offset) {
    return misfit("their boundaries differ");
  }
  for (const EpochStart& epoch : staged.epochs()) {
    if (epoch.index >= staged.first_index() && TermAt(epoch.index) != epoch.term) {
      return misfit("a term differs");
    }
  }
  return std::pair(from, to);
}

void SegmentLog::Repair(std::unique_ptr<StagedLog> staged, Done done) {
  VARVE_CHECK(shard_.InExecutor());
  absl::Status why = parts_.writer->health();
  Draft draft = NewDraft();
  if (why.ok()) {
    std::lock_guard lock(files_->mutex);
    const auto replaced = FindReplaced(*staged);
    why = replaced.ok() ? WhyNotMixed(*staged, replaced->first) : replaced.status();
    if (why.ok()) {
      ReplicaScalars& scalars = files_->scalars;
      scalars.consistent_from = std::max(scalars.consistent_from, staged->consistent_from());
      if (scalars.consistent_from > Index{}) scalars.compacted_through = Index{};
      ReplaceSome(*staged, replaced->first, replaced->second, &draft);
      ++files_->copies;
    }
  }
  if (!why.ok()) return Refuse(std::move(done), std::move(why));
  Submit(std::move(draft), /*urgent=*/false, std::move(done));
}

// An old value from one copy, and no tombstone from another, would bring back what was deleted.
absl::Status SegmentLog::WhyNotMixed(const StagedLog& staged, size_t from) const {
  const Index compacted = std::max(files_->scalars.consistent_from, staged.consistent_from());
  if (compacted == Index{} || (from == 0 && staged.end().last_index >= compacted))
    return absl::OkStatus();
  return MakeError(Reason::DATA_LOSS, "group ", files_->group, ": entries ", staged.first_index(),
                   " to ", staged.end().last_index,
                   " do not replace all that was compacted, up to ", compacted);
}

// files_->mutex held. Nothing of the log changes but where its bytes are.
void SegmentLog::ReplaceSome(StagedLog& staged, size_t from, size_t to, Draft* draft) {
  auto& segments = files_->segments;
  const auto at = [&](size_t i) { return segments.begin() + static_cast<std::ptrdiff_t>(i); };
  const Index first = staged.first_index();
  const LogEnd end = staged.end();
  const Index last = end.last_index;
  SegmentSetStep set;
  for (auto placed = at(from); placed != at(to); ++placed) {
    set.removed.push_back(placed->segment->file());
    draft->work.retire.push_back(std::move(placed->segment));
  }
  std::vector<PlacedSegment> whole;
  for (StagedSegment& segment : staged.Take()) {
    segment.ref.end_position = segment.end;
    segment.ref.times = segment.segment->times();
    set.put.push_back(segment.ref);
    whole.push_back(Place(std::move(segment)));
  }
  draft->frame.steps.push_back(std::move(set));
  // A truncation may uncover the last replaced entry: it would cut there.
  for (EntryEnd& known : files_->tail)
    if (known.end.last_index == last) known = {end, whole.back().segment->file(), whole.back().end};
  segments.erase(at(from), at(to));
  segments.insert(at(from), std::make_move_iterator(whole.begin()),
                  std::make_move_iterator(whole.end()));
  std::erase_if(files_->damaged, [&](const DamagedRange& range) {
    return range.first >= first && range.last <= last;
  });
  // A new replica must not get erased records from memory.
  auto& cache = files_->cache;
  while (!cache.empty() && cache.front().header.last_index <= last &&
         cache.front().header.base_offset < files_->scalars.start.offset)
    cache.pop_front();
  ++files_->trims;
}

}  // namespace varve::storage
