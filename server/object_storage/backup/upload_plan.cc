#include "server/object_storage/backup/upload_plan.h"

#include <algorithm>
#include <vector>

#include "common/base/error.h"
#include "common/log/meta_entry.h"
#include "common/record/record_batch_thin.h"
#include "server/api/defect.h"
#include "storage/lost_entries.h"
#include "storage/restated_entries.h"

namespace varve::server {
namespace {

// Whether compacted entries may follow the extent. The image may hold values that the log has
// removed, so the log must still have every tombstone behind the extent.
bool MayFollowCompacted(const storage::PartitionLog& log, const stored::LogExtent& extent) {
  return log.group() >= kFirstTopicGroup && extent.has_end_time_ms() &&
         log.TombstonesRemovedThrough() <= Index(extent.last_index());
}

// Unless all tombstones are left, the entries up to consistent_from must come from one version of
// one replica's files, or deleted keys could come back. Later entries are the same on every
// replica.
bool ContinuesImage(const storage::PartitionLog& log, const stored::UploadTask& task,
                    UploadSource source) {
  const stored::LogImage& image = task.previous();
  const Index end(image.cut().last_index());
  const Index compacted(image.consistent_from());
  const Index start(task.cut().start_index());
  if (!task.has_previous() || end < start || end > Index(task.cut().last_index()) ||
      log.TermAt(end) != Term(image.cut().last_term()))
    return false;
  // The image left out archived segments that the log has given up since.
  if (image.cut().start_offset() > task.cut().start_offset()) return false;
  // Compaction may have removed the segment start at which the log now begins.
  if (start > Index(image.cut().start_index()) && start <= compacted && !task.has_cut_start())
    return false;
  if (MayFollowCompacted(log, task.last_extent())) return true;
  if (end >= compacted) return log.consistent_from() <= end;
  return NodeId(image.source_node()) == source.node && image.source_process() == source.process &&
         log.consistent_from() == compacted && log.Edition(compacted) == image.source_edition();
}

void PlanContinuation(const storage::PartitionLog& log, const stored::UploadTask& task,
                      UploadPlan* plan) {
  const stored::LogImage& previous = task.previous();
  plan->image = previous;
  stored::LogCut& cut = *plan->image.mutable_cut();
  cut = task.cut();
  // Each replica removes trimmed files at its own pace.
  if (previous.cut().start_index() > cut.start_index()) {
    cut.set_start_index(previous.cut().start_index());
    cut.set_previous_term(previous.cut().previous_term());
  }
  if (previous.state_index() < cut.start_index()) {
    plan->image.clear_state();
    plan->image.clear_state_index();
  }
  plan->from = Index(previous.cut().last_index() + 1);
  if (task.last_extent().has_next_offset()) plan->follows = task.last_extent();
  const Index merge(task.merge_from());
  const bool uncompacted =
      merge > log.consistent_from() && merge > Index(previous.consistent_from());
  if (merge >= Index(cut.start_index()) &&
      (uncompacted || MayFollowCompacted(log, task.before_merge()))) {
    plan->from = merge;
    plan->merges = task.merges();
    plan->follows.reset();
    if (task.before_merge().has_next_offset()) plan->follows = task.before_merge();
  }
}

void NoteCompactedSource(Index through, UploadSource source, UploadPlan* plan) {
  plan->image.set_consistent_from(std::max(plan->image.consistent_from(), through.value()));
  if (plan->image.state_index() < plan->image.consistent_from()) {
    plan->image.clear_state();
    plan->image.clear_state_index();
  }
  plan->image.set_source_node(source.node.value());
  plan->image.set_source_process(source.process);
  plan->image.set_source_edition(plan->edition);
}

absl::Status PlanState(const storage::PartitionLog& log, UploadPlan* plan) {
  const stored::LogCut& cut = plan->image.cut();
  const std::vector<storage::SavedState> saves = log.SavedStates();
  // A restore cannot replay compacted entries, so a save from before them is of no use.
  const Index compacted(Planted(Defect::kCompactedBeyondCut) ? 0 : plan->image.consistent_from());
  for (const storage::SavedState& save : saves) {
    const uint64_t index = save.index.value();
    if (index >= cut.start_index() && index <= cut.last_index() && save.index >= compacted &&
        index > plan->image.state_index())
      plan->loads_state = true;
  }
  const bool has_every_entry = cut.start_index() == 1 && plan->image.consistent_from() == 0;
  const auto usable = std::ranges::lower_bound(saves, compacted, {}, &storage::SavedState::index);
  const bool only_later_saves = usable != saves.end() && usable->index > Index(cut.last_index());
  if (only_later_saves && !has_every_entry && !plan->image.has_state())
    return MakeError(Reason::OFFSET_NOT_AVAILABLE, "its saved state has passed the cut");
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<UploadPlan> PlanUpload(const storage::PartitionLog& log,
                                      const stored::UploadTask& task, UploadSource source) {
  const stored::LogCut& cut = task.cut();
  if (log.TermAt(Index(cut.last_index())) != Term(cut.last_term()))
    return MakeError(Reason::OFFSET_NOT_AVAILABLE, "the leader's disk lacks the end of the cut");
  UploadPlan plan;
  plan.consistent_from = log.consistent_from();
  plan.edition = log.Edition(plan.consistent_from);
  // A value may have been removed in favour of one that lies beyond the cut. A restore also needs
  // the segment start behind the compacted entries.
  const bool beyond = plan.consistent_from >= Index(cut.last_index());
  if (beyond && !Planted(Defect::kCompactedBeyondCut))
    return MakeError(Reason::OFFSET_NOT_AVAILABLE, "compaction has passed the cut");
  if (ContinuesImage(log, task, source)) {
    PlanContinuation(log, task, &plan);
  } else {
    plan.replaces_all = true;
    plan.from = Index(cut.start_index());
    *plan.image.mutable_cut() = cut;
  }
  if (plan.replaces_all || plan.from <= plan.consistent_from)
    NoteCompactedSource(std::min(plan.consistent_from, Index(cut.last_index())), source, &plan);
  if (log.start().index > Index(plan.image.cut().start_index()))
    return MakeError(Reason::OFFSET_NOT_AVAILABLE, "retention has removed the start of the cut");
  VARVE_RETURN_IF_ERROR(PlanState(log, &plan));
  return plan;
}

// Only the first index of a widened entry has records, so the rest of it is empty.
bool JoinExtent(const stored::LogExtent& extent, Entry* entry) {
  EntryHeader header = entry->header;
  const Index index(extent.last_index() + 1);
  const Offset offset(extent.next_offset());
  if (header.first_index == index) return header.base_offset == offset;
  if (header.first_index > index || offset < header.base_offset || offset > header.next_offset())
    return false;
  header.first_index = index;
  header.base_offset = offset;
  header.append_time = std::max(header.append_time, WallTime(extent.end_time_ms()));
  header.flags = header.last_index > index ? kEntryFlagCompacted : 0;
  if (header.zero_width() || storage::IsPlaceholder(*entry)) {
    *entry = storage::MakePlaceholder(header, header.append_time);
  } else {
    const auto delta = static_cast<int32_t>(header.last_offset - offset);
    *entry = FrameBuffer::Copy(EmptyRecordBatch(delta)).Seal(header);
  }
  return true;
}

void NoteInExtent(const Entry& entry, stored::LogExtent* extent) {
  const EntryHeader& header = entry.header;
  extent->set_next_offset(header.next_offset().value());
  extent->set_end_time_ms(header.append_time.value());
  if (header.kind == EntryKind::kMeta && IsSegmentStart(entry.payload()))
    extent->add_segment_starts(header.first_index.value());
  if (storage::RecordsLostMessages(entry)) {
    const absl::Status messages = storage::LostMessagesIn({entry});
    if (messages.ok()) return;
    stored::LostOffsetRange& lost = *extent->add_lost();
    lost.set_first(header.base_offset.value());
    lost.set_next(header.next_offset().value());
    return lost.set_lost_messages(std::string(MessageOf(messages)));
  }
  if (!storage::IsPlaceholder(entry)) return;
  auto& lost = *extent->mutable_lost();
  if (lost.empty() || lost.rbegin()->next() != header.base_offset.value())
    lost.Add()->set_first(header.base_offset.value());
  lost.rbegin()->set_next(header.next_offset().value());
}

bool IsSameEdition(const storage::PartitionLog& log, const UploadPlan& plan, Index from) {
  return from > log.consistent_from() || (log.consistent_from() == plan.consistent_from &&
                                          log.Edition(plan.consistent_from) == plan.edition);
}

}  // namespace varve::server
