// ReferenceWriter: syncs large appends in their segments, so that the journal needs only a
// reference to them. docs/internals/recovery.md, "References".
#ifndef VARVE_STORAGE_SEGMENT_REFERENCE_WRITER_H_
#define VARVE_STORAGE_SEGMENT_REFERENCE_WRITER_H_

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <vector>

#include "storage/disk/disk_watch.h"
#include "storage/disk/slice_budget.h"
#include "storage/journal.h"
#include "storage/segment/segment_writer.h"

namespace varve::storage {

// Every frame of a replica passes through here on its way to the journal, and the frames of one
// replica keep their order. Most pass at once. A large append, and what follows it in its replica,
// waits for the next round on the segment writer's executor. The round writes and syncs its
// segments concurrently, replaces the append steps with references, and submits the frames.
//
// A frame that cannot get a reference goes to the journal with its entries. The cause, such as a
// new segment, has usually passed once that frame is durable. So the replica sends at most one
// commit of such frames, and pauses until then.
//
// A reference saves a write and costs a sync. Where syncs are slow, large appends therefore pass at
// once too, until more of their bytes are in flight than `least_bytes` times the SyncCost's factor.
//
// Thread-safe.
class ReferenceWriter : public std::enable_shared_from_this<ReferenceWriter> {
 public:
  struct Parts {
    FileSystem& files;
    const Clock& clock;
    std::shared_ptr<SegmentWriter> writer;
    std::shared_ptr<SpaceReserve> reserve;
    std::shared_ptr<DiskWatch> watch;
    std::shared_ptr<IoPool> syncers;
    size_t least_bytes = 0;  // of a large append; 0: none is large
    bool enabled = false;    // the directory's identity requires the feature
    // Whether `enable` may be called; null means no.
    std::function<bool()> allowed;
    // Makes the identity require the feature, durably. Blocks.
    std::function<absl::Status()> enable;
  };
  // The end of a segment after a frame that only extends it.
  struct Target {
    std::shared_ptr<ReplicaFiles> replica;
    std::shared_ptr<Segment> segment;
    SyncPoint end;
    uint64_t truncations = 0;
    size_t bytes = 0;  // of that frame's entries
    bool large = false;
  };
  static std::optional<Target> TargetOf(const FileWork& work);
  // How far a large append raises the reference limit beyond its last index.
  static constexpr uint64_t kLimitAhead = 4096;

  ReferenceWriter(Parts parts, Journal& journal)
      : parts_(std::move(parts)), enabled_(parts_.enabled), journal_(&journal) {}

  // Whether an append of this size is large, and the directory uses references. The first large
  // one that is allowed to enables them in the background.
  bool IsLarge(size_t bytes);
  // As Journal::Submit. A frame with a `target` may get a reference.
  void Submit(JournalFrame frame, bool urgent, std::optional<Target> target, Journal::Done done);
  // The journal is about to close. The next round submits every frame that waits.
  void EndPauses();
  // The journal is going away; what waits is dropped without a call.
  void Detach();

 private:
  struct Waiting {
    JournalFrame frame;
    bool urgent = false;
    std::optional<Target> target;
    Journal::Done done;
  };
  // The frames of one replica in a round.
  struct Run {
    std::vector<Waiting> frames;
    size_t count = 0;       // the first so many can get references; the last of those has a target
    size_t bytes = 0;       // of their entries
    size_t referenced = 0;  // the first so many have got theirs
    bool hindered = false;  // the others might get them later
  };

  // The runs of a round that are written at once share the budget.
  struct Slicing {
    size_t width = 1;
    size_t sync_factor = 1;
  };

  void Enable();
  // Counts a large append as in flight until `done` is called. Returns whether it is worth a
  // reference. mutex_ is held.
  bool Admit(size_t bytes, Journal::Done* done);
  void Round();
  static void Measure(Run* run);
  [[nodiscard]] size_t UnsyncedBytesAllowed(size_t sync_factor) const;
  void WriteRuns(std::vector<Run>& runs, size_t sync_factor);
  // Whether the segment is durable up to the target now.
  bool Store(const Target& target, const Slicing& slicing);
  absl::Status WriteAndSync(const Target& target, uint64_t position, std::span<const Entry> entries,
                            const Slicing& slicing);
  // The entries from the end of the file to the target, with the replica claimed; or none.
  static std::vector<Entry> Claim(const Target& target, uint64_t* position);
  absl::Status SyncName(const Target& target);
  void Forward(std::vector<Run> runs);
  // These require mutex_.
  void Pause(Run* run);
  void Resume(GroupId group);
  void PostRound();

  const Parts parts_;
  std::atomic<bool> enabled_;
  std::atomic<bool> enabling_ = false;
  // A small append has passed lately: so many further bytes are synced in slices.
  std::atomic<int64_t> careful_bytes_ = 0;
  SliceBudget slice_budget_;
  // The bytes of the large appends that are not durable yet.
  const std::shared_ptr<std::atomic<size_t>> in_flight_ = std::make_shared<std::atomic<size_t>>(0);
  std::mutex mutex_;  // guards all below; never held during I/O
  Journal* journal_;
  size_t usual_in_flight_ = 0;  // a moving average of what large appends have found
  std::map<GroupId, std::vector<Waiting>> next_round_;
  std::map<GroupId, std::vector<Waiting>> paused_;
  bool may_pause_ = true;
  std::map<GroupId, size_t> held_;  // frames in the running round, the next one, or paused
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_SEGMENT_REFERENCE_WRITER_H_
