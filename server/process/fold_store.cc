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

// `what` is a literal that names the cache in the log.
absl::StatusOr<std::unique_ptr<storage::StateStore>> OpenCache(FileSystem& files,
                                                               const std::string& path,
                                                               const char* what,
                                                               size_t memory_bytes,
                                                               ShortageWaiter* waiter) {
  auto replace =
      [&files, path, what, memory_bytes,
       waiter](const absl::Status& why) -> absl::StatusOr<std::unique_ptr<storage::StateStore>> {
    Log(LogLevel::kWarn, "storage",
        StrCat("the ", what, " cannot be read and is rebuilt from the logs"),
        {{"path", path}, {"why", MessageOf(why)}});
    if (absl::Status removed = RemoveTree(files, path); !removed.ok() && !absl::IsNotFound(removed))
      return AddContext(removed, StrCat("removing the unusable ", what, " (", MessageOf(why), ")"));
    return storage::OpenRocksDbStateStore(path, waiter, memory_bytes);
  };
  absl::StatusOr<std::unique_ptr<storage::StateStore>> store =
      storage::OpenRocksDbStateStore(path, waiter, memory_bytes);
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

}  // namespace

absl::StatusOr<std::unique_ptr<storage::StateStore>> OpenFoldStore(FileSystem& files,
                                                                   const std::string& data_dir,
                                                                   ShortageWaiter* waiter) {
  return OpenCache(files, JoinPath(data_dir, "fold"), "state machine cache (fold)", 0, waiter);
}

absl::StatusOr<std::unique_ptr<storage::StateStore>> OpenIndexStore(FileSystem& files,
                                                                    const std::string& data_dir,
                                                                    size_t memory_bytes,
                                                                    bool create,
                                                                    ShortageWaiter* waiter) {
  const std::string path = JoinPath(data_dir, "index");
  if (!create && absl::IsNotFound(files.List(path).status())) return nullptr;
  return OpenCache(files, path, "index of keys", memory_bytes, waiter);
}

}  // namespace varve::server
