// A start on a copy in memory: what it says, and what it does to each file.
#include <memory>
#include <utility>

#include "common/base/error.h"
#include "storage/recovery/recovery.h"
#include "storage/tools/inspect_files.h"

namespace varve::storage {
namespace {

constexpr uint32_t kDryRunOpenFiles = 64;

}  // namespace

Rehearsal::Rehearsal(FileSystem& files, std::string directory)
    : below_(files), directory_(std::move(directory)), overlay_(files) {}

void Rehearsal::Run(const DirectoryIdentity& identity, RecoveryPreview* preview) {
  const DirectoryPaths paths(directory_);
  const SegmentContext context{overlay_, std::make_shared<FilePool>(overlay_, kDryRunOpenFiles),
                               identity};
  // What a start makes before it recovers; a crash may have come before it.
  for (const std::string& path : {paths.groups, paths.trash})
    overlay_.CreateDirectory(path).IgnoreError();  // recovery says what is wrong
  absl::StatusOr<Recovered> recovered = Recover(context, paths);
  absl::Status refusal = recovered.status();
  int exit_code = InfoOf(ReasonOf(refusal)).exit_code;
  if (recovered.ok()) {
    ran_ = true;
    preview->notes = std::move(recovered->report.notes);
    preview->suspect = recovered->report.suspect;
    preview->damaged = recovered->report.damaged;
    // Without its metadata the broker does not know what to serve.
    const auto metadata = recovered->replicas.find(kMetadataGroup);
    if (metadata != recovered->replicas.end()) refusal = metadata->second->suspicion;
    exit_code = kInspectDamage;
  }
  if (refusal.ok()) return;
  preview->starts = false;
  preview->refusal = std::string(MessageOf(refusal));
  preview->refusal_exit_code = exit_code;
}

std::string Rehearsal::FateOf(const std::string& path) {
  if (!ran_) return "";
  const auto before = below_.Stat(JoinPath(directory_, path));
  const auto after = overlay_.Stat(JoinPath(directory_, path));
  if (!before.ok() && !after.ok()) return "";
  if (!before.ok()) return "writes it again from the journal";
  if (after.ok()) {
    if (after->size < before->size) return StrCat("cuts the file to ", after->size, " bytes");
    return after->size > before->size ? "writes the missing bytes again from the journal" : "";
  }
  // "groups/<group>/<file>" goes as "<group>-<file>", a directory as a whole.
  const size_t file = path.rfind('/');
  const size_t group = path.rfind('/', file - 1);
  const std::string name =
      StrCat(path.substr(group + 1, file - group - 1), "-", path.substr(file + 1));
  const bool kept = overlay_.Stat(JoinPath(JoinPath(directory_, "trash"), name)).ok() ||
                    !overlay_.Stat(JoinPath(directory_, path.substr(0, file))).ok();
  return kept ? "moves the file to the trash" : "removes the file";
}

}  // namespace varve::storage
