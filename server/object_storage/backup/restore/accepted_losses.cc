#include "server/object_storage/backup/restore/accepted_losses.h"

#include <algorithm>

#include "absl/strings/str_split.h"
#include "common/base/error.h"

namespace varve::server {

std::string AcceptedLosses::PathOf(GroupId group) const {
  return JoinPath(path_, StrCat(group.value(), suffix_));
}

void AcceptedLosses::Note(GroupId group, std::string loss) {
  std::ranges::replace(loss, '\n', ' ');
  unsaved_[group] += loss + "\n";
}

absl::Status AcceptedLosses::Save(GroupId group) {
  const auto noted = unsaved_.extract(group);
  if (noted.empty()) {
    const absl::Status found = files_.Stat(PathOf(group)).status();
    if (!found.ok()) return absl::IsNotFound(found) ? absl::OkStatus() : found;
    VARVE_RETURN_IF_ERROR(files_.RemoveFile(PathOf(group)));
    return files_.SyncDirectory(path_);
  }
  VARVE_RETURN_IF_ERROR(files_.CreateDirectory(path_));
  VARVE_RETURN_IF_ERROR(files_.SyncDirectory(directory_));
  return ReplaceFile(files_, PathOf(group), noted.mapped());
}

absl::StatusOr<std::vector<std::string>> AcceptedLosses::Read(
    const std::vector<GroupId>& groups) const {
  constexpr size_t kMaxLossFileBytes = size_t{1} << 30;
  std::vector<std::string> losses;
  for (const GroupId group : groups) {
    const absl::StatusOr<std::string> text =
        ReadWholeFile(files_, PathOf(group), kMaxLossFileBytes);
    if (absl::IsNotFound(text.status())) continue;
    VARVE_RETURN_IF_ERROR(text.status());
    for (const absl::string_view line : absl::StrSplit(*text, '\n', absl::SkipEmpty()))
      losses.emplace_back(line);
  }
  return losses;
}

}  // namespace varve::server
