#include "storage/directory/set_aside.h"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "storage/format/file_header.h"
#include "storage/format/segment_names.h"
#include "storage/journal/journal_files.h"
#include "storage/lost_entries.h"
#include "storage/recovery/recovery.h"

namespace varve::storage {
namespace {

// In this order: without its identity, and with a journal, a directory never opens. So a move that
// a crash cut short is never taken for a new directory, nor does an old fold meet new logs.
constexpr auto kContents = std::to_array<std::string_view>(
    {"identity", "fold", "index", "reserve", "scrub", "trash", "groups", "journal"});

absl::StatusOr<bool> Exists(FileSystem& files, const std::string& path) {
  const absl::Status found = files.Stat(path).status();
  if (absl::IsNotFound(found)) return false;
  VARVE_RETURN_IF_ERROR(found);
  return true;
}

absl::StatusOr<std::vector<DirectoryEntry>> ListIfThere(FileSystem& files,
                                                        const std::string& path) {
  auto entries = files.List(path);
  if (absl::IsNotFound(entries.status())) return std::vector<DirectoryEntry>();
  return entries;
}

// Whom the file's header names; nothing when it does not verify.
absl::StatusOr<std::optional<DirectoryIdentity>> OwnerOf(FileSystem& files, const std::string& path,
                                                         FileKind kind) {
  const auto file = files.Open(path, OpenMode::kRead);
  if (absl::IsNotFound(file.status())) return std::nullopt;
  VARVE_RETURN_IF_ERROR(file.status());
  std::string block(kFileHeaderBytes, '\0');
  VARVE_ASSIGN_OR_RETURN(const size_t got, (*file)->ReadAt(0, block.size(), block.data()));
  block.resize(got);
  const auto header = DecodeFileHeader(block, kind);
  if (!header.ok()) return std::nullopt;
  return header->identity;
}

absl::StatusOr<std::optional<DirectoryIdentity>> OwnerOfSegments(FileSystem& files,
                                                                 const std::string& groups) {
  VARVE_ASSIGN_OR_RETURN(const auto directories, ListIfThere(files, groups));
  for (const DirectoryEntry& group : directories) {
    if (!group.is_directory) continue;
    const std::string directory = JoinPath(groups, group.name);
    VARVE_ASSIGN_OR_RETURN(const auto entries, files.List(directory));
    for (const DirectoryEntry& entry : entries) {
      const auto name = ParseGroupFileName(entry.name);
      if (!name || name->kind != GroupFileKind::kSegment) continue;
      VARVE_ASSIGN_OR_RETURN(const auto owner,
                             OwnerOf(files, JoinPath(directory, entry.name), FileKind::kSegment));
      if (owner) return owner;
    }
  }
  return std::nullopt;
}

// Of all files there, at any depth; what does not exist has none.
absl::StatusOr<uint64_t> SizeOfAll(FileSystem& files, std::vector<std::string> paths) {
  uint64_t bytes = 0;
  while (!paths.empty()) {
    const std::string path = std::move(paths.back());
    paths.pop_back();
    const auto found = files.Stat(path);
    if (absl::IsNotFound(found.status())) continue;
    VARVE_RETURN_IF_ERROR(found.status());
    bytes += found->size;
    if (!found->is_directory) continue;
    VARVE_ASSIGN_OR_RETURN(const auto entries, files.List(path));
    for (const DirectoryEntry& entry : entries) paths.push_back(JoinPath(path, entry.name));
  }
  return bytes;
}

// The others fill the broker anew beside what is put aside.
absl::Status CheckSpaceForCopy(FileSystem& files, const std::string& path) {
  std::vector<std::string> content;
  for (const std::string_view name : kContents)
    for (const std::string& directory : {path, JoinPath(path, kAsideName)})
      content.push_back(JoinPath(directory, name));
  VARVE_ASSIGN_OR_RETURN(const uint64_t needed, SizeOfAll(files, std::move(content)));
  VARVE_ASSIGN_OR_RETURN(const SpaceInfo space, files.Space(path));
  if (space.free_bytes >= needed) return absl::OkStatus();
  return MakeError(
      Reason::NO_SPACE, "a new copy beside it may need ", needed, " bytes, and the disk has ",
      space.free_bytes,
      ": free space, or move the directory to another disk and start with an empty one");
}

absl::Status MoveDurably(FileSystem& files, std::string_view name, const std::string& from,
                         const std::string& to) {
  VARVE_ASSIGN_OR_RETURN(const bool here, Exists(files, JoinPath(from, name)));
  if (!here) return absl::OkStatus();
  VARVE_RETURN_IF_ERROR(files.Rename(JoinPath(from, name), JoinPath(to, name)));
  VARVE_RETURN_IF_ERROR(files.SyncDirectory(to));
  return files.SyncDirectory(from);
}

// In the other order, for the same reason.
void MoveBack(FileSystem& files, const std::string& path, const std::string& aside) {
  for (auto name = kContents.rbegin(); name != kContents.rend(); ++name)
    if (!MoveDurably(files, *name, aside, path).ok()) return;
  files.RemoveDirectory(aside).IgnoreError();  // left to the next call
}

}  // namespace

bool IsDamage(const absl::Status& opened, const RecoveryTrace& trace) {
  if (ReasonOf(opened) == Reason::REPLICA_SUSPECT || IsReadFailure(opened)) return true;
  if (ReasonOf(opened) != Reason::DATA_LOSS) return false;
  const auto rows = AllRecoveryRows();
  return std::any_of(rows.begin(), rows.end(), [&](const RecoveryRowInfo& row) {
    // Every checksum agrees with a malformed commit: no disk did that.
    return row.verdict == RecoveryVerdict::kRefuse && row.error == Reason::DATA_LOSS &&
           row.row != RecoveryRow::kCommitMalformed && trace.count(row.row) > 0;
  });
}

absl::StatusOr<DirectoryIdentity> FindOwner(FileSystem& files, const std::string& path) {
  const DirectoryPaths paths(path);
  VARVE_ASSIGN_OR_RETURN(auto owner, OwnerOf(files, paths.identity, FileKind::kIdentity));
  if (owner) return *owner;
  VARVE_ASSIGN_OR_RETURN(const auto journal, ListIfThere(files, paths.journal));
  for (const DirectoryEntry& entry : journal) {
    if (!JournalNumberOf(entry.name)) continue;
    VARVE_ASSIGN_OR_RETURN(owner,
                           OwnerOf(files, JoinPath(paths.journal, entry.name), FileKind::kJournal));
    if (owner) return *owner;
  }
  VARVE_ASSIGN_OR_RETURN(owner, OwnerOfSegments(files, paths.groups));
  if (owner) return *owner;
  return MakeError(Reason::DATA_LOSS, "no file in \"", path, "\" identifies its owner");
}

absl::Status CheckRoomAside(FileSystem& files, const std::string& path) {
  const std::string aside = JoinPath(path, kAsideName);
  for (const std::string_view name : kContents) {
    VARVE_ASSIGN_OR_RETURN(const bool here, Exists(files, JoinPath(path, name)));
    if (!here) continue;
    VARVE_ASSIGN_OR_RETURN(const bool there, Exists(files, JoinPath(aside, name)));
    if (there)
      return MakeError(Reason::ALREADY_EXISTS, "\"", aside,
                       "\" holds an earlier damaged directory: delete it if you no longer need it");
  }
  return CheckSpaceForCopy(files, path);
}

absl::StatusOr<std::string> SetAside(FileSystem& files, const std::string& path) {
  VARVE_ASSIGN_OR_RETURN(const auto lock, files.Lock(DirectoryPaths(path).lock));
  VARVE_RETURN_IF_ERROR(CheckRoomAside(files, path));
  std::string aside = JoinPath(path, kAsideName);
  VARVE_RETURN_IF_ERROR(files.CreateDirectory(aside));
  VARVE_RETURN_IF_ERROR(files.SyncDirectory(path));
  for (const std::string_view name : kContents) {
    absl::Status moved = MoveDurably(files, name, path, aside);
    if (moved.ok()) continue;
    MoveBack(files, path, aside);
    return moved;
  }
  return aside;
}

}  // namespace varve::storage
