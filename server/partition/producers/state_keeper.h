// StateKeeper: the derived state of one replica's log, as far as it is committed
// (docs/internals/formats.md, "Derived state").
#ifndef VARVE_SERVER_PARTITION_PRODUCERS_STATE_KEEPER_H_
#define VARVE_SERVER_PARTITION_PRODUCERS_STATE_KEEPER_H_

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/env/executor.h"
#include "common/log/derived_state.h"
#include "server/partition/producers/state_rebuilder.h"
#include "storage/partition_log.h"

namespace varve::server {

// Folds every committed entry, compares the state with what segment starts say of it, saves it
// beside the segments, and lets trims remove only what lies before a state that is durable.
// Confined to the log's shard.
//
// After a start it sleeps until the log goes on or somebody asks: an idle replica reads nothing. It
// then loads the newest save and folds what lies behind it.
class StateKeeper {
 public:
  // `changed` is called, not within a call from outside but for Advance, when more was folded or
  // saved, and when the state is found to be wrong.
  // `after_pause` runs a task a little later, unless the keeper is gone by then. With it, a
  // shortage of descriptors or memory is waited out instead of counting as a failure.
  StateKeeper(GroupId group, storage::PartitionLog& log, std::function<void()> changed,
              std::function<void(Task)> after_pause = {});
  ~StateKeeper();

  // Everything up to `committed` is; it never falls but by Restart.
  void Advance(Index committed);
  // More of the log is durable here: what waits for that is saved.
  void SaveWhatIsDurable();
  // Another log stands in the place of the former one, or what was unreadable is repaired. After a
  // failure it does not sleep: `changed` tells whether the state can be had now.
  void Restart(Index committed);
  void Wake();
  // While this is set, trims move the log start's offset but remove no files.
  void KeepFiles(bool keep);
  // After a failure, when there is no better copy of the log: rebuilds the state from the readable
  // entries, as StateRebuilder describes.
  void BeginWithWhatIsLeft(StateRebuilder::AskOthers ask_others = {});

  // Whether all that is committed is folded.
  [[nodiscard]] bool current() const {
    return !asleep_ && !reading_ && failure_.ok() && state_.position().index >= committed_;
  }
  [[nodiscard]] Index folded() const { return state_.position().index; }
  // Valid for as long as the keeper; changes when more is folded.
  [[nodiscard]] const StateItems& items() const { return state_.items(); }
  [[nodiscard]] bool asleep() const { return asleep_; }
  // DATA_LOSS: the state cannot be had from this log, or is another than the leader's was. Until
  // Restart or BeginWithWhatIsLeft.
  [[nodiscard]] const absl::Status& failure() const { return failure_; }

  // So much log is folded at most after a start, apart from what was not saved for lack of space.
  static constexpr uint64_t kSaveInterval = 16 << 20;

 private:
  struct Save {
    StatePosition at;
    std::string state;
    bool segment_start = false;
  };
  void Load(Index at_most);
  void OnLoaded(absl::StatusOr<std::optional<storage::LoadedState>> loaded);
  void BeginAtLogStart();
  void BeginAt(LogStart start);
  void OnRebuilt(absl::StatusOr<DerivedState> rebuilt);
  [[nodiscard]] std::optional<LogStart> FirstWholeSegment() const;
  void Fail(absl::Status why);
  // Entries that are committed and here: those of a leader may wait for room.
  [[nodiscard]] Index reach() const { return std::min(committed_, log_.end().last_index); }
  void Pump();
  void ReadOn();
  bool Fold(const std::vector<Entry>& entries);
  absl::Status Compare(const Entry& segment_start);
  void NoteSegmentStart(Index index);
  void RaiseFloor(Index saved);
  void QueueSave(bool segment_start);

  const GroupId group_;
  storage::PartitionLog& log_;
  const std::function<void()> changed_;
  const std::function<void(Task)> after_pause_;
  DerivedState state_;
  Index committed_;
  bool asleep_ = true;
  Offset asleep_at_;      // next offset of the log when the sleep began
  bool reading_ = false;  // from the disk
  uint64_t round_ = 0;    // answers to questions of an earlier one are void
  absl::Status failure_;
  Index began_at_;             // where this fold began: a save, or 0 for the log start
  Index differed_at_;          // segment start that made it begin again
  bool sound_so_far_ = false;  // the failure is an unreadable entry behind the state
  std::unique_ptr<StateRebuilder> rebuilder_;
  Index floor_;  // newest segment start whose state is durable, or the save that was loaded
  uint64_t unsaved_bytes_ = 0;
  bool keeps_files_ = false;
  std::vector<Save> saves_;  // that wait; at most one of each kind
  bool saving_ = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_PRODUCERS_STATE_KEEPER_H_
