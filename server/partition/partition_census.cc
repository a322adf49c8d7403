#include "server/partition/partition_census.h"

#include <algorithm>

#include "common/log/transaction_state.h"
#include "server/partition/index/indexed_replica.h"
#include "server/partition/log/archive_edits.h"
#include "server/partition/log/archiver.h"
#include "server/partition/producers/state_keeper.h"

namespace varve::server {
namespace {

void AddBacklog(const ArchiveBacklog& more, ArchiveBacklog* sum) {
  sum->bytes += more.bytes;
  if (!sum->since || (more.since && *more.since < *sum->since)) sum->since = more.since;
}

void AddArchive(const Partition& leader, PartitionCensus* census) {
  if (leader.archiver() != nullptr)
    AddBacklog(leader.archiver()->backlog(), &census->archive_backlog);
  if (leader.archived() == nullptr) return;
  census->archived_bytes += leader.archived()->bytes();
  census->archived_segments += CountArchivedSegments(*leader.archived());
}

}  // namespace

void PartitionCensus::Add(const Partition& partition) {
  const raft::Core& core = partition.core();
  const Configurations& configurations = core.configurations();
  if (partition.asleep()) ++asleep;
  if (!partition.suspicion().ok()) ++suspect;
  if (!partition.log().damaged_ranges().empty()) ++damaged;
  if (core.leader().empty()) ++without_leader;
  const CompactionBacklog backlog = partition.compaction_backlog();
  compaction_waiting_bytes += backlog.waiting;
  compactions_due += IsDue(backlog) ? 1 : 0;
  apply_lag_max = std::max(apply_lag_max, partition.apply_lag());
  if (IndexedReplica* indexed = partition.indexed()) {
    index_entries += indexed->index().entries();
    index_lag_records += indexed->index().lag();
  }
  newest_term = std::max(newest_term, core.term());
  if (std::ranges::count(core.log().configuration().learners, core.self()) > 0) {
    ++learners;
  } else if (core.role() == raft::Role::kFollower) {
    ++followers;
  } else if (core.role() != raft::Role::kLeader) {
    ++candidates;
  }
  if (core.role() != raft::Role::kLeader) return;
  ++leaders;
  AddArchive(partition, this);
  if (configurations.uncommitted || !configurations.committed.configuration.outgoing.empty())
    ++configuration_changes;
  uncommitted_entries += core.end().last_index.value() - core.commit_index().value();
  uncommitted_bytes += core.uncommitted_bytes();
  producers += partition.state().items().table(StateSection::kProducers).size();
  for (const auto& [id, follower] : core.followers()) {
    const uint64_t held = follower.match.value();
    const uint64_t end = core.end().last_index.value();
    const uint64_t lag = end > held ? end - held : 0;
    follower_lag_entries += lag;
    follower_lag_entries_max = std::max(follower_lag_entries_max, lag);
    if (follower.state == raft::ProgressState::kInstall) ++installs_under_way;
  }
  const size_t voters = core.log().configuration().voters.size();
  const size_t missing = partition.VotersOutOfSync();
  if (missing > 0) ++under_replicated;
  if (voters - missing <= voters / 2 + 1) ++without_spare;
  if (const auto first = FirstOpenTransaction(partition.state().items())) {
    const Offset end = partition.bounds().high_watermark;
    if (first->first_offset < end) held_back_records += end.value() - first->first_offset.value();
    held_back_since = held_back_since ? std::min(*held_back_since, first->begun) : first->begun;
  }
}

void PartitionCensus::Add(const PartitionCensus& other) {
  leaders += other.leaders;
  followers += other.followers;
  learners += other.learners;
  candidates += other.candidates;
  without_leader += other.without_leader;
  asleep += other.asleep;
  suspect += other.suspect;
  damaged += other.damaged;
  compaction_waiting_bytes += other.compaction_waiting_bytes;
  compactions_due += other.compactions_due;
  apply_lag_max = std::max(apply_lag_max, other.apply_lag_max);
  index_entries += other.index_entries;
  index_lag_records += other.index_lag_records;
  newest_term = std::max(newest_term, other.newest_term);
  under_replicated += other.under_replicated;
  awaiting_maintenance += other.awaiting_maintenance;
  without_spare += other.without_spare;
  installs_under_way += other.installs_under_way;
  configuration_changes += other.configuration_changes;
  uncommitted_entries += other.uncommitted_entries;
  uncommitted_bytes += other.uncommitted_bytes;
  producers += other.producers;
  follower_lag_entries += other.follower_lag_entries;
  follower_lag_entries_max = std::max(follower_lag_entries_max, other.follower_lag_entries_max);
  held_back_records += other.held_back_records;
  if (!held_back_since || (other.held_back_since && *other.held_back_since < *held_back_since))
    held_back_since = other.held_back_since;
  archived_bytes += other.archived_bytes;
  archived_segments += other.archived_segments;
  AddBacklog(other.archive_backlog, &archive_backlog);
  transactions_open += other.transactions_open;
  markers_missing += other.markers_missing;
}

}  // namespace varve::server
