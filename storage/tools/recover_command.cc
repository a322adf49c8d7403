#include "storage/tools/recover_command.h"

#include <algorithm>
#include <optional>
#include <ostream>
#include <set>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "common/base/error.h"
#include "storage/tools/accept_loss.h"
#include "storage/tools/tool_arguments.h"

namespace varve::storage {
namespace {

constexpr int kClean = 0;
constexpr int kUsageError = 2;
constexpr int kLossRemains = 10;

constexpr std::string_view kUsage =
    R"(usage: varved recover DIR [--lost-brokers NODE,... | --only-survivor] [--accept-loss]
       varved recover DIR --undo

Says which replicas of a data directory are damaged or suspect, and what may be lost. The broker
must be stopped. Without --accept-loss nothing is changed.

  --accept-loss  lets suspect replicas that are the sole voter of their partition go on with what
                 verifies; what is lost then is lost for good
  --lost-brokers NODE,...
                 these brokers are lost, and with them the majority of the metadata: names the
                 partitions that lose anything. With --accept-loss this broker becomes the
                 controller, and the other survivors rejoin it with their replicas. Accept on one
                 broker only, the one with the newest metadata
  --only-survivor  the same when all other brokers are lost: unless one of them calls within 15
                 seconds of the start, the partitions continue with what this broker holds
  --undo         takes back such a recovery if it ran on a second survivor, or on the wrong one

exit code: 0 no replica is suspect, or none is any more; 10 some are, and stay so; 2 wrong usage,
3 no such directory or no data directory, 4 a broker runs on it, 5 not permitted, 11 files of
another cluster or node, 78 written by a newer varve, 1 otherwise: damage that concerns the whole
directory, for example
)";

int Fail(const absl::Status& status, std::ostream& err) {
  err << "varved recover: " << MessageOf(status) << '\n';
  return ToolExitCode(status);
}

void PrintEnd(const ReplicaLoss& loss, std::ostream& out) {
  if (!loss.end_after) {
    out << "  nothing of the log verifies: restore its files, or delete the topic\n";
    return;
  }
  const LogEnd& after = *loss.end_after;
  if (after.last_index < loss.end.last_index) {
    out << "  lost: entries " << after.last_index + 1 << " to " << loss.end.last_index
        << ", offsets " << after.next_offset << " to " << loss.end.next_offset - 1
        << "; these offsets will be given to other records\n";
  }
  out << "  may also be lost: a vote, and acknowledged entries after entry " << loss.end.last_index
      << '\n';
}

void Print(const ReplicaLoss& loss, std::ostream& out) {
  out << "group " << loss.group
      << (loss.suspect()          ? ": suspect\n"
          : !loss.damaged.empty() ? ": damaged, but keeps serving\n"
                                  : ": sound\n");
  if (loss.suspect()) out << "  " << loss.why << '\n';
  for (const DamagedRange& range : loss.damaged) {
    if (range.first > range.last) continue;
    out << "  entries " << range.first << " to " << range.last << " cannot be read: " << range.why
        << '\n';
  }
  if (!loss.suspect() && !loss.survives()) return;
  out << "  term " << loss.term << ", committed up to entry " << loss.commit_index
      << " as far as is known, log up to entry " << loss.end.last_index << '\n';
  PrintEnd(loss, out);
  for (const ReplicaId lost : loss.lost_voters) {
    out << "  the voter on node " << lost.node << " is removed\n";
  }
  if (!loss.sole_voter && !loss.survives())
    out << "  it is not the sole voter: it recovers from the other replicas of the partition\n";
  if (loss.acceptable()) {
    out << "  with --accept-loss: the log ends at entry " << loss.end_after->last_index
        << ", the term becomes " << loss.term_after << '\n';
  }
}

size_t Count(const LossReport& report, bool (ReplicaLoss::*which)() const) {
  return static_cast<size_t>(std::ranges::count_if(report.losses, which));
}

std::optional<std::set<NodeId>> ParseNodes(const std::string& list) {
  std::set<NodeId> nodes;
  for (const absl::string_view item : absl::StrSplit(list, ',')) {
    uint32_t node = 0;
    if (!absl::SimpleAtoi(item, &node) || node == 0) return std::nullopt;
    nodes.insert(NodeId(node));
  }
  return nodes;
}

// An empty `lost` stands for all other brokers.
void PrintForecast(const LossReport& report, const std::set<NodeId>& lost,
                   const MetadataReader& reader, std::ostream& out) {
  const auto is_lost = [&](NodeId node) {
    return lost.empty() ? node != report.node : lost.contains(node);
  };
  absl::StatusOr<std::string> partitions = std::string();
  if (!report.metadata_entries.ok())
    partitions = report.metadata_entries.status();
  else if (reader.forecast)
    partitions =
        reader.forecast(*report.metadata_entries, report.metadata_consistent_from, is_lost);
  out << partitions.value_or(StrCat("the partitions cannot be listed from this directory: ",
                                    MessageOf(partitions.status()), "\n"))
      << "the metadata here ends at term " << report.metadata_end.last_term << ", entry "
      << report.metadata_end.last_index
      << "; accept the loss only on the survivor with the highest term, then entry\n"
      << "one directory cannot show later changes of the metadata, the state of the other "
         "survivors' replicas, or how many records only the lost brokers held\n";
  if (report.kind == RecoveryKind::kExclusive)
    out << "every replica here goes on alone, because one is suspect; all other brokers must then "
           "start with empty directories\n";
  if (report.kind == RecoveryKind::kLostBrokers && Count(report, &ReplicaLoss::survives) == 0)
    out << "this list has no effect, because the metadata here has no other member; to change the "
           "list of an earlier recovery, run --undo first\n";
  if (report.kind == RecoveryKind::kOnlySurvivor)
    out << "if another broker has survived, use --lost-brokers instead\n";
}

int Accept(FileSystem& files, const std::string& directory, const LossReport& report,
           std::ostream& out, std::ostream& err) {
  out.flush();  // before anything is changed
  if (const absl::Status status = AcceptLoss(files, directory, report); !status.ok())
    return Fail(status, err);
  const size_t acceptable = Count(report, &ReplicaLoss::acceptable);
  size_t left = 0;
  for (const ReplicaLoss& loss : report.losses)
    left += (loss.suspect() || loss.survives()) && !loss.acceptable() ? 1 : 0;
  out << "accepted: " << acceptable << " of " << acceptable + left;
  if (Count(report, &ReplicaLoss::survives) == 0) {
    out << " suspect replicas resume\n";
  } else {
    out << " replicas resume, with this broker alone\n";
    if (report.kind == RecoveryKind::kLostBrokers)
      out << "next: start this broker and all other survivors, then run 'varve partition "
             "recover'\n";
  }
  return left == 0 ? kClean : kLossRemains;
}

int Undo(FileSystem& files, const std::string& directory, const MetadataReader& reader,
         std::ostream& out, std::ostream& err) {
  if (const absl::Status status = UndoRecovery(files, directory, reader.dispensable); !status.ok())
    return Fail(status, err);
  out << "undone: this broker can join the recovery of another survivor\n";
  return kClean;
}

int UsageError(std::string_view why, std::ostream& err) {
  err << "varved recover: " << why << '\n' << kUsage;
  return kUsageError;
}

}  // namespace

int RunRecover(FileSystem& files, std::span<const std::string> arguments, std::ostream& out,
               std::ostream& err, const MetadataReader& reader) {
  bool accept = false, only_survivor = false, names_lost = false, undo = false;
  std::string list;
  const ToolArguments parsed =
      ParseToolArguments(arguments, {{"--accept-loss", &accept},
                                     {"--undo", &undo},
                                     {"--only-survivor", &only_survivor},
                                     {"--lost-brokers", &names_lost, &list}});
  if (!parsed.error.empty()) return UsageError(parsed.error, err);
  if (parsed.help) {
    out << kUsage;
    return kClean;
  }
  if (undo && (accept || only_survivor || names_lost))
    return UsageError("--undo takes no other option", err);
  if (undo) return Undo(files, parsed.directory, reader, out, err);
  const auto lost = names_lost ? ParseNodes(list) : std::set<NodeId>();
  if (!lost || (names_lost && only_survivor))
    return UsageError("--lost-brokers takes node ids such as 2,3, and excludes --only-survivor",
                      err);
  LossScope scope = only_survivor ? LossScope::kOnlySurvivor : LossScope::kSoleVoters;
  if (names_lost) scope = LossScope::kLostMajority;
  auto report = ExamineLoss(files, parsed.directory, scope);
  if (!report.ok()) return Fail(report.status(), err);
  if (lost->contains(report->node))
    return UsageError(StrCat("this directory is node ", report->node, ", which is not lost"), err);
  if (names_lost && reader.declare_lost)
    report->declaration = std::bind_front(reader.declare_lost, *lost);
  for (const ReplicaLoss& loss : report->losses) Print(loss, out);
  if (scope != LossScope::kSoleVoters) PrintForecast(*report, *lost, reader, out);
  const size_t suspect = Count(*report, &ReplicaLoss::suspect);
  out << report->replicas << " replicas, " << Count(*report, &ReplicaLoss::damaged_only)
      << " damaged, " << suspect << " suspect\n";
  if (accept && Count(*report, &ReplicaLoss::acceptable) > 0)
    return Accept(files, parsed.directory, *report, out, err);
  if (suspect + Count(*report, &ReplicaLoss::survives) == 0) return kClean;
  out << "nothing was changed\n";
  return kLossRemains;
}

}  // namespace varve::storage
