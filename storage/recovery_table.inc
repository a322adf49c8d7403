// The decision table of recovery. One row per decision; enum, lookup and a page of the
// manual (scripts/site) come from it. Within one table, every combination of what may be seen matches
// exactly one row (recovery_table_test).
//
// error: of a refusal or damage; OK otherwise. unreachable: why no directory leads to the row; empty for all
// others, which a test reaches from real files (recovery_rows_test).
//
// VARVE_RECOVERY_ROW(observation, Name, verdict, error, "reason", "unreachable", what is seen...)

// The directory. (lock, identity, journal, groups)
VARVE_RECOVERY_ROW(DirectoryObservation, SecondOwner, kRefuse, DIRECTORY_IN_USE,
    "Two brokers on one directory would each overwrite what the other acknowledged.",
    "",
    LockSeen::kHeldElsewhere, kAny, kAny, kAny)
VARVE_RECOVERY_ROW(DirectoryObservation, NewerIdentity, kRefuse, NEWER_FORMAT,
    "A newer version may have stored what this one would not see.",
    "",
    LockSeen::kTaken, IdentitySeen::kNewerFormat, kAny, kAny)
VARVE_RECOVERY_ROW(DirectoryObservation, ForeignIdentity, kRefuse, FOREIGN_DIRECTORY,
    "Replicas of another cluster or node must not vote or acknowledge here.",
    "",
    LockSeen::kTaken, IdentitySeen::kForeign, kAny, kAny)
VARVE_RECOVERY_ROW(DirectoryObservation, DamagedIdentity, kRefuse, DATA_LOSS,
    "The identity is replaced as a whole and synced: a crash leaves the old or the new one.",
    "",
    LockSeen::kTaken, IdentitySeen::kDamaged, kAny, kAny)
VARVE_RECOVERY_ROW(DirectoryObservation, NewDirectory, kBegin, OK,
    "Nothing was ever written here.",
    "",
    LockSeen::kTaken, IdentitySeen::kMissing, ContentsSeen::kNone, ContentsSeen::kNone)
VARVE_RECOVERY_ROW(DirectoryObservation, IdentityLost, kRefuse, DATA_LOSS,
    "The identity is durable before anything else is written: it was lost.",
    "",
    LockSeen::kTaken, IdentitySeen::kMissing, ContentsSeen::kNone, ContentsSeen::kSome)
VARVE_RECOVERY_ROW(DirectoryObservation, IdentityLostBesideJournal, kRefuse, DATA_LOSS,
    "The journal shows that the identity was lost.",
    "",
    LockSeen::kTaken, IdentitySeen::kMissing, ContentsSeen::kSome, kAny)
VARVE_RECOVERY_ROW(DirectoryObservation, CreationCutShort, kBegin, OK,
    "The first checkpoint never became durable: nothing was acknowledged.",
    "",
    LockSeen::kTaken, IdentitySeen::kValid, ContentsSeen::kNone, ContentsSeen::kNone)
VARVE_RECOVERY_ROW(DirectoryObservation, JournalLost, kRefuse, DATA_LOSS,
    "A replica's directory is made after its frame is durable: there was a journal.",
    "",
    LockSeen::kTaken, IdentitySeen::kValid, ContentsSeen::kNone, ContentsSeen::kSome)
VARVE_RECOVERY_ROW(DirectoryObservation, JournalFound, kUse, OK,
    "The journal describes the contents.",
    "",
    LockSeen::kTaken, IdentitySeen::kValid, ContentsSeen::kSome, kAny)

// One journal file. (header, role, checkpoint, commits)
VARVE_RECOVERY_ROW(JournalFileObservation, NewerJournalFile, kRefuse, NEWER_FORMAT,
    "A newer version may have acknowledged what it holds.",
    "",
    HeaderSeen::kNewerFormat, kAny, kAny, kAny)
VARVE_RECOVERY_ROW(JournalFileObservation, ForeignJournalFile, kRefuse, FOREIGN_DIRECTORY,
    "The file belongs to another directory.",
    "",
    HeaderSeen::kForeign, kAny, kAny, kAny)
VARVE_RECOVERY_ROW(JournalFileObservation, ListedFileMissing, kRefuse, DATA_LOSS,
    "The checkpoint needs the commits of every file that it lists.",
    "",
    HeaderSeen::kMissing, AnyOf(FileRole::kListed, FileRole::kListedOtherwise), kAny, kAny)
VARVE_RECOVERY_ROW(JournalFileObservation, UnlistedFileMissing, kRefuse, DATA_LOSS,
    "A file that nothing names cannot be missed.",
    "Only files that the checkpoint lists are looked up by number; all others come from the directory's listing.",
    HeaderSeen::kMissing, AnyOf(FileRole::kNewest, FileRole::kLater, FileRole::kUnlisted), kAny, kAny)
VARVE_RECOVERY_ROW(JournalFileObservation, ListedHeadDamaged, kRefuse, DATA_LOSS,
    "The head of a listed file was durable before the checkpoint that lists it.",
    "",
    HeaderSeen::kDamaged, AnyOf(FileRole::kListed, FileRole::kListedOtherwise), kAny, kAny)
VARVE_RECOVERY_ROW(JournalFileObservation, NewestHeadDamaged, kRefuse, DATA_LOSS,
    "A checkpoint counts only with the header before it.",
    "A checkpoint is read only from a file whose header validates.",
    HeaderSeen::kDamaged, FileRole::kNewest, kAny, kAny)
VARVE_RECOVERY_ROW(JournalFileObservation, TornRoll, kIgnore, OK,
    "The head is synced before the first commit: without one, a roll was cut short, or the file is a spare.",
    "",
    HeaderSeen::kDamaged, AnyOf(FileRole::kLater, FileRole::kUnlisted), kAny, LaterCommits::kNone)
VARVE_RECOVERY_ROW(JournalFileObservation, HeadDamagedBeforeCommits, kRefuse, DATA_LOSS,
    "The head is synced before the first commit: with one, it was valid once.",
    "",
    HeaderSeen::kDamaged, AnyOf(FileRole::kLater, FileRole::kUnlisted), kAny, LaterCommits::kFound)
VARVE_RECOVERY_ROW(JournalFileObservation, RollWithoutCheckpoint, kIgnore, OK,
    "A roll that a crash interrupted behind the header: no commit was written into it.",
    "",
    HeaderSeen::kValid, FileRole::kLater, kAny, LaterCommits::kNone)
VARVE_RECOVERY_ROW(JournalFileObservation, CheckpointDamagedBeforeCommits, kRefuse, DATA_LOSS,
    "The checkpoint is synced before the first commit: with one, it was valid once.",
    "",
    HeaderSeen::kValid, FileRole::kLater, kAny, LaterCommits::kFound)
VARVE_RECOVERY_ROW(JournalFileObservation, ListedFileReused, kRefuse, DATA_LOSS,
    "A file is used again only when no durable checkpoint lists it.",
    "",
    HeaderSeen::kValid, FileRole::kListedOtherwise, kAny, kAny)
VARVE_RECOVERY_ROW(JournalFileObservation, SpareFile, kIgnore, OK,
    "What it held is in segments; the file waits to be used again.",
    "",
    HeaderSeen::kValid, FileRole::kUnlisted, kAny, kAny)
VARVE_RECOVERY_ROW(JournalFileObservation, FileContinues, kUse, OK,
    "Its commits follow those before it.",
    "",
    HeaderSeen::kValid, AnyOf(FileRole::kNewest, FileRole::kListed), CheckpointSeen::kContinues, kAny)
VARVE_RECOVERY_ROW(JournalFileObservation, FileBreaks, kRefuse, DATA_LOSS,
    "The file before it goes on beyond the commit that its checkpoint follows.",
    "",
    HeaderSeen::kValid, AnyOf(FileRole::kNewest, FileRole::kListed), CheckpointSeen::kBreaks, kAny)
VARVE_RECOVERY_ROW(JournalFileObservation, ListedCheckpointDamaged, kRefuse, DATA_LOSS,
    "Without it the first commit of the file is unknown.",
    "",
    HeaderSeen::kValid, FileRole::kListed, CheckpointSeen::kDamaged, kAny)
VARVE_RECOVERY_ROW(JournalFileObservation, NewestCheckpointDamaged, kRefuse, DATA_LOSS,
    "The newest is chosen among those that validate.",
    "A file is the newest only because its checkpoint validated.",
    HeaderSeen::kValid, FileRole::kNewest, CheckpointSeen::kDamaged, kAny)

// The journal files together. (newest, mark)
VARVE_RECOVERY_ROW(JournalObservation, CheckpointsLost, kRefuse, DATA_LOSS,
    "A later generation is begun only when a checkpoint is durable.",
    "",
    NewestSeen::kNoneButUsed, kAny)
VARVE_RECOVERY_ROW(JournalObservation, MarkedFileLost, kRefuse, DATA_LOSS,
    "The mark is written behind a durable head and before the first commit: that file had a checkpoint, and may have had acknowledged commits.",
    "",
    AnyOf(NewestSeen::kFound, NewestSeen::kNone), MarkSeen::kLaterFile)
VARVE_RECOVERY_ROW(JournalObservation, MarkedFileCut, kRefuse, DATA_LOSS,
    "A file of the journal is as long as the mark says, or was cut.",
    "",
    NewestSeen::kFound, MarkSeen::kThatFileCut)
VARVE_RECOVERY_ROW(JournalObservation, MarkSilent, kIgnore, OK,
    "Older directories have no head pointer, and a torn slot leaves the previous one valid.",
    "",
    NewestSeen::kFound, AnyOf(MarkSeen::kMissing, MarkSeen::kDamaged))
VARVE_RECOVERY_ROW(JournalObservation, MarkAgrees, kUse, OK,
    "The checkpoint's file is the newest there ever was, and whole.",
    "",
    NewestSeen::kFound, MarkSeen::kThatFile)
VARVE_RECOVERY_ROW(JournalObservation, MarkBehind, kUse, OK,
    "A roll that a crash interrupted between the head and the mark.",
    "",
    NewestSeen::kFound, MarkSeen::kEarlierFile)
VARVE_RECOVERY_ROW(JournalObservation, NoJournal, kBegin, OK,
    "No head was ever durable: nothing was acknowledged.",
    "",
    NewestSeen::kNone, AnyOf(MarkSeen::kMissing, MarkSeen::kDamaged))
VARVE_RECOVERY_ROW(JournalObservation, MarkOfNothing, kRefuse, DATA_LOSS,
    "Without a checkpoint, every mark names a later file.",
    "A valid mark's generation is at least 1, and that of no checkpoint counts as 0.",
    NewestSeen::kNone, AnyOf(MarkSeen::kThatFile, MarkSeen::kThatFileCut, MarkSeen::kEarlierFile))

// Where the next commit is due. (commit, file, proof, place, list)
VARVE_RECOVERY_ROW(CommitObservation, CommitReplayed, kUse, OK,
    "Every checksum agrees, and the frames continue their replicas.",
    "",
    CommitSeen::kValid, kAny, kAny, CommitPlace::kBehindCheckpoint, kAny)
VARVE_RECOVERY_ROW(CommitObservation, CommitInCheckpoint, kRedo, OK,
    "The checkpoint knows what it led to; its bytes may not be synced.",
    "",
    CommitSeen::kValid, kAny, kAny, CommitPlace::kInCheckpoint, kAny)
VARVE_RECOVERY_ROW(CommitObservation, FrameMisfit, kSuspect, DATA_LOSS,
    "The writer makes frames that fit: one before it is lost.",
    "",
    CommitSeen::kMisfit, kAny, kAny, kAny, kAny)
VARVE_RECOVERY_ROW(CommitObservation, CommitMalformed, kRefuse, DATA_LOSS,
    "It was written so: by a defect or another version.",
    "",
    CommitSeen::kMalformed, kAny, kAny, kAny, kAny)
VARVE_RECOVERY_ROW(CommitObservation, CommitOutOfSequence, kRefuse, DATA_LOSS,
    "Sequences have no gaps and never restart: a write went astray.",
    "",
    CommitSeen::kOtherSequence, kAny, kAny, kAny, kAny)
VARVE_RECOVERY_ROW(CommitObservation, EarlierFileEnds, kEnd, OK,
    "The next file's checkpoint follows the commit before it.",
    "",
    kNoCommit, CommitFile::kEarlier, CommitProof::kNone, kAny, kAny)
VARVE_RECOVERY_ROW(CommitObservation, EarlierFileTraces, kEnd, OK,
    "A later commit in a file before the last is proof only if a checkpoint follows it.",
    "Traces are searched in the last file alone.",
    kNoCommit, CommitFile::kEarlier, CommitProof::kLaterCommit, kAny, kAny)
VARVE_RECOVERY_ROW(CommitObservation, DurableCommitDamaged, kSuspect, DATA_LOSS,
    "It was synced, and acknowledged: each replica with a frame in it has lost that.",
    "",
    kNoCommit, kAny, AnyOf(CommitProof::kDurableThrough, CommitProof::kMark), kAny, CommitList::kKnown)
VARVE_RECOVERY_ROW(CommitObservation, DurableCommitUnknown, kRefuse, DATA_LOSS,
    "The commit was durable, and no list says which replicas it affects.",
    "",
    kNoCommit, kAny, CommitProof::kDurableThrough, kAny, CommitList::kLost)
VARVE_RECOVERY_ROW(CommitObservation, DurableEndLost, kSuspect, DATA_LOSS,
    "The mark was written behind its sync, and nothing of it or behind it is left: every replica may have lost a frame.",
    "",
    kNoCommit, kAny, CommitProof::kMark, kAny, CommitList::kLost)
VARVE_RECOVERY_ROW(CommitObservation, CommitDamagedBeforeLater, kSuspect, DATA_LOSS,
    "Only one commit is in flight at a time, so a later commit proves that this one was synced.",
    "",
    kNoCommit, CommitFile::kLastListed, CommitProof::kLaterCommit, kAny, CommitList::kKnown)
VARVE_RECOVERY_ROW(CommitObservation, CommitUnknownBeforeLater, kRefuse, DATA_LOSS,
    "The commit was durable, and no list says which replicas it affects.",
    "",
    kNoCommit, CommitFile::kLastListed, CommitProof::kLaterCommit, kAny, CommitList::kLost)
VARVE_RECOVERY_ROW(CommitObservation, DurableMarksDamaged, kIgnore, OK,
    "It held only durable positions of peers, which their heartbeats restore.",
    "",
    kNoCommit, kAny, AnyOf(CommitProof::kDurableThrough, CommitProof::kMark), kAny, CommitList::kMarksAlone)
VARVE_RECOVERY_ROW(CommitObservation, MarksDamagedBeforeLater, kIgnore, OK,
    "A later commit shows that it was durable, but it held only durable positions of peers.",
    "",
    kNoCommit, CommitFile::kLastListed, CommitProof::kLaterCommit, kAny, CommitList::kMarksAlone)
VARVE_RECOVERY_ROW(CommitObservation, TornCommit, kCut, OK,
    "Nothing proves that its sync returned, so it was not acknowledged.",
    "",
    CommitSeen::kTorn, CommitFile::kLastListed, CommitProof::kNone, kAny, kAny)
VARVE_RECOVERY_ROW(CommitObservation, TornCommitHead, kCut, OK,
    "Its end was written and its beginning was not: sectors have no order.",
    "",
    CommitSeen::kHeadless, CommitFile::kLastListed, CommitProof::kNone, kAny, kAny)
VARVE_RECOVERY_ROW(CommitObservation, StaleCommit, kEnd, OK,
    "Every checksum includes the generation, so frames from the previous use of the file are invalid.",
    "",
    CommitSeen::kStale, CommitFile::kLastListed, CommitProof::kNone, kAny, kAny)
VARVE_RECOVERY_ROW(CommitObservation, GarbageBehindEnd, kCut, OK,
    "Parts of a write that was never acknowledged, or of a former life.",
    "",
    CommitSeen::kGarbage, CommitFile::kLastListed, CommitProof::kNone, kAny, kAny)
VARVE_RECOVERY_ROW(CommitObservation, EndOfCommits, kEnd, OK,
    "Room that nothing has used yet.",
    "",
    CommitSeen::kZeroes, CommitFile::kLastListed, CommitProof::kNone, kAny, kAny)

// One step of a valid frame, as a physical redo. (replica, step, set, file)
VARVE_RECOVERY_ROW(RedoObservation, RedoOfRemovedReplica, kIgnore, OK,
    "The replica was removed by a later frame.",
    "",
    ReplicaSeen::kGone, kAny, kAny, kAny)
VARVE_RECOVERY_ROW(RedoObservation, RedoOfFormerReplica, kIgnore, OK,
    "The group was removed and created again since.",
    "",
    ReplicaSeen::kOtherEpoch, kAny, kAny, kAny)
VARVE_RECOVERY_ROW(RedoObservation, RedoAcrossGap, kIgnore, OK,
    "Bytes from one side of a lost frame could overwrite those of the other.",
    "",
    ReplicaSeen::kAcrossGap, kAny, kAny, kAny)
VARVE_RECOVERY_ROW(RedoObservation, RedoWithoutBytes, kIgnore, OK,
    "What the frame says of the record has been applied already.",
    "",
    ReplicaSeen::kPresent, StepSeen::kWithoutBytes, kAny, kAny)
VARVE_RECOVERY_ROW(RedoObservation, RedoOutsideSet, kIgnore, OK,
    "The file left the segment set later: it may be gone.",
    "",
    ReplicaSeen::kPresent, kWithBytes, SetSeen::kLeftSet, kAny)
VARVE_RECOVERY_ROW(RedoObservation, RedoBeforeReference, kIgnore, OK,
    "The segment was synced after this step. Redoing it could destroy referenced bytes, of which the journal has no copy.",
    "",
    ReplicaSeen::kPresent, kWithBytes, SetSeen::kReferenced, kAny)
VARVE_RECOVERY_ROW(RedoObservation, RedoCreatesSegment, kCreate, OK,
    "The first append makes the file; its name was not durable yet.",
    "",
    ReplicaSeen::kPresent, StepSeen::kAppendAtStart, SetSeen::kInSet, FileSeen::kMissing)
VARVE_RECOVERY_ROW(RedoObservation, RedoBeginsSegment, kRedo, OK,
    "What a crash left of the file may lack its header, or any part.",
    "",
    ReplicaSeen::kPresent, StepSeen::kAppendAtStart, SetSeen::kInSet, FileSeen::kPresent)
VARVE_RECOVERY_ROW(RedoObservation, RedoAppends, kRedo, OK,
    "Redo is idempotent, because the frame names file and position.",
    "",
    ReplicaSeen::kPresent, StepSeen::kAppend, SetSeen::kInSet, FileSeen::kPresent)
VARVE_RECOVERY_ROW(RedoObservation, RedoIntoMissingSegment, kIgnore, OK,
    "Its beginning has left the journal, so it was durable once: judged with the segments.",
    "",
    ReplicaSeen::kPresent, StepSeen::kAppend, SetSeen::kInSet, FileSeen::kMissing)
VARVE_RECOVERY_ROW(RedoObservation, RedoTruncates, kRedo, OK,
    "What lies beyond belongs to no entry, until a later step writes there.",
    "",
    ReplicaSeen::kPresent, StepSeen::kTruncate, SetSeen::kInSet, FileSeen::kPresent)
VARVE_RECOVERY_ROW(RedoObservation, RedoTruncatesMissing, kIgnore, OK,
    "There is nothing to cut; that the file is missing is judged with the segments.",
    "",
    ReplicaSeen::kPresent, StepSeen::kTruncate, SetSeen::kInSet, FileSeen::kMissing)

// One segment of a set, after the redo. (segment, place, replica)
VARVE_RECOVERY_ROW(SegmentObservation, SegmentWhole, kUse, OK,
    "Header and frames match the checkpoint and the journal.",
    "",
    SegmentSeen::kWhole, kAny, kAny)
VARVE_RECOVERY_ROW(SegmentObservation, SegmentLonger, kCut, OK,
    "The journal defines the end of the log; later bytes were never acknowledged.",
    "",
    SegmentSeen::kLonger, kAny, ReplicaGrade::kSound)
VARVE_RECOVERY_ROW(SegmentObservation, SegmentAhead, kCut, OK,
    "The entries were written for a reference that never became durable, so they were not acknowledged.",
    "",
    SegmentSeen::kAhead, kAny, ReplicaGrade::kSound)
VARVE_RECOVERY_ROW(SegmentObservation, SegmentContinued, kSuspect, DATA_LOSS,
    "An entry beyond the reference limit reaches its segment only after its commit is synced: the journal lost its end, and every replica may have lost a frame.",
    "",
    SegmentSeen::kContinued, kAny, ReplicaGrade::kSound)
VARVE_RECOVERY_ROW(SegmentObservation, SuspectSegmentLonger, kIgnore, OK,
    "The journal lost a frame: what lies behind the end may have been acknowledged.",
    "",
    AnyOf(SegmentSeen::kLonger, SegmentSeen::kAhead, SegmentSeen::kContinued), kAny, ReplicaGrade::kSuspect)
VARVE_RECOVERY_ROW(SegmentObservation, SegmentNewerFormat, kRefuse, NEWER_FORMAT,
    "A newer version wrote it, and may have written more.",
    "",
    SegmentSeen::kNewerFormat, kAny, kAny)
VARVE_RECOVERY_ROW(SegmentObservation, SyncedSegmentMissing, kDamaged, DATA_LOSS,
    "It was durable, and another replica may still hold it.",
    "",
    SegmentSeen::kMissing, SegmentPlace::kSynced, kAny)
VARVE_RECOVERY_ROW(SegmentObservation, SyncedSegmentShorter, kDamaged, DATA_LOSS,
    "Bytes below the sync point were durable.",
    "",
    SegmentSeen::kShorter, SegmentPlace::kSynced, kAny)
VARVE_RECOVERY_ROW(SegmentObservation, SyncedSegmentMismatch, kDamaged, DATA_LOSS,
    "Before the durable end, a mismatch is always corruption.",
    "",
    SegmentSeen::kMismatch, SegmentPlace::kSynced, kAny)
VARVE_RECOVERY_ROW(SegmentObservation, SyncedSegmentForeign, kDamaged, DATA_LOSS,
    "A file of another directory stands in its place.",
    "",
    SegmentSeen::kForeign, SegmentPlace::kSynced, kAny)
VARVE_RECOVERY_ROW(SegmentObservation, TailSegmentMissing, kSuspect, DATA_LOSS,
    "The end of the log is in it, and may have been acknowledged.",
    "",
    SegmentSeen::kMissing, SegmentPlace::kTail, kAny)
VARVE_RECOVERY_ROW(SegmentObservation, TailSegmentShorter, kSuspect, DATA_LOSS,
    "What is missing left the journal, so it was durable.",
    "",
    SegmentSeen::kShorter, SegmentPlace::kTail, kAny)
VARVE_RECOVERY_ROW(SegmentObservation, TailSegmentMismatch, kSuspect, DATA_LOSS,
    "The journal knows the last entry; what leads to it is not there.",
    "",
    SegmentSeen::kMismatch, SegmentPlace::kTail, kAny)
VARVE_RECOVERY_ROW(SegmentObservation, TailSegmentForeign, kSuspect, DATA_LOSS,
    "A file of another directory stands at the end of the log.",
    "",
    SegmentSeen::kForeign, SegmentPlace::kTail, kAny)

// One name below groups/. (name, owner, replica)
VARVE_RECOVERY_ROW(NameObservation, KnownName, kUse, OK,
    "A replica, or a file of its segment set.",
    "",
    AnyOf(NameSeen::kGroupDirectory, NameSeen::kSegment, NameSeen::kIndex), NameOwner::kKnown, kAny)
VARVE_RECOVERY_ROW(NameObservation, ReplicaDirectoryMissing, kCreate, OK,
    "The creation is in the journal, and its name was not durable yet.",
    "",
    NameSeen::kNoGroupDirectory, NameOwner::kKnown, kAny)
VARVE_RECOVERY_ROW(NameObservation, UnknownDirectoryMissing, kIgnore, OK,
    "Nothing knows it, and nothing is there.",
    "Directories are looked up for replica records only.",
    NameSeen::kNoGroupDirectory, NameOwner::kUnknown, kAny)
VARVE_RECOVERY_ROW(NameObservation, StrayReplica, kTrash, OK,
    "Removed, or created in a commit that was never durable; or a name that is none.",
    "",
    NameSeen::kGroupDirectory, NameOwner::kUnknown, ReplicaGrade::kSound)
VARVE_RECOVERY_ROW(NameObservation, CreationLost, kSuspect, DATA_LOSS,
    "The journal lost its end, and may have lost the creation: the replica begins suspect, and keeps its files.",
    "",
    NameSeen::kGroupDirectory, NameOwner::kUnknown, ReplicaGrade::kSuspect)
VARVE_RECOVERY_ROW(NameObservation, StraySegment, kTrash, OK,
    "Left its set, or was begun by a commit that was never durable.",
    "",
    NameSeen::kSegment, NameOwner::kUnknown, ReplicaGrade::kSound)
VARVE_RECOVERY_ROW(NameObservation, StrayIndex, kRemove, OK,
    "The index of a segment that is in no set.",
    "",
    NameSeen::kIndex, NameOwner::kUnknown, ReplicaGrade::kSound)
VARVE_RECOVERY_ROW(NameObservation, StrayFile, kTrash, OK,
    "The file is not part of this format, so it goes to the trash first.",
    "",
    NameSeen::kOther, NameOwner::kUnknown, ReplicaGrade::kSound)
VARVE_RECOVERY_ROW(NameObservation, StrayOfSuspect, kIgnore, OK,
    "A lost frame may have named it: a suspect replica keeps its files.",
    "",
    AnyOf(NameSeen::kSegment, NameSeen::kIndex, NameSeen::kState, NameSeen::kOther),
    NameOwner::kUnknown, ReplicaGrade::kSuspect)
VARVE_RECOVERY_ROW(NameObservation, KnownState, kUse, OK,
    "The saved state of an entry of this log, which only that entry can have.",
    "",
    NameSeen::kState, NameOwner::kKnown, kAny)
VARVE_RECOVERY_ROW(NameObservation, StrayState, kRemove, OK,
    "Derived from a log that is not this one any more: trimmed away, cut, or never installed.",
    "",
    NameSeen::kState, NameOwner::kUnknown, ReplicaGrade::kSound)
VARVE_RECOVERY_ROW(NameObservation, KnownOther, kUse, OK,
    "A name outside the format would have an owner.",
    "A set names segments, a log its states, a record its group; nothing owns other names.",
    NameSeen::kOther, NameOwner::kKnown, kAny)

// The index of one segment. (index)
VARVE_RECOVERY_ROW(IndexObservation, IndexIntact, kUse, OK,
    "Every row validates; the frames behind the last are walked.",
    "",
    IndexSeen::kIntact)
VARVE_RECOVERY_ROW(IndexObservation, IndexStale, kRebuild, OK,
    "Rows are a hint: those before the first bad one serve, the file goes.",
    "",
    IndexSeen::kStale)
VARVE_RECOVERY_ROW(IndexObservation, IndexForeign, kRebuild, OK,
    "Its header was not durable yet, or it is the index of something else.",
    "",
    IndexSeen::kForeign)
VARVE_RECOVERY_ROW(IndexObservation, IndexMissing, kRebuild, OK,
    "Derived: made again from the frames.",
    "",
    IndexSeen::kMissing)

// The newest saved state of a replica, then the one before it, until one is intact. (state)
VARVE_RECOVERY_ROW(StateObservation, StateIntact, kUse, OK,
    "The state is rebuilt from this entry onwards.",
    "",
    StateSeen::kIntact)
VARVE_RECOVERY_ROW(StateObservation, StateDamaged, kRemove, OK,
    "It can be rebuilt from an older state and the log.",
    "",
    StateSeen::kDamaged)
VARVE_RECOVERY_ROW(StateObservation, StateForeign, kRemove, OK,
    "What another directory derived says nothing about this log.",
    "",
    StateSeen::kForeign)
VARVE_RECOVERY_ROW(StateObservation, StateNewerFormat, kIgnore, OK,
    "A newer version saved it, and may come back; nothing is read from it.",
    "",
    StateSeen::kNewerFormat)
