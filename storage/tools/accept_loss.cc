#include "storage/tools/accept_loss.h"

#include <algorithm>
#include <atomic>
#include <limits>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/log/meta_entry.h"
#include "storage/format/file_header.h"
#include "storage/journal/journal_files.h"
#include "storage/recovery/recovery.h"
#include "storage/tools/overlay_file_system.h"

namespace varve::storage {
namespace {

constexpr uint32_t kOpenFiles = 64;

// What stays of a replica's log.
struct Rest {
  size_t segments = 0;    // that many of the first; the last of them is active then
  uint64_t position = 0;  // where that one ends
  LogEnd end;
};

// A directory that no broker has open, held as long as this lives.
struct OfflineDirectory {
  std::unique_ptr<FileLock> lock;
  DirectoryPaths paths;
  DirectoryIdentity identity;
};

absl::StatusOr<OfflineDirectory> Take(FileSystem& files, const std::string& path) {
  OfflineDirectory out{nullptr, DirectoryPaths(path), {}};
  VARVE_ASSIGN_OR_RETURN(const std::string block,
                         ReadWholeFile(files, out.paths.identity, kFileHeaderBytes));
  VARVE_ASSIGN_OR_RETURN(out.lock, files.Lock(out.paths.lock));
  const auto header = DecodeFileHeader(block, FileKind::kIdentity);
  if (!header.ok()) return AddContext(header.status(), out.paths.identity);
  out.identity = header->identity;
  return out;
}

absl::StatusOr<LogEnd> LastEntryBelow(const PlacedSegment& placed) {
  LogEnd last;
  const WalkStart start = placed.segment->Before(Index{std::numeric_limits<uint64_t>::max()});
  VARVE_RETURN_IF_ERROR(
      placed.segment->Walk(start, placed.end, false, [&](const EntryHeader& header, uint64_t) {
        last = {header.last_index, header.term, header.next_offset(), header.append_time};
        return true;
      }));
  return last;
}

// The log ends with the last segment of which something verifies, also behind the end that the
// journal knows. What is damaged before it stays damaged. nullopt when nothing is left that a log
// could begin with.
absl::StatusOr<std::optional<Rest>> FindRest(const ReplicaFiles& files) {
  for (size_t count = files.segments.size(); count > 0; --count) {
    const PlacedSegment& placed = files.segments[count - 1];
    if (placed.end <= kFileHeaderBytes) continue;
    Rest rest{count, placed.end, files.scalars.end};
    if (count < files.segments.size() || !placed.damage.ok()) {
      VARVE_ASSIGN_OR_RETURN(rest.end, LastEntryBelow(placed));
    } else if (!files.suspicion.ok()) {
      VARVE_ASSIGN_OR_RETURN(const SegmentRest behind,
                             placed.segment->RestBehind(placed.end, files.scalars.end));
      rest.position = behind.position;
      rest.end = behind.end;
    }
    const LogStart& start = files.scalars.start;
    if (rest.end.last_index < start.index || rest.end.next_offset < start.offset) break;
    return std::optional(rest);
  }
  return std::optional<Rest>();
}

// Those who would have to be asked, but for this node.
std::vector<ReplicaId> OtherVoters(const Configurations& configurations, NodeId node) {
  std::vector<ReplicaId> out;
  const auto add = [&](const Configuration& configuration) {
    for (const auto* voters : {&configuration.voters, &configuration.outgoing})
      for (const ReplicaId voter : *voters)
        if (voter.node != node && std::find(out.begin(), out.end(), voter) == out.end())
          out.push_back(voter);
  };
  add(configurations.committed.configuration);
  if (configurations.uncommitted) add(configurations.uncommitted->configuration);
  return out;
}

bool IsSoleVoter(const Configurations& configurations, NodeId node) {
  const Configuration& now = configurations.committed.configuration;
  return !configurations.uncommitted && now.outgoing.empty() && now.voters.size() == 1 &&
         now.voters[0].node == node;
}

// Two survivors that recover the same log must not give different entries the same term and index,
// which Raft would take as proof of equal logs.
Term TermAfterLoss(const ReplicaLoss& loss, NodeId node) {
  constexpr uint32_t kDistinctNodes = 997;
  const bool shared = loss.forced && loss.group == kMetadataGroup;
  const uint64_t steps = 1 + (shared ? (node.value() - 1) % kDistinctNodes : 0);
  return Term{loss.term.value() + steps * kTermsSkippedByLoss};
}

absl::StatusOr<ReplicaLoss> LossOf(const ReplicaFiles& files, NodeId node, bool force) {
  ReplicaLoss loss;
  if (force) {
    loss.lost_voters = OtherVoters(files.configurations, node);
    const bool has_learners = !files.configurations.committed.configuration.learners.empty();
    loss.forced = !loss.lost_voters.empty() || (files.group == kMetadataGroup && has_learners);
  }
  loss.group = files.group;
  if (!files.suspicion.ok()) loss.why = MessageOf(files.suspicion);
  loss.damaged = files.damaged;
  loss.term = files.scalars.hard_state.term;
  loss.term_after = TermAfterLoss(loss, node);
  loss.commit_index = files.scalars.commit_index;
  loss.end = files.scalars.end;
  loss.sole_voter = IsSoleVoter(files.configurations, node);
  VARVE_ASSIGN_OR_RETURN(const std::optional<Rest> rest, FindRest(files));
  if (rest) loss.end_after = rest->end;
  return loss;
}

// The controller cannot continue a partition from a suspect replica, so the command must.
RecoveryKind KindFor(LossScope scope, const Recovered& recovered, NodeId node) {
  if (scope == LossScope::kSoleVoters) return RecoveryKind::kExclusive;
  if (scope == LossScope::kLostMajority) return RecoveryKind::kLostBrokers;
  for (const auto& [group, replica] : recovered.replicas)
    if (group != kMetadataGroup && !replica->suspicion.ok() &&
        !OtherVoters(replica->configurations, node).empty())
      return RecoveryKind::kExclusive;
  return recovered.replicas.contains(kMetadataGroup) ? RecoveryKind::kOnlySurvivor
                                                     : RecoveryKind::kExclusive;
}

absl::StatusOr<std::vector<Entry>> ReadLog(const ReplicaFiles& files, Index through) {
  std::vector<Entry> entries;
  Index next = files.scalars.start.index;
  for (size_t i = 0; i < files.segments.size(); ++i) {
    const PlacedSegment& placed = files.segments[i];
    const bool last = i + 1 == files.segments.size();
    const Index end =
        last ? through : std::min(through, files.segments[i + 1].segment->first_index() - 1);
    while (next <= end) {
      VARVE_ASSIGN_OR_RETURN(const std::vector<Entry> read,
                             placed.segment->Read(placed.segment->Before(next), placed.end, next,
                                                  end, std::nullopt, limits::kMiB));
      if (read.empty()) return MakeError(Reason::DATA_LOSS, "entry ", next, " is missing");
      entries.insert(entries.end(), read.begin(), read.end());
      next = read.back().header.last_index + 1;
    }
  }
  return entries;
}

// The record without what is lost. Segments that leave its set go to the trash at the next start.
ReplicaRecord Without(ReplicaRecord record, const Rest& rest, Term term) {
  record.segments.resize(rest.segments);
  record.segments.back().end_position = 0;
  record.segments.back().times.reset();
  record.scalars.end = rest.end;
  record.scalars.commit_index = rest.end.last_index;  // a sole voter commits what it has
  record.scalars.consistent_from = std::min(record.scalars.consistent_from, rest.end.last_index);
  record.scalars.compacted_through =
      std::min(record.scalars.compacted_through, rest.end.last_index);
  record.scalars.hard_state = {term, ReplicaId{}};
  ConfigurationAt& committed = record.configurations.committed;
  committed.index = std::min(committed.index, rest.end.last_index);
  record.sync_point = {record.segments.back().file, rest.position, rest.end.last_index,
                       rest.end.next_offset};
  record.suspect = false;
  record.suspect_why.clear();
  return record;
}

Entry MakeEntry(GroupId group, EntryKind kind, std::string_view payload, Term term, LogEnd* end) {
  EntryHeader header;
  header.kind = kind;
  header.group = group;
  header.first_index = header.last_index = end->last_index + 1;
  header.term = term;
  header.base_offset = end->next_offset;
  header.last_offset = kind == EntryKind::kData ? end->next_offset : end->next_offset - 1;
  header.append_time = end->append_time;
  Entry entry = FrameBuffer::Copy(payload).Seal(header);
  *end = {header.last_index, header.term, header.next_offset(), header.append_time};
  return entry;
}

// The survivor decides alone from here on: the entries added to its log count as committed.
// The replica keeps its epoch, by which the metadata names it.
absl::Status AddSurvivor(Segment& active, const LossReport& report, uint64_t recovery_number,
                         const ReplicaLoss& loss, ReplicaRecord* record) {
  Configuration alone;
  alone.voters = {{report.node, record->replica_epoch}};
  ReplicaScalars& scalars = record->scalars;
  const RecordedLoss recorded{scalars.end.last_index, loss.term, recovery_number};
  const Term term = scalars.hard_state.term;
  std::vector<Entry> entries = {
      MakeEntry(record->group, EntryKind::kConfig, EncodeConfiguration(alone), term, &scalars.end),
      MakeEntry(record->group, EntryKind::kMeta, EncodeMeta(recorded), term, &scalars.end)};
  if (record->group == kMetadataGroup && report.declaration) {
    VARVE_ASSIGN_OR_RETURN(const std::string batch,
                           report.declaration(recovery_number, scalars.end.append_time));
    entries.push_back(MakeEntry(record->group, EntryKind::kData, batch, term, &scalars.end));
  }
  VARVE_RETURN_IF_ERROR(active.Write(record->sync_point.position, entries));
  record->configurations = {{entries[0].header.first_index, alone}, std::nullopt};
  scalars.commit_index = scalars.end.last_index;
  SyncPoint& point = record->sync_point;
  for (const Entry& entry : entries) point.position += entry.frame.size();
  point.index = scalars.end.last_index;
  point.next_offset = scalars.end.next_offset;
  return absl::OkStatus();
}

// Derived from the logs, and ahead of one that was cut.
absl::Status RemoveFold(FileSystem& files, const std::string& path) {
  const auto listed = files.List(path);
  if (absl::IsNotFound(listed.status())) return absl::OkStatus();
  VARVE_RETURN_IF_ERROR(listed.status());
  for (const DirectoryEntry& entry : *listed)
    if (!entry.is_directory) VARVE_RETURN_IF_ERROR(files.RemoveFile(JoinPath(path, entry.name)));
  return files.SyncDirectory(path);
}

absl::Status WriteCheckpoint(FileSystem& files, const OfflineDirectory& directory,
                             uint64_t journal_bytes, Checkpoint* checkpoint) {
  std::atomic<uint64_t> next_file{checkpoint->next_file.value()};
  JournalFiles journal(files, directory.paths.journal, directory.identity, journal_bytes,
                       &next_file);
  VARVE_RETURN_IF_ERROR(journal.Inherit(checkpoint->live_files));
  return journal.Roll(checkpoint, 0);
}

// One loss that is accepted, and what stays.
struct Acceptance {
  const ReplicaLoss* loss = nullptr;
  const ReplicaFiles* files = nullptr;
  Rest rest;
};

absl::StatusOr<std::vector<Acceptance>> Plan(const LossReport& report, const Recovered& recovered) {
  std::vector<Acceptance> plan;
  for (const ReplicaLoss& loss : report.losses) {
    if (!loss.acceptable()) continue;
    const auto at = recovered.replicas.find(loss.group);
    if (at == recovered.replicas.end()) continue;
    VARVE_ASSIGN_OR_RETURN(const std::optional<Rest> rest, FindRest(*at->second));
    if (!rest || rest->end != *loss.end_after)
      return MakeError(Reason::DATA_LOSS, "group ", loss.group,
                       " has changed since its loss was reported; nothing was accepted");
    plan.push_back({&loss, at->second.get(), *rest});
  }
  return plan;
}

// What is cut may be the only sign of a loss, and the last checkpoint may never be written: who is
// suspect is on the disk before. Survivors are, too: they get entries that no journal knows of
// until then, which must not look like those of a lost commit.
absl::Status WriteSuspicions(FileSystem& files, const OfflineDirectory& directory,
                             const std::vector<Acceptance>& plan, uint64_t journal_bytes,
                             Checkpoint* checkpoint) {
  if (plan.empty()) return absl::OkStatus();
  for (const Acceptance& accepted : plan) {
    if (!accepted.loss->survives()) continue;
    ReplicaRecord record = *checkpoint->replicas.Find(accepted.loss->group);
    if (!record.suspect) record.suspect_why = "its other voters were about to be given up";
    record.suspect = true;
    checkpoint->replicas.Put(std::move(record));
  }
  return WriteCheckpoint(files, directory, journal_bytes, checkpoint);
}

// A higher number concerns all other brokers, which the loss of a sole replica must not do.
bool DropsOthers(const Acceptance& accepted) {
  return accepted.loss->survives() || accepted.loss->group == kMetadataGroup;
}

// The metadata log as it was before the directory's latest recovery.
struct BeforeRecovery {
  LogEnd end;
  Term term;
  ConfigurationAt configuration;
  uint64_t recovery_number = 0;
};

absl::StatusOr<BeforeRecovery> ReadBeforeRecovery(
    const ReplicaFiles& metadata, uint64_t number,
    const std::function<bool(const Entry&)>& dispensable) {
  const Index end{number >> kRecoveryIndexShift};
  VARVE_ASSIGN_OR_RETURN(const std::vector<Entry> entries,
                         ReadLog(metadata, metadata.scalars.end.last_index));
  BeforeRecovery before;
  for (const Entry& entry : entries) {
    const EntryHeader& header = entry.header;
    // The recovery itself has appended two entries, and perhaps a dispensable declaration.
    if (header.first_index > end + 2 && (header.kind == EntryKind::kConfig ||
                                         (header.kind == EntryKind::kData && !dispensable(entry))))
      return MakeError(Reason::INVALID_REQUEST, "the recovery cannot be undone, because other ",
                       "brokers have joined it or the metadata has changed since");
    const bool kept = header.last_index <= end;
    if (kept)
      before.end = {header.last_index, header.term, header.next_offset(), header.append_time};
    if (kept && header.kind == EntryKind::kConfig) {
      before.configuration.index = header.first_index;
      VARVE_ASSIGN_OR_RETURN(before.configuration.configuration,
                             DecodeConfiguration(entry.payload()));
    }
    if (header.kind != EntryKind::kMeta) continue;
    VARVE_ASSIGN_OR_RETURN(const MetaBody body, DecodeMeta(entry.payload()));
    if (const auto* start = std::get_if<SegmentStart>(&body); kept && start != nullptr)
      before.configuration = {std::max(start->config_index, Index{1}), start->config};
    if (const auto* loss = std::get_if<RecordedLoss>(&body)) {
      if (kept) before.recovery_number = loss->recovery_number;
      if (loss->recovery_number == number) before.term = loss->term;
    }
  }
  if (before.term == Term{} || before.end.last_index != end)
    return MakeError(Reason::INVALID_REQUEST, "this directory has no recovery that can be undone");
  return before;
}

// The segment that holds the entry after `end`, and the position of that entry.
absl::StatusOr<Rest> RestThrough(const ReplicaFiles& files, const LogEnd& end) {
  Rest rest{files.segments.size(), 0, end};
  while (files.segments[rest.segments - 1].segment->first_index() > end.last_index) --rest.segments;
  const PlacedSegment& placed = files.segments[rest.segments - 1];
  rest.position = placed.end;
  VARVE_RETURN_IF_ERROR(placed.segment->Walk(placed.segment->Before(end.last_index), placed.end,
                                             false, [&](const EntryHeader& header, uint64_t at) {
                                               if (header.first_index <= end.last_index)
                                                 return true;
                                               rest.position = at;
                                               return false;
                                             }));
  return rest;
}

}  // namespace

absl::Status UndoRecovery(FileSystem& files, const std::string& path,
                          const std::function<bool(const Entry&)>& dispensable,
                          uint64_t journal_bytes) {
  VARVE_ASSIGN_OR_RETURN(const OfflineDirectory directory, Take(files, path));
  const SegmentContext context{files, std::make_shared<FilePool>(files, kOpenFiles),
                               directory.identity};
  VARVE_ASSIGN_OR_RETURN(Recovered recovered, Recover(context, directory.paths));
  Checkpoint& checkpoint = recovered.checkpoint;
  const auto at = recovered.replicas.find(kMetadataGroup);
  if (KindOfRecovery(checkpoint.recovery_number) == RecoveryKind::kExclusive ||
      at == recovered.replicas.end() || !at->second->suspicion.ok() ||
      at->second->scalars.compacted_through.value() > checkpoint.recovery_number >>
          kRecoveryIndexShift)
    return MakeError(Reason::INVALID_REQUEST, "this directory has no recovery that can be undone");
  const ReplicaFiles& metadata = *at->second;
  VARVE_ASSIGN_OR_RETURN(const BeforeRecovery before,
                         ReadBeforeRecovery(metadata, checkpoint.recovery_number, dispensable));
  VARVE_ASSIGN_OR_RETURN(const Rest rest, RestThrough(metadata, before.end));
  const ReplicaLoss cut{.group = kMetadataGroup, .forced = true};
  VARVE_RETURN_IF_ERROR(
      WriteSuspicions(files, directory, {{&cut, &metadata, rest}}, journal_bytes, &checkpoint));
  Segment& last = *metadata.segments[rest.segments - 1].segment;
  VARVE_RETURN_IF_ERROR(last.Truncate(rest.position));
  VARVE_RETURN_IF_ERROR(last.SyncData());
  // The vote of the former term is forgotten, so that term is over.
  ReplicaRecord record = Without(*checkpoint.replicas.Find(kMetadataGroup), rest, before.term + 1);
  record.configurations = {before.configuration, std::nullopt};
  checkpoint.replicas.Put(std::move(record));
  checkpoint.recovery_number = before.recovery_number;
  VARVE_RETURN_IF_ERROR(RemoveFold(files, JoinPath(path, "fold")));
  return WriteCheckpoint(files, directory, journal_bytes, &checkpoint);
}

bool LossReport::any_suspect() const {
  return std::any_of(losses.begin(), losses.end(),
                     [](const ReplicaLoss& loss) { return loss.suspect(); });
}

absl::StatusOr<LossReport> ExamineLoss(FileSystem& files, const std::string& path,
                                       LossScope scope) {
  VARVE_ASSIGN_OR_RETURN(const OfflineDirectory directory, Take(files, path));
  OverlayFileSystem overlay(files);
  const SegmentContext context{overlay, std::make_shared<FilePool>(overlay, kOpenFiles),
                               directory.identity};
  VARVE_ASSIGN_OR_RETURN(const Recovered recovered, Recover(context, directory.paths));
  LossReport report;
  report.replicas = recovered.replicas.size();
  report.node = directory.identity.node;
  report.kind = KindFor(scope, recovered, report.node);
  for (const auto& [group, replica] : recovered.replicas) {
    const bool force = scope != LossScope::kSoleVoters &&
                       (group == kMetadataGroup || report.kind == RecoveryKind::kExclusive);
    VARVE_ASSIGN_OR_RETURN(ReplicaLoss loss, LossOf(*replica, report.node, force));
    if (force && group == kMetadataGroup) {
      report.metadata_end = loss.end_after.value_or(LogEnd{});
      report.metadata_consistent_from = replica->scalars.consistent_from;
      report.metadata_entries = ReadLog(*replica, report.metadata_end.last_index);
    }
    if (replica->suspicion.ok() && replica->damaged.empty() && !loss.survives()) continue;
    report.losses.push_back(std::move(loss));
  }
  return report;
}

absl::Status AcceptLoss(FileSystem& files, const std::string& path, const LossReport& report,
                        uint64_t journal_bytes) {
  VARVE_ASSIGN_OR_RETURN(const OfflineDirectory directory, Take(files, path));
  const SegmentContext context{files, std::make_shared<FilePool>(files, kOpenFiles),
                               directory.identity};
  VARVE_ASSIGN_OR_RETURN(Recovered recovered, Recover(context, directory.paths));
  VARVE_ASSIGN_OR_RETURN(const std::vector<Acceptance> plan, Plan(report, recovered));
  VARVE_RETURN_IF_ERROR(
      WriteSuspicions(files, directory, plan, journal_bytes, &recovered.checkpoint));
  if (std::any_of(plan.begin(), plan.end(), DropsOthers)) {
    uint64_t& number = recovered.checkpoint.recovery_number;
    number = NextRecoveryNumber(number, report.kind, report.metadata_end.last_index, report.node);
  }
  bool fold_is_ahead = false;
  for (const auto& [loss, replica, rest] : plan) {
    Segment& last = *replica->segments[rest.segments - 1].segment;
    ReplicaRecord after =
        Without(*recovered.checkpoint.replicas.Find(loss->group), rest, loss->term_after);
    VARVE_RETURN_IF_ERROR(last.Truncate(rest.position));
    if (loss->survives())
      VARVE_RETURN_IF_ERROR(
          AddSurvivor(last, report, recovered.checkpoint.recovery_number, *loss, &after));
    VARVE_RETURN_IF_ERROR(last.SyncData());
    VARVE_RETURN_IF_ERROR(files.SyncDirectory(replica->directory));
    fold_is_ahead = fold_is_ahead || loss->group < kFirstTopicGroup;
    recovered.checkpoint.replicas.Put(std::move(after));
  }
  if (fold_is_ahead) VARVE_RETURN_IF_ERROR(RemoveFold(files, JoinPath(path, "fold")));
  return WriteCheckpoint(files, directory, journal_bytes, &recovered.checkpoint);
}

}  // namespace varve::storage
