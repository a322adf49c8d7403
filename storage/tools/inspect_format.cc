// The report as tables for people.
#include <algorithm>
#include <initializer_list>
#include <ostream>
#include <utility>

#include "common/base/strings.h"
#include "common/base/table.h"
#include "storage/tools/inspect_files.h"

namespace varve::storage {
namespace {

Table TableOf(std::initializer_list<const char*> headings) {
  std::vector<Table::Column> columns;
  for (const char* heading : headings) columns.push_back({heading});
  return Table(std::move(columns));
}

std::string State(const FileFinding& finding) {
  if (finding.verdict == Verdict::kOk) return "ok";
  std::string text =
      StrCat(NameOf(finding.verdict), " at ", finding.position, ": ", finding.reason);
  if (!finding.recovery.empty()) text += StrCat(" (recovery ", finding.recovery, ")");
  return text;
}

void PrintFindings(std::string_view title, const std::vector<FileFinding>& findings,
                   std::ostream& out) {
  if (findings.empty()) return;
  out << '\n' << title << '\n';
  Table table = TableOf({"file", "bytes", "state"});
  for (const FileFinding& f : findings) table.AddRow({f.path, StrCat(f.bytes), State(f)});
  out << table.Render(/*bold=*/false, "  ");
}

void PrintIdentity(const InspectReport& report, std::ostream& out) {
  out << "data directory " << report.path << '\n';
  if (report.in_use)
    out << "  in use by a running broker: what is being written meanwhile may look torn\n";
  if (!report.verified) out << "  payloads were not verified\n";
  if (report.identity) {
    out << "  cluster " << report.identity->cluster.ToString() << ", directory "
        << report.identity->directory.ToString() << ", node " << report.identity->node << '\n';
  }
  out << "  identity: " << State(report.identity_file) << '\n';
}

std::string DescribeFrame(const InspectedFrame& frame) {
  std::string text =
      StrCat("group ", frame.group, " frame ", frame.sequence, ", epoch ", frame.replica_epoch,
             ", term ", frame.term, ", commit ", frame.commit_index, ", end ", frame.end.last_index,
             "/", frame.end.next_offset);
  for (const std::string& step : frame.steps) text += "; " + step;
  return text;
}

void PrintJournal(const InspectReport& report, bool commits, std::ostream& out) {
  out << "\njournal\n";
  Table table = TableOf({"file", "bytes", "generation", "checkpoint", "commits", "frames",
                         "sequences", "durable through", "state"});
  for (const InspectedJournalFile& file : report.journal) {
    size_t frames = 0;
    CommitSequence durable;
    for (const InspectedCommit& commit : file.commits) {
      frames += commit.frames.size();
      durable = std::max(durable, commit.durable_through);
    }
    table.AddRow({file.finding.path, StrCat(file.finding.bytes), StrCat(file.generation),
                  file.checkpoint ? (file.newest_checkpoint ? "newest" : "valid") : "none",
                  StrCat(file.commits.size()), StrCat(frames),
                  file.commits.empty()
                      ? "-"
                      : StrCat(file.commits.front().sequence, "-", file.commits.back().sequence),
                  StrCat(durable), State(file.finding)});
  }
  out << table.Render(/*bold=*/false, "  ");
  if (!commits) return;
  for (const InspectedJournalFile& file : report.journal) {
    for (const InspectedCommit& commit : file.commits) {
      out << "  " << file.finding.path << " at " << commit.position << ": commit "
          << commit.sequence << ", durable through " << commit.durable_through << ", "
          << commit.bytes << " bytes, " << commit.frames.size() << " frames\n";
      for (const InspectedFrame& frame : commit.frames)
        out << "    " << DescribeFrame(frame) << '\n';
    }
  }
}

void PrintRecords(std::string_view title, const std::vector<const ReplicaRecord*>& records,
                  std::ostream& out) {
  if (records.empty()) return;
  out << '\n' << title << '\n';
  Table table = TableOf({"group", "epoch", "term", "vote", "commit", "log start", "log end",
                         "next offset", "last frame", "synced", "voters", "segments", ""});
  for (const ReplicaRecord* r : records) {
    const ReplicaScalars& s = r->scalars;
    table.AddRow({StrCat(r->group), StrCat(r->replica_epoch), StrCat(s.hard_state.term),
                  DescribeReplica(s.hard_state.vote), StrCat(s.commit_index), StrCat(s.start.index),
                  StrCat(s.end.last_index), StrCat(s.end.next_offset), StrCat(r->last_frame),
                  StrCat(r->sync_point.index),
                  DescribeReplicas(r->configurations.committed.configuration.voters),
                  StrCat(r->segments.size()),
                  !r->suspect              ? ""
                  : r->suspect_why.empty() ? "suspect"
                                           : "suspect: " + r->suspect_why});
  }
  out << table.Render(/*bold=*/false, "  ");
}

void PrintMarks(const PeerMarks& peers, std::ostream& out) {
  if (peers.marks().empty()) return;
  out << "\ndurable positions of peers\n";
  Table table = TableOf({"node", "directory", "process epoch", "incarnation", "durable commit"});
  for (const PeerMark& mark : peers.marks()) {
    table.AddRow({StrCat(mark.node), mark.directory.ToString(), StrCat(mark.process_epoch),
                  StrCat(mark.incarnation), StrCat(mark.durable)});
  }
  out << table.Render(/*bold=*/false, "  ");
}

void PrintSegments(const InspectReport& report, std::ostream& out) {
  Table table = TableOf({"segment, index or state", "bytes", "entries", "indices", "offsets",
                         "valid to", "synced to", "state"});
  bool any = false;
  for (const InspectedGroup& group : report.groups) {
    any |= !group.segments.empty() || !group.indexes.empty() || !group.states.empty() ||
           !group.others.empty();
    for (const InspectedSegment& s : group.segments) {
      table.AddRow({s.finding.path, StrCat(s.finding.bytes), StrCat(s.frames),
                    s.first ? StrCat(s.first->first_index, "-", s.last->last_index) : "-",
                    s.first ? StrCat(s.first->base_offset, "-", s.last->last_offset) : "-",
                    StrCat(s.end_position), StrCat(s.synced_position), State(s.finding)});
    }
    for (const InspectedIndex& i : group.indexes) {
      table.AddRow({i.finding.path, StrCat(i.finding.bytes), StrCat(i.rows, " rows"), "", "", "",
                    "", State(i.finding)});
    }
    for (const InspectedState& s : group.states) {
      table.AddRow({s.finding.path, StrCat(s.finding.bytes),
                    StrCat(s.summary.digest.items, " items"), StrCat("-", s.name.index), "", "", "",
                    State(s.finding)});
    }
    for (const FileFinding& f : group.others)
      table.AddRow({f.path, StrCat(f.bytes), "", "", "", "", "", State(f)});
  }
  if (!any) return;
  out << "\nsegments\n";
  out << table.Render(/*bold=*/false, "  ");
}

void PrintFolds(const InspectReport& report, std::ostream& out) {
  if (!report.fold) return;
  out << "\nfolds: " << State(report.fold->finding) << '\n';
  if (report.fold->folds.empty()) return;
  Table table = TableOf({"group", "generation", "applied", "term", "keys", "bytes", "hash"});
  for (const InspectedFold& f : report.fold->folds) {
    table.AddRow({StrCat(f.group), StrCat(f.fold.generation), StrCat(f.fold.position.applied),
                  StrCat(f.fold.position.term), StrCat(f.keys), StrCat(f.bytes), StrCat(f.hash)});
  }
  out << table.Render(/*bold=*/false, "  ");
}

void PrintRecovery(const InspectReport& report, std::ostream& out) {
  const RecoveryPreview& preview = report.recovery;
  out << "\nrecovery\n";
  if (preview.starts) {
    out << "  startup reads the checkpoint of process epoch " << preview.process_epoch
        << " and continues after commit " << preview.last_commit << " (durable through "
        << preview.durable_through << ")\n";
  } else {
    out << "  a start is refused: " << preview.refusal << '\n';
  }
  if (preview.suspect + preview.damaged > 0) {
    out << "  suspect replicas: " << preview.suspect << ", damaged segments: " << preview.damaged
        << '\n';
  }
  for (const std::string& note : preview.notes) out << "  " << note << '\n';
}

}  // namespace

std::string DescribeReplica(const ReplicaId& id) {
  return id.empty() ? "-" : StrCat(id.node, ".", id.epoch);
}

std::string DescribeReplicas(const std::vector<ReplicaId>& ids) {
  std::string text;
  for (const ReplicaId& id : ids) {
    if (!text.empty()) text += ' ';
    text += DescribeReplica(id);
  }
  return text.empty() ? "-" : text;
}

uint64_t InspectReport::CountDamage() const {
  uint64_t count = IsDamage(identity_file.verdict) ? 1 : 0;
  const auto add = [&](const FileFinding& f) { count += IsDamage(f.verdict) ? 1 : 0; };
  for (const auto& file : journal) add(file.finding);
  for (const auto& group : groups) {
    for (const auto& segment : group.segments) add(segment.finding);
    for (const auto& index : group.indexes) add(index.finding);
    for (const auto& state : group.states) add(state.finding);
    for (const auto& other : group.others) add(other);
  }
  if (fold) add(fold->finding);
  for (const auto& finding : trash) add(finding);
  for (const auto& finding : others) add(finding);
  return count;
}

void WriteInspectText(const InspectReport& report, bool commits, std::ostream& out) {
  PrintIdentity(report, out);
  PrintJournal(report, commits, out);
  std::vector<const ReplicaRecord*> records;
  for (const InspectedJournalFile& file : report.journal) {
    if (!file.newest_checkpoint) continue;
    for (const auto& [group, record] : file.checkpoint->replicas.records())
      records.push_back(&record);
  }
  PrintRecords("replicas in the newest checkpoint", records, out);
  records.clear();
  for (const InspectedGroup& group : report.groups)
    if (group.record) records.push_back(&*group.record);
  PrintRecords("replicas after the journal", records, out);
  PrintMarks(report.recovery.peers, out);
  PrintSegments(report, out);
  PrintFolds(report, out);
  PrintFindings("trash", report.trash, out);
  PrintFindings("other files", report.others, out);
  PrintRecovery(report, out);
  const uint64_t damage = report.CountDamage();
  out << '\n'
      << (damage == 0 ? "no damage found" : StrCat("damage found in ", damage, " files")) << '\n';
}

}  // namespace varve::storage
