#include "common/env/shortage.h"

#include <string>
#include <vector>

#include "common/base/error.h"

namespace varve {
namespace {

bool IsShortage(const absl::Status& status) {
  return !status.ok() && ReasonOf(status) == Reason::OVERLOADED;
}
template <class T>
bool IsShortage(const absl::StatusOr<T>& result) {
  return IsShortage(result.status());
}

template <class Call>
auto WaitOut(ShortageWaiter& waiter, Call call) {
  return waiter.Repeat(call, [](const auto& result) { return IsShortage(result); });
}

class WaitingFile final : public File {
 public:
  WaitingFile(std::unique_ptr<File> base, ShortageWaiter& waiter)
      : base_(std::move(base)), waiter_(waiter) {}

  absl::Status WriteAt(uint64_t position, std::span<const std::string_view> pieces) override {
    return WaitOut(waiter_, [&] { return base_->WriteAt(position, pieces); });
  }
  absl::Status WriteUncached(uint64_t position, std::span<const std::string_view> pieces) override {
    return WaitOut(waiter_, [&] { return base_->WriteUncached(position, pieces); });
  }
  absl::StatusOr<size_t> ReadAt(uint64_t position, size_t length, char* out) override {
    return WaitOut(waiter_, [&] { return base_->ReadAt(position, length, out); });
  }
  absl::StatusOr<size_t> ReadUncached(uint64_t position, size_t length, char* out) override {
    return WaitOut(waiter_, [&] { return base_->ReadUncached(position, length, out); });
  }
  absl::Status SyncData() override { return base_->SyncData(); }
  // This call does not consume an error of write-back, so the next sync still reports that.
  absl::Status StartWriteBack(uint64_t position, uint64_t length) override {
    return WaitOut(waiter_, [&] { return base_->StartWriteBack(position, length); });
  }
  absl::Status Truncate(uint64_t size) override {
    return WaitOut(waiter_, [&] { return base_->Truncate(size); });
  }
  absl::Status Allocate(uint64_t size, bool zero_fill) override {
    return WaitOut(waiter_, [&] { return base_->Allocate(size, zero_fill); });
  }
  absl::StatusOr<uint64_t> Size() override {
    return WaitOut(waiter_, [&] { return base_->Size(); });
  }
  absl::StatusOr<uint64_t> AllocatedBytes() override {
    return WaitOut(waiter_, [&] { return base_->AllocatedBytes(); });
  }

 private:
  const std::unique_ptr<File> base_;
  ShortageWaiter& waiter_;
};

class WaitingFileSystem final : public FileSystem {
 public:
  WaitingFileSystem(FileSystem& base, ShortageWaiter& waiter) : base_(base), waiter_(waiter) {}

  absl::StatusOr<std::unique_ptr<File>> Open(const std::string& path, OpenMode mode) override {
    auto file = WaitOut(waiter_, [&] { return base_.Open(path, mode); });
    if (!file.ok()) return file;
    return std::make_unique<WaitingFile>(*std::move(file), waiter_);
  }
  absl::Status CreateDirectory(const std::string& path) override {
    return WaitOut(waiter_, [&] { return base_.CreateDirectory(path); });
  }
  absl::StatusOr<std::vector<DirectoryEntry>> List(const std::string& path) override {
    return WaitOut(waiter_, [&] { return base_.List(path); });
  }
  absl::StatusOr<std::vector<std::string>> ListNames(const std::string& path) override {
    return WaitOut(waiter_, [&] { return base_.ListNames(path); });
  }
  absl::StatusOr<DirectoryEntry> Stat(const std::string& path) override {
    return WaitOut(waiter_, [&] { return base_.Stat(path); });
  }
  absl::Status Rename(const std::string& from, const std::string& to) override {
    return WaitOut(waiter_, [&] { return base_.Rename(from, to); });
  }
  absl::Status RemoveFile(const std::string& path) override {
    return WaitOut(waiter_, [&] { return base_.RemoveFile(path); });
  }
  absl::Status RemoveDirectory(const std::string& path) override {
    return WaitOut(waiter_, [&] { return base_.RemoveDirectory(path); });
  }
  // Only opening the directory can report a shortage; a sync that fails is DISK_FAILED.
  absl::Status SyncDirectory(const std::string& path) override {
    return WaitOut(waiter_, [&] { return base_.SyncDirectory(path); });
  }
  absl::StatusOr<std::unique_ptr<FileLock>> Lock(const std::string& path) override {
    return WaitOut(waiter_, [&] { return base_.Lock(path); });
  }
  absl::StatusOr<SpaceInfo> Space(const std::string& path) override {
    return WaitOut(waiter_, [&] { return base_.Space(path); });
  }

 private:
  FileSystem& base_;
  ShortageWaiter& waiter_;
};

}  // namespace

std::unique_ptr<FileSystem> WaitingOutShortages(FileSystem& base, ShortageWaiter& waiter) {
  return std::make_unique<WaitingFileSystem>(base, waiter);
}

}  // namespace varve
