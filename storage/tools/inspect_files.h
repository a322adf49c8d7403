// Parts of the inspection: sequential reading of files that may be hostile, and the walks over each
// kind of file. Internal to storage/tools/inspect*.cc.
#ifndef VARVE_STORAGE_TOOLS_INSPECT_FILES_H_
#define VARVE_STORAGE_TOOLS_INSPECT_FILES_H_

#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/env/file_system.h"
#include "storage/format/file_header.h"
#include "storage/format/index_row.h"
#include "storage/tools/inspect.h"
#include "storage/tools/overlay_file_system.h"

namespace varve::storage {

// A file opened for reading, with one buffer. A view is valid until the next call.
class FileWindow {
 public:
  static absl::StatusOr<FileWindow> Open(FileSystem& files, const std::string& path);
  [[nodiscard]] uint64_t size() const { return size_; }
  // The bytes at [position, position + length), fewer only at the end of the file.
  absl::StatusOr<std::string_view> Read(uint64_t position, size_t length);
  // First position from `from` on whose byte is not zero; the size of the file when there is none.
  absl::StatusOr<uint64_t> FindNonZero(uint64_t from);

 private:
  FileWindow(std::unique_ptr<File> file, uint64_t size) : file_(std::move(file)), size_(size) {}
  std::unique_ptr<File> file_;
  uint64_t size_;
  std::string buffer_;
  uint64_t buffer_at_ = 0;
};

// Which bytes of segment files the journal would write again: file number to [from, to), sorted,
// merged.
class RedoCoverage {
 public:
  void Add(FileNumber file, uint64_t from, uint64_t to);
  // How far the journal writes without a gap from `position` on; `position` itself when it does
  // not.
  [[nodiscard]] uint64_t CoveredFrom(FileNumber file, uint64_t position) const;

 private:
  std::map<FileNumber, std::map<uint64_t, uint64_t>> ranges_;
};

// Judges a walked segment against what the journal vouches for.
void JudgeSegment(const ReplicaRecord* record, const RedoCoverage& redo, InspectedSegment* segment);

// Reads one journal file: header, checkpoint, commits up to the first that does not validate, and
// what headers behind that still tell. `path` is below `directory`.
InspectedJournalFile WalkJournalFile(FileSystem& files, const std::string& directory,
                                     const std::string& path, const DirectoryIdentity* identity);

// Judges the walked files, sorted by generation, by the rules of recovery: marks the newest
// checkpoint and the live files, and adds a finding to `missing` for each live file that is not
// there. Returns the newest checkpoint, null when there is none.
const Checkpoint* JudgeJournalFiles(std::vector<InspectedJournalFile>& journal,
                                    std::vector<FileFinding>* missing);

// A start of the broker on a copy in memory of what it would change: what it does, and not what
// somebody thinks that it does. Nobody else may write to the directory meanwhile.
class Rehearsal {
 public:
  Rehearsal(FileSystem& files, std::string directory);
  // Once. The journal was read and is no reason to refuse; whether anything else is.
  void Run(const DirectoryIdentity& identity, RecoveryPreview* preview);
  // What became of a file below groups/; empty when it has the size that it had, or when the start
  // was refused.
  std::string FateOf(const std::string& path);

 private:
  FileSystem& below_;
  const std::string directory_;
  OverlayFileSystem overlay_;
  bool ran_ = false;
};

// Records what is wrong; the first damage of a file is the one that is kept.
void Blame(FileFinding* finding, Verdict verdict, uint64_t position, std::string_view reason);

// Reads and checks the first block: kind, checksum, version, and, where given, whom it belongs to.
// On failure the finding says so (unknown for a newer format) and the result is empty.
std::optional<FileHeader> CheckHeader(FileWindow& file, FileKind kind,
                                      const DirectoryIdentity* identity, FileFinding* finding);

// Header and walk of one segment or index below `directory`, whose path is in the finding.
void InspectSegment(FileSystem& files, const std::string& directory,
                    const DirectoryIdentity* identity, GroupId group, const InspectOptions& options,
                    const std::vector<IndexRow>& rows, InspectedSegment* out,
                    InspectedIndex* index);
std::vector<IndexRow> InspectIndex(FileSystem& files, const std::string& directory,
                                   const DirectoryIdentity* identity, GroupId group,
                                   InspectedIndex* out);
// A saved state; `record` is that of its group, null when there is none.
void InspectState(FileSystem& files, const std::string& directory,
                  const DirectoryIdentity* identity, GroupId group, const ReplicaRecord* record,
                  bool verify, InspectedState* out);

// The state store at `path`, read by `options.look_at_folds`.
void InspectFolds(const InspectOptions& options, const std::string& path, bool in_use,
                  const ReplicaTable& replicas, InspectedFolds* out);

// The same in tables and in JSON.
std::string DescribeReplica(const ReplicaId& id);  // "node.epoch", "-" for none
std::string DescribeReplicas(const std::vector<ReplicaId>& ids);

}  // namespace varve::storage

#endif  // VARVE_STORAGE_TOOLS_INSPECT_FILES_H_
