#include "server/partition/replica_repair.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/base/limits.h"
#include "common/record/record_batch.h"
#include "server/cluster/catalogue.h"
#include "server/partition/log/appender.h"
#include "server/partition/log/partition_metrics.h"
#include "server/partition/log_compactor.h"
#include "server/partition/log_store_adapter.h"
#include "server/partition/replica_health.h"
#include "storage/lost_entries.h"

namespace varve::server {
namespace {

constexpr Nanos kRepairRetry = 2 * kSecond;
// Readers get a retriable error for this long, which is enough to ask every replica several times.
constexpr Nanos kRepairPatience = 20 * kSecond;
// An attempt may copy a whole log, so those that keep failing are repeated less often.
constexpr Nanos kLongestRepairRetry = 30 * kSecond;
// For this long every replica must keep saying that it lacks an entry before that counts as lost.
constexpr Nanos kLossPatience = 120 * kSecond;

constexpr EventKind kReplicaRepaired{"replica_repaired", EventLevel::kInfo,
                                     "damaged segments were replaced"};

constexpr EventKind kRecordsGivenUp{"records_given_up", EventLevel::kError,
                                    "a repair gave up records", EventAudience::kOperators};

// OK unless the entries stand for lost records or queue messages.
absl::Status LossRecordedIn(const std::vector<Entry>& entries) {
  if (entries.empty()) return absl::OkStatus();
  return storage::IsPlaceholder(entries.front()) ? storage::PlaceholderError(entries.front())
                                                 : storage::LostMessagesIn(entries);
}

void ReportGivenUp(const LocalReplica& replica, const std::vector<Entry>& placeholders) {
  for (const Entry& placeholder : placeholders) {
    const absl::Status loss = LossRecordedIn({placeholder});
    if (loss.ok()) continue;
    replica.events().Emit(Event(kRecordsGivenUp, "they were damaged on every replica")
                              .Broker(replica.self().node)
                              .Partition(replica.group())
                              .Detail("loss", MessageOf(loss)));
  }
}

size_t BytesFor(const raft::PieceRequest& request) {
  return std::clamp<size_t>(request.max_bytes, 1, 1 * limits::kMiB);
}

bool IsUncompacted(const Entry& entry) {
  const EntryHeader& header = entry.header;
  if (header.last_index != header.first_index) return false;
  if (header.kind != EntryKind::kData) return true;
  const auto batch = RecordBatchView::Parse(entry.payload());
  return batch.ok() && batch->record_count() == header.next_offset() - header.base_offset;
}

const Catalogue* CatalogueOf(const LocalReplica& replica) {
  return replica.throttle() == nullptr ? nullptr : &replica.throttle()->catalogue();
}

std::string PartitionNameOf(const LocalReplica& replica) {
  const Catalogue* catalogue = CatalogueOf(replica);
  const auto at = catalogue == nullptr ? std::nullopt : catalogue->FindPlacement(replica.group());
  if (!at) return StrCat("group ", replica.group());
  return StrCat("partition ", at->partition, " of topic ", at->topic->name);
}

}  // namespace

ReplicaRepair::ReplicaRepair(LocalReplica& replica, const Parts& parts)
    : replica_(replica),
      parts_(parts),
      finder_(replica, parts.peers, parts.goal, /*number=*/2),
      rescue_(replica, parts.peers, parts.goal),
      retry_timer_(replica.shard(), replica.clock()) {
  if (parts.peers != nullptr)
    puller_.emplace(replica.group(), replica.self(), *parts.peers, replica.shard(), replica.clock(),
                    parts.pace, replica.throttle());
}

void ReplicaRepair::Stop() {
  retry_timer_.Cancel();
  finder_.Cancel();
  rescue_.Stop();
  restater_.reset();
  mender_.reset();
  if (puller_) puller_->Cancel();
}

void ReplicaRepair::ReceivePiece(raft::PieceMessage piece) {
  if (replica_.stopped() || parts_.peers == nullptr) return;
  if (const auto* request = std::get_if<raft::PieceRequest>(&piece)) return ServePiece(*request);
  if (const auto* request = std::get_if<raft::StateRequest>(&piece)) return ServeState(*request);
  if (auto* state = std::get_if<raft::StatePiece>(&piece))
    return puller_->OnStatePiece(std::move(*state));
  finder_.OnPiece(std::get<raft::Piece>(piece));
  rescue_.OnPiece(std::get<raft::Piece>(piece));
  puller_->OnPiece(std::get<raft::Piece>(std::move(piece)));
}

// --- Sending a snapshot

// A snapshot is the log up to the last entry that the log knows to be committed.
std::optional<raft::InstallPoint> ReplicaRepair::MakeInstallPoint(Index at_least) const {
  const std::vector<LogEnd> ends = replica_.log().ends();
  const Configurations& configurations = replica_.log().configurations();
  if (ends.empty() || ends.front().last_index < at_least) return std::nullopt;
  raft::InstallPoint point;
  point.start = replica_.log().start();
  point.end = ends.front();
  point.consistent_from = replica_.log().consistent_from();
  // A write that only records a commit leaves the log's configurations unchanged.
  const auto& newer = configurations.uncommitted;
  point.configuration =
      newer && newer->index <= point.end.last_index ? *newer : configurations.committed;
  if (point.configuration.index > point.end.last_index) return std::nullopt;
  for (const EpochStart& epoch : replica_.log().epochs())
    if (epoch.index <= point.end.last_index) point.epochs.push_back(epoch);
  return point;
}

void ReplicaRepair::OnPrepareInstall(const raft::PrepareInstall& prepare) {
  if (auto point = MakeInstallPoint(prepare.at_least)) {
    replica_.raft().Give(raft::InstallReady{prepare.peer, *std::move(point)});
  } else {
    replica_.raft().Give(raft::InstallFailed{prepare.peer});
  }
}

void ReplicaRepair::Answer(const raft::PieceRequest& request, uint64_t edition,
                           std::vector<Entry> entries) {
  parts_.peers->SendPiece(raft::Piece{request.group, request.to_replica, request.from_replica,
                                      request.token, request.from, edition,
                                      replica_.log().consistent_from(), std::move(entries)});
}

// Serves committed entries only. Each replica requests one chunk at a time, so requests beyond the
// number of replicas are dropped.
void ReplicaRepair::ServePiece(const raft::PieceRequest& request) {
  // A broker has one replica of a group, so that one answers the searches for its predecessors.
  const bool for_former = IsSearch(request) && request.to_replica.node == replica_.self().node &&
                          request.to_replica.epoch < replica_.self().epoch;
  if ((request.to_replica != replica_.self() && !for_former) ||
      pieces_being_read_ >= limits::kMaxReplicas)
    return;
  if (request.max_bytes == 0) return CloseSegmentOf(request.from);
  if (IsSearch(request)) return ServeSearch(request);
  const Index through = std::min(request.through, replica_.commit_index());
  const uint64_t edition = replica_.log().Edition(through);
  // Only a search checks the terms of what lies behind the damage of a suspect replica.
  const bool unproven =
      !replica_.log().suspicion().ok() && !replica_.log().damaged_ranges().empty();
  if (request.from > through || unproven) return Answer(request, edition, {});
  if (request.from < replica_.log().start().index) {
    // The offered snapshot was trimmed away; the leader must offer a new one.
    replica_.raft().Give(raft::InstallFailed{request.from_replica});
    return Answer(request, edition, {});
  }
  ++pieces_being_read_;
  replica_.log().Read(request.from, through, BytesFor(request),
                      [this, request, through, edition](absl::StatusOr<storage::ReadResult> read) {
                        --pieces_being_read_;
                        if (absl::IsResourceExhausted(read.status())) return;
                        if (!read.ok() || replica_.log().Edition(through) != edition)
                          return Answer(request, edition, {});
                        Answer(request, edition, std::move(read->entries));
                      });
}

// A search checks the terms, so it gets uncommitted entries too, and what the file of a suspect
// replica holds behind the log end. Whatever leaves it open whether an entry is here gets no
// answer.
void ReplicaRepair::ServeSearch(const raft::PieceRequest& request) {
  storage::PartitionLog& log = replica_.log();
  if (request.from == Index{} || request.from > request.through) return;
  if (request.from < log.start().index)
    return Answer(request, 0, LackingUntil(request, log.start().index));
  const bool beyond = request.from > log.end().last_index;
  if (beyond && (log.suspicion().ok() || log.Segments().empty()))
    return SearchUnlisted(request, request.through + 1, absl::OkStatus());
  const Index known = std::min(request.through, log.end().last_index);
  ++pieces_being_read_;
  log.Read(request.from, beyond ? request.through : known, BytesFor(request),
           [this, request, known, edition = log.Edition(known)](auto read) {
             --pieces_being_read_;
             if (replica_.log().Edition(known) != edition) return;
             if (read.ok()) return Answer(request, edition, std::move(read->entries));
             const absl::Status& why = read.status();
             const bool missing = storage::IsFileMissing(why);
             if (ReasonOf(why) != Reason::DATA_LOSS && !missing)
               return parts_.health.NoteWithheld(why);
             const std::optional<storage::LogGap> gap = storage::GapOf(why);
             if (gap || missing || request.from == request.through)
               return SearchUnlisted(request, gap ? gap->next_index : request.from + 1, why);
             // The error may be about a later entry.
             raft::PieceRequest first = request;
             first.through = request.from;
             ServeSearch(first);
           });
}

// The journal of a suspect replica may have lost the frames that added a file to the log.
void ReplicaRepair::SearchUnlisted(const raft::PieceRequest& request, Index next,
                                   absl::Status why) {
  ++pieces_being_read_;
  auto answer = [this, request, next,
                 why = std::move(why)](absl::StatusOr<storage::ReadResult> read) {
    --pieces_being_read_;
    std::vector<Entry> found = read.ok() ? std::move(read->entries) : std::vector<Entry>();
    const Index first = found.empty() ? next : found.front().header.first_index;
    absl::Status open = read.status();
    if (first > request.from) {
      if (storage::IsFileMissing(why)) open.Update(why);
      found = LackingUntil(request, first);
    } else if (parts_.policy.compacts) {
      // Nothing says how far such a file was compacted.
      found.erase(std::ranges::find_if_not(found, IsUncompacted), found.end());
      if (found.empty() || first <= replica_.log().consistent_from())
        open = MakeError(Reason::DATA_LOSS, "entry ", request.from,
                         " is in a compacted segment file that the journal does not list; to give "
                         "it up, move the replica's segment files elsewhere, put empty files in "
                         "their place, and restart the broker");
    }
    parts_.health.NoteWithheld(open);
    if (open.ok()) Answer(request, 0, std::move(found));
  };
  replica_.log().ReadUnlisted(request.from, std::min(request.through, next - 1), BytesFor(request),
                              std::move(answer));
}

// The saved state has a few chunks at most, so it is read again for each one.
void ReplicaRepair::ServeState(const raft::StateRequest& request) {
  if (request.to_replica != replica_.self() || pieces_being_read_ >= limits::kMaxReplicas) return;
  ++pieces_being_read_;
  replica_.log().LoadState(std::min(request.from, replica_.commit_index()), [this,
                                                                             request](auto loaded) {
    --pieces_being_read_;
    const bool trimmed = request.from < replica_.log().start().index;
    if (trimmed) replica_.raft().Give(raft::InstallFailed{request.from_replica});
    if (storage::IsReadFailure(loaded.status())) GiveWay();
    // "There is no state" would make the receiver install a log whose producers it cannot know.
    if (!loaded.ok() || (trimmed && !*loaded))
      return parts_.peers->SendPiece(raft::Piece{
          request.group, request.to_replica, request.from_replica, request.token, request.from});
    raft::StatePiece piece{request.group, request.to_replica, request.from_replica, request.token};
    if (*loaded) {
      const std::string& state = (*loaded)->state;
      piece.from = (*loaded)->name.index;
      piece.total = state.size();
      piece.position = std::min<uint64_t>(request.position, state.size());
      piece.bytes = state.substr(piece.position, raft::kMaxStatePieceBytes);
    }
    parts_.peers->SendPiece(std::move(piece));
  });
}

// --- Receiving a snapshot

void ReplicaRepair::OnStageInstall(const raft::StageInstall& stage) {
  if (!puller_) return replica_.raft().Give(raft::InstallFailed{replica_.self()});
  if (parts_.metrics != nullptr) parts_.metrics->installs_begun.Add();
  const raft::InstallPoint& point = stage.point;
  puller_->Pull(stage.from, point.start.index, point.end.last_index, /*with_state=*/true,
                replica_.log().Stage(),
                [this, point](absl::StatusOr<std::unique_ptr<storage::StagedLog>> staged) {
                  // Otherwise the segments that the leader has dropped would fill the disk for
                  // good.
                  if (ReasonOf(staged.status()) == Reason::NO_SPACE)
                    replica_.log().NoteMissedTrim(point.start.offset);
                  if (!staged.ok() || (*staged)->end() != point.end) {
                    if (parts_.metrics != nullptr) parts_.metrics->installs_failed.Add();
                    return replica_.raft().Give(raft::InstallFailed{replica_.self()});
                  }
                  parts_.log_store.SetStaged(*std::move(staged));
                  replica_.raft().Give(raft::InstallStaged{point});
                });
}

// --- Repairs

void ReplicaRepair::ArmRepair() {
  if (retry_timer_.armed() || replica_.stopped()) return;
  const auto slower = static_cast<Nanos>(repair_attempts_ / 4);
  retry_timer_.Arm(std::min((1 + slower) * kRepairRetry, kLongestRepairRetry),
                   [this] { RepairDamage(); });
}

// A loss must be reported without a reader, also after a restart.
void ReplicaRepair::FindPlaceholder() {
  replica_.log().FindLastPlaceholder(replica_.Guard([this](Index index) {
    replica_.log().Read(index, index, 1, replica_.Guard([this](const auto& read) {
      if (read.ok()) NoteLoss(read->entries);
    }));
  }));
}

void ReplicaRepair::NoteLoss(const std::vector<Entry>& entries) {
  const absl::Status loss = LossRecordedIn(entries);
  if (!loss.ok()) parts_.health.NoteLoss(loss);
}

// Transfers leadership only once, because the next leader may be damaged as well.
void ReplicaRepair::GiveWay() {
  if (replica_.serving() && replica_.HasReadySuccessor() && !std::exchange(gave_way_, true))
    replica_.HandOver();
}

void ReplicaRepair::RepairDamage() {
  if (!std::exchange(sought_placeholder_, true)) FindPlaceholder();
  const std::vector<storage::DamagedRange> damaged = replica_.log().damaged_ranges();
  parts_.health.NoteDamage(!damaged.empty());
  if (damaged.empty()) {
    unreadable_since_.reset();
    missing_.reset();
    gave_way_ = false;
    blocked_ = false;
    restated_.reset();
  }
  if (replica_.stopped() || damaged.empty() || !replica_.log().suspicion().ok()) return;
  GiveWay();
  if (surveying_ || restater_ != nullptr || mender_ != nullptr || (puller_ && puller_->pulling()))
    return ArmRepair();
  if (restated_ != nullptr) return MendRestated();
  surveying_ = true;
  const Index index = std::max(damaged.front().first, replica_.log().start().index);
  replica_.log().Read(index, index, 1, [this, index](const auto& read) {
    if (!replica_.stopped()) AskForDamaged(index, read.status());
  });
}

void ReplicaRepair::AskForDamaged(Index index, const absl::Status& local) {
  finder_.Find(index, index, [this, index, local](const EntryFinder::Found& found) {
    surveying_ = false;
    OnSurveyed(index, local, found);
  });
}

// `local` is OK if the entry is still in memory, or if only its file's header is damaged.
void ReplicaRepair::OnSurveyed(Index index, const absl::Status& local,
                               const EntryFinder::Found& found) {
  const MonoTime now = replica_.clock().Now();
  // Neither a read error nor a missing file says anything about the stored bytes.
  const bool missing = found.nowhere() && !storage::IsFileMissing(local) &&
                       (local.ok() || ReasonOf(local) == Reason::DATA_LOSS);
  if (!missing || (missing_ && missing_->index != index)) missing_.reset();
  if (missing && !missing_) missing_ = {index, now};
  parts_.health.NoteUnreadable(local, /*everywhere=*/missing, found.awaited);
  if (storage::IsReadFailure(local)) {
    unreadable_since_ = unreadable_since_.value_or(now);
    // A disk that cannot read the new copy either must not cause one copy after another.
    if (std::exchange(unreadable_entry_, index) == index && now < next_copy_) return ArmRepair();
  }
  if (!found.entries.empty()) return BeginRepair(index, /*accepts_loss=*/false);
  if (missing_ && now - missing_->since >= kLossPatience) {
    // The metadata's own replica also runs while the stored level cannot record a loss yet.
    const Catalogue* catalogue = CatalogueOf(replica_);
    return BeginRepair(index,
                       /*accepts_loss=*/catalogue != nullptr && catalogue->has_least_level());
  }
  ArmRepair();
}

// Tries the copy of each other member in turn, and then to combine all copies.
void ReplicaRepair::BeginRepair(Index index, bool accepts_loss) {
  const auto range =
      SegmentsToReplace(replica_.log(), index, parts_.policy.compacts || repairs_whole_);
  if (!range) RequestClose(index);
  if (!range || (puller_ && puller_->pulling())) return ArmRepair();
  const std::vector<ReplicaId> others = OtherMembers(replica_);
  const size_t turn = repair_attempts_++ % (others.size() + 1);
  if ((missing_ && !blocked_) || !puller_ || turn == others.size()) {
    if (parts_.policy.is_folded) return Restate(*range, accepts_loss);
    return Mend(*range, {&finder_, accepts_loss, /*mixes_compacted=*/true});
  }
  puller_->Pull(others[turn], range->first, range->last, /*with_state=*/false,
                replica_.log().Stage(), [this](auto staged) { FinishRepair(std::move(staged)); });
  ArmRepair();  // A snapshot cancels the pull without an answer.
}

// An internal log gets no placeholder, because its state machine would go on with a wrong state. If
// the state machine has not applied the damaged entries, only other replicas can supply them.
void ReplicaRepair::Restate(ClosedSegments range, bool accepts_loss) {
  restater_ = std::make_unique<RecordRestater>(
      replica_, values_, finder_, accepts_loss, [this, range](absl::StatusOr<RestatedGaps> made) {
        restater_.reset();
        if (!made.ok() || made->gaps.empty()) return Mend(range, {&finder_});
        restated_ = std::make_shared<const RestatedGaps>(*std::move(made));
        MendRestated();
      });
}

void ReplicaRepair::MendRestated() {
  const Index through = restated_->consistent_from;
  const auto range = SegmentsToReplace(replica_.log(), through, /*whole=*/true);
  if (!range) RequestClose(through);
  if (!range || range->last >= replica_.foldable_index()) return ArmRepair();
  // A snapshot of this log must reach `through`.
  if (replica_.log().commit_index() < through) TellLogOfCommit(replica_.log(), through);
  Mend(*range, {.restated = std::exchange(restated_, nullptr)});
}

void ReplicaRepair::Mend(ClosedSegments range, const SegmentMender::Options& options) {
  if (range.last >= replica_.foldable_index()) return ArmRepair();
  mender_ = std::make_unique<SegmentMender>(
      replica_, range, options, [this](const absl::StatusOr<std::vector<Entry>>& placeholders) {
        mender_.reset();
        if (placeholders.ok()) {
          NoteLoss(*placeholders);
          ReportGivenUp(replica_, *placeholders);
        }
        OnRepaired(placeholders.status());
      });
}

void ReplicaRepair::NoteBlocked(const absl::Status& outcome) {
  const std::string trim_before = TrimThatUnblocks(outcome);
  blocked_ = !trim_before.empty() && !parts_.policy.is_folded;
  parts_.health.NoteRepairBlocked(
      blocked_ ? StrCat(MessageOf(outcome),
                        "; unless another replica supplies the segment, backups and new replicas "
                        "wait until 'varve topic trim' with '--before ",
                        trim_before, "' deletes all earlier records of ", PartitionNameOf(replica_),
                        "; ")
               : "");
}

// The leader must close the active segment before it can be replaced.
void ReplicaRepair::RequestClose(Index index) {
  const ReplicaId leader = replica_.core().leader();
  if (leader == replica_.self()) {
    CloseSegmentOf(index);
  } else if (!leader.empty() && parts_.peers != nullptr) {
    parts_.peers->SendPiece(
        raft::PieceRequest{replica_.group(), replica_.self(), leader, 0, index, index, 0});
  }
}

void ReplicaRepair::CloseSegmentOf(Index index) {
  const bool active =
      index >= replica_.log().active_first_index() && index <= replica_.commit_index();
  if (replica_.serving() && active && !parts_.appender.segment_under_way())
    parts_.appender.WantSegment();
}

// The error may pass, so a reader is advised to skip records only after a long time.
absl::Status ReplicaRepair::ExplainReadFailure(const absl::Status& why) {
  const MonoTime now = replica_.clock().Now();
  const std::string partition = PartitionNameOf(replica_);
  const std::string failing = StrCat("the disk of node ", replica_.self().node, " fails to read");
  if (!replica_.log().damaged_ranges().empty()) {
    unreadable_since_ = unreadable_since_.value_or(now);
    if (const auto gap = storage::GapOf(why); gap && now - *unreadable_since_ >= kLossPatience)
      return AddContext(storage::GapError(*gap, MakeError(Reason::DATA_LOSS, failing, " them")),
                        partition);
    // A queue then postpones the messages. A retriable error holds up all queues of the partition.
    if (parts_.policy.is_folded && now - *unreadable_since_ >= kRepairPatience)
      return MakeError(Reason::DATA_LOSS, failing, " a part of ", partition);
  }
  return MakeError(Reason::OFFSET_NOT_AVAILABLE, failing, " a part of ", partition);
}

absl::Status ReplicaRepair::WhyUnreadable(absl::Status why) {
  if (storage::IsReadFailure(why)) return ExplainReadFailure(why);
  if (ReasonOf(why) != Reason::DATA_LOSS) return why;
  const std::optional<storage::LogGap> gap = storage::GapOf(why);
  const bool lost = !ErrorDetail("lost", why).empty();
  if (lost) parts_.health.NoteLoss(why);
  const std::string partition = PartitionNameOf(replica_);
  if (lost || replica_.is_sole_voter()) return AddContext(why, partition);
  if (gap && missing_ && missing_->index == gap->first_index)
    return AddContext(why, StrCat(partition, " is damaged on every replica"));
  const MonoTime now = replica_.clock().Now();
  unreadable_since_ = unreadable_since_.value_or(now);
  if (now - *unreadable_since_ >= kRepairPatience) return AddContext(why, partition);
  return MakeError(Reason::OFFSET_NOT_AVAILABLE, partition,
                   " is being repaired from another replica: ",
                   gap ? StrCat("offsets ", gap->first_offset, " to ", gap->next_offset - 1,
                                " are damaged on node ", replica_.self().node)
                       : std::string(MessageOf(why)));
}

void ReplicaRepair::FinishRepair(absl::StatusOr<std::unique_ptr<storage::StagedLog>> staged) {
  if (!staged.ok()) return ArmRepair();
  repairs_whole_ = (*staged)->consistent_from() > Index{};
  replica_.log().Repair(*std::move(staged), replica_.Guard([this](const absl::Status& status) {
    sought_placeholder_ = false;
    OnRepaired(status);
  }));
}

void ReplicaRepair::OnRepaired(const absl::Status& status) {
  NoteBlocked(status);
  if (!status.ok() || replica_.stopped()) return ArmRepair();
  if (parts_.metrics != nullptr) parts_.metrics->segments_repaired.Add();
  replica_.events().Emit(
      Event(kReplicaRepaired, missing_
                                  ? "no replica had the damaged entries, so the log was rewritten"
                                  : "another replica had the damaged entries")
          .Broker(replica_.self().node)
          .Partition(replica_.group()));
  repair_attempts_ = 0;
  next_copy_ = replica_.clock().Now() + kLongestRepairRetry;
  // After a failed read, the rescue restarts the state at its own pace.
  const absl::Status& failure = replica_.state().failure();
  if (!failure.ok() && !storage::IsReadFailure(failure))
    replica_.state().Restart(replica_.commit_index());
  RepairDamage();  // continues with the next damaged segment
}

}  // namespace varve::server
