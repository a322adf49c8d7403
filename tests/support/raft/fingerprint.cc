// The fingerprint of a core, by which tests compare runs step by step.
#include <cstdint>
#include <optional>
#include <type_traits>
#include <vector>

#include "common/log/meta_entry.h"
#include "tests/support/raft/core_harness.h"

namespace varve::raft {

// Hashes integers in the order in which they are added, equally in every build. Abseil's hash is
// salted per process and the standard one is unspecified, so neither can serve to compare runs.
class FingerprintHasher {
 public:
  template <class Int>
  requires std::is_integral_v<Int> || std::is_enum_v<Int>
  void Add(Int value) {
    state_ = (state_ ^ static_cast<uint64_t>(value)) * 0x9e3779b97f4a7c15;
    state_ ^= state_ >> 29;
  }
  template <class Tag, class Rep>
  void Add(StrongInt<Tag, Rep> value) {
    Add(value.value());
  }
  // Presence or count first, so that neighbours cannot run into each other.
  template <class T>
  void Add(const std::optional<T>& value) {
    Add(value.has_value());
    if (value) Add(*value);
  }
  template <class T>
  void Add(const std::vector<T>& values) {
    Add(values.size());
    for (const T& value : values) Add(value);
  }
  void Add(const ReplicaId& replica);
  void Add(const HardState& state);
  void Add(const LogEnd& end);
  void Add(const Configuration& configuration);
  void Add(const ConfigurationAt& at);
  void Add(const Configurations& configurations);
  void Add(const LogStart& start);
  void Add(const EpochStart& epoch);
  // Header and checksum, not the payload.
  void Add(const Entry& entry);
  [[nodiscard]] uint64_t hash() const { return state_ ^ (state_ >> 32); }

 private:
  uint64_t state_ = 0xcbf29ce484222325;
};

namespace {

// Position of the checksum in an entry frame; docs/internals/formats.md, "Entry frame".
constexpr size_t kFrameCrcAt = 4;

void AddResult(const ProposalResult& result, FingerprintHasher* hasher) {
  hasher->Add(result.id);
  hasher->Add(result.result.index());
  if (const auto* accepted = std::get_if<ProposalAccepted>(&result.result)) {
    hasher->Add(accepted->index);
    hasher->Add(accepted->term);
    hasher->Add(accepted->base_offset);
    hasher->Add(accepted->append_time);
  } else if (const auto* committed = std::get_if<ProposalCommitted>(&result.result)) {
    hasher->Add(committed->index);
    hasher->Add(committed->base_offset);
    hasher->Add(committed->append_time);
  } else if (const auto* refused = std::get_if<ProposalRefused>(&result.result)) {
    hasher->Add(refused->reason);
  }
}

void AddPoint(const InstallPoint& point, FingerprintHasher* hasher) {
  hasher->Add(point.start);
  hasher->Add(point.end);
  hasher->Add(point.configuration);
  hasher->Add(point.epochs);
  hasher->Add(point.consistent_from);
}

void AddReport(const FollowerReport& report, FingerprintHasher* hasher) {
  hasher->Add(report.match);
  hasher->Add(report.received);
  hasher->Add(report.commit);
  hasher->Add(report.folded);
  hasher->Add(report.room);
}

struct BodyHasher {
  FingerprintHasher* hasher;
  void operator()(const VoteRequest& m) const {
    hasher->Add(m.forced);
    hasher->Add(m.last_index);
    hasher->Add(m.last_term);
  }
  void operator()(const VoteReply& m) const {
    hasher->Add(m.granted);
    hasher->Add(m.asked);
  }
  void operator()(const AppendRequest& m) const {
    hasher->Add(m.prev_index);
    hasher->Add(m.prev_term);
    hasher->Add(m.commit);
    hasher->Add(m.floor);
    hasher->Add(m.entries);
  }
  void operator()(const AppendReply& m) const {
    hasher->Add(m.rejected);
    AddReport(m.report, hasher);
    hasher->Add(m.rejected_prev);
    hasher->Add(m.hint_index);
    hasher->Add(m.hint_term);
  }
  void operator()(const Heartbeat& m) const {
    hasher->Add(m.commit);
    hasher->Add(m.floor);
    hasher->Add(m.vouches);
  }
  void operator()(const HeartbeatReply& m) const { AddReport(m.report, hasher); }
  void operator()(const InstallRequest& m) const { AddPoint(m.point, hasher); }
  void operator()(const InstallReply& m) const { AddReport(m.report, hasher); }
  void operator()(const ReadProbe& m) const { hasher->Add(m.context); }
  void operator()(const ReadProbeReply& m) const { hasher->Add(m.context); }
  void operator()(const TimeoutNow& /*m*/) const {}
};

void AddMessage(const Message& message, FingerprintHasher* hasher) {
  hasher->Add(TypeOf(message));
  hasher->Add(message.group);
  hasher->Add(message.from);
  hasher->Add(message.to);
  hasher->Add(message.term);
  std::visit(BodyHasher{hasher}, message.body);
}

void AddDiskOperation(const DiskOperation& operation, FingerprintHasher* hasher) {
  hasher->Add(operation.sequence);
  hasher->Add(operation.term);
  hasher->Add(operation.write.truncate_from);
  hasher->Add(operation.write.entries);
  hasher->Add(operation.write.hard_state);
  hasher->Add(operation.write.configurations);
  hasher->Add(operation.install.has_value());
  if (operation.install) AddPoint(*operation.install, hasher);
}

void AddEffects(const Effects& effects, FingerprintHasher* hasher) {
  hasher->Add(effects.disk.size());
  for (const DiskOperation& operation : effects.disk) AddDiskOperation(operation, hasher);
  hasher->Add(effects.messages.size());
  for (const Message& message : effects.messages) AddMessage(message, hasher);
  hasher->Add(effects.results.size());
  for (const ProposalResult& result : effects.results) AddResult(result, hasher);
  hasher->Add(effects.reads.size());
  for (const ReadResult& read : effects.reads) {
    hasher->Add(read.id);
    hasher->Add(read.index);
  }
  hasher->Add(effects.loads.size());
  for (const LoadEntries& load : effects.loads) {
    hasher->Add(load.peer);
    hasher->Add(load.from);
  }
  hasher->Add(effects.prepare_installs.size());
  for (const PrepareInstall& prepare : effects.prepare_installs) hasher->Add(prepare.peer);
  hasher->Add(effects.stage_install.has_value());
  hasher->Add(effects.refused.size());
  hasher->Add(effects.committed);
  hasher->Add(effects.role_change.has_value());
  if (effects.role_change) {
    hasher->Add(effects.role_change->role);
    hasher->Add(effects.role_change->term);
    hasher->Add(effects.role_change->leader);
  }
  hasher->Add(effects.leadership_confirmed);
}

void AddProgress(const Progress& progress, FingerprintHasher* hasher) {
  hasher->Add(progress.state);
  hasher->Add(progress.match);
  hasher->Add(progress.received);
  hasher->Add(progress.next);
  hasher->Add(progress.known_commit);
  hasher->Add(progress.sent_commit);
  hasher->Add(progress.sent_floor);
  hasher->Add(progress.folded);
  hasher->Add(progress.room);
  hasher->Add(progress.window.appends());
  hasher->Add(progress.window.bytes());
  for (const bool flag :
       {progress.reported, progress.probe_sent, progress.loading, progress.active, progress.vouched,
        progress.doubted, progress.preparing, progress.offered.has_value()}) {
    hasher->Add(flag);
  }
  hasher->Add(progress.ticks_silent);
  hasher->Add(progress.ticks_no_news);
  hasher->Add(progress.ticks_not_syncing);
  hasher->Add(progress.ticks_owed);
  hasher->Add(progress.read_context);
  if (progress.offered) AddPoint(*progress.offered, hasher);
}

}  // namespace

void FingerprintHasher::Add(const ReplicaId& replica) {
  Add(replica.node);
  Add(replica.epoch);
}

void FingerprintHasher::Add(const HardState& state) {
  Add(state.term);
  Add(state.vote);
}

void FingerprintHasher::Add(const LogEnd& end) {
  Add(end.last_index);
  Add(end.last_term);
  Add(end.next_offset);
  Add(end.append_time);
}

void FingerprintHasher::Add(const Configuration& configuration) {
  Add(configuration.voters);
  Add(configuration.outgoing);
  Add(configuration.learners);
  Add(configuration.learners_next);
  Add(configuration.auto_leave);
}

void FingerprintHasher::Add(const ConfigurationAt& at) {
  Add(at.index);
  Add(at.configuration);
}

void FingerprintHasher::Add(const Configurations& configurations) {
  Add(configurations.committed);
  Add(configurations.uncommitted);
}

void FingerprintHasher::Add(const Entry& entry) {
  Add(entry.header.kind);
  Add(entry.header.first_index);
  Add(entry.header.term);
  Add(entry.header.base_offset);
  Add(entry.header.last_offset);
  Add(entry.header.append_time);
  Add(entry.header.payload_bytes);
  Add(LoadLittle<uint32_t>(entry.frame.view().data() + kFrameCrcAt));
}

void FingerprintHasher::Add(const LogStart& start) {
  Add(start.index);
  Add(start.offset);
  Add(start.previous_term);
}

void FingerprintHasher::Add(const EpochStart& epoch) {
  Add(epoch.term);
  Add(epoch.index);
  Add(epoch.offset);
}

// The friend of Core.
class CoreFingerprint {
 public:
  static uint64_t Of(const Core& core);

 private:
  static void AddLog(const Core& core, FingerprintHasher* hasher);
  static void AddElection(const Core& core, FingerprintHasher* hasher);
  static void AddLeadership(const Core& core, FingerprintHasher* hasher);
};

void CoreFingerprint::AddLog(const Core& core, FingerprintHasher* hasher) {
  hasher->Add(core.log_.start());
  hasher->Add(core.log_.end());
  hasher->Add(core.log_.commit_index());
  hasher->Add(core.log_.high_watermark());
  hasher->Add(core.log_.epochs());
  hasher->Add(core.log_.configurations());
  hasher->Add(core.hard_state_);
  hasher->Add(core.durable_index_);
  hasher->Add(core.folded_);
  hasher->Add(core.floor_);
  hasher->Add(core.configurations_changed_);
}

void CoreFingerprint::AddElection(const Core& core, FingerprintHasher* hasher) {
  hasher->Add(core.role_);
  hasher->Add(core.leader_);
  hasher->Add(core.halted_);
  hasher->Add(core.disk_slow_);
  hasher->Add(core.room_);
  hasher->Add(core.election_elapsed_);
  hasher->Add(core.made_way_);
  hasher->Add(core.deaf_ticks_);
  hasher->Add(core.election_timeout_);
  hasher->Add(core.timeout_of_start_);
  hasher->Add(core.ticks_without_leader_);
  hasher->Add(core.votes_.size());
  for (const ReplicaId& vote : core.votes_) hasher->Add(vote);
  hasher->Add(core.rejections_.size());
  for (const ReplicaId& rejection : core.rejections_) hasher->Add(rejection);
  hasher->Add(core.late_votes_.size());
  for (const ReplicaId& vote : core.late_votes_) hasher->Add(vote);
  hasher->Add(core.forced_);
  hasher->Add(core.proven_);
  hasher->Add(core.acknowledged_);
  hasher->Add(core.acknowledgement_due_);
  hasher->Add(core.fixed_timeout_);
  hasher->Add(core.staging_.has_value());
  if (core.staging_) AddPoint(*core.staging_, hasher);
}

void CoreFingerprint::AddLeadership(const Core& core, FingerprintHasher* hasher) {
  hasher->Add(core.leadership_.has_value());
  if (!core.leadership_) return;
  hasher->Add(core.leadership_->barrier);
  hasher->Add(core.leadership_->confirmed);
  hasher->Add(core.leadership_->followers.size());
  for (const auto& [id, follower] : core.leadership_->followers) {
    hasher->Add(id);
    AddProgress(follower, hasher);
  }
  hasher->Add(core.leadership_->heartbeat_elapsed);
  hasher->Add(core.leadership_->quorum_elapsed);
  hasher->Add(core.leadership_->ticks_no_commit);
  hasher->Add(core.leadership_->transfer_to);
  hasher->Add(core.leadership_->transfer_elapsed);
  hasher->Add(core.leadership_->timeout_sent);
  hasher->Add(core.leadership_->last_read_context);
  hasher->Add(core.leadership_->context_of_round);
  hasher->Add(core.leadership_->probes_due);
  hasher->Add(core.leadership_->commits_due && !core.options_.prompt_commits);
  if (core.leadership_->announces_commits) hasher->Add(true);
  hasher->Add(core.leadership_->reads.size());
  hasher->Add(core.leadership_->early_reads.size());
  hasher->Add(core.recent_.size());
  hasher->Add(core.recent_.bytes());
}

uint64_t CoreFingerprint::Of(const Core& core) {
  FingerprintHasher hasher;
  hasher.Add(core.options_.group);
  hasher.Add(core.options_.self);
  AddLog(core, &hasher);
  AddElection(core, &hasher);
  AddLeadership(core, &hasher);
  hasher.Add(core.pending_.size());
  for (const auto& [at, pending] : core.pending_) {
    hasher.Add(at.first);
    hasher.Add(at.second);
    hasher.Add(pending.id);
    hasher.Add(pending.frame_bytes);
  }
  hasher.Add(core.uncommitted_bytes_);
  hasher.Add(core.pending_aside_);
  hasher.Add(core.ticks_pending_);
  hasher.Add(core.outstanding_.size());
  for (const Core::OutstandingWrite& write : core.outstanding_) {
    hasher.Add(write.sequence);
    hasher.Add(write.term);
    hasher.Add(write.last_index);
    hasher.Add(write.hard_state);
    hasher.Add(write.install);
    hasher.Add(write.done);
  }
  hasher.Add(core.waiting_.size());
  for (const Core::Waiting& waiting : core.waiting_) AddMessage(waiting.message, &hasher);
  hasher.Add(core.last_sequence_);
  AddEffects(core.effects_, &hasher);
  return hasher.hash();
}

uint64_t Fingerprint(const Core& core) { return CoreFingerprint::Of(core); }

}  // namespace varve::raft
