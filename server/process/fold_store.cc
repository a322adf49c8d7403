#include "server/process/fold_store.h"

#include <utility>

#include "common/base/error.h"
#include "server/process/logging.h"
#include "storage/state_store/replacing_store.h"

namespace varve::server {
namespace {

absl::Status RemoveTree(FileSystem& files, const std::string& path) {
  VARVE_ASSIGN_OR_RETURN(const std::vector<DirectoryEntry> entries, files.List(path));
  for (const DirectoryEntry& entry : entries) {
    const std::string child = JoinPath(path, entry.name);
    VARVE_RETURN_IF_ERROR(entry.is_directory ? RemoveTree(files, child) : files.RemoveFile(child));
  }
  return files.RemoveDirectory(path);
}

}  // namespace

absl::StatusOr<std::unique_ptr<storage::StateStore>> OpenFoldStore(FileSystem& files,
                                                                   const std::string& data_dir,
                                                                   ShortageWaiter* waiter) {
  const std::string path = JoinPath(data_dir, "fold");
  auto replace =
      [&files, path,
       waiter](const absl::Status& why) -> absl::StatusOr<std::unique_ptr<storage::StateStore>> {
    Log(LogLevel::kWarn, "storage",
        "the state machine cache (fold) cannot be read and is rebuilt from the logs",
        {{"path", path}, {"why", MessageOf(why)}});
    if (absl::Status removed = RemoveTree(files, path); !removed.ok() && !absl::IsNotFound(removed))
      return AddContext(removed,
                        StrCat("removing the unusable state machine cache (", MessageOf(why), ")"));
    return storage::OpenRocksDbStateStore(path, waiter);
  };
  absl::StatusOr<std::unique_ptr<storage::StateStore>> store =
      storage::OpenRocksDbStateStore(path, waiter);
  if (!store.ok()) {
    // A lack of space or descriptors says nothing about the store.
    const Reason reason = ReasonOf(store.status());
    if (reason == Reason::NO_SPACE || reason == Reason::OVERLOADED) return store;
    // Whatever else is wrong with it, nothing in it is worth keeping.
    store = replace(store.status());
    if (!store.ok()) return store;
  }
  return storage::ReplaceWhenDamaged(*std::move(store), std::move(replace));
}

}  // namespace varve::server
