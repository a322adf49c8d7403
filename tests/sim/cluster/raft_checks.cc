#include "tests/sim/cluster/raft_checks.h"

#include <algorithm>
#include <tuple>

#include "common/base/bytes.h"
#include "common/log/meta_entry.h"
#include "common/record/record_batch.h"
#include "tests/sim/raft/core_view.h"
#include "tests/support/sim/trace_hash.h"

namespace varve::clustersim {
namespace {

using raftsim::Show;

// Of a frame, where the checksum is that covers all of it, or the checksums of the rest
// (docs/internals/formats.md, "Entry frame").
constexpr size_t kFrameCrcAt = 4;

// `payload` tells contents apart. The first entry has none: founders have it without their cores.
raftsim::SimEntry SeenEntry(const Entry& entry) {
  const EntryHeader& header = entry.header;
  raftsim::SimEntry seen;
  seen.index = header.first_index;
  seen.term = header.term;
  seen.kind = header.kind;
  seen.base_offset = header.base_offset;
  seen.next_offset = header.next_offset();
  if (seen.index > Index{1}) {
    const auto crc = LoadLittle<uint32_t>(entry.frame.view().data() + kFrameCrcAt);
    seen.payload = MixHash(MixHash(seen.index.value(), seen.term.value()), crc);
  }
  if (seen.kind == EntryKind::kConfig) {
    seen.configuration =
        std::make_shared<const Configuration>(*DecodeConfiguration(entry.payload()));
  }
  return seen;
}

// Whether `copy` is `original` without some of its records before `trim`. A transaction marker is
// never erased.
bool DiffersOnlyByTrim(std::string_view original, std::string_view copy, Offset trim) {
  const auto whole = RecordBatchView::Parse(original), rest = RecordBatchView::Parse(copy);
  if (!whole.ok() || !rest.ok() || whole->is_control()) return false;
  if (rest->record_count() >= whole->record_count()) return false;
  const auto identity = [](const RecordBatchView& batch) {
    return std::tuple(batch.base_offset(), batch.last_offset(), batch.producer_id(),
                      batch.producer_epoch(), batch.base_sequence(), batch.is_transactional());
  };
  RecordBatchReader written(*whole), remaining(*rest);
  const RecordView* kept = remaining.Next();
  while (const RecordView* record = written.Next()) {
    if (kept != nullptr && kept->offset == record->offset) {
      if (CopyRecord(*kept) != CopyRecord(*record)) return false;
      kept = remaining.Next();
    } else if (record->offset >= trim) {
      return false;
    }
  }
  return kept == nullptr && remaining.status().ok() && identity(*whole) == identity(*rest);
}

}  // namespace

RaftChecks::RaftChecks() {
  checkers_.push_back(raftsim::ElectionChecker(&ledger_));
  checkers_.push_back(raftsim::LogChecker());
  checkers_.push_back(raftsim::CommitChecker(*this, &ledger_));
  checkers_.push_back(raftsim::MembershipChecker(&ledger_));
  checkers_.push_back(raftsim::ClientChecker(&ledger_));
  checkers_.push_back(raftsim::ConductChecker(*this, raft::CoreOptions{}.election_ticks));
}

const raftsim::LogImage* RaftChecks::DurableOf(ReplicaId replica) const {
  const auto at = replicas_.find(replica);
  return at == replicas_.end() ? nullptr : &at->second.durable;
}

raftsim::ReplicaView RaftChecks::ViewOf(ReplicaId id, const Replica& replica) {
  return {id, &replica.written, &replica.durable, replica.disk_failed, replica.disk_slow};
}

bool RaftChecks::Judge() {
  for (const auto& checker : checkers_)
    if (violation_.empty()) violation_ = checker->violation();
  return violation_.empty();
}

void RaftChecks::AtEnd() {
  for (const auto& checker : checkers_) checker->AtEnd(raftsim::Ending{});
  Judge();
}

// --- Starts
// ---------------------------------------------------------------------------------------

void RaftChecks::OnStart(const raft::Core& core) {
  if (!violation_.empty()) return;
  if (ledger_.entries.empty() && core.commit_index() == Index{1}) Found(core);
  const Index known = std::max(core.commit_index(), core.log().start().index - 1);
  if (known > ledger_.last())
    return Violate("I9: ", Show(core.self()), " starts with ", known, " committed, and only ",
                   ledger_.last(), " is");
  Replica& replica = replicas_[core.self()];
  CheckKept(core, replica);
  replica = Replica{};
  replica.durable = LogOf(core);
  replica.written = replica.durable;
  raftsim::ReadState(core, &replica.state);
  replica.commit = core.commit_index();
  replica.acting = replica.state.configuration;
  for (const auto& checker : checkers_)
    checker->OnStart(ViewOf(core.self(), replica), replica.state);
  Judge();
}

// Every founder begins with the same first entry, which is committed.
void RaftChecks::Found(const raft::Core& core) {
  const LogEnd& end = core.log().EndAt(Index{1});
  raftsim::SimEntry first;
  first.index = end.last_index;
  first.term = end.last_term;
  first.kind = EntryKind::kMeta;
  first.base_offset = first.next_offset = end.next_offset;
  raftsim::LogImage log;
  log.Append(first);
  ledger_.entries.push_back({log.entries.front(), end.last_term});
}

// Of what was reported durable nothing is missing after a restart. What was under way then may be
// there or not, and may have taken the place of something.
void RaftChecks::CheckKept(const raft::Core& core, const Replica& before) {
  const HardState& held = before.durable.hard_state;
  const bool voted = !held.vote.empty() && core.vote() != held.vote;
  if (core.term() < held.term || (core.term() == held.term && voted))
    return Violate("I3: ", Show(core.self()), " starts in term ", core.term(), " with a vote for ",
                   Show(core.vote()), ", and in term ", held.term, " one for ", Show(held.vote),
                   " was durable");
  Index kept = before.durable.last_index();
  for (const Write& under_way : before.under_way) {
    if (under_way.write.install) return;
    if (under_way.write.truncate_from) kept = std::min(kept, *under_way.write.truncate_from - 1);
  }
  const raftsim::SimEntry* entry = before.durable.At(kept);
  if (entry == nullptr || kept < core.log().start().index) return;
  if (core.log().TermAt(kept) != entry->term)
    Violate("I5: ", Show(core.self()), " starts without entry ", kept, " of term ", entry->term,
            ", which was durable");
}

// Without entries; what was before `start` is committed.
raftsim::LogImage RaftChecks::BeginLog(const LogStart& start, const ConfigurationAt& at) const {
  raftsim::LogImage log;
  log.start = {start.index, Offset{}, start.previous_term};
  log.base = {at.index, std::make_shared<const Configuration>(at.configuration)};
  if (start.index == Index{1}) return log;
  const raftsim::SimEntry& before = Committed(start.index - 1);
  log.start.offset = before.next_offset;
  log.start_chain = before.chain;
  return log;
}

// What the core found on its disk. Compacted or not, committed entries count as they were.
raftsim::LogImage RaftChecks::LogOf(const raft::Core& core) {
  const raft::LogView& held = core.log();
  raftsim::LogImage log = BeginLog(held.start(), core.configurations().committed);
  log.hard_state = {core.term(), core.vote()};
  log.commit = core.commit_index();
  for (Index i = held.start().index; i <= held.last_index(); ++i) {
    if (i <= core.commit_index()) {
      log.Append(Committed(i));
      continue;
    }
    const Term term = *held.TermAt(i);
    const auto entry = entries_.find({i, term});
    if (entry == entries_.end()) {
      Violate("I4: ", Show(core.self()), " starts with an entry ", i, " of term ", term,
              " that nobody wrote");
      return log;
    }
    log.Append(entry->second);
  }
  return log;
}

// --- Inputs
// ---------------------------------------------------------------------------------------

void RaftChecks::OnInput(const raft::Core& core, const raft::Input& input) {
  const auto at = replicas_.find(core.self());
  if (!violation_.empty() || at == replicas_.end()) return;
  Replica& replica = at->second;
  FollowCommit(core, &replica);
  const bool first = replica.inputs++ == 0;
  replica.received.reset();
  if (const auto* receive = std::get_if<raft::Receive>(&input)) {
    if (first)
      replica.received =
          std::make_shared<const raftsim::Packet>(raftsim::PacketOf(receive->message));
  } else if (const auto* done = std::get_if<raft::DiskDone>(&input)) {
    for (Write& write : replica.under_way)
      write.done = write.done || write.write.sequence == done->sequence.value();
    Settle(&replica);
  } else if (const auto* read = std::get_if<raft::ReadBarrier>(&input)) {
    replica.reads[read->id] = ++last_read_;
    for (const auto& checker : checkers_) checker->OnReadBegins(last_read_);
  } else if (const auto* slow = std::get_if<raft::DiskSlow>(&input)) {
    replica.disk_slow = slow->slow;
  } else if (std::holds_alternative<raft::DiskFailed>(input) ||
             std::holds_alternative<raft::DiskSuspect>(input)) {
    replica.halted = true;
    replica.disk_failed = replica.disk_failed || first;
  }
}

// A leader counts by the configuration that acts, which may change within a step.
void RaftChecks::FollowCommit(const raft::Core& core, Replica* replica) {
  if (core.commit_index() > replica->commit) replica->counted = replica->acting;
  replica->commit = core.commit_index();
  const Configuration& now = core.log().configuration();
  if (!(*replica->acting == now)) replica->acting = std::make_shared<const Configuration>(now);
}

void RaftChecks::Settle(Replica* replica) {
  auto& under_way = replica->under_way;
  for (; !under_way.empty() && under_way.front().done; under_way.pop_front())
    replica->durable.Apply(under_way.front().write);
}

// --- Effects
// --------------------------------------------------------------------------------------

void RaftChecks::OnEffects(const raft::Core& core, const raft::Effects& effects) {
  const ReplicaId id = core.self();
  const auto at = replicas_.find(id);
  if (!violation_.empty() || at == replicas_.end()) return;
  Replica& replica = at->second;
  ++steps_;
  FollowCommit(core, &replica);
  raftsim::ReplicaState before = replica.state;
  if (replica.counted) before.configuration = std::exchange(replica.counted, nullptr);
  ReadAfter(core, &replica);
  raftsim::Outbox out;
  for (const raft::DiskOperation& operation : effects.disk) AddWrites(operation, &out.disk);
  for (const raftsim::DiskWrite& write : out.disk)
    if (!Take(write, before, id, &replica)) return;
  // The log trims itself, and tells the core.
  if (const Index start = core.log().start().index;
      start > replica.written.start.index && !replica.halted) {
    out.disk.emplace_back().trim_to = start;
    if (!Take(out.disk.back(), before, id, &replica)) return;
  }
  AddAnswers(effects, &replica, &out);
  const bool single = replica.inputs == 1 && !replica.halted;
  if (!single) replica.received.reset();
  const raftsim::Step step{ViewOf(id, replica), std::move(before), replica.state, &out,
                           std::exchange(replica.received, nullptr)};
  for (const auto& checker : checkers_)
    if (single || checker != checkers_.back()) checker->OnStep(step);
  Judge();
  for (raftsim::DiskWrite& write : out.disk) {
    const bool trims = write.trim_to.has_value();
    replica.under_way.push_back({std::move(write), trims});
  }
  Settle(&replica);
  replica.inputs = 0;
  replica.disk_failed = replica.halted;
}

// A halted core writes nothing any more, not even what its log has already taken.
void RaftChecks::ReadAfter(const raft::Core& core, Replica* replica) {
  if (!replica->halted) return raftsim::ReadState(core, &replica->state);
  const Index shown = std::min(core.commit_index(), replica->written.last_index());
  replica->state.commit = std::max(replica->state.commit, shown);
}

// An install and the entries behind it may be one operation.
void RaftChecks::AddWrites(const raft::DiskOperation& operation,
                           std::vector<raftsim::DiskWrite>* out) {
  raftsim::DiskWrite write;
  write.sequence = operation.sequence.value();
  write.term = operation.term;
  write.commit = operation.write.commit_index;
  if (operation.install) {
    out->push_back(write);
    out->back().install = InstalledLog(*operation.install);
  }
  write.truncate_from = operation.write.truncate_from;
  write.hard_state = operation.write.hard_state;
  for (const Entry& entry : operation.write.entries) write.entries.push_back(NoteWritten(entry));
  out->push_back(std::move(write));
}

// A batch that has lost only trimmed records counts as its original. Nothing else that removes
// records shows here: compacted entries travel as files, and placeholders follow damage.
raftsim::SimEntry RaftChecks::NoteWritten(const Entry& entry) {
  raftsim::SimEntry seen = SeenEntry(entry);
  const std::pair key(seen.index, seen.term);
  const auto [original, first] = entries_.try_emplace(key, seen);
  if (first && seen.kind == EntryKind::kData) batches_[key] = entry.payload();
  if (first && seen.kind == EntryKind::kMeta)
    if (const std::optional<Offset> trim = TrimOf(entry.payload())) trims_[key] = *trim;
  if (seen.payload != original->second.payload && seen.kind == EntryKind::kData &&
      DiffersOnlyByTrim(batches_[key], entry.payload(), CommittedTrim()))
    seen.payload = original->second.payload;
  return seen;
}

Offset RaftChecks::CommittedTrim() const {
  Offset highest;
  for (const auto& [key, trim] : trims_)
    if (key.first <= ledger_.last() && Committed(key.first).term == key.second)
      highest = std::max(highest, trim);
  return highest;
}

std::shared_ptr<const raftsim::LogImage> RaftChecks::InstalledLog(const raft::InstallPoint& point) {
  const LogEnd& end = point.end;
  const bool committed = end.last_index <= ledger_.last() &&
                         Committed(end.last_index).term == end.last_term &&
                         Committed(end.last_index).next_offset == end.next_offset;
  if (!committed) {
    Violate("I12: a log to index ", end.last_index, " of term ", end.last_term,
            " is installed, and that is not committed");
    return std::make_shared<const raftsim::LogImage>();
  }
  raftsim::LogImage log = BeginLog(point.start, point.configuration);
  for (Index i = point.start.index; i <= end.last_index; ++i) log.Append(Committed(i));
  log.commit = end.last_index;
  return std::make_shared<const raftsim::LogImage>(std::move(log));
}

// Whether the log can be followed any further.
bool RaftChecks::Take(const raftsim::DiskWrite& write, const raftsim::ReplicaState& before,
                      ReplicaId id, Replica* replica) {
  if (!violation_.empty()) return false;
  for (const auto& checker : checkers_)
    checker->OnWrite(ViewOf(id, *replica), before, replica->state, write);
  if (!Judge()) return false;
  replica->written.Apply(write);
  return true;
}

void RaftChecks::AddAnswers(const raft::Effects& effects, Replica* replica, raftsim::Outbox* out) {
  for (const raft::Message& message : effects.messages) {
    out->messages.push_back(raftsim::PacketOf(message));
    const raft::MessageType type = out->messages.back().type;
    const bool heartbeat =
        type == raft::MessageType::kHeartbeat || type == raft::MessageType::kHeartbeatReply;
    messages_ += heartbeat ? 0 : 1;
  }
  for (const raft::ProposalResult& result : effects.results) AddResult(result, replica, out);
  for (const raft::ReadResult& read : effects.reads) {
    const auto began = replica->reads.extract(read.id);
    if (!began.empty()) out->reads.push_back({began.mapped(), read.index});
  }
}

void RaftChecks::AddResult(const raft::ProposalResult& result, Replica* replica,
                           raftsim::Outbox* out) const {
  if (const auto* accepted = std::get_if<raft::ProposalAccepted>(&result.result)) {
    const auto entry = entries_.find({accepted->index, accepted->term});
    if (entry != entries_.end()) replica->proposals[result.id] = entry->second.payload;
    return;
  }
  const auto proposal = replica->proposals.extract(result.id);
  if (proposal.empty()) return;
  if (const auto* committed = std::get_if<raft::ProposalCommitted>(&result.result)) {
    out->results.push_back({proposal.mapped(), raftsim::Outcome::kCommitted, committed->index});
  } else if (std::holds_alternative<raft::ProposalLost>(result.result)) {
    out->results.push_back({proposal.mapped(), raftsim::Outcome::kLost, Index{}});
  }
}

}  // namespace varve::clustersim
