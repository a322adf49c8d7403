#include "storage/log/scrubber.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "storage/disk/read_monitor.h"
#include "storage/format/file_header.h"
#include "storage/format/segment_names.h"
#include "storage/log/state_files.h"
#include "storage/lost_entries.h"

namespace varve::storage {
namespace {

// One piece: enough to be worth a seek, too little to hold up a read behind it.
constexpr uint64_t kScrubBytes = 1 << 20;
constexpr Nanos kShortestWait = kMillisecond;
constexpr Nanos kLongestWait = 60 * kSecond;

}  // namespace

Scrubber::Scrubber(Executor& executor, const Clock& clock, Nanos period, Replicas replicas,
                   FileSystem& files, std::string place_path,
                   std::function<bool()> may_store_findings)
    : executor_(executor),
      clock_(clock),
      period_(period),
      replicas_(std::move(replicas)),
      files_(files),
      place_path_(std::move(place_path)),
      may_store_findings_(std::move(may_store_findings)) {}

void Scrubber::Start() {
  std::lock_guard lock(mutex_);
  if (detached_) return;
  executor_.Post([weak = weak_from_this()] {
    const auto self = weak.lock();
    if (self == nullptr) return;
    self->BeginPass();
    self->ResumePass();
    if (self->period_ != 0) self->Arm(self->WaitBetweenPieces());
  });
}

void Scrubber::Detach() {
  std::lock_guard lock(mutex_);
  detached_ = true;
}

void Scrubber::AddListener(ScrubListener listener) {
  std::lock_guard lock(mutex_);
  if (detached_) return;
  executor_.Post([self = shared_from_this(), listener = std::move(listener)]() mutable {
    self->listeners_.push_back(std::move(listener));
  });
}

ScrubStats Scrubber::stats() const {
  std::lock_guard lock(mutex_);
  return stats_;
}

void Scrubber::Arm(Nanos wait) {
  std::lock_guard lock(mutex_);
  if (detached_) return;
  executor_.RunAt(clock_.Now() + wait, [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->Step();
  });
}

void Scrubber::BeginPass() {
  group_ = GroupId{};
  index_ = Index{};
  place_ = {};
  pieces_left_ = 0;
  begun_ = clock_.Now();
}

void Scrubber::ResumePass() {
  stored_ = ReadScrubFile(files_, place_path_).value_or(ScrubFile{});
  group_ = stored_.group;
  index_ = stored_.index;
  begun_ = clock_.Now() - std::min(stored_.elapsed, period_);
  for (const Place& place : PruneFindings()) BeginExamination(place.replica, place.segment->file());
}

// Behind a whole segment, and the saved states of its replica. Nobody is told when it fails: then a
// later start begins further back.
void Scrubber::SavePlace() {
  stored_.group = group_;
  stored_.index = index_;
  stored_.elapsed = clock_.Now() - begun_;
  WriteScrubFile(files_, place_path_, stored_).IgnoreError();
}

std::vector<Scrubber::Place> Scrubber::PruneFindings() {
  if (stored_.damaged.empty()) return {};
  const auto replicas = TakeReplicas();
  if (replicas.empty()) return {};  // The directory may be closing.
  std::vector<Place> places;
  for (const auto& replica : replicas) {
    std::lock_guard lock(replica->mutex);
    for (const PlacedSegment& placed : replica->segments)
      if (stored_.damaged.contains(placed.segment->file()))
        places.push_back(StartOf(replica, placed));
  }
  stored_.damaged.clear();
  for (const Place& place : places) stored_.damaged.insert(place.segment->file());
  return places;
}

void Scrubber::StoreFinding(FileNumber file) {
  {
    std::lock_guard lock(mutex_);
    if (detached_ || !may_store_findings_ || !may_store_findings_()) return;
  }
  if (!stored_.damaged.insert(file).second) return;
  PruneFindings();
  WriteScrubFile(files_, place_path_, stored_).IgnoreError();
}

bool Scrubber::IsBehind(GroupId group, const Segment& segment) const {
  return group > group_ || (group == group_ && segment.first_index() > index_);
}

std::vector<std::shared_ptr<ReplicaFiles>> Scrubber::TakeReplicas() const {
  std::lock_guard lock(mutex_);
  if (detached_) return {};
  return replicas_();
}

int64_t Scrubber::PiecesOfLaterSegments() const {
  int64_t pieces = 0;
  for (const auto& replica : TakeReplicas()) {
    std::lock_guard lock(replica->mutex);
    for (const PlacedSegment& placed : replica->segments) {
      if (!IsBehind(replica->group, *placed.segment)) continue;
      pieces += static_cast<int64_t>(placed.end / kScrubBytes + 1);
    }
  }
  return pieces;
}

// Spreads what is left of the pass over what is left of the period; both change meanwhile. A count
// visits every segment, so it is made only between two segments.
Nanos Scrubber::WaitBetweenPieces() {
  pieces_left_ =
      place_.segment == nullptr || pieces_left_ == 0 ? PiecesOfLaterSegments() : pieces_left_ - 1;
  const Nanos left = std::max<Nanos>(begun_ + period_ - clock_.Now(), 0);
  return std::clamp(left / (pieces_left_ + 1), kShortestWait, std::min(kLongestWait, period_));
}

// What is not in the file yet comes with a later pass, and damage is known once.
uint64_t Scrubber::JudgedEnd(const ReplicaFiles& replica, const PlacedSegment& placed) {
  if (replica.removed || !placed.damage.ok()) return 0;
  if (&placed != &replica.segments.back()) return placed.written_end == placed.end ? placed.end : 0;
  if (replica.synced.file != placed.segment->file()) return 0;
  return std::min(replica.synced.position, placed.written_end);
}

Scrubber::Place Scrubber::StartOf(const std::shared_ptr<ReplicaFiles>& replica,
                                  const PlacedSegment& placed) {
  return {replica,
          placed.segment,
          JudgedEnd(*replica, placed),
          {kFileHeaderBytes, placed.segment->first_index()},
          &placed == &replica->segments.back(),
          replica->synced.index,
          replica->truncations};
}

void Scrubber::Examine(const std::shared_ptr<ReplicaFiles>& replica, FileNumber file) {
  std::lock_guard lock(mutex_);
  if (detached_) return;
  executor_.Post([weak = weak_from_this(), replica, file] {
    if (const auto self = weak.lock()) self->BeginExamination(replica, file);
  });
}

void Scrubber::BeginExamination(const std::shared_ptr<ReplicaFiles>& replica, FileNumber file) {
  Place place;
  {
    std::lock_guard lock(replica->mutex);
    for (const PlacedSegment& placed : replica->segments)
      if (placed.segment->file() == file) place = StartOf(replica, placed);
  }
  if (place.end <= kFileHeaderBytes || named_.contains(file) || !examined_.insert(file).second)
    return;
  ExamineOn(std::move(place));
}

void Scrubber::ExamineOn(Place place) {
  std::lock_guard lock(mutex_);
  if (detached_) return;
  executor_.Post([weak = weak_from_this(), place = std::move(place)]() mutable {
    const auto self = weak.lock();
    if (self == nullptr) return;
    const FileNumber file = place.segment->file();
    self->VerifyPiece(place, *place.segment);
    if (place.segment != nullptr) return self->ExamineOn(std::move(place));
    self->examined_.erase(file);
  });
}

bool Scrubber::FindNext() {
  for (const auto& replica : TakeReplicas()) {
    if (replica->group < group_) continue;
    std::lock_guard lock(replica->mutex);
    for (const PlacedSegment& placed : replica->segments) {
      if (!IsBehind(replica->group, *placed.segment)) continue;
      if (JudgedEnd(*replica, placed) <= kFileHeaderBytes) continue;
      if (group_ != replica->group) {
        for (const SavedState& state : UsableStates(*replica))
          states_.push_back({replica, placed.segment->context(), state});
      }
      group_ = replica->group;
      index_ = placed.segment->first_index();
      place_ = StartOf(replica, placed);
      return true;
    }
  }
  return false;
}

void Scrubber::Step() {
  if (place_.segment == nullptr && !states_.empty()) {
    VerifyState();
  } else if (place_.segment != nullptr || FindNext()) {
    VerifyPieceOnDevice();
  } else {
    return EndPass();
  }
  if (place_.segment == nullptr && states_.empty()) SavePlace();
  Arm(WaitBetweenPieces());
}

void Scrubber::EndPass() {
  {
    std::lock_guard lock(mutex_);
    if (detached_) return;
    ++stats_.passes;
    stats_.last_pass = clock_.Now() - begun_;
  }
  // The next one begins when this one was meant to end.
  const Nanos left = begun_ + period_ - clock_.Now();
  BeginPass();
  SavePlace();
  Arm(std::max(left, kShortestWait));
}

// Opens the file by itself, so that a pass does not displace the files of readers from their pool.
void Scrubber::VerifyPieceOnDevice() {
  const Segment& segment = *place_.segment;
  const std::shared_ptr<FileSystem> device = ReadingTheDevice(segment.context().files);
  Segment stored({*device, std::make_shared<FilePool>(device, 1), segment.context().identity},
                 place_.replica->directory, place_.replica->group,
                 {segment.file(), segment.base_offset(), segment.first_index()});
  VerifyPiece(place_, stored);
}

void Scrubber::VerifyPiece(Place& place, Segment& source) {
  const uint64_t from = place.next.position;
  const absl::Status status =
      source.Verify(place.next, place.end, [&](const EntryHeader& header, uint64_t position) {
        place.next = {position + header.frame_bytes(), header.last_index + 1};
        return place.next.position - from < kScrubBytes;
      });
  {
    std::lock_guard lock(mutex_);
    stats_.bytes += place.next.position - from;
  }
  if (status.ok() && place.next.position < place.end) return;
  if (!status.ok()) Report(place, status);
  place = {};
}

// One that nobody needs any more may go meanwhile.
void Scrubber::VerifyState() {
  const StatePlace place = std::move(states_.front());
  states_.pop_front();
  const std::string path = JoinPath(place.replica->directory, StateFileName(place.name));
  const auto read = ReadStateFile(*ReadingTheDevice(place.context.files), place.context.identity,
                                  path, place.replica->group, place.name, nullptr);
  if (!read.ok() && ReasonOf(read.status()) == Reason::DATA_LOSS) {
    std::lock_guard lock(place.replica->mutex);
    if (place.replica->removed || std::erase(place.replica->states, place.name) == 0) return;
  }
  {
    std::lock_guard lock(mutex_);
    if (read.ok()) {
      stats_.bytes += kFileHeaderBytes + read->size();
    } else if (ReasonOf(read.status()) == Reason::DATA_LOSS) {
      ++stats_.damaged;
      stats_.last_damaged = clock_.Now();
    }
  }
  if (ReasonOf(read.status()) != Reason::DATA_LOSS) return;
  const ScrubFinding finding{
      place.replica->group,
      path,
      {place.name.index, place.name.index, std::string(MessageOf(read.status()))}};
  for (ScrubListener& listener : listeners_) listener(finding);
}

// The file may have left the log while it was read, or what was read may have been cut off and
// written anew: then it is nobody's damage, or the next pass's.
void Scrubber::Report(const Place& place, const absl::Status& why) {
  if (!ShowsDamage(why) && !IsFileMissing(why)) {
    std::lock_guard lock(mutex_);
    ++stats_.errors;
    stats_.last_error = clock_.Now();
    return;
  }
  const FileNumber file = place.segment->file();
  ScrubFinding finding{place.replica->group,
                       place.segment->path(),
                       {place.next.first_index, place.last, std::string(MessageOf(why))}};
  bool counted = false;
  {
    std::lock_guard lock(place.replica->mutex);
    auto& segments = place.replica->segments;
    const auto at = std::find_if(segments.begin(), segments.end(), [&](const PlacedSegment& p) {
      return p.segment == place.segment;
    });
    if (place.replica->removed || at == segments.end() || !at->damage.ok() ||
        place.replica->truncations != place.truncations ||
        place.active != (std::next(at) == segments.end()))
      return;
    if (place.active) {
      if (!named_.insert(file).second) return;
      NoteDamage({finding.range.first, finding.range.first, finding.range.why},
                 place.replica.get());
    } else {
      finding.range.last = std::next(at)->segment->first_index() - 1;
      counted = named_.erase(file) > 0;
      at->damage = why;
      at->end_before_damage = at->written_end;
      at->end = at->written_end = place.next.position;
      NoteDamage(finding.range, place.replica.get());
    }
  }
  StoreFinding(file);
  if (!counted) {
    std::lock_guard lock(mutex_);
    ++stats_.damaged;
    stats_.last_damaged = clock_.Now();
  }
  for (ScrubListener& listener : listeners_) listener(finding);
}

void Scrubber::NoteDamage(const DamagedRange& range, ReplicaFiles* replica) {
  auto& damaged = replica->damaged;
  std::erase_if(damaged, [&](const DamagedRange& known) { return known.first == range.first; });
  damaged.insert(
      std::upper_bound(damaged.begin(), damaged.end(), range.first,
                       [](Index index, const DamagedRange& other) { return index < other.first; }),
      range);
}

}  // namespace varve::storage
