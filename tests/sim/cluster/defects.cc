#include "tests/sim/cluster/defects.h"

#include <algorithm>

namespace varve::clustersim {
namespace {

using raft::ShellDefect;
using server::Defect;
using server::GroupDefect;

constexpr ClusterDefect kClusterDefects[] = {
    {"write-counts-at-once", ShellDefect::kWriteCountsAtOnce, 5},
    {"unvouched-forgotten", ShellDefect::kUnvouchedForgotten, 2},
    {"never-wakes", ShellDefect::kNeverWakes, 37},
    {"deaf-for-ever", ShellDefect::kDeafForEver, 37},
    {"lane-takes-one-packet", ShellDefect::kLaneTakesOnePacket, 5},
    {"restart-unnoticed", ShellDefect::kRestartUnnoticed, 7},
    {"acknowledged-when-accepted", Defect::kAcknowledgedWhenAccepted, 1},
    {"unknown-taken-for-lost", Defect::kUnknownTakenForLost, 24},
    {"reads-uncommitted", Defect::kReadsUncommitted, 5},
    {"reads-before-confirmed", Defect::kReadsBeforeConfirmed, 39},
    {"aborted-shown", Defect::kAbortedShown, 4, TransactionOptions},
    {"open-shown", Defect::kOpenShown, 4, TransactionOptions},
    {"stable-included", Defect::kStableIncluded, 4, TransactionOptions},
    {"outcomes-unknown", Defect::kOutcomesUnknown, 9, TransactionOptions},
    {"undecided-counts", Defect::kUndecidedCounts, 3, TransactionOptions},
    {"markers-sent-once", Defect::kMarkersSentOnce, 9, TransactionOptions},
    {"writes-overtake", Defect::kWritesOvertake, 4},
    {"room-unnoticed", Defect::kRoomUnnoticed, 2},
    {"room-not-returned", Defect::kRoomNotReturned, 18},
    {"trimmed-before-committed", Defect::kTrimmedBeforeCommitted, 10},
    {"full-unreported", Defect::kFullUnreported, 1},
    {"repetitions-appended", Defect::kRepetitionsAppended, 152},
    {"repetitions-forgotten", Defect::kRepetitionsForgotten, 4},
    {"under-way-left-out", Defect::kUnderWayLeftOut, 4},
    {"offsets-from-log-start", Defect::kOffsetsFromLogStart, 20},
    {"state-unsaved", Defect::kStateUnsaved, 10},
    {"state-not-installed", Defect::kStateNotInstalled, 10},
    {"condition-ignores-in-flight", Defect::kConditionIgnoresInFlight, 1, ConditionalOptions},
    {"retry-conflicts", Defect::kRetryConflicts, 1, ConditionalOptions},
    {"conflict-before-commit", Defect::kConflictBeforeCommit, 1, ConditionalOptions},
    {"eviction-unnoticed", Defect::kEvictionUnnoticed, 2, KeyConditionOptions},
    {"key-read-unconfirmed", Defect::kKeyReadUnconfirmed, 4, KeyIndexOptions},
    {"index-read-behind", Defect::kIndexReadBehind, 1, KeyIndexOptions},
    {"index-shows-aborted", Defect::kIndexShowsAborted, 1, KeyIndexOptions},
    {"index-skips-undecided", Defect::kIndexSkipsUndecided, 1, KeyIndexOptions},
    {"ids-not-claimed", Defect::kIdsNotClaimed, 1, KeyIndexOptions},
    {"removed-data-kept", Defect::kRemovedDataKept, 1},
    {"any-directory-begins", Defect::kAnyDirectoryBegins, 2},
    {"wiped-keeps-epoch", Defect::kWipedKeepsEpoch, 25},
    {"leaving-forgotten", Defect::kLeavingForgotten, 8},
    {"removal-unchecked", Defect::kRemovalUnchecked, 25},
    {"joint-left-out", Defect::kJointLeftOut, 18},
    {"given-twice", GroupDefect::kGivenTwice, 4, GroupOptions},
    {"commit-unchecked", GroupDefect::kCommitUnchecked, 1, GroupOptions},
    {"holding-unwritten", GroupDefect::kHoldingUnwritten, 2, GroupOptions},
};

void PlantNothing() {
  raft::planted_shell_defect = ShellDefect::kNone;
  server::planted_defect = Defect::kNone;
  server::planted_group_defect = GroupDefect::kNone;
}

void Plant(ShellDefect defect) { raft::planted_shell_defect = defect; }
void Plant(Defect defect) { server::planted_defect = defect; }
void Plant(GroupDefect defect) { server::planted_group_defect = defect; }

}  // namespace

std::span<const ClusterDefect> ClusterDefects() { return kClusterDefects; }

const ClusterDefect* DefectNamed(std::string_view name) {
  const auto* const at =
      std::find_if(std::begin(kClusterDefects), std::end(kClusterDefects),
                   [name](const ClusterDefect& defect) { return defect.name == name; });
  return at == std::end(kClusterDefects) ? nullptr : at;
}

PlantedDefect::PlantedDefect(const ClusterDefect& defect) {
  PlantNothing();
  std::visit([](auto at) { Plant(at); }, defect.at);
}

PlantedDefect::~PlantedDefect() { PlantNothing(); }

}  // namespace varve::clustersim
