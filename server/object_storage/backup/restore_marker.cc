#include "server/object_storage/backup/restore_marker.h"

#include <string_view>

#include "common/base/error.h"
#include "common/base/units.h"

namespace varve::server {
namespace {

constexpr std::string_view kMarkerName = "restore";
constexpr std::string_view kLoadingWord = "loading ";
constexpr std::string_view kFinishedWord = "finished ";
constexpr size_t kMaxMarkerBytes = 1024;

}  // namespace

absl::StatusOr<std::optional<RestoreMarker>> ReadRestoreMarker(FileSystem& files,
                                                               const std::string& directory) {
  const std::string path = JoinPath(directory, kMarkerName);
  const absl::StatusOr<std::string> text = ReadWholeFile(files, path, kMaxMarkerBytes);
  if (absl::IsNotFound(text.status())) return std::optional<RestoreMarker>();
  VARVE_RETURN_IF_ERROR(text.status());
  const std::string_view line = std::string_view(*text).substr(0, text->find('\n'));
  if (line.starts_with(kLoadingWord))
    if (const auto point = ParsePointKey(line.substr(kLoadingWord.size())))
      return std::optional(RestoreMarker{point, WallTime{}});
  if (line.starts_with(kFinishedWord))
    if (const auto until = units::ParseCount(line.substr(kFinishedWord.size())))
      return std::optional(RestoreMarker{std::nullopt, WallTime(static_cast<int64_t>(*until))});
  return MakeError(Reason::DATA_LOSS, path, " is damaged; delete it if the restore had finished");
}

absl::Status WriteRestoreMarker(FileSystem& files, const std::string& directory,
                                const RestoreMarker& marker) {
  return ReplaceFile(files, JoinPath(directory, kMarkerName),
                     marker.unfinished ? StrCat(kLoadingWord, PointKey(*marker.unfinished), "\n")
                                       : StrCat(kFinishedWord, marker.paused_until.value(), "\n"));
}

}  // namespace varve::server
