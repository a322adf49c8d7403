// Base classes for wrappers that change only some calls of a file or a file system.
#ifndef VARVE_COMMON_ENV_FORWARDING_FILE_SYSTEM_H_
#define VARVE_COMMON_ENV_FORWARDING_FILE_SYSTEM_H_

#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "common/env/file_system.h"

namespace varve {

class ForwardingFile : public File {
 public:
  explicit ForwardingFile(std::unique_ptr<File> base) : base_(std::move(base)) {}

  absl::Status WriteAt(uint64_t position, std::span<const std::string_view> pieces) override {
    return base_->WriteAt(position, pieces);
  }
  absl::Status WriteUncached(uint64_t position, std::span<const std::string_view> pieces) override {
    return base_->WriteUncached(position, pieces);
  }
  absl::StatusOr<size_t> ReadAt(uint64_t position, size_t length, char* out) override {
    return base_->ReadAt(position, length, out);
  }
  absl::StatusOr<size_t> ReadUncached(uint64_t position, size_t length, char* out) override {
    return base_->ReadUncached(position, length, out);
  }
  absl::Status SyncData() override { return base_->SyncData(); }
  absl::Status StartWriteBack(uint64_t position, uint64_t length) override {
    return base_->StartWriteBack(position, length);
  }
  absl::Status Truncate(uint64_t size) override { return base_->Truncate(size); }
  absl::Status Allocate(uint64_t size, bool zero_fill) override {
    return base_->Allocate(size, zero_fill);
  }
  absl::StatusOr<uint64_t> Size() override { return base_->Size(); }
  absl::StatusOr<uint64_t> AllocatedBytes() override { return base_->AllocatedBytes(); }

 private:
  const std::unique_ptr<File> base_;
};

// `base` must outlive it.
class ForwardingFileSystem : public FileSystem {
 public:
  explicit ForwardingFileSystem(FileSystem& base) : base_(base) {}

  absl::StatusOr<std::unique_ptr<File>> Open(const std::string& path, OpenMode mode) override {
    return base_.Open(path, mode);
  }
  absl::Status CreateDirectory(const std::string& path) override {
    return base_.CreateDirectory(path);
  }
  absl::StatusOr<std::vector<DirectoryEntry>> List(const std::string& path) override {
    return base_.List(path);
  }
  absl::StatusOr<std::vector<std::string>> ListNames(const std::string& path) override {
    return base_.ListNames(path);
  }
  absl::StatusOr<DirectoryEntry> Stat(const std::string& path) override { return base_.Stat(path); }
  absl::Status Rename(const std::string& from, const std::string& to) override {
    return base_.Rename(from, to);
  }
  absl::Status RemoveFile(const std::string& path) override { return base_.RemoveFile(path); }
  absl::Status RemoveDirectory(const std::string& path) override {
    return base_.RemoveDirectory(path);
  }
  absl::Status SyncDirectory(const std::string& path) override { return base_.SyncDirectory(path); }
  absl::StatusOr<std::unique_ptr<FileLock>> Lock(const std::string& path) override {
    return base_.Lock(path);
  }
  absl::StatusOr<SpaceInfo> Space(const std::string& path) override { return base_.Space(path); }

 private:
  FileSystem& base_;
};

}  // namespace varve

#endif  // VARVE_COMMON_ENV_FORWARDING_FILE_SYSTEM_H_
