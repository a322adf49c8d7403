// SegmentLog: saved derived states beside the segments.
#include <algorithm>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/limits.h"
#include "storage/format/file_header.h"
#include "storage/format/segment_names.h"
#include "storage/log/segment_log.h"
#include "storage/log/state_files.h"
#include "storage/lost_entries.h"

namespace varve::storage {
namespace {

// On the sync executor, as the removal of a replica's directory.
absl::Status SaveBlocking(const SegmentContext& context, SegmentWriter& writer,
                          ReplicaFiles& replica, const SavedState& name, std::string_view state) {
  {
    std::lock_guard lock(replica.mutex);
    if (replica.removed)
      return MakeError(Reason::SHUTTING_DOWN, "the replica of group ", replica.group,
                       " was removed");
  }
  const std::string path = JoinPath(replica.directory, StateFileName(name));
  VARVE_RETURN_IF_ERROR(WriteStateFile(context, writer, path, replica.group, name, state));
  std::vector<SavedState> surplus;
  {
    std::lock_guard lock(replica.mutex);
    AddState(name, &replica.states);
    surplus = TakeSurplusStates(&replica);
  }
  // What stays behind for an error, or a crash, goes at the next start, or is there in vain.
  for (const SavedState& old : surplus)
    (void)context.files.RemoveFile(JoinPath(replica.directory, StateFileName(old)));
  return absl::OkStatus();
}

// Trims wait for the state of a segment start, and a full disk waits for trims.
bool DrawForState(SpaceReserve& reserve, const DirtyBudget& budget, size_t state_bytes) {
  const uint64_t bytes = kFileHeaderBytes + state_bytes + 2 * limits::kBlockBytes;  // and its name
  return reserve.Admit(SpaceClass::kSystem, budget.used() + bytes).ok() && reserve.Draw(bytes).ok();
}

// Returns the newest state that verifies. It runs on a cold reader. A state that the disk cannot
// read is kept, and passed over only if the log can make up for it.
absl::StatusOr<std::optional<LoadedState>> LoadBlocking(const SegmentContext& context,
                                                        ReplicaFiles& replica, Index at_most) {
  std::vector<SavedState> states;
  Index replayable;  // The log has every entry behind this one as it was written.
  {
    std::lock_guard lock(replica.mutex);
    states = UsableStates(replica);
    replayable = std::max(replica.scalars.consistent_from + 1, replica.scalars.start.index) - 1;
  }
  LoadedState out;
  absl::Status unreadable;
  for (auto state = states.rbegin(); state != states.rend(); ++state) {
    if (state->index > at_most) continue;
    if (!unreadable.ok() && state->index < replayable) break;
    auto read = ReadStateFile(context.files, context.identity,
                              JoinPath(replica.directory, StateFileName(*state)), replica.group,
                              *state, nullptr);
    if (read.ok()) {
      out.name = *state;
      out.state = *std::move(read);
      return out;
    }
    if (IsReadFailure(read.status())) {
      unreadable.Update(read.status());
      continue;
    }
    const Reason why = ReasonOf(read.status());
    if (why == Reason::DISK_FAILED || why == Reason::OVERLOADED) return read.status();
    out.refused.emplace_back(MessageOf(read.status()));
    std::lock_guard lock(replica.mutex);
    std::erase(replica.states, *state);
  }
  if (!unreadable.ok() && replayable > Index{}) return unreadable;
  return std::nullopt;
}

}  // namespace

std::vector<SavedState> SegmentLog::SavedStates() const {
  std::lock_guard lock(files_->mutex);
  return UsableStates(*files_);
}

void SegmentLog::SaveState(const StatePosition& at, std::string state, Done done) {
  VARVE_CHECK(shard_.InExecutor());
  absl::Status why = parts_.writer->health();
  why.Update(files_->suspicion);
  if (why.ok() && (at.group != files_->group || at.index == Index{} || TermAt(at.index) != at.term))
    why = MakeError(Reason::INTERNAL, "group ", files_->group, ": the log holds no entry ",
                    at.index, " of term ", at.term, " whose state could be saved");
  if (!why.ok()) return Refuse(std::move(done), std::move(why));
  parts_.writer->RunOnSyncer([context = parts_.context, writer = parts_.writer,
                              reserve = parts_.reserve, budget = parts_.budget, files = files_,
                              name = SavedState{at.index, at.term}, state = std::move(state),
                              answer = OnShard(std::move(done))]() mutable {
    absl::Status status = SaveBlocking(context, *writer, *files, name, state);
    while (ReasonOf(status) == Reason::NO_SPACE && DrawForState(*reserve, *budget, state.size()))
      status = SaveBlocking(context, *writer, *files, name, state);
    answer(std::move(status));
  });
}

void SegmentLog::LoadState(Index at_most, LoadDone done) {
  VARVE_CHECK(shard_.InExecutor());
  parts_.cold_readers->Post([context = parts_.context, files = files_, at_most,
                             answer = OnShard(std::move(done))]() mutable {
    answer(LoadBlocking(context, *files, at_most));
  });
}

}  // namespace varve::storage
