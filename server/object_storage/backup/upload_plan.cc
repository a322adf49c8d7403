#include "server/object_storage/backup/upload_plan.h"

#include <vector>

#include "common/base/error.h"
#include "server/api/defect.h"

namespace varve::server {
namespace {

// Entries up to consistent_from must all come from one version of one replica's files, or deleted
// keys could come back. Later entries are the same on every replica.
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
  if (start > Index(image.cut().start_index()) && start <= compacted) return false;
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
  const Index merge(task.merge_from());
  if (merge >= Index(cut.start_index()) && merge > log.consistent_from() &&
      merge > Index(previous.consistent_from())) {
    plan->from = merge;
    plan->merges = task.merges();
  }
}

absl::Status PlanState(const storage::PartitionLog& log, UploadPlan* plan) {
  const stored::LogCut& cut = plan->image.cut();
  const std::vector<storage::SavedState> saves = log.SavedStates();
  for (const storage::SavedState& save : saves) {
    const uint64_t index = save.index.value();
    if (index >= cut.start_index() && index <= cut.last_index() &&
        index > plan->image.state_index())
      plan->loads_state = true;
  }
  const bool has_every_entry = cut.start_index() == 1 && plan->image.consistent_from() == 0;
  const bool only_later_saves = !saves.empty() && saves.front().index > Index(cut.last_index());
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
  // A value may have been removed in favour of one that lies beyond the cut.
  const bool beyond = plan.consistent_from > Index(cut.last_index());
  if (beyond && !Planted(Defect::kCompactedBeyondCut))
    return MakeError(Reason::OFFSET_NOT_AVAILABLE, "compaction has passed the cut");
  if (ContinuesImage(log, task, source)) {
    PlanContinuation(log, task, &plan);
  } else {
    plan.replaces_all = true;
    plan.from = Index(cut.start_index());
    *plan.image.mutable_cut() = cut;
    plan.image.set_consistent_from(beyond ? cut.last_index() : plan.consistent_from.value());
    plan.image.set_source_node(source.node.value());
    plan.image.set_source_process(source.process);
    plan.image.set_source_edition(plan.edition);
  }
  if (log.start().index > Index(plan.image.cut().start_index()))
    return MakeError(Reason::OFFSET_NOT_AVAILABLE, "retention has removed the start of the cut");
  VARVE_RETURN_IF_ERROR(PlanState(log, &plan));
  return plan;
}

bool IsSameEdition(const storage::PartitionLog& log, const UploadPlan& plan, Index from) {
  return from > log.consistent_from() || (log.consistent_from() == plan.consistent_from &&
                                          log.Edition(plan.consistent_from) == plan.edition);
}

}  // namespace varve::server
