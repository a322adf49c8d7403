// Defects of the broker that tests plant (common/base/planted_defect.h).
#ifndef VARVE_SERVER_API_DEFECT_H_
#define VARVE_SERVER_API_DEFECT_H_

#include <cstdint>

#include "common/base/planted_defect.h"

namespace varve::server {

enum class Defect : uint8_t {
  kNone,
  // What clients are told.
  kAcknowledgedWhenAccepted,  // by the leader alone
  kUnknownTakenForLost,       // a batch that may be in the log is refused
  kReadsUncommitted,          // readers get what the leader's log ends with
  kReadsBeforeConfirmed,      // a new leader answers for offsets that it has not committed
  // Transactions.
  kAbortedShown,      // to readers of committed records
  kOpenShown,         // likewise
  kStableIncluded,    // the record at the last stable offset is taken for a stable one
  kOutcomesUnknown,   // readers are served before their broker knows how transactions ended
  kUndecidedCounts,   // what a coordinator could not write down
  kMarkersSentOnce,   // whether or not they arrive
  kLateMarkersCount,  // those of an earlier transaction
  // Coordinators and their folds.
  kFoldKeptBehind,         // though what deletes its keys was compacted away
  kFoldKeptAhead,          // of a log that began anew
  kCompactedAboveFold,     // whose own replica has not folded it; the fold goes on
  kKnownInFormerTerm,      // who leads again goes on with what it knew
  kTermOfDecisionIgnored,  // what was decided in one term is appended in another
  kDecidesBeforeFolded,    // who leads goes by what it had folded before it led
  // Where raft meets the storage.
  kWritesOvertake,          // one that needs no room goes before those that wait for it
  kRoomUnnoticed,           // by the writes that wait for it
  kRoomNotReturned,         // of batches that were refused
  kTrimmedBeforeCommitted,  // the log moves its start when the trim is appended
  kFullUnreported,          // leaders elsewhere do not hear of a full disk
  // Producers whose records are to be there once.
  kRepetitionsAppended,   // what is under way is not looked at
  kRepetitionsForgotten,  // what was appended is not remembered
  kUnderWayLeftOut,       // of what a segment start states
  kOffsetsFromLogStart,   // of what was appended before are told
  kStateUnsaved,          // when the log before it goes
  kStateNotInstalled,     // with the log
  // Conditional appends.
  kConditionIgnoresInFlight,  // The expected offset is compared with the high watermark.
  kRetryConflicts,            // The condition is checked before the producer's earlier batches.
  kConflictBeforeCommit,      // Entries that may still be lost cause a conflict.
  kEvictionUnnoticed,         // A key that the leader has forgotten counts as unchanged.
  // The index of keys.
  kKeyReadUnconfirmed,   // A deposed leader answers a read by key.
  kIndexReadBehind,      // A search does not wait for the index.
  kIndexShowsAborted,    // A search returns records of aborted transactions.
  kIndexSkipsUndecided,  // A search passes a record whose transaction has no marker yet.
  kIdsNotClaimed,        // Two calls with one id both find it missing.
  // Who belongs to a group.
  kRemovedDataKept,     // and reported as removed
  kAnyDirectoryBegins,  // a wiped broker begins its old replicas anew, and votes
  kWipedKeepsEpoch,     // nobody gives its replicas another epoch
  kLeavingForgotten,    // nobody removes what a broker gave up
  kRemovalUnchecked,    // an older removal takes a newer replica along
  kJointLeftOut,        // two voters change in one step
  // Backup and restore.
  kCutWithoutHold,      // leaders go on proposing while the logs' ends are noted
  kCutUnconfirmed,      // a deposed leader's commit index counts
  kCompactedBeyondCut,  // a log is uploaded although compaction has passed the cut
  kProducerSurvives,    // a restore leaves transactional ids as they were
  kCollectsNamedPacks,  // that are older than the oldest restore point, which still names them
  // Tiered storage.
  kEvictedBeforeArchived,  // a segment leaves the disk while its upload is in flight
  kCollectsPointObjects,   // that only a restore point still names
};

inline Defect& planted_defect = DefectSwitch<Defect>::planted;

}  // namespace varve::server

#endif  // VARVE_SERVER_API_DEFECT_H_
