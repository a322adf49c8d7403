#include "storage/log/placeholder_files.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/numbers.h"
#include "common/base/error.h"
#include "common/base/limits.h"
#include "storage/format/segment_names.h"
#include "storage/quarantine.h"
#include "storage/segment/replica_files.h"

namespace varve::storage {
namespace {

std::vector<std::string> DamagedFilesWith(ReplicaFiles& replica,
                                          const std::vector<Index>& indices) {
  std::vector<std::string> paths;
  const std::lock_guard lock(replica.mutex);
  for (size_t i = 0; i < replica.segments.size(); ++i) {
    const Index first = replica.segments[i].segment->first_index();
    const Index last = i + 1 < replica.segments.size()
                           ? replica.segments[i + 1].segment->first_index() - 1
                           : replica.scalars.end.last_index;
    const auto overlaps = [&](const DamagedRange& range) {
      return range.first <= last && range.last >= first;
    };
    const auto is_inside = [&](Index index) { return index >= first && index <= last; };
    if (std::ranges::any_of(replica.damaged, overlaps) && std::ranges::any_of(indices, is_inside))
      paths.push_back(replica.segments[i].segment->path());
  }
  return paths;
}

absl::Status CopyToNewFile(FileSystem& files, File& source, const std::string& path) {
  VARVE_ASSIGN_OR_RETURN(const std::unique_ptr<File> target, files.Open(path, OpenMode::kCreate));
  std::string buffer(limits::kMiB, '\0');
  for (uint64_t position = 0;;) {
    VARVE_ASSIGN_OR_RETURN(const size_t read,
                           source.ReadAt(position, buffer.size(), buffer.data()));
    if (read == 0) return target->SyncData();
    VARVE_RETURN_IF_ERROR(target->WriteAt(position, std::string_view(buffer).substr(0, read)));
    position += read;
  }
}

}  // namespace

PlaceholderFiles::PlaceholderFiles(SegmentContext context, std::string root, Executor& executor,
                                   const Clock& clock)
    : context_(std::move(context)), root_(std::move(root)), executor_(executor), clock_(clock) {}

absl::Status PlaceholderFiles::Prepare(ReplicaFiles& replica,
                                       const std::vector<Index>& indices) const {
  FileSystem& files = context_.files;
  const std::string prefix = StrCat(GroupDirectoryName(replica.group), "-");
  for (const std::string& path : DamagedFilesWith(replica, indices))
    VARVE_RETURN_IF_ERROR(Copy(path, prefix + path.substr(path.rfind('/') + 1)));
  const std::string notes = JoinPath(root_, kLostName);
  VARVE_RETURN_IF_ERROR(files.CreateDirectory(notes));
  const auto note = files.Open(JoinPath(notes, StrCat(prefix, indices.back())), OpenMode::kCreate);
  if (!absl::IsAlreadyExists(note.status())) VARVE_RETURN_IF_ERROR(note.status());
  VARVE_RETURN_IF_ERROR(files.SyncDirectory(notes));
  return files.SyncDirectory(root_);
}

absl::Status PlaceholderFiles::Copy(const std::string& from, const std::string& name) const {
  FileSystem& files = context_.files;
  const auto source = files.Open(from, OpenMode::kRead);
  if (!source.ok()) return absl::IsNotFound(source.status()) ? absl::OkStatus() : source.status();
  const std::string quarantine = JoinPath(root_, kAsideName);
  const std::string path = JoinPath(quarantine, name);
  VARVE_RETURN_IF_ERROR(files.CreateDirectory(quarantine));
  files.RemoveFile(path).IgnoreError();  // An earlier attempt may have left it.
  if (absl::Status copied = CopyToNewFile(files, **source, path); !copied.ok()) {
    files.RemoveFile(path).IgnoreError();
    return copied;
  }
  Expire(name);
  return files.SyncDirectory(quarantine);
}

// The file pool lives as long as the data directory is open.
void PlaceholderFiles::Expire(const std::string& name) const {
  executor_.RunAt(clock_.Now() + kQuarantineKept,
                  [&files = context_.files, open = std::weak_ptr(context_.pool),
                   quarantine = JoinPath(root_, kAsideName), name] {
                    if (open.expired()) return;
                    files.RemoveFile(JoinPath(quarantine, name)).IgnoreError();
                    files.RemoveDirectory(quarantine).IgnoreError();  // Fails unless it is empty.
                  });
}

void PlaceholderFiles::ExpireOldCopies() const {
  const auto entries = context_.files.List(JoinPath(root_, kAsideName));
  if (!entries.ok()) return;
  for (const DirectoryEntry& entry : *entries)
    if (IsCopy(entry.name)) Expire(entry.name);
}

std::optional<Index> PlaceholderFiles::FindLast(GroupId group, Index start) const {
  const std::string notes = JoinPath(root_, kLostName);
  const auto entries = context_.files.List(notes);
  if (!entries.ok()) return std::nullopt;
  const std::string prefix = StrCat(GroupDirectoryName(group), "-");
  std::optional<Index> last;
  for (const DirectoryEntry& entry : *entries) {
    uint64_t number = 0;
    if (!entry.name.starts_with(prefix) ||
        !absl::SimpleAtoi(entry.name.substr(prefix.size()), &number))
      continue;
    if (Index{number} < start) {
      context_.files.RemoveFile(JoinPath(notes, entry.name)).IgnoreError();
    } else {
      last = std::max(last.value_or(start), Index{number});
    }
  }
  return last;
}

}  // namespace varve::storage
