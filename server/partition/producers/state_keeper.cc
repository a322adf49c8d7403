#include "server/partition/producers/state_keeper.h"

#include <algorithm>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/log/meta_entry.h"
#include "common/log/producer_state.h"
#include "server/api/defect.h"
#include "storage/lost_entries.h"

namespace varve::server {
namespace {

constexpr size_t kCachedBytes = 256 * limits::kKiB;
constexpr size_t kReadBytes = 1 * limits::kMiB;
// A large state is saved less often, so that saving it costs less than writing the log.
constexpr uint64_t kLogBytesPerSavedItem = 256;

// Segments that were trimmed are removed only when the state is known.
bool HasTrimmedSegments(const storage::PartitionLog& log) {
  const Offset trimmed = log.start().offset;
  if (trimmed == Offset{}) return false;
  const std::vector<storage::SegmentSpan> segments = log.Segments();
  return segments.size() > 1 && segments[1].base_offset <= trimmed;
}

}  // namespace

StateKeeper::StateKeeper(GroupId group, storage::PartitionLog& log, std::function<void()> changed,
                         std::function<void(Task)> after_pause)
    : group_(group),
      log_(log),
      changed_(std::move(changed)),
      after_pause_(std::move(after_pause)),
      state_(group, AllStateFolds()) {
  Restart(log_.commit_index());
}

StateKeeper::~StateKeeper() = default;

void StateKeeper::Restart(Index committed) {
  ++round_;
  committed_ = committed;
  reading_ = saving_ = false;
  saves_.clear();
  const bool had_failed = !std::exchange(failure_, absl::OkStatus()).ok();
  differed_at_ = Index{};
  rebuilder_.reset();
  sound_so_far_ = false;
  asleep_ = true;
  asleep_at_ = log_.end().next_offset;
  floor_ = log_.start().index;
  log_.SetTrimFloor(floor_);
  if (had_failed || HasTrimmedSegments(log_)) Wake();
}

void StateKeeper::Advance(Index committed) {
  committed_ = std::max(committed_, committed);
  // A follower's log has applied a trim already if the commit index came with another entry.
  if (asleep_ && (log_.end().next_offset != asleep_at_ || log_.TrimDue(committed_) ||
                  HasTrimmedSegments(log_)))
    return Wake();
  Pump();
}

void StateKeeper::Wake() {
  if (!std::exchange(asleep_, false)) return;
  Load(committed_);
}

void StateKeeper::BeginWithWhatIsLeft(StateRebuilder::AskOthers ask_others) {
  VARVE_CHECK(!failure_.ok());
  ++round_;
  failure_ = absl::OkStatus();
  saves_.clear();
  saving_ = false;
  reading_ = true;
  const std::vector<LogEnd> ends = log_.ends();
  const auto end = std::find_if(ends.rbegin(), ends.rend(),
                                [&](const LogEnd& one) { return one.last_index <= committed_; });
  VARVE_CHECK(end != ends.rend());
  rebuilder_ = std::make_unique<StateRebuilder>(
      log_, std::exchange(sound_so_far_, false) ? state_ : StateRebuilder::EmptyAtLogStart(log_),
      *end, std::move(ask_others),
      [this](absl::StatusOr<DerivedState> rebuilt) { OnRebuilt(std::move(rebuilt)); });
}

void StateKeeper::OnRebuilt(absl::StatusOr<DerivedState> rebuilt) {
  rebuilder_.reset();
  if (!rebuilt.ok()) return Fail(rebuilt.status());
  state_ = *std::move(rebuilt);
  reading_ = false;
  began_at_ = Index{};
  // The rebuilder saved nothing at the segment starts that it passed, so trims wait for this.
  QueueSave(/*segment_start=*/true);
  Pump();
  if (current()) changed_();
}

// --- Where to begin

void StateKeeper::Load(Index at_most) {
  reading_ = true;
  log_.LoadState(at_most, [this, round = round_](auto loaded) {
    if (round == round_) OnLoaded(std::move(loaded));
  });
}

void StateKeeper::OnLoaded(absl::StatusOr<std::optional<storage::LoadedState>> loaded) {
  if (!loaded.ok()) return Fail(loaded.status());
  if (!*loaded || (*loaded)->name.index < log_.consistent_from()) return BeginAtLogStart();
  const storage::LoadedState& save = **loaded;
  if (const absl::Status status = state_.Decode(save.state); !status.ok()) {
    if (ReasonOf(status) == Reason::NEWER_FORMAT) return Fail(status);
    return Load(save.name.index - 1);
  }
  reading_ = false;
  began_at_ = save.name.index;
  unsaved_bytes_ = 0;
  RaiseFloor(began_at_);
  Pump();
  if (current()) changed_();  // also when nothing lay behind it
}

// Compacted entries do not say any more who produced them. A segment is compacted when the state of
// the start behind it is saved, or has no items.
std::optional<LogStart> StateKeeper::FirstWholeSegment() const {
  if (log_.consistent_from() == Index{}) return log_.start();
  for (const storage::SegmentSpan& segment : log_.Segments()) {
    if (segment.first_index <= log_.consistent_from()) continue;
    const std::optional<Term> before = log_.TermAt(segment.first_index - 1);
    if (before) return LogStart{segment.first_index, segment.base_offset, *before};
  }
  return std::nullopt;
}

// Nothing came before the first entry of all, nor before a segment start that says so. Segment
// starts that state nothing are of a time when no entry made an item.
void StateKeeper::BeginAtLogStart() {
  const std::optional<LogStart> whole = FirstWholeSegment();
  if (!whole)
    return Fail(MakeError(Reason::DATA_LOSS, "group ", group_, ": its log was compacted up to ",
                          log_.consistent_from(), ", and no later state is saved"));
  BeginAt(*whole);
}

void StateKeeper::BeginAt(LogStart start) {
  began_at_ = Index{};
  unsaved_bytes_ = 0;
  if (start.index == Index{1}) {
    state_ = DerivedState(group_, AllStateFolds());
    reading_ = false;
    return Pump();
  }
  reading_ = true;
  log_.Read(start.index, start.index, 1, [this, round = round_, start](auto read) {
    if (round != round_) return;
    if (!read.ok()) return Fail(read.status());
    const Entry& first = read->entries.front();
    const auto body = DecodeMeta(first.payload());
    const auto* segment = body.ok() ? std::get_if<SegmentStart>(&*body) : nullptr;
    const bool nothing_before =
        segment != nullptr && (!IsStated(segment->digest) || segment->digest == EmptyStateDigest());
    if (!nothing_before)
      return Fail(MakeError(Reason::DATA_LOSS, "group ", group_,
                            ": the state of the producers before index ", start.index,
                            " is not there any more"));
    state_.StartAt({group_, start.index - 1, start.previous_term, first.header.base_offset});
    reading_ = false;
    Pump();
  });
}

void StateKeeper::Fail(absl::Status why) {
  if (absl::IsResourceExhausted(why) && after_pause_) {
    reading_ = true;
    sound_so_far_ = false;
    return after_pause_([this, round = round_] {
      if (round == round_) Load(committed_);
    });
  }
  reading_ = false;
  failure_ = std::move(why);
  changed_();
}

// --- Folding

void StateKeeper::Pump() {
  if (asleep_ || reading_ || !failure_.ok()) return;
  const Index before = folded();
  while (folded() < reach()) {
    const std::vector<Entry> entries = log_.ReadCached(folded() + 1, reach(), kCachedBytes);
    if (entries.empty()) return ReadOn();
    if (!Fold(entries)) return;
  }
  SaveWhatIsDurable();
  if (folded() != before) changed_();
}

void StateKeeper::ReadOn() {
  reading_ = true;
  log_.Read(folded() + 1, reach(), kReadBytes, [this, round = round_](auto read) {
    if (round != round_) return;
    reading_ = false;
    sound_so_far_ = !read.ok();
    if (!read.ok()) return Fail(read.status());
    if (!Fold(read->entries)) return;
    // Also when this was all of it: whoever waits is told.
    if (folded() < reach()) return Pump();
    SaveWhatIsDurable();
    changed_();
  });
}

// False when it begins again, or cannot go on.
bool StateKeeper::Fold(const std::vector<Entry>& entries) {
  for (const Entry& entry : entries) {
    if (entry.header.last_index > committed_) break;
    const bool segment_start =
        entry.header.kind == EntryKind::kMeta && IsSegmentStart(entry.payload());
    if (segment_start) ResetIfStatedEmpty(entry, &state_);
    if (segment_start && !Compare(entry).ok()) return false;
    const bool had_archive = !items().table(StateSection::kArchive).empty();
    if (storage::IsPlaceholder(entry) && state_.Continues(entry.header)) {
      SkipPlaceholder(entry.header, log_.start().offset, &state_);
    } else if (absl::Status status = state_.Apply(entry); !status.ok()) {
      Fail(std::move(status));
      return false;
    }
    unsaved_bytes_ += entry.frame.size();
    if (segment_start) {
      NoteSegmentStart(entry.header.first_index);
    } else if (!had_archive && !items().table(StateSection::kArchive).empty()) {
      // Without a second copy of the first list, damage would make its segments look trimmed.
      QueueSave(/*segment_start=*/false);
    } else if (unsaved_bytes_ >=
               std::max(kSaveInterval, state_.digest().items * kLogBytesPerSavedItem)) {
      QueueSave(/*segment_start=*/false);
    }
  }
  return true;
}

// A fold that differs begins again, each time from an older save. What still differs then is wrong
// in the log or in this process, and of no use.
absl::Status StateKeeper::Compare(const Entry& segment_start) {
  const absl::StatusOr<MetaBody> body = DecodeMeta(segment_start.payload());
  if (!body.ok()) {
    Fail(body.status());
    return body.status();
  }
  const StateDigest& stated = std::get<SegmentStart>(*body).digest;
  if (!IsStated(stated) || stated == state_.digest() || SkippedEntries(items()))
    return absl::OkStatus();
  const Index index = segment_start.header.first_index;
  const absl::Status differs = MakeError(
      Reason::DATA_LOSS, "group ", group_, ": the state of the producers before index ", index,
      " has ", state_.digest().items, " items and is not that of the leader, with ", stated.items);
  const bool again = std::exchange(differed_at_, index) == index;
  if (again && began_at_ == Index{}) {
    Fail(differs);
  } else {
    Load(again ? began_at_ - 1 : index - 1);
  }
  return differs;
}

// --- Saving

// Without items there is nothing to save: the segment start says so itself.
void StateKeeper::NoteSegmentStart(Index index) {
  if (state_.digest().items > 0 && !Planted(Defect::kStateUnsaved))
    return QueueSave(/*segment_start=*/true);
  RaiseFloor(index);
}

void StateKeeper::RaiseFloor(Index saved) {
  if (saved <= floor_) return;
  floor_ = saved;
  if (!keeps_files_) log_.SetTrimFloor(floor_);
}

void StateKeeper::KeepFiles(bool keep) {
  keeps_files_ = keep;
  log_.SetTrimFloor(keep ? log_.start().index : floor_);
}

void StateKeeper::QueueSave(bool segment_start) {
  std::erase_if(saves_, [&](const Save& save) { return save.segment_start == segment_start; });
  saves_.push_back({state_.position(), state_.Encode(), segment_start});
  unsaved_bytes_ = 0;
}

void StateKeeper::SaveWhatIsDurable() {
  if (saving_ || saves_.empty() || saves_.front().at.index > log_.durable_index()) return;
  Save save = std::move(saves_.front());
  saves_.erase(saves_.begin());
  saving_ = true;
  log_.SaveState(save.at, std::move(save.state),
                 [this, round = round_, at = save.at.index,
                  segment_start = save.segment_start](const absl::Status& status) {
                   if (round != round_) return;
                   saving_ = false;
                   if (status.ok() && segment_start) {
                     RaiseFloor(at);
                     changed_();
                   }
                   // A full disk keeps nobody from writing; the next save may succeed.
                   SaveWhatIsDurable();
                 });
}

}  // namespace varve::server
